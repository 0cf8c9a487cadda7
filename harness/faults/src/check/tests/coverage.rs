//! No check passes a history without its subject, or one in which all of that is exempt.

use tandem_results::history::{Action, Ended, Event, LOCK, OpKind, Outcome, Persistent, Phase, Push};

use super::super::{Check, FURTHER_NAMES, MUTUAL_EXCLUSION, NO_LOST_SETTING, NO_STALE_LIST, Verdict, judge};
use super::registers::{good, set};
use super::tale::{Fate, S, Tale};
use super::{configs, probed};

fn names() -> impl Iterator<Item = (&'static str, Check)> {
    Check::ALL.map(|it| (it.name(), it)).into_iter().chain(FURTHER_NAMES)
}

/// The verdict on a scenario that demands only this check, and the reason.
fn verdict(name: &str, check: Check, mut events: Vec<Event>) -> (Verdict, String) {
    let Event::Run(header) = &mut events[0] else { panic!("no header") };
    header.checks = vec![name.to_owned()];
    (header.answered_min, header.writes_within_us) = (Some(0.5), 8 * S);
    let judgement = judge(&events).unwrap();
    // Where every write is left open, so are those before the fault.
    assert!(judgement.unready.iter().all(|reason| reason.contains("unhealthy")), "{:?}", judgement.unready);
    let finding = judgement.finding(check).unwrap();
    assert!(finding.is_demanded && (!judgement.unready.is_empty() || judgement.verdict == finding.verdict));
    (finding.verdict, finding.says().unwrap_or_default())
}

fn changed(tale: &Tale, change: impl Fn(&mut Event)) -> Vec<Event> {
    let mut events = tale.events();
    events.iter_mut().for_each(change);
    events
}

fn harm_all(event: &mut Event) {
    if let Event::Fault(fault) = event {
        (fault.nodes, fault.majority) = (vec![0, 1, 2], Vec::new());
    }
}

fn leave_open(event: &mut Event) {
    match event {
        Event::Persistent(op) if op.action != Action::Read => op.outcome = Outcome::Indefinite,
        Event::Publish(publish) => publish.outcome = Outcome::Indefinite,
        _ => {}
    }
}

#[test]
fn a_check_whose_subject_never_occurs_has_no_verdict() {
    for (name, check) in names() {
        // The further names share their finding with a check that has a subject here.
        let tale = if name == check.name() { Tale { fates: Vec::new(), ..Tale::default() } } else { good() };
        assert_eq!(verdict(name, check, tale.events()).0, Verdict::Unknown, "{name}");
    }
    let mut nothing_refused = configs::tale(Outcome::Ok, &[Some("a=1"); 3]).events();
    nothing_refused.retain(|it| !matches!(it, Event::Publish(it) if it.config == configs::REFUSED));
    assert_eq!(verdict("no-refused-config", Check::NoRefusedConfig, nothing_refused).0, Verdict::Unknown);
}

/// A history in which the subject of a check occurs, and all of it is exempt.
fn all_exempt(name: &str, check: Check) -> Vec<Event> {
    let fated = |fate| Tale { fates: vec![fate; 4], ..Tale::default() };
    let lock = |at, outcome| Persistent { on: LOCK.into(), action: Action::Set(1_000), outcome, ..set(0, at, 0) };
    match (name, check) {
        (NO_LOST_SETTING, _) => {
            let mut tale = good();
            tale.persistent.push(Persistent { on: "weight".into(), outcome: Outcome::Indefinite, ..set(0, 10_000, 9) });
            tale.events()
        }
        // The lease ends before its grant arrives.
        (MUTUAL_EXCLUSION, _) => {
            Tale { persistent: vec![lock(50_000, Outcome::Ok), lock(50_001, Outcome::Value(None))], ..Tale::default() }
                .events()
        }
        (NO_STALE_LIST, _) => {
            let present = (0..7).collect();
            let push = Push { subscriber: 1, service: 1, node: Some(0), at: 12 * S, last_ref_time: 1, present };
            Tale { pushes: vec![push], fates: vec![Fate::Stays; 14], ..Tale::default() }.events()
        }
        (_, Check::Agreement) => changed(&fated(Fate::Stays), |event| {
            if let Event::Op(op) = event {
                (op.ended, op.indefinite) = (Ended::Failed, true);
            }
        }),
        (_, Check::NoLostInstance) => fated(Fate::LeavesAt(50)).events(),
        (_, Check::NoResurrection) => changed(&fated(Fate::LeavesAt(50)), |event| {
            if let Event::Op(op) = event {
                op.indefinite = op.kind == OpKind::Beat;
            }
        }),
        (_, Check::NoZombie) => fated(Fate::DiesAt(60)).events(),
        (_, Check::NoEmptiedService) => fated(Fate::LeavesAt(5)).events(),
        (_, Check::Availability) => fated(Fate::LeavesAt(15)).events(),
        (_, Check::SyncLatency) => changed(&probed(), harm_all),
        (_, Check::NoLostWrite | Check::LinearizableWrites | Check::LinearizableReads) => changed(&good(), leave_open),
        (_, Check::WritePause) => {
            let persistent =
                (0..3).flat_map(|node| (5..70).map(move |at| set(node, 1_000 * at, 10 * at + node as u64)));
            changed(&Tale { persistent: persistent.collect(), ..Tale::default() }, harm_all)
        }
        (_, Check::NoLostConfig | Check::NoRefusedConfig) => {
            changed(&configs::tale(Outcome::Ok, &[None; 3]), leave_open)
        }
        (_, Check::EqualReplicas) => {
            let mut tale = good();
            tale.header.nodes.truncate(1);
            tale.persistent.retain(|it| it.node == 0);
            tale.events()
        }
    }
}

#[test]
fn a_check_whose_subject_is_all_exempt_has_no_verdict() {
    for (name, check) in names() {
        let events = all_exempt(name, check);
        assert!(events.contains(&Event::Phase { at: 80 * S, phase: Phase::End }));
        let (verdict, says) = verdict(name, check, events);
        assert!(
            verdict == Verdict::Unknown && !says.starts_with("the history contains nothing"),
            "{name}: {verdict:?} {says}"
        );
    }
}

#[test]
fn a_partition_excuses_nothing_at_the_majority() {
    // The client of instance 9 speaks to node 0, and dies 2 s into the partition. That of 11 speaks to node 2.
    let zombies = |instance: u32| {
        let mut tale = Tale::lying(1, instance, 1, 65, true);
        tale.fates[instance as usize] = Fate::DiesAt(22);
        judge(&tale.events()).unwrap().finding(Check::NoZombie).unwrap().count
    };
    assert_eq!((zombies(9), zombies(11)), (1, 0));
}
