//! The editor loses nothing: no change of another user, no input, and no byte of the content.

use serde_json::json;

use super::tab::Tab;
use crate::clients::{Api, closed_node};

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
    second.act("publish").shows("#conflict", "Somebody changed").shows(".del", "a=1");
    assert_eq!([second.text("textarea"), api.read("", "shared").unwrap()], ["a=0\nb=2\n", "a=1\n"]);
    second.fill(&[("content", "a=1\nb=2\n")]).act("review").lacks("#conflict").act("publish");
    assert_eq!(api.read("", "shared").unwrap(), "a=1\nb=2\n");

    // A changed description is a conflict too, and so is a name that exists.
    second.go(&editor("shared")).prepend("c=3\n");
    first.go(&editor("shared")).fill(&[("desc", "theirs")]).act("review").act("publish");
    second.act("review").shows("#conflict", "Somebody changed").shows("del", "theirs");
    second.go("edit").fill(&[("dataId", "shared"), ("content", "new")]).act("review").shows("#conflict", "exists");
    second
        .go("edit")
        .fill(&[("dataId", "no good"), ("content", "kept")])
        .act("review")
        .shows("#error", "dataId")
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
