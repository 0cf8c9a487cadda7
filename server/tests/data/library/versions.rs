//! A request acts on the version that it names, and a client gets the version that Nacos would choose.

use serde_json::{Value, json};

use super::{KINDS, data, draft, named, release, served, upload};
use crate::clients::{Api, PASSWORD, closed_node};

/// The numbers and states of the versions of the entry `plan`, the newest first.
fn versions(api: &Api<'_>, kind: &str) -> Vec<String> {
    let list = match kind {
        "prompt" => data(api, "ai/prompt/governance", &named("plan", &[]))["versionDetails"].take(),
        _ => data(api, &format!("ai/{kind}"), &named("plan", &[])).get("versions").cloned().unwrap_or_default(),
    };
    let shown = |it: &Value| format!("{} {}", it["version"].as_str().unwrap(), it["status"].as_str().unwrap());
    list.as_array().into_iter().flatten().map(shown).collect()
}

/// The status of a request about the entry `plan`. `request` is a method with the end of a path.
fn status(api: &Api<'_>, kind: &str, request: &str, params: &[(&str, &str)]) -> u16 {
    let (method, path) = request.split_once(' ').unwrap_or((request, ""));
    api.ask(&format!("{method} /v3/admin/ai/{kind}{path}"), &named("plan", params)).0
}

/// Releases `first` as 0.0.1 with the label `stable`, `second` as 0.0.2, and `third` as 0.0.3.
fn release_three(api: &Api<'_>, kind: &str) {
    for words in ["first", "second", "third"] {
        release(api, kind, "plan", words);
    }
    assert_eq!(status(api, kind, "PUT /labels", &[("labels", r#"{"stable":"0.0.1"}"#)]), 200);
}

/// Which of those versions a client gets.
fn chosen(api: &Api<'_>, kind: &str, params: &[(&str, &str)]) -> Option<&'static str> {
    let text = served(api, kind, "plan", params).ok()?;
    ["first", "second", "third"].into_iter().find(|words| text.contains(words))
}

#[test]
fn clients_get_the_version_that_nacos_chooses() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    for (kind, with_both, with_unknown_label) in
        [("prompt", "second", Some("third")), ("skills", "second", None), ("agentspecs", "first", Some("third"))]
    {
        release_three(&admin, kind);
        assert_eq!(chosen(&admin, kind, &[("version", "0.0.2"), ("label", "stable")]), Some(with_both));
        assert_eq!(chosen(&admin, kind, &[("label", "unknown")]), with_unknown_label);
        for (request, version, expected_status, latest) in [
            ("POST /offline", "0.0.3", 200, Some("second")),
            ("POST /submit", "0.0.3", 400, Some("second")),
            ("POST /publish", "0.0.3", 400, Some("second")),
            ("POST /force-publish", "0.0.3", 400, Some("second")),
            ("POST /submit", "0.0.1", 400, Some("second")),
            ("POST /offline", "0.0.1", 200, Some("second")),
            ("POST /offline", "0.0.2", 200, None),
            ("POST /online", "0.0.3", 200, Some("third")),
            ("POST /online", "0.0.1", 200, Some("third")),
            ("POST /publish", "0.0.1", 200, Some("first")),
        ] {
            assert_eq!(status(&admin, kind, request, &[("version", version)]), expected_status, "{request} {version}");
            assert_eq!(chosen(&admin, kind, &[]), latest, "{kind}: {request} {version}");
        }
        assert_eq!(status(&admin, kind, "PUT /labels", &[("labels", r#"{"latest":"0.0.2"}"#)]), 400);
    }
    let info = admin.done("GET /v3/client/ai/skills/info", &[("skillName", "plan"), ("version", "0.0.3")]);
    let info: Value = serde_json::from_str(&info).unwrap();
    assert_eq!([&info["data"]["version"], &info["data"]["description"]], ["0.0.3", "third"]);
}

#[test]
fn a_write_honours_the_version_that_it_names_or_is_refused() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    for kind in KINDS {
        release_three(&admin, kind);
        assert_eq!(draft(&admin, kind, "plan", "fourth").0, 200);
        let state = || (versions(&admin, kind), data(&admin, &format!("ai/{kind}/list"), &[]));
        let before = state();
        let second = ("version", "0.0.2");
        for (request, params, expected) in [
            ("DELETE", &[("version", "9.9.9")][..], 404),
            ("DELETE", &[("version", "0.0.1")], 409),
            ("DELETE", &[("label", "stable")], 400),
            ("DELETE", &[second, ("targetVersion", "0.0.3")], 400),
            ("DELETE /draft", &[second], 400),
            ("POST /submit", &[second], 400),
            ("POST /offline", &[("label", "stable")], 400),
            ("POST /offline", &[("scope", "version")], 400),
            ("POST /offline", &[("scope", kind.trim_end_matches('s')), second], 400),
            ("PUT /scope", &[("scope", "PUBLIC"), second], 400),
            ("PUT /biz-tags", &[("bizTags", "a"), second], 400),
            ("PUT /labels", &[("labels", "{}"), second], 400),
        ] {
            assert_eq!(status(&admin, kind, request, params), expected, "{kind}: {request} {params:?}");
        }
        assert_eq!(state(), before);

        assert_eq!(status(&admin, kind, "DELETE", &[("version", "0.0.3")]), 200);
        assert_eq!(versions(&admin, kind), ["0.0.4 draft", "0.0.2 online", "0.0.1 online"]);
        assert_eq!(chosen(&admin, kind, &[]), Some("second"));
        assert_eq!(status(&admin, kind, "DELETE /draft", &[("version", "0.0.4")]), 200);
        assert_eq!(data(&admin, "cs/config/list", &[])["totalCount"], 3);
        assert_eq!(status(&admin, kind, "DELETE", &[]), 200);
    }
}

#[test]
fn an_upload_honours_its_number_and_its_conditions() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    for (in_file, query, expected_status, newest) in [
        ("1.0.0", "uploadAction=OVERWRITE_DRAFT&autoPublishIfNew=true", 409, None),
        ("1.0.0", "skillName=other", 400, None),
        ("1.0.0", "autoPublishIfNew=true", 200, Some("1.0.0 online")),
        ("1.0.0", "targetVersion=1.0.0", 409, Some("1.0.0 online")),
        ("1.1.0", "targetVersion=1.2.0", 400, Some("1.0.0 online")),
        ("1.1.0", "uploadAction=MERGE", 400, Some("1.0.0 online")),
        ("1.0.0", "autoPublishIfNew=true", 200, Some("1.0.1 draft")),
        ("2.0.0", "uploadAction=CREATE_DRAFT&overwrite=true", 409, Some("1.0.1 draft")),
        ("2.0.0", "overwrite=true", 200, Some("2.0.0 draft")),
        ("1.0.0", "uploadAction=OVERWRITE_DRAFT", 200, Some("2.0.0 draft")),
        ("1.0.0", "overwrite=true&targetVersion=1.5.0", 200, Some("1.5.0 draft")),
    ] {
        let main = format!("---\nname: plan\ndescription: Plans\nversion: {in_file}\n---\n");
        let (status, said) = upload(&admin, "skills", query, &[("SKILL.md", main.as_bytes())]);
        assert_eq!(status, expected_status, "{query}: {said}");
        assert_eq!(versions(&admin, "skills").first().map(String::as_str), newest, "{query}");
    }
    assert_eq!(data(&admin, "cs/config/list", &[])["totalCount"], 3, "the replaced drafts are gone");
}

#[test]
fn a_draft_of_a_prompt_keeps_what_a_request_leaves_out() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let write = |request, params: &[(&str, &str)]| status(&admin, "prompt", request, params);
    let read = |version| {
        let found = data(&admin, "ai/prompt/version", &named("plan", &[("version", version)]));
        json!([found["template"], found["variables"][0]["name"], found["commitMsg"]])
    };
    let (city, day) = (("variables", r#"[{"name":"city"}]"#), ("variables", r#"[{"name":"day"}]"#));
    assert_eq!(write("POST /draft", &[("template", "one"), city, ("commitMsg", "why")]), 200);
    assert_eq!(write("PUT /draft", &[("template", "two")]), 200);
    assert_eq!(read("0.0.1"), json!(["two", "city", "why"]));
    assert_eq!(write("PUT /draft", &[("template", "three"), ("version", "0.0.9")]), 409);
    assert_eq!(write("PUT /draft", &[("variables", "[0]")]), 400);
    assert_eq!(write("POST /submit", &[]), 200);

    assert_eq!(write("POST /draft", &[("basedOnVersion", "0.0.9"), ("template", "three")]), 404);
    assert_eq!(write("POST /draft", &[("basedOnVersion", "0.0.1"), day, ("version", "2.0.0")]), 200);
    assert_eq!(read("2.0.0"), json!(["two", "day", ""]));
    assert_eq!(write("PUT /draft", &[("variables", "")]), 200);
    assert_eq!(read("2.0.0"), json!(["two", null, ""]));
    assert_eq!(read("0.0.1"), json!(["two", "city", "why"]));
}
