//! Violations of the checks on configurations, planted into a correct run.

use tandem_results::history::{ConfigRead, Event, Outcome, Publish, Us};

use super::super::{Check, Verdict};
use super::tale::{S, Tale};
use super::{criers, fails, judged};

const CHECKS: [Check; 3] = [Check::NoLostConfig, Check::NoRefusedConfig, Check::EqualReplicas];
/// A configuration whose publish is refused, and which no node serves.
pub(super) const REFUSED: u32 = 99;
const THERE: Option<&str> = Some("a=1");

fn publish(config: u32, outcome: Outcome) -> Event {
    let (content, response) = ("a=1".to_owned(), format!("{outcome:?}"));
    let is_invalid = config == REFUSED;
    Event::Publish(Publish { config, content, node: 0, sent: 30 * S, done: 31 * S, response, outcome, is_invalid })
}

fn read(config: u32, node: usize, at: Us, content: Option<&str>) -> Event {
    Event::ConfigRead(ConfigRead {
        config,
        node,
        is_listener: false,
        sent: at * S,
        done: at * S,
        content: content.map(str::to_owned),
    })
}

/// Configuration 0 is acknowledged and kept. Configuration 1 has this outcome, and these last reads from node 0 on.
pub(super) fn tale(outcome: Outcome, last: &[Option<&str>]) -> Tale {
    let others = vec![publish(0, Outcome::Ok), publish(1, outcome), publish(REFUSED, Outcome::Failed)];
    let mut tale = Tale { others, ..Tale::default() };
    tale.others.extend((0..3).flat_map(|node| [read(0, node, 75, THERE), read(REFUSED, node, 75, None)]));
    tale.others.extend(last.iter().enumerate().map(|(node, content)| read(1, node, 75, *content)));
    tale.header.checks = CHECKS.map(|it| it.name().to_owned()).into();
    tale
}

#[test]
fn an_indefinite_publish_may_be_at_all_nodes_or_at_none() {
    for (outcome, content) in
        [(Outcome::Ok, THERE), (Outcome::Failed, None), (Outcome::Indefinite, THERE), (Outcome::Indefinite, None)]
    {
        assert_eq!(judged(&tale(outcome, &[content; 3])).verdict, Verdict::Pass, "{outcome:?}");
    }
    let torn = tale(Outcome::Indefinite, &[THERE, None, THERE]);
    fails(&torn, &[Check::EqualReplicas], "configuration 1 differs at the end: node 0 (tandem) reads \"a=1\", node 1");
}

#[test]
fn an_acknowledged_configuration_is_lost_or_changed() {
    fails(&tale(Outcome::Ok, &[None; 3]), &[Check::NoLostConfig], "node 0 (tandem) reads nothing");
    fails(&tale(Outcome::Ok, &[Some("a=2"); 3]), &[Check::NoLostConfig], "reads \"a=2\"");
    let at_one = tale(Outcome::Ok, &[THERE, THERE, None]);
    fails(&at_one, &[Check::NoLostConfig, Check::EqualReplicas], "node 2 (tandem) reads nothing");
}

#[test]
fn a_refused_configuration_is_served_at_the_end_or_for_a_while() {
    fails(
        &tale(Outcome::Failed, &[THERE; 3]),
        &[Check::NoRefusedConfig],
        "responds with \"Failed\" to \"a=1\" at 31.000 s",
    );
    let mut for_a_while = tale(Outcome::Failed, &[None; 3]);
    for_a_while.others.push(read(1, 1, 32, THERE));
    fails(&for_a_while, &[Check::NoRefusedConfig], "node 1 (tandem) reads \"a=1\" at 32.000 s");
}

#[test]
fn a_missing_last_read_is_no_pass() {
    for (outcome, content, check) in
        [(Outcome::Ok, THERE, Check::NoLostConfig), (Outcome::Failed, None, Check::NoRefusedConfig)]
    {
        let mut tale = tale(outcome, &[content; 2]);
        tale.others.push(read(1, 2, 32, content));
        let judgement = judged(&tale);
        assert_eq!((judgement.verdict, criers(&judgement)), (Verdict::Unknown, vec![check, Check::EqualReplicas]));
    }
}

#[test]
fn a_cluster_that_refuses_every_publish_does_not_pass() {
    let mut tale = tale(Outcome::Failed, &[None; 3]);
    tale.others.remove(0);
    let judgement = judged(&tale);
    assert_eq!((judgement.verdict, criers(&judgement)), (Verdict::Unknown, vec![Check::NoLostConfig]));
}

/// Configuration 0 gets this further content at node 1 at `at` s. All nodes have `last` at the end.
fn edited(at: Us, content: &str, outcome: Outcome, last: Option<&str>) -> Tale {
    let Event::Publish(first) = publish(0, Outcome::Ok) else { unreachable!() };
    let edit = Publish { content: content.to_owned(), node: 1, sent: at * S, done: at * S, outcome, ..first.clone() };
    let others = vec![Event::Publish(first), Event::Publish(edit), publish(REFUSED, Outcome::Failed)];
    let mut tale = Tale { others, ..Tale::default() };
    tale.others.extend((0..3).flat_map(|node| [read(0, node, 75, last), read(REFUSED, node, 75, None)]));
    tale
}

#[test]
fn an_update_or_a_removal_is_ignored() {
    for (content, outcome, last) in [
        ("a=2", Outcome::Ok, Some("a=2")),
        ("", Outcome::Ok, None),
        ("a=2", Outcome::Indefinite, Some("a=2")),
        ("", Outcome::Indefinite, THERE),
        ("a=2", Outcome::Failed, THERE),
    ] {
        assert_eq!(judged(&edited(32, content, outcome, last)).verdict, Verdict::Pass, "{content:?} {outcome:?}");
    }
    fails(&edited(32, "a=2", Outcome::Ok, THERE), &[Check::NoLostConfig], "to \"a=2\" at 32.000 s");
    fails(&edited(32, "", Outcome::Ok, THERE), &[Check::NoLostConfig], "to its removal");
    fails(
        &edited(32, "a=2", Outcome::Failed, Some("a=2")),
        &[Check::NoLostConfig, Check::NoRefusedConfig],
        "reads \"a=2\"",
    );
}

#[test]
fn a_node_or_its_listener_learns_too_late() {
    let stale = |published, node, is_listener, at: Us| {
        let mut tale = edited(published, "a=2", Outcome::Ok, Some("a=2"));
        let content = THERE.map(str::to_owned);
        tale.others.push(Event::ConfigRead(ConfigRead {
            config: 0,
            node,
            is_listener,
            sent: at * S,
            done: at * S,
            content,
        }));
        tale
    };
    let late = |published, node, at| stale(published, node, false, at);
    let late_listener = |published, node, at| stale(published, node, true, at);
    fails(&late(32, 0, 42), &[Check::NoLostConfig], "node 0 (tandem) reads \"a=1\" at 42.000 s");
    fails(&late_listener(32, 1, 42), &[Check::NoLostConfig], "the listener on node 1 (tandem) has \"a=1\"");
    // Node 2 is cut off until 40 s.
    fails(&late(56, 2, 66), &[Check::NoLostConfig], "node 2 (tandem) reads");
    for in_time in [late(32, 0, 41), late(32, 2, 42), late_listener(54, 2, 64)] {
        assert_eq!(judged(&in_time).verdict, Verdict::Pass);
    }
}

#[test]
fn a_publish_that_is_invalid_on_purpose_is_no_failed_request() {
    let failed = |outcome| judged(&tale(outcome, &[])).samples.iter().map(|it| it.requests - it.answered).sum::<u64>();
    assert_eq!([failed(Outcome::Ok), failed(Outcome::Failed)], [0, 1]);
}

#[test]
fn after_a_restore_nodes_serve_what_the_database_has() {
    let restored = |served: Option<&str>, rows: &[(u32, Option<&str>)]| {
        let mut tale = Tale { fault: "restore-database", ..tale(Outcome::Ok, &[served; 3]) };
        let row = |&(config, content): &(u32, Option<&str>)| Event::Row {
            at: 76 * S,
            config,
            content: content.map(str::to_owned),
        };
        tale.others.extend(rows.iter().map(row));
        tale
    };
    let rows = [(0, THERE), (1, None), (REFUSED, None)];
    assert_eq!(judged(&restored(None, &rows)).verdict, Verdict::Pass);
    let words = "configuration 1: the restored database has nothing; node 0 (tandem) reads \"a=1\"";
    fails(&restored(THERE, &rows), &[Check::NoLostConfig], words);
    assert_eq!(judged(&restored(None, &[])).verdict, Verdict::Unknown);
}
