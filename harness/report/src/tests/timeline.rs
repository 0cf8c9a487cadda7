//! Tests that the timeline of a scenario tells who did what, and when.

use super::fixture::{NACOS, sample};
use super::{html, markdown};

#[test]
fn a_violation_stands_among_the_events_and_log_lines_of_its_time() {
    let mut results = sample();
    results.faults.retain(|fault| fault.target == NACOS);
    let text = markdown(&results);
    let in_order = [
        "| 5.0 s | harness | leader cut off",
        "| 6.0 s | node 2 (nacos) | is missing up to 7 live instances",
        "| 6.0 s | node 1 (nacos) | Set(17) on register 0: acknowledged – evidence for violation 1",
        "| 6.2 s | node 1 (nacos) | nacos.log: WARN node 0 is down",
        "| 7.0 s | node 1 (nacos) | leads",
        "| 20.2 s | node 0 (nacos) | Violation 1, no-lost-write: ",
    ];
    let places = in_order.map(|line| text.find(line).unwrap_or_else(|| panic!("{line} is not in {text}")));
    assert!(places.is_sorted(), "{places:?}");
    let page = html(&results);
    let lane =
        |node: u8| page.split(&format!("<b>node {node} (nacos)</b>")).nth(1).unwrap().split("<b>").next().unwrap();
    assert!(lane(0).contains("violations") && lane(0).contains("left:80.8%") && !lane(1).contains("violations"));
}

#[test]
fn nodes_that_never_agreed_are_said_to() {
    let mut results = sample();
    (results.faults[0].recovery_ms, results.faults[0].unrecovered_ms) = (None, Some(75_000.0));
    let text = markdown(&results);
    assert!(text.contains("| more than 75 s |") && text.contains("not recovered after 75 s"), "{text}");
}
