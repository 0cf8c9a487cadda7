//! What clients feel in a run in which node 2 is cut off from 20 s on, and publishes end at 70 s.

use tandem_results::FaultFigure;
use tandem_results::history::{Event, Outcome, Publish, Us};

use super::judged;
use super::tale::{S, Tale};

fn values(tale: &Tale, what: &str) -> Vec<f64> {
    judged(tale).figures.into_iter().find(|figure| figure.what == what).unwrap().values
}

/// The longest pause if each node acknowledges a publish in every second, except between these two.
fn pause(silences: [(Us, Us); 3], harmed: &[usize]) -> Vec<f64> {
    let mut tale = Tale::default();
    for (node, (from, until)) in silences.into_iter().enumerate() {
        for second in 1..70 {
            let outcome = if from < second && second < until { Outcome::Indefinite } else { Outcome::Ok };
            let (config, at) = (tale.others.len() as u32, second * S);
            let (content, response) = ("a".to_owned(), String::new());
            let publish = Publish { config, content, node, sent: at, done: at, response, outcome, is_invalid: false };
            tale.others.push(Event::Publish(publish));
        }
    }
    let mut events = tale.events();
    for event in &mut events {
        if let Event::Fault(fault) = event {
            fault.nodes = harmed.to_vec();
        }
    }
    let figures = crate::check::judge(&events).unwrap().figures;
    figures.into_iter().find(|figure| figure.what == FaultFigure::PUBLISH_PAUSE).unwrap().values
}

#[test]
fn publishes_pause_at_the_slowest_node_without_a_fault() {
    let silences = [(20, 23), (21, 26), (20, 40)];
    assert_eq!(pause(silences, &[2]), [5_000.0]);
    assert_eq!(pause(silences, &[0, 1, 2]), [2_000.0], "no node acknowledges from 21 s to 23 s");
    assert_eq!(pause([(5, 15), (60, 80), (0, 0)], &[2]), [10_000.0], "from the first fault until the last publish");
    assert_eq!(values(&Tale::default(), FaultFigure::PUBLISH_PAUSE), [0.0; 0], "nothing was published");
}

/// The longest times with a dead and without a live instance, for a subscriber of service 0 with these lists. Its sixth
/// instance leaves at 15 s, and the seventh at 30 s.
fn wrong(lists: &[(Us, &[u32])]) -> [Vec<f64>; 2] {
    let held = |(second, list): &(Us, &[u32])| Event::Held { at: second * S, subscriber: 2, healthy: list.to_vec() };
    let tale = Tale { others: lists.iter().map(held).collect(), ..Tale::default() };
    [FaultFigure::KEPT_DEAD, FaultFigure::LACKED_LIVE].map(|what| values(&tale, what))
}

#[test]
fn a_list_is_wrong_until_a_right_one_arrives() {
    let (before, after): (&[u32], &[u32]) = (&[0, 1, 2, 3, 4, 6], &[0, 1, 2, 3, 4]);
    assert_eq!(wrong(&[(2, &[]), (16, before), (30, after)]), [[0.0], [0.0]]);
    assert_eq!(wrong(&[(16, before), (33, &[0, 6]), (35, &[1, 6]), (37, after)]), [[7_000.0], [4_000.0]]);
    assert_eq!(wrong(&[(16, before), (31, after), (50, before), (53, after)]), [[3_000.0], [0.0]]);
    assert_eq!(wrong(&[(16, before)]), [[50_000.0], [0.0]], "until the end");
    assert_eq!(wrong(&[]), [[0.0; 0]; 2], "without a subscriber there is no figure");
}
