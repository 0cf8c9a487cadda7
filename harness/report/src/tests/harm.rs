//! Tests that every list ranks differences by their harm, and that a regression is reported by its cause.

use tandem_results::cases::{AUTHENTICATED, REFUSED};
use tandem_results::harm::SUCCEEDS;
use tandem_results::{CaseResult, Conformance, Differs, Field, Level, Outcome, Results, deletions};

use super::markdown;
use crate::{against, compatibility_text};

/// A request that differs on the wire, as those behind a proxy do.
fn case(id: &str, request: &str) -> CaseResult {
    CaseResult {
        id: id.into(),
        target: "mine".into(),
        endpoint: request.split('?').next().unwrap().into(),
        request: request.into(),
        outcome: Outcome::Fail,
        reason: "reason phrase absent ≠ present".into(),
        differs: vec![Differs { level: Level::Wire, what: "reason phrase".into() }],
        ..CaseResult::default()
    }
}

fn differ(case: &mut CaseResult, what: &str, [name, expected, observed]: [&str; 3]) {
    case.differs.insert(0, Differs { level: Level::Meaning, what: what.into() });
    case.fields.insert(0, Field { name: name.into(), expected: expected.into(), observed: observed.into() });
}

/// A server whose lists have another `cacheMillis`. A broken one also has wrong weights, deletes nothing, and checks no permission.
fn results(is_broken: bool) -> Results {
    let mut cases =
        Vec::from_iter((0..40).map(|number| case(&format!("L{number:02}"), "GET /nacos/v1/ns/instance/list")));
    for list in &mut cases[..30] {
        differ(list, "another value of `cacheMillis`", ["cacheMillis", "3000", "1"]);
    }
    let mut read = CaseResult { tags: vec![REFUSED.into()], ..case("get", "GET /nacos/v1/cs/configs?dataId=a") };
    let mut users =
        CaseResult { tags: vec![REFUSED.into(), AUTHENTICATED.into()], ..case("users", "GET /nacos/v1/auth/users") };
    if is_broken {
        for list in &mut cases[20..] {
            differ(list, "another value of `hosts.weight`", ["hosts.weight", "2.0", "1.0"]);
        }
        differ(&mut read, SUCCEEDS, ["status", "404 config data not exist", "200"]);
        differ(&mut users, SUCCEEDS, ["status", "403 unknown user!", "200"]);
    }
    cases.extend([case("delete", "DELETE /nacos/v1/cs/configs?dataId=a"), read, users]);
    deletions::tag_reads(&mut cases);
    let mut conformance = Conformance { reference: "nacos@2.3.2".into(), cases, ..Conformance::default() };
    conformance.settle();
    Results { conformance: Some(conformance), ..Results::default() }
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let positions: Option<Vec<usize>> = parts.iter().map(|part| text.find(part)).collect();
    assert!(positions.is_some_and(|positions| positions.is_sorted()), "{parts:?} in {text}");
}

#[test]
fn a_missing_permission_check_and_a_lost_deletion_come_before_frequent_differences() {
    let (results, worst) = (results(true), ["permission not checked", "lost deletion", "hosts.weight"]);
    let all = [&worst[..], &["cacheMillis"]].concat();
    assert_in_order(&compatibility_text(&results, false), &all);
    assert_in_order(super::html(&results).split("What to fix first").nth(1).unwrap(), &all);
    let page = markdown(&results);
    let first_page = page.split("What stops working").nth(1).unwrap().split("###").next().unwrap();
    assert_in_order(first_page, &[&worst[..], &["Other causes: 20 more requests"]].concat());
    assert_in_order(
        first_page,
        &["Of 43 requests, 42 get", "0 of the 41", "Another 40 of these requests", "2 of the 2"],
    );
}

#[test]
fn a_regression_names_only_the_new_differences_that_count() {
    let comparison = against(&results(true), &results(false), 0.1).unwrap();
    let text = comparison.markdown().unwrap().replace('\\', "");
    assert!(comparison.verdict().contains("12 newly failing, 10 differing in more ways"), "{text}");
    let weight = "another value of `hosts.weight` on mine, 10 requests (different data): L30, L31, L32, …; \
                  L30 (GET /nacos/v1/ns/instance/list) has 1.0 instead of 2.0";
    assert_in_order(&text, &["permission not checked", "lost deletion", weight, "L20, L21"]);
    assert!(!text.contains("reason phrase") && !text.contains("cacheMillis"), "{text}");
}
