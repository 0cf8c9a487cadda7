//! Violations of the checks on persistent data, planted into a correct run.

use tandem_results::history::{Action, Outcome, Persistent, Us};

use super::super::{Check, Verdict, judge};
use super::tale::{S, Tale};
use super::{fails, judged};

const MS: Us = 1_000;

fn operation(node: usize, at: Us, action: Action, outcome: Outcome) -> Persistent {
    Persistent {
        process: node as u32,
        register: 0,
        on: "instance".into(),
        action,
        sent: at * MS,
        done: at * MS + 10 * MS,
        node,
        status: Some(200),
        outcome,
    }
}

/// An acknowledged write.
pub(super) fn set(node: usize, at: Us, value: u64) -> Persistent {
    operation(node, at, Action::Set(value), Outcome::Ok)
}

fn read(node: usize, at: Us, value: u64) -> Persistent {
    operation(node, at, Action::Read, Outcome::Value(Some(value)))
}

/// Three reads of the same value, one at each node.
fn all_read(at: Us, value: u64) -> [Persistent; 3] {
    [0, 1, 2].map(|node| read(node, at + 20 * node as Us, value))
}

/// A correct run: the register is set to 1, 2 and 3, and every node reads each value after its write.
pub(super) fn good() -> Tale {
    let mut persistent = vec![set(1, 15_000, 1), set(0, 30_000, 2), set(2, 50_000, 3)];
    for (at, value) in [(16_000, 1), (31_000, 2), (55_000, 3), (72_000, 3), (75_000, 3)] {
        persistent.extend(all_read(at, value));
    }
    Tale { persistent, ..Tale::default() }
}

/// The correct run with other answers to some reads.
fn reading(change: impl Fn(usize, Us) -> Option<u64>) -> Tale {
    let mut tale = good();
    for it in &mut tale.persistent {
        if it.action == Action::Read
            && let Some(value) = change(it.node, it.sent / S)
        {
            it.outcome = Outcome::Value(Some(value));
        }
    }
    tale
}

#[test]
fn a_register_as_it_should_be() {
    let judgement = judged(&good());
    assert_eq!(judgement.verdict, Verdict::Pass);
    for check in [Check::NoLostWrite, Check::LinearizableWrites, Check::LinearizableReads] {
        assert_eq!(judgement.finding(check).unwrap().verdict, Verdict::Pass, "{check:?}");
    }
}

#[test]
fn a_lost_write() {
    use Check::{LinearizableReads, LinearizableWrites, NoLostWrite};
    let tale = reading(|node, at| (node == 0 && at >= 50).then_some(2));
    fails(
        &tale,
        &[NoLostWrite, LinearizableWrites, LinearizableReads],
        "register 0: Set(3) on node 2, acknowledged at 50.010 s",
    );
    let says = judged(&tale).finding(NoLostWrite).unwrap().says().unwrap();
    assert!(says.contains("never overwritten; node 0 (tandem) reads 2 at 75.010 s"), "{says}");
    let tale = reading(|_, at| (at >= 50).then_some(9));
    fails(&tale, &[NoLostWrite, LinearizableWrites, LinearizableReads], "node 2 (tandem) reads 9 at 75.010 s");
}

#[test]
fn reads_that_lag_at_official_nodes_are_no_lost_write() {
    let verdict = |read_at| {
        let mut tale = good();
        tale.header.nodes = vec!["nacos".into(); 3];
        tale.persistent.extend([set(1, 60_000, 4), set(1, 66_000, 5)].into_iter().chain(all_read(read_at, 3)));
        for it in tale.persistent.iter_mut().filter(|it| it.sent >= 70 * S) {
            it.outcome = Outcome::Value(Some(5));
        }
        judged(&tale).finding(Check::NoLostWrite).unwrap().verdict
    };
    assert_eq!([verdict(60_100), verdict(65_500)], [Verdict::Pass, Verdict::Fail]);
}

#[test]
fn a_lost_write_that_was_overwritten_later() {
    let mut tale = good();
    tale.persistent.push(set(1, 60_000, 4));
    tale.persistent.extend(all_read(61_000, 3));
    tale.persistent.push(set(1, 65_000, 5));
    for it in tale.persistent.iter_mut().filter(|it| it.sent >= 70 * S) {
        it.outcome = Outcome::Value(Some(5));
    }
    let words = "register 0: Set(4) on node 1, acknowledged at 60.010 s";
    fails(&tale, &[Check::NoLostWrite, Check::LinearizableReads], words);
    // A single read of the value proves that the write was not lost.
    tale.persistent.push(read(2, 64_000, 4));
    assert_eq!(judged(&tale).verdict, Verdict::Pass);
    // If a node was not read between the writes, the loss is not proven.
    tale.persistent.pop();
    tale.persistent.retain(|it| it.node != 2 || it.sent / S != 61);
    assert_eq!(judged(&tale).verdict, Verdict::Pass);
}

#[test]
fn whose_lost_write_it_is_in_a_mixed_cluster() {
    // Node 2 acknowledged the last write. `of_ours` is the Tandem node, and `losers` read the previous value at the
    // end.
    let of_tandem = |of_ours: usize, losers: &[usize]| {
        let mut tale = reading(|node, at| (losers.contains(&node) && at >= 70).then_some(2));
        tale.header.nodes = (0..3).map(|it| if it == of_ours { "tandem" } else { "nacos" }.to_owned()).collect();
        let finding = judged(&tale).finding(Check::NoLostWrite).cloned().unwrap();
        assert_eq!(finding.verdict, Verdict::Fail);
        finding.of_tandem
    };
    assert_eq!(of_tandem(2, &[2]), 1);
    assert_eq!(of_tandem(2, &[0]), 0, "it is at the Tandem node and at another one");
    assert_eq!(of_tandem(2, &[0, 1]), 1, "a majority lacks what the Tandem node acknowledged");
    assert_eq!(of_tandem(0, &[0]), 0, "an official node said that it was written");
}

#[test]
fn a_value_that_comes_back() {
    use Check::{LinearizableReads, LinearizableWrites};
    let mut tale = good();
    tale.persistent.extend([read(0, 57_000, 2), read(0, 58_000, 3)]);
    let words = "register 0: node 0 (tandem) reads 3 at 55.010 s";
    fails(&tale, &[LinearizableWrites, LinearizableReads], words);
    let of_tandem = |kind: &str| {
        let mut tale = tale.clone();
        tale.header.nodes = vec![kind.to_owned(), "nacos".to_owned(), "nacos".to_owned()];
        judged(&tale).finding(LinearizableWrites).unwrap().of_tandem
    };
    // Node 0 acknowledged 2, node 2 acknowledged 3.
    assert_eq!((of_tandem("tandem"), of_tandem("nacos")), (1, 0));
}

#[test]
fn what_comes_to_sight_late_is_stale_and_not_lost() {
    let mut tale = reading(|_, at| (at == 31).then_some(1));
    tale.persistent.extend(all_read(40_000, 2));
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Pass);
    let finding = judgement.finding(Check::LinearizableReads).unwrap();
    assert_eq!((finding.verdict, finding.count), (Verdict::Fail, 3));
    let says = &finding.violations[0].says;
    assert!(says.starts_with("register 0: node 0 (tandem) reads 1 at 31.010 s"), "{says}");
    assert!(says.contains(" s, 0.990 s after Set(2) on node 0, acknowledged at 30.010 s"), "{says}");
    tale.header.checks = vec!["linearizable-reads".into()];
    fails(&tale, &[Check::LinearizableReads], "0.990 s after Set(2)");
}

#[test]
fn writes_in_another_order_than_they_were_made_in() {
    use Check::{LinearizableReads, LinearizableWrites};
    // Node 0 reads 2 before it first reads 1.
    let tale = reading(|node, at| match (node, at) {
        (0, 16) => Some(2),
        (0, 31) => Some(1),
        _ => None,
    });
    // A read of 2 before it was set would be another violation. So node 0 reads 2 after it was set, and then 1.
    let mut tale = Tale {
        persistent: tale.persistent.into_iter().filter(|it| it.node != 0 || it.sent / S != 16).collect(),
        ..tale
    };
    tale.persistent.push(read(0, 30_500, 2));
    fails(&tale, &[LinearizableWrites, LinearizableReads], "node 0 (tandem) reads 2 at 30.510 s");
    let says = judged(&tale).finding(LinearizableWrites).unwrap().says().unwrap();
    assert!(
        says.contains("and 1 for the first time at 31.010 s") && says.contains("but Set(1) on node 1, ack"),
        "{says}"
    );
}

#[test]
fn writes_in_different_orders_at_two_nodes() {
    use Check::{LinearizableReads, LinearizableWrites};
    let mut tale = good();
    let mut two = [set(0, 60_000, 4), set(1, 60_000, 5)];
    two.iter_mut().for_each(|it| it.done += 5 * S);
    tale.persistent.extend(two);
    tale.persistent.extend([read(0, 61_000, 4), read(0, 62_000, 5), read(1, 61_000, 5), read(1, 62_000, 4)]);
    for it in tale.persistent.iter_mut().filter(|it| it.sent >= 70 * S) {
        it.outcome = Outcome::Value(Some(5));
    }
    fails(
        &tale,
        &[LinearizableWrites, LinearizableReads],
        "node 0 (tandem) reads 4 and then 5, but node 1 (tandem) reads 5 and then 4",
    );
}

#[test]
fn nodes_that_hold_different_possible_values_for_ever() {
    use Check::{LinearizableReads, LinearizableWrites};
    let mut tale = reading(|node, at| (at >= 70).then_some(if node == 1 { 5 } else { 4 }));
    let mut two = [set(0, 60_000, 4), set(1, 60_000, 5)];
    two.iter_mut().for_each(|it| it.done += 5 * S);
    tale.persistent.extend(two);
    fails(&tale, &[LinearizableWrites, LinearizableReads], "no order of the writes explains what is read");
}

#[test]
fn an_operation_that_nobody_knows_the_outcome_of_may_be_either_way() {
    for (action, either) in [(Action::Set(7), Some(7)), (Action::Remove, None)] {
        for value in [Some(3), either] {
            let mut tale = good();
            tale.persistent.push(operation(1, 60_000, action, Outcome::Indefinite));
            for it in tale.persistent.iter_mut().filter(|it| it.sent >= 70 * S) {
                it.outcome = Outcome::Value(value);
            }
            let judgement = judged(&tale);
            assert_eq!(judgement.verdict, Verdict::Pass, "{action:?} {value:?} {:?}", judgement.findings);
            assert_eq!(judgement.finding(Check::LinearizableReads).unwrap().verdict, Verdict::Pass);
        }
    }
    // A refused write did not take effect.
    let mut tale = good();
    tale.persistent.push(operation(1, 60_000, Action::Set(7), Outcome::Failed));
    assert_eq!(judged(&tale).verdict, Verdict::Pass);
}

#[test]
fn without_a_last_read_nothing_is_known() {
    let mut tale = good();
    tale.persistent.retain(|it| it.node != 1 || it.sent < 70 * S);
    let judgement = judged(&tale);
    let finding = judgement.finding(Check::NoLostWrite).unwrap();
    assert_eq!(finding.says().unwrap(), "node 1 (tandem) was not read in the final phase");
    assert_eq!(judgement.verdict, Verdict::Unknown);
    let mut events = good().events();
    events.retain(|it| !matches!(it, super::Event::Phase { phase: super::Phase::Final, .. }));
    assert_eq!(judge(&events).unwrap().finding(Check::LinearizableWrites).unwrap().verdict, Verdict::Unknown);
}

#[test]
fn the_last_acknowledged_write_is_there_at_the_end_or_one_whose_outcome_is_open() {
    const OK: Outcome = Outcome::Ok;
    let (set, again, remove) = ((Action::Set(1), OK), (Action::Set(2), OK), (Action::Remove, OK));
    let open = |action| (action, Outcome::Indefinite);
    let refused = (Action::Set(2), Outcome::Failed);
    for (writes, read, verdict) in [
        (vec![set, again], Some(2), Verdict::Pass),
        (vec![set, remove], None, Verdict::Pass),
        (vec![set], None, Verdict::Fail),
        (vec![set, again], Some(1), Verdict::Fail),
        (vec![set, remove], Some(1), Verdict::Fail),
        (vec![set], Some(7), Verdict::Fail),
        (vec![set, open(Action::Set(2))], Some(1), Verdict::Pass),
        (vec![set, open(Action::Set(2))], Some(2), Verdict::Pass),
        (vec![set, open(Action::Set(2))], None, Verdict::Fail),
        (vec![set, open(Action::Remove)], None, Verdict::Pass),
        (vec![set, refused], Some(2), Verdict::Fail),
    ] {
        let made = writes.iter().zip(1..).map(|((action, outcome), at)| operation(0, 1_000 * at, *action, *outcome));
        let last = (0..3).map(|node| operation(node, 75_000, Action::Read, Outcome::Value(read)));
        let judgement = judged(&Tale { persistent: made.chain(last).collect(), ..Tale::default() });
        assert_eq!(judgement.finding(Check::NoLostWrite).unwrap().verdict, verdict, "{writes:?}, then {read:?}");
    }
}

#[test]
fn a_pause_of_writes_counts_at_nodes_that_are_in_service() {
    // A write through each node in every second, except during the pause. Node 2 has a fault from 20 s to 40 s.
    let at_target = |target: &str, paused: usize, from: u64, until: u64| {
        let all = (0..3).flat_map(|node| (5..70).map(move |at| (node, at)));
        let made = all.filter(|(node, at)| *node != paused || !(from..until).contains(at));
        let persistent = made.map(|(node, at)| set(node, 1_000 * at + 20 * node as Us, 100 * at + node as Us));
        let mut tale = Tale { persistent: persistent.collect(), ..Tale::default() };
        tale.header.writes_within_us = 8 * S;
        tale.header.target = target.to_owned();
        if target.starts_with("nacos") {
            tale.header.nodes[0] = "nacos".to_owned();
        }
        let judgement = judged(&tale);
        let finding = judgement.finding(Check::WritePause).unwrap();
        (finding.verdict, finding.says().unwrap_or_default())
    };
    let longest = |paused, from, until| at_target("3xtandem", paused, from, until);
    assert_eq!(longest(2, 20, 40).0, Verdict::Pass);
    assert_eq!(longest(1, 45, 50).0, Verdict::Pass);
    let (verdict, says) = longest(1, 22, 35);
    assert_eq!(verdict, Verdict::Fail);
    assert!(says.starts_with("node 1 (tandem) acknowledges no write for 14.000 s after 21.030 s"), "{says}");
    assert_eq!(longest(0, 60, 70).0, Verdict::Fail, "no write comes any more");
    assert_eq!(longest(0, 0, 70).0, Verdict::Fail, "none has ever come");
    assert_eq!(longest(2, 20, 70).0, Verdict::Fail, "none comes after its own fault");

    assert_eq!(at_target("nacos@2.3.2+2xtandem", 0, 22, 35).0, Verdict::Pass, "it learns of a new leader late");
    assert_eq!(at_target("nacos@2.3.2+2xtandem", 0, 22, 42).0, Verdict::Fail);
    assert_eq!(at_target("nacos@2.3.2+2xtandem", 1, 22, 35).0, Verdict::Fail);
    assert_eq!(at_target("nacos@1.4.1+2xtandem", 0, 22, 35).0, Verdict::Fail);
}

#[test]
fn an_indefinite_write_is_applied_at_one_node_only() {
    let mut tale = Tale { persistent: vec![set(1, 15_000, 1)], ..Tale::default() };
    tale.header.checks = vec![Check::EqualReplicas.name().to_owned()];
    tale.persistent.push(operation(0, 30_000, Action::Set(2), Outcome::Indefinite));
    tale.persistent.extend(all_read(75_000, 1));
    assert_eq!(judged(&tale).verdict, Verdict::Pass);
    tale.persistent.push(read(2, 76_000, 2));
    fails(&tale, &[Check::EqualReplicas], "register 0 differs at the end");
}

#[test]
fn a_lost_setting_fails_a_scenario_that_demands_settings() {
    let demanding = |mut tale: Tale| {
        tale.header.checks = vec!["no-lost-setting".into()];
        tale.persistent.iter_mut().for_each(|it| it.on = "weight".into());
        judged(&tale).verdict
    };
    let mut lost = good();
    lost.persistent.iter_mut().filter(|it| it.sent > 70 * S).for_each(|it| it.outcome = Outcome::Value(None));
    assert_eq!([demanding(good()), demanding(lost)], [Verdict::Pass, Verdict::Fail]);
}
