//! A button that does not do what it says tells why, and nobody discards a colleague's release without seeing it.

use super::tab::Tab;
use crate::clients::{Api, PASSWORD, closed_node};

const APP: &str = "group=DEFAULT_GROUP&dataId=app";

/// A kind of release for some clients.
struct Release {
    /// The buttons on the page of the configuration.
    edit: &'static str,
    stop: &'static str,
    publish: fn(&Api<'_>, &str),
    remove: fn(&Api<'_>),
}

const RELEASES: [Release; 2] = [
    Release {
        edit: "Edit the beta",
        stop: "stop-beta",
        publish: |api, content| api.publish_beta("app", content, "10.0.0.1"),
        remove: |api| {
            _ = api.done("DELETE /v1/cs/configs", &[("group", "DEFAULT_GROUP"), ("dataId", "app"), ("beta", "true")])
        },
    },
    Release {
        edit: "Edit the release",
        stop: "stop-gray",
        publish: |api, content| api.publish_gray("app", content, "canary", "zone=a"),
        remove: |api| {
            let named = [("groupName", "DEFAULT_GROUP"), ("dataId", "app"), ("grayName", "canary")];
            api.done("DELETE /v3/admin/cs/config/gray", &named);
        },
    },
];

#[test]
fn a_publication_of_unreviewed_input_says_that_it_has_not_happened() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    for (language, refusal) in [("en", "Not published yet"), ("zh", "尚未发布")] {
        api.publish("", "app", "first");
        tab.go(&format!("edit?{APP}&lang={language}")).fill(&[("content", "second")]).act("review");
        tab.fill(&[("content", "second!")]).act("publish").shows("#error", refusal);
        tab.keep_picture(&format!("unreviewed-{language}"));
        assert_eq!(api.read("", "app").unwrap(), "first");

        api.publish("", "app", "theirs");
        tab.act("publish").shows(".del", "theirs").lacks("#error");
        assert!(tab.has("#conflict"));
        tab.fill(&[("content", "merged")]).act("publish").shows("#error", refusal).shows(".ins", "merged");
        assert_eq!(api.read("", "app").unwrap(), "theirs");
        assert!(tab.act("publish").has("#done"));
        assert_eq!(api.read("", "app").unwrap(), "merged");
    }
    tab.had_no_errors();
}

#[test]
fn the_buttons_of_a_release_that_has_ended_say_so() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    api.publish("", "app", "for all");
    for release in &RELEASES {
        for button in ["Release to all", release.edit] {
            (release.publish)(&api, "experiment");
            tab.go(&format!("config?{APP}"));
            (release.remove)(&api);
            tab.follow("", button).shows("#error", "has already ended").lacks("#editor").keep_picture("ended");

            (release.publish)(&api, "experiment");
            tab.go(&format!("config?{APP}")).follow("", button);
            (release.remove)(&api);
            tab.act("review").shows("#ended", "has ended meanwhile").shows("[name=content]", "experiment");
            tab.keep_picture("ended-in-editor");
        }
    }
    assert_eq!(api.read("", "app").unwrap(), "for all");
    tab.had_no_errors();
}

#[test]
fn a_newer_release_is_shown_before_it_ends_and_the_history_brings_it_back() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    for release in &RELEASES {
        api.publish("", "app", "for all");
        (release.publish)(&api, "mine");
        tab.go(&format!("config?{APP}")).act(release.stop).shows(".del", "mine").lacks("#changed");
        (release.publish)(&api, "theirs");
        tab.confirm().shows("#changed", "Nothing was done").shows(".del", "theirs").keep_picture(release.stop);
        tab.confirm().shows("#done", "has ended");

        tab.follow("", "History")
            .keep_picture("history-of-releases")
            .follow("ended", "Diff")
            .shows("#version .del", "theirs");
        tab.keep_picture("former-release").follow("", "Publish this release again").act("publish");
        tab.shows("#done", "some clients").shows(".ins", "theirs");
        assert_eq!(api.read("", "app").unwrap(), "for all");

        tab.follow("", "Release to all").lacks("#lost");
        (release.publish)(&api, "newest");
        tab.act("publish")
            .shows("#conflict", "Somebody else changed")
            .shows("#lost .ins", "newest")
            .keep_picture("lost");
        tab.act("publish").shows("#content", "theirs").follow("", "History").follow("ended", "Diff");
        tab.shows("#version .del", "newest");
    }
    tab.go(&format!("config?{APP}&lang=zh")).act("delete");
    api.publish("", "app", "changed meanwhile");
    tab.confirm().shows("#changed", "未执行任何操作").keep_picture("asked-again-zh").had_no_errors();
    assert_eq!(api.read("", "app").unwrap(), "changed meanwhile");
}

#[test]
fn a_diff_shows_a_change_at_the_end_of_a_long_line_and_a_change_of_attributes() {
    let node = closed_node(&[PASSWORD]);
    let Some(mut tab) = Tab::of_admin(&node) else { return };
    let api = Api::admin(&node);
    let line = |value: &str| format!("{}={value}", "配".repeat(2_500));
    api.publish("", "app", &line("old"));
    tab.go(&format!("edit?{APP}")).fill(&[("content", &line("new"))]).act("review");
    tab.shows(".del", "=old").shows(".ins", "=new");

    tab.go(&format!("edit?{APP}")).fill(&[("tags", "red")]).act("review").act("publish");
    tab.follow("", "History").follow("changed", "Diff").shows("#version .changed", "red");
    tab.follow("", "Roll back").act("publish").had_no_errors();
    assert!(super::releases::notes(&api, "", "app")[3].is_null());
}
