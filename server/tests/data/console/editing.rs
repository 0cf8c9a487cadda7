//! The editor loses nothing: no change of another user, no input, and no byte of the content.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, Sdk, closed_node};

fn editor(data_id: &str) -> String {
    format!("edit?group=DEFAULT_GROUP&dataId={data_id}")
}

#[test]
fn the_second_of_two_editors_sees_the_conflict_and_contents_keep_their_bytes() {
    let node = closed_node(&["-Dtandem.auth.password=secret"]);
    let Some(mut first) = Tab::open(&node) else { return };
    let mut second = Tab::open(&node).unwrap();
    let api = Api::log_in(&node, "nacos", "secret");
    api.publish("", "shared", "a=0\n");
    for (tab, content) in [(&mut first, "a=1\n"), (&mut second, "a=0\nb=2\n")] {
        tab.go(&editor("shared")).log_in("nacos", "secret").fill(&[("content", content)]).act("review");
    }
    first.act("publish");
    second.act("publish").shows("#conflict", "Somebody else changed").shows(".del", "a=1");
    assert_eq!([second.text("textarea"), api.read("", "shared").unwrap()], ["a=0\nb=2\n", "a=1\n"]);
    second.fill(&[("content", "a=1\nb=2\n")]).act("review").lacks("#conflict").act("publish");
    assert_eq!(api.read("", "shared").unwrap(), "a=1\nb=2\n");

    // A changed description is a conflict too, and so is a name that exists.
    second.go(&editor("shared")).prepend("c=3\n");
    first.go(&editor("shared")).fill(&[("desc", "theirs")]).act("review").act("publish");
    second.act("review").shows("#conflict", "Somebody else changed").shows("del", "theirs");
    second.go("edit").fill(&[("dataId", "shared"), ("content", "new")]).act("review").shows("#conflict", "exists");
    second
        .go("edit")
        .fill(&[("dataId", "no good"), ("content", "kept")])
        .act("review")
        .shows("#error", "may contain only letters")
        .shows("textarea", "kept");

    // The session ends between the diff and the publication.
    second.go(&editor("shared")).prepend("c=3\n").act("review").browser.call("Network.clearBrowserCookies", json!({}));
    second.act("publish").log_in("nacos", "secret").shows("#done", "Published");
    assert_eq!(api.read("", "shared").unwrap(), "c=3\na=1\nb=2\n");

    for (content, added) in [
        ("a:\r\n\tb: 😀\r\n", "new\r\n"),
        ("\n\ttab \t\n配置 👩‍👩‍👧\n\n", "new\n"),
        ("\u{feff}mixed\r\nends\nand\rnul\0\nno newline", "new\n"),
    ] {
        api.publish("", "bytes", content);
        first.go(&editor("bytes")).prepend("new\n").act("review");
        assert_eq!([first.text(".ins span"), first.text(".del")], ["new", ""]);
        first.act("publish");
        assert_eq!(api.read("", "bytes").unwrap(), [added, content].concat());
    }
    first.had_no_errors();
    second.had_no_errors();
}

#[test]
fn the_editor_numbers_colours_and_indents_lines_and_jumps_to_a_mistake() {
    let node = closed_node(&["-Dtandem.auth.password=secret"]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let press = |tab: &mut Tab, key: &str, code: u32, modifiers: u32| {
        let event = json!({"type": "keyDown", "key": key, "windowsVirtualKeyCode": code, "modifiers": modifiers});
        tab.browser.call("Input.dispatchKeyEvent", event);
    };
    tab.go("edit").log_in("nacos", "secret").fill(&[("dataId", "app.yml"), ("content", "# <u>\nserver:")]);
    press(&mut tab, "Enter", 13, 0);
    tab.browser.call("Input.insertText", json!({"text": "port: 80"}));
    tab.comes_to_show(".layer", "port: 80");
    assert_eq!(
        [".number", ".comment", ".key", ".literal"].map(|it| tab.text(it)),
        ["1\n2\n3", "# <u>", "server\nport", "80"]
    );
    press(&mut tab, "Tab", 9, 8);
    assert_eq!(tab.text("textarea"), "# <u>\nserver:\nport: 80");
    tab.browser.eval("document.querySelector('textarea').select()");
    press(&mut tab, "Tab", 9, 0);
    assert_eq!(tab.text("textarea"), "  # <u>\n  server:\n  port: 80");
    press(&mut tab, "Escape", 27, 0);
    press(&mut tab, "Tab", 9, 0);
    tab.lacks("textarea:focus, u");

    let lines = |from, to| (from..to).map(|number| format!("key{number}: 1\n")).collect::<String>();
    let long = format!("{}a: b: c\n{}", lines(2, 900), lines(901, 1_000));
    Api::log_in(&node, "nacos", "secret").publish("", "long", &long);
    tab.go(&editor("long")).choose("type", "yaml").prepend("key1: 1\n").act("review");
    tab.shows("#mistake", "line 900").comes_to_show(".wrong", "900a: b: c").browser.click("[data-line]");
    let cursor = "{ const it = document.activeElement; it.value.substr(it.selectionStart, 7) }";
    assert_eq!(tab.browser.eval(cursor), "a: b: c");
    assert!(tab.browser.number("document.querySelectorAll('.line').length") < 50);
    tab.had_no_errors();
}

#[test]
fn a_gray_release_shows_whom_it_reaches_and_ends_by_a_promotion_or_a_stop() {
    let node = closed_node(&["-Dtandem.auth.password=secret"]);
    let Some(mut tab) = Tab::open(&node) else { return };
    let api = Api::log_in(&node, "nacos", "secret");
    api.publish("", "app", "all");
    let clients = ["east", "west"].map(|zone| Sdk::with_labels(&api, "shop", json!({"app_zone": zone})));
    clients.iter().for_each(|sdk| sdk.listen("", "app", "all"));
    let app = json!({"dataId": "app", "group": "DEFAULT_GROUP"});
    let read = || clients.each_ref().map(|sdk| sdk.ask("ConfigQueryRequest", app.clone())["content"].take());

    tab.go(&editor("app")).log_in("nacos", "secret").browser.click("summary");
    // Half a rule must not publish for all.
    tab.fill(&[("content", "new"), ("gray", "first")])
        .act("review")
        .shows("#error", "A rule has terms")
        .lacks("#review");
    tab.fill(&[("rule", "zone=east")]).act("review").shows("#reach", "1 / 2").shows("#reach", "zone=east");
    tab.act("publish").shows(".gray", "zone=east");
    assert_eq!(read(), ["new", "all"]);
    tab.follow("", "Edit the release").fill(&[("rule", "zone=west")]).act("review").act("publish");
    assert_eq!(read(), ["all", "new"]);
    tab.follow("", "Release to all").shows("#review", "ends with the publication").act("publish").lacks(".gray");
    assert_eq!(read(), ["new", "new"]);

    tab.go(&editor("app")).browser.click("summary");
    tab.fill(&[("content", "newer"), ("gray", "second"), ("rule", "zone=east")]).act("review").act("publish");
    tab.act("stop-gray").confirm().lacks(".gray").had_no_errors();
    assert_eq!(read(), ["new", "new"]);
}
