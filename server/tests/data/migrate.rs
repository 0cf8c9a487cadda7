//! `tandem-server migrate` between two Tandem nodes. The harness' tests run it with real Nacos.

use serde_json::{Value, json};

use super::foreign::serve;
use super::node::{KEY, Node, standalone, standalone_with, text, tool};

fn url(node: &Node) -> String {
    format!("http://127.0.0.1:{}", node.port)
}

#[test]
fn a_migration_can_be_rehearsed_and_repeated() {
    let (mut source, target) = (standalone(), standalone());
    source.fill(0);
    source.write(
        "POST /v1/cs/configs",
        "dataId=a.toml&group=E&tenant=ns0&content=%0D%0A+x+&type=toml&encryptedDataKey=k",
    );
    source.write("POST /v1/cs/configs", "dataId=lost&group=E&tenant=never-created&content=found");
    source.write("POST /v1/ns/instance", "serviceName=passing&ip=127.0.0.9&port=9");
    let key = format!("-Dnacos.core.auth.default.token.secret.key={KEY}");
    source.flags = ["-Dnacos.core.auth.enabled=true", "-Dnacos.core.auth.default.token.expire.seconds=2", &key]
        .map(str::to_owned)
        .into();
    source.flags.push("-Dtandem.auth.password=of-the-source".to_owned());
    source.start().until_ready();
    let migrate = |more: &[&str], password| {
        let (from, home) = (url(&source), text(target.home.path()));
        tool(&[&["migrate", "--from", &from, "--home", home], more].concat(), &[("NACOS_PASSWORD", password)])
    };
    let says = |(code, said): (i32, String), expected: i32, part: &str| {
        assert!(code == expected && said.contains(part), "{said}")
    };
    says(migrate(&[], ""), 2, "specify an administrator with --user");
    says(migrate(&["--user", "nacos"], "wrong"), 2, "refused the login");
    says(migrate(&["--user", "nacos", "--dry-run"], "of-the-source"), 0, "Dry run");
    assert_eq!(target.read("app0").0, 404);

    says(migrate(&["--user", "nacos"], "of-the-source"), 0, "8 equal, 0 different");
    assert_eq!(target.get("/v1/cs/configs?dataId=lost&group=E&tenant=never-created").1, "found");
    let line = format!("tandem verify http://nacos@127.0.0.1:{}/nacos {}/nacos\n", source.port, url(&target));
    says(migrate(&["--user", "nacos"], "of-the-source"), 0, &line);
    assert_eq!(target.read("app0").1, "password=密0");
    let detail = target.get("/v1/cs/configs?dataId=a.toml&group=E&tenant=ns0&show=all").1;
    assert!(
        [r#""content":"\r\n x ""#, r#""type":"toml""#, r#""encryptedDataKey":"k""#]
            .iter()
            .all(|it| detail.contains(it)),
        "{detail}"
    );
    assert!(target.get("/v1/ns/catalog/service?serviceName=db0").1.contains(r#""healthChecker":{"type":"NONE"}"#));
    assert!(target.get("/v1/ns/instance/list?serviceName=db0").1.contains(r#""metadata":{"a":"b"}"#));

    target.publish("app0", "changed");
    target.publish("own", "stays");
    let kept = migrate(&["--user", "nacos"], "of-the-source");
    says(kept, 1, r#"not copied: configuration "public/G/app0": content: the version on the target may be newer"#);
    assert_eq!(target.read("app0").1, "changed");
    let again = migrate(&["--user", "nacos", "--overwrite"], "of-the-source");
    for part in [
        r#"replaced: configuration "public/G/app0": content"#,
        r#"only on the target: configuration "public/G/own""#,
        r#""zoe0""#,
    ] {
        says(again.clone(), 1, part);
    }
    assert_eq!([target.read("app0").1, target.read("own").1], ["password=密0", "stays"]);
}

#[test]
fn a_second_run_follows_the_source_and_names_what_is_gone_there() {
    let (source, target) = (standalone(), standalone());
    let migrate = || tool(&["migrate", "--from", &url(&source), "--to", &url(&target)], &[]);
    let instance = "serviceName=db&ip=127.0.0.9&port=1&ephemeral=false";
    source.write("POST /v1/ns/instance", instance);
    source.write("POST /v1/cs/configs", "dataId=app&group=G&content=1&desc=first");
    source.write(
        "POST /v3/admin/cs/config/gray",
        "dataId=app&groupName=G&content=2&grayName=east&grayPriority=3&grayMatchRuleExp=zone=east",
    );
    let (code, said) = migrate();
    assert_eq!(code, 0, "{said}");
    assert!(target.get("/v3/admin/cs/config/gray?dataId=app&groupName=G").1.contains("zone=east"));

    source.write("POST /v1/cs/configs", "dataId=app&group=G&content=3&desc=");
    source.write("DELETE /v1/ns/instance", instance);
    let (code, said) = migrate();
    assert!(
        code == 1 && said.contains("1 different") && said.contains("only on the target: persistent instance"),
        "{said}"
    );
    assert_eq!(target.read("app").1, "3");
}

#[test]
fn an_unhealthy_instance_of_a_service_without_settings_stays_unhealthy() {
    let [source, target] = [(); 2].map(|()| standalone_with(vec!["-Dtandem.compat=2.3".to_owned()]));
    source.write("POST /v1/ns/instance", "serviceName=db&ip=127.0.0.9&port=1&ephemeral=false&healthy=false");

    let (code, said) = tool(&["migrate", "--from", &url(&source), "--to", &url(&target)], &[]);

    assert_eq!(code, 0, "{said}");
    for node in [&source, &target] {
        let list: Value = serde_json::from_str(&node.get("/v1/ns/instance/list?serviceName=db").1).unwrap();
        assert_eq!(list["hosts"][0]["healthy"], false, "{list}");
        assert_eq!(list["reachProtectionThreshold"], false, "{list}");
    }
}

#[test]
fn a_second_run_undoes_no_write_at_the_target() {
    let (source, target, state) = (standalone(), standalone(), tempfile::tempdir().unwrap());
    let migrate = |more: &[&str]| {
        let words = ["migrate", "--from", &url(&source), "--to", &url(&target)];
        tool(&[&words, more].concat(), &[("XDG_STATE_HOME", text(state.path()))])
    };
    let instance = |port: u16| format!("serviceName=db&ip=127.0.0.9&port={port}&ephemeral=false");
    let listed = |port: u16| target.get(&format!("/v1/ns/instance?{}", instance(port))).1;
    ["both", "deleted", "followed"].iter().for_each(|name| source.publish(name, "old"));
    [1, 2].into_iter().for_each(|port| source.write("POST /v1/ns/instance", &instance(port)));
    source.write("POST /v1/console/namespaces", "customNamespaceId=dev&namespaceName=dev");
    assert_eq!(migrate(&[]).0, 0);

    target.publish("both", "of-the-target");
    target.write("DELETE /v1/cs/configs?dataId=deleted&group=G", "");
    target.write("DELETE /v1/ns/instance", &instance(1));
    target.write("DELETE /v1/console/namespaces?namespaceId=dev", "");
    // These have later times than the writes at the target, as with a clock that is ahead.
    ["both", "followed"].iter().for_each(|name| source.publish(name, "of-the-source"));
    source.write("POST /v1/ns/instance", &format!("{}&weight=3", instance(2)));
    let (code, said) = migrate(&[]);
    assert_eq!((code, said.matches("it was deleted on the target").count()), (1, 3), "{said}");
    assert_eq!([target.read("both").1, target.read("followed").1], ["of-the-target", "of-the-source"]);
    assert_eq!(target.read("deleted").0, 404);
    assert!(!listed(1).contains("weight") && listed(2).contains(r#""weight":3"#), "{said}");
    assert!(!target.get("/v1/console/namespaces").1.contains("dev"));

    std::fs::remove_dir_all(state.path()).unwrap();
    let (_, said) = migrate(&["--dry-run"]);
    assert!(said.contains(r#"not copied: configuration "public/G/deleted": it was deleted"#), "{said}");
    assert!(said.contains(r#"not copied: configuration "public/G/both""#), "{said}");

    let (code, said) = migrate(&["--overwrite"]);
    assert_eq!((code, &*target.read("deleted").1), (0, "old"), "{said}");
}

#[test]
fn a_target_that_starts_anew_gets_everything_again_and_no_node_is_its_own_source() {
    let (source, mut target) = (standalone(), standalone());
    source.publish("app", "1");
    for _ in 0..2 {
        target.run(&["migrate", "--from", &url(&source)]);
        assert_eq!(target.read("app").1, "1");
        target.kill();
        std::fs::remove_dir_all(target.data()).unwrap();
        target.start().until_ready();
    }
    let (code, said) = source.tool(&["migrate", "--from", &format!("http://localhost:{}", source.port)]);
    assert!(code == 2 && said.contains("are the same node"), "{said}");
}

#[test]
fn what_the_target_refuses_is_named() {
    let (source, target) = (standalone(), standalone());
    source.publish("parts", "x");
    source.publish("whole", "x");
    target.write("POST /v1/cs/configs", "dataId=com.alibaba.nacos.metadata.aggrIDs&group=DEFAULT_GROUP&content=parts");
    let from = url(&source).replace("//", "//nacos:nacos@");
    let (code, said) = tool(&["migrate", "--from", &from, "--to", &url(&target)], &[]);
    assert!(
        code == 1 && said.contains(r#"not copied: configuration "public/G/parts""#) && !said.contains(":nacos@"),
        "{said}"
    );
    assert_eq!(target.read("whole").0, 200);
}

#[test]
fn settings_and_offline_instances_wait_for_their_clients() {
    let clean =
        ["initial-delay-ms=0", "period-time-ms=300"].map(|it| format!("-Dnacos.naming.empty-service.clean.{it}"));
    let (source, mut target) = (standalone(), standalone());
    let pods = [("web", 1), ("web", 2), ("plain", 3)]
        .map(|(name, port)| format!("serviceName={name}&ip=127.0.0.9&port={port}"));
    let lasting = r#"metadata={"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#;
    let arrive =
        |node: &Node| pods.iter().for_each(|pod| node.write("POST /v2/ns/instance", &format!("{pod}&{lasting}")));
    arrive(&source);
    source.write("PUT /v2/ns/service", "serviceName=web&protectThreshold=0.5");
    source.write("PUT /v2/ns/instance", &format!("{}&enabled=false", pods[0]));
    source.write("PUT /v2/ns/instance", &format!("{}&enabled=false", pods[2]));
    let odd = "serviceName=providers:a.B$C:1:&groupName=G";
    source.write("POST /v2/ns/instance", &format!("{odd}&ip=127.0.0.9&port=4&ephemeral=false"));

    let (code, said) = tool(&["migrate", "--from", &url(&source), "--to", &url(&target)], &[]);
    assert!(
        code == 0 && said.contains(r#"kept out of service: offline instance "public/DEFAULT_GROUP@@web/"#),
        "{said}"
    );
    target.flags = clean.into();
    target.start().until_ready();
    assert!(target.get(&format!("/v2/ns/instance/list?{odd}")).1.contains(r#""port":4"#));
    target
        .until("the service without settings is removed", |node| node.get("/v2/ns/service?serviceName=plain").0 != 200);
    target.write("POST /v1/ns/service", "serviceName=later");
    target.until("so is a later one", |node| node.get("/v2/ns/service?serviceName=later").0 != 200);
    arrive(&target);
    assert!(target.get("/v2/ns/service?serviceName=web").1.contains(r#""protectThreshold":0.5"#));
    let served =
        ["web", "plain"].map(|name| target.get(&format!("/v2/ns/instance/list?serviceName={name}")).1).concat();
    assert_eq!([1, 2, 3].map(|port| served.contains(&format!(r#""port":{port}"#))), [false, true, false], "{served}");
}

fn enveloped(data: Value) -> (u16, String) {
    (200, json!({"code": 0, "data": data}).to_string())
}

/// The responses of a Nacos from 3.2 on that has only entries of the AI registries. They follow its source: no such server can be run.
fn respond_as_nacos(version: &str, request: &str) -> Value {
    let page = |items: Value| json!({"totalCount": items.as_array().unwrap().len(), "pageItems": items});
    let path = request.split([' ', '?']).nth(1).unwrap_or_default();
    match path.trim_start_matches("/v3/admin/") {
        "core/namespace/list" => json!([{"namespace": "public"}]),
        "ai/prompt/list" => page(json!([{"promptKey": "greeting"}])),
        "ai/skills/list" => page(json!([{"name": "pdf"}])),
        "ai/a2a/list" => page(json!([{"name": "planner"}])),
        "ai/agentspecs/list" => Value::Null,
        _ if path.ends_with("/state") => json!({"version": version}),
        _ if path.ends_with("/list") => page(json!([])),
        _ => Value::Null,
    }
}

#[test]
fn what_a_later_nacos_keeps_outside_its_configurations_is_named() {
    let target = standalone();
    for (version, named) in [("3.1.0", [false; 4]), ("3.2.4", [true, true, true, false]), ("3.3.0", [true; 4])] {
        let from = serve(move |request| enveloped(respond_as_nacos(version, request)));
        let (code, said) = tool(&["migrate", "--from", &from, "--to", &url(&target)], &[]);
        let lines = [
            r#"prompt "public/greeting""#,
            r#"skill "public/pdf""#,
            "any agent specification",
            r#"agent "public/planner""#,
        ];
        assert_eq!(lines.map(|line| said.contains(&format!("not copied: {line}"))), named, "{said}");
        assert_eq!(code, i32::from(named[0]), "{said}");
    }
}

/// The responses of Nacos 3.3 for one configuration with gray releases. They follow its source.
fn respond_with_gray_releases(request: &str) -> Value {
    let history = ["east", "ended", "tag_blue", "east"];
    let page = |items: Vec<Value>| json!({"totalCount": items.len(), "pageItems": items});
    let config = json!({"dataId": "app", "groupName": "G", "content": "ordinary"});
    let release = |name: &str, kind: &str, expression: &str| {
        let rule = json!({"type": kind, "version": "1.0.0", "expr": expression, "priority": 3});
        json!({"dataId": "app", "content": "gray", "grayName": name, "grayRule": rule.to_string()})
    };
    match request.split([' ', '?']).nth(1).unwrap_or_default().trim_start_matches("/v3/admin/") {
        "cs/config/list" => page(vec![config]),
        "cs/config" => config,
        "cs/history/list" => page((0..history.len()).map(|id| json!({"id": id, "publishType": "gray"})).collect()),
        "cs/history" => json!({"grayName": history[request.split_once("nid=").unwrap().1.parse::<usize>().unwrap()]}),
        "cs/config/gray" if request.ends_with("=east") => release("east", "tagv2", "zone=east"),
        "cs/config/gray" if request.ends_with("=tag_blue") => release("tag_blue", "tag", "blue"),
        path if path.starts_with("ai/") => page(Vec::new()),
        _ => respond_as_nacos("3.3.2", request),
    }
}

#[test]
fn the_gray_releases_of_official_nacos_are_copied_or_named() {
    let target = standalone();
    let from = serve(|request| enveloped(respond_with_gray_releases(request)));
    let (code, said) = target.tool(&["migrate", "--from", &from]);
    assert!(code == 1 && said.contains(r#"not copied: gray release "public/G/app/tag_blue""#), "{said}");
    assert!(said.contains("2 equal, 1 different") && !said.contains("ended"), "{said}");
    let copied = target.get("/v3/admin/cs/config/gray?dataId=app&groupName=G&grayName=east").1;
    assert!(copied.contains("zone=east") && copied.contains(r#""content":"gray""#), "{copied}");
}
