//! Tests every checker with violations that are planted into a correct run.

use tale::{Fate, S, Tale, op};
use tandem_results::Outcome;
use tandem_results::history::{Change, Ended, Event, Fault, OpKind, Ownership, Phase, Push, Try};

use super::*;
use crate::scenario::{JudgedRun, Shape, compare_runs};

mod configs;
mod coverage;
mod excuses;
mod fairness;
mod felt;
mod locks;
mod order;
mod registers;
mod tale;

/// A correct run with a probe whose changes take 1 to 3 ms.
fn probed() -> Tale {
    let change = |at: u64, shown: Option<u64>| Change {
        from: 0,
        to: 1,
        sent: at * S,
        done: at * S + 500,
        is_made: true,
        shown: shown.map(|it| at * S + 500 + it),
    };
    let others = (0..60).map(|it| Event::Change(change(10 + it, Some(1_000 + it % 3 * 1_000))));
    Tale { others: others.collect(), ..Tale::default() }
}

fn judged(tale: &Tale) -> Judgement {
    judge(&tale.events()).unwrap()
}

/// The run of a history, as if its target had this shape.
fn run_at(shape: Shape, events: Vec<Event>) -> JudgedRun {
    let mut run = JudgedRun::of(events).unwrap();
    run.shape = shape;
    run.is_reference = shape == Shape::Nacos;
    run
}

/// The checks that do not pass, in order.
fn criers(judgement: &Judgement) -> Vec<Check> {
    judgement.findings.iter().filter(|it| it.verdict != Verdict::Pass).map(|it| it.check).collect()
}

/// Asserts that exactly these checks fail, that the result of the first one contains `words`, and that every violation
/// has evidence from the history.
#[track_caller]
fn fails(tale: &Tale, checks: &[Check], words: &str) {
    let events = tale.events();
    let judgement = judge(&events).unwrap();
    assert_eq!(judgement.verdict, Verdict::Fail, "{:?}", judgement.unready);
    assert_eq!(criers(&judgement), checks, "{:#?}", judgement.findings.iter().map(Finding::says).collect::<Vec<_>>());
    for check in checks {
        let finding = judgement.finding(*check).unwrap();
        assert_eq!(finding.verdict, Verdict::Fail);
        for violation in &finding.violations {
            assert!(!violation.evidence.is_empty(), "{violation:?}");
            for it in &violation.evidence {
                assert_eq!(history_index::latest(&events[it.line - 1]), it.at, "{it:?}");
            }
        }
    }
    let says = judgement.finding(checks[0]).unwrap().says().unwrap();
    assert!(says.contains(words), "{says}");
}

#[test]
fn a_run_as_it_should_be_passes_every_check() {
    let judgement = judged(&Tale::default());
    assert_eq!((judgement.verdict, &judgement.unready), (Verdict::Pass, &Vec::new()));
    let checks: Vec<_> = judgement.findings.iter().map(|it| it.check).collect();
    assert_eq!(checks, Check::ALL[..6]);
    assert!(judgement.findings.iter().all(|it| it.is_demanded == it.check.is_default()));
    for figure in judgement.findings.iter().flat_map(|it| &it.figures) {
        let is_nought = figure.what.starts_with("gone") || figure.what.starts_with("heal");
        assert!(!is_nought || figure.values.iter().all(|it| *it == 0.0), "{figure:?}");
    }
    let seen = judgement.figures.iter().find(|it| it.what.starts_with("dereg") && it.phase == Some(Phase::During));
    assert_eq!(seen.unwrap().values, [248.0, 248.0], "at the two others, by the look after 250 ms");
}

#[test]
fn a_lost_instance() {
    use Check::{Agreement, NoLostInstance};
    let tale = Tale::lying(1, 5, 45, 90, false);
    fails(&tale, &[Agreement, NoLostInstance], "node 1 (tandem) lacks instance 5 of service 1 at 79.753 s");
    let judgement = judged(&tale);
    let finding = judgement.finding(NoLostInstance).unwrap();
    let says = finding.says().unwrap();
    assert!(says.starts_with("instance 5, last acknowledged at 76.005 s"), "{says}");
    assert!(says.contains("is not listed by node 1 (tandem) at 79.753 s"), "{says}");
    let gone = finding.figures.iter().find(|it| it.what == "gone again" && it.node == Some(1)).unwrap();
    assert_eq!((gone.values.len(), gone.quantiles().unwrap()[2]), (14, 34_500.0));
}

#[test]
fn what_is_missing_for_a_while_is_measured_and_no_violation() {
    let tale = Tale::lying(1, 5, 22, 24, false);
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Pass);
    let figures = &judgement.finding(Check::NoLostInstance).unwrap().figures;
    let gone = figures.iter().find(|it| it.what == "gone again" && it.node == Some(1)).unwrap();
    assert_eq!(gone.values.iter().filter(|it| **it > 0.0).collect::<Vec<_>>(), [&2_000.0]);
}

#[test]
fn a_resurrection() {
    // Instance 12 is deregistered at 30 s. Node 1 drops it, and shows it again for two seconds after the heal.
    let tale = Tale::lying(1, 12, 41, 43, true);
    fails(&tale, &[Check::NoResurrection], "instance 12, whose deregistration was acknowledged at 30.005 s");
    let says = judged(&tale).finding(Check::NoResurrection).unwrap().says().unwrap();
    assert!(says.contains("is listed by node 1 (tandem) at 41.253 s") && says.contains("had disappeared"), "{says}");
    // A node that still shows the instance at the end also violates agreement.
    let tale = Tale::lying(2, 12, 30, 90, true);
    fails(&tale, &[Check::Agreement, Check::NoResurrection], "lists instance 12 of service 0");
}

#[test]
fn a_strict_run_has_less_time_for_a_change() {
    // Instance 12 is deregistered at 30 s. Node 1 drops it and shows it again 2 s later.
    let count = |is_strict| {
        let tale = Tale { is_strict, ..Tale::lying(1, 12, 32, 33, true) };
        judged(&tale).finding(Check::NoResurrection).unwrap().count
    };
    assert_eq!([true, false].map(count), [1, 0]);
}

#[test]
fn what_comes_late_down_a_narrow_line_is_not_back() {
    // Instance 12 is deregistered at 30 s. Node 2, whose connections have a fault until 40 s, shows it for a moment.
    let count = |fault: &'static str, node: usize, had_until: u64, shown_at: u64| {
        let mut tale = Tale { fault, ..Tale::default() };
        tale.lies = vec![(node, 12, had_until, shown_at, false), (node, 12, shown_at, shown_at + 2, true)];
        judged(&tale).finding(Check::NoResurrection).unwrap().count
    };
    assert_eq!(count("slow-link", 2, 0, 37), 0);
    assert_eq!(count("slow-link", 2, 20, 37), 1, "it had it before");
    assert_eq!(count("slow-link", 2, 0, 42), 1, "the line is well again");
    assert_eq!(count("slow-link", 1, 0, 37), 0, "its line to node 2 is as narrow");
    assert_eq!(count("partition", 2, 0, 37), 1, "nothing passes there");
}

#[test]
fn what_waited_for_a_paused_official_node_is_not_back() {
    // As above, with a pause of node 2.
    let count = |target: &str, kind: &str, had_until: u64, shown_at: u64| {
        let mut tale = Tale { fault: "pause", ..Tale::default() };
        tale.header.target = target.to_owned();
        tale.header.nodes = ["tandem", "nacos", kind].map(str::to_owned).to_vec();
        tale.lies = vec![(2, 12, had_until, shown_at, false), (2, 12, shown_at, shown_at + 2, true)];
        judged(&tale).finding(Check::NoResurrection).unwrap().count
    };
    assert_eq!(count("tandem+2xnacos@3.1.0", "nacos", 0, 42), 0);
    assert_eq!(count("tandem+2xnacos@3.1.0", "nacos", 20, 42), 1, "it had it before");
    assert_eq!(count("tandem+2xnacos@3.1.0", "nacos", 0, 46), 1, "it has read everything");
    assert_eq!(count("tandem+nacos@3.1.0+tandem", "tandem", 0, 42), 1);
    assert_eq!(count("tandem+2xnacos@1.4.1", "nacos", 0, 42), 1);
}

#[test]
fn an_official_members_silence_says_nothing_of_the_others() {
    // Node 1 is official. The node `silent` gives no answer after the heal.
    let held_to = |silent: usize, lies: &[(usize, u32, u64, u64, bool)]| {
        let mut tale = Tale { silent: vec![(silent, 40, 80)], lies: lies.to_vec(), ..Tale::default() };
        tale.header.nodes = ["tandem", "nacos", "tandem"].map(str::to_owned).to_vec();
        tale.header.checks = [Check::Agreement, Check::NoLostInstance].map(|it| it.name().to_owned()).to_vec();
        let judged = run_at(Shape::Mixed, tale.events());
        (!judged.is_acceptable(), judged.verdict())
    };
    assert_eq!(held_to(1, &[]), (true, Verdict::Unknown), "it is no pass either");
    assert_eq!(held_to(0, &[]), (true, Verdict::Fail), "a Tandem node's silence is its own");
    assert_eq!(held_to(1, &[(2, 5, 60, 80, false)]), (true, Verdict::Fail), "what the others lack counts");

    let silent = judged(&Tale { silent: vec![(1, 40, 80)], ..Tale::default() });
    let watched = (silent.recovery_us(), silent.unrecovered_us());
    assert_eq!(watched, (None, Some(40 * S)), "no agreement as long as it was watched");
}

#[test]
fn who_brought_it_back_in_a_mixed_cluster() {
    // Node 0 is a Tandem node. A lie has a node, and a start and end in s, and shows the instance. Without lies, all
    // nodes drop the instance at 30 s.
    let of_tandem = |lies: &[(usize, u64, u64)]| {
        let mut tale = Tale::default();
        tale.header.nodes = ["tandem", "nacos", "nacos"].map(str::to_owned).to_vec();
        tale.lies = lies.iter().map(|(node, from, until)| (*node, 12, *from, *until, true)).collect();
        let finding = judged(&tale).finding(Check::NoResurrection).cloned().unwrap();
        assert_eq!(finding.count, 1, "{lies:?}");
        finding.of_tandem
    };
    assert_eq!(of_tandem(&[(0, 42, 44)]), 1);
    assert_eq!(of_tandem(&[(1, 42, 44)]), 0);
    // The node that shows the instance first counts.
    assert_eq!(of_tandem(&[(0, 43, 46), (1, 42, 46)]), 0);
    assert_eq!(of_tandem(&[(0, 42, 46), (1, 43, 46)]), 1);
    // If a node never dropped the instance, the violation began there, even if another node brings the instance back.
    assert_eq!(of_tandem(&[(0, 30, 46), (1, 42, 46)]), 1);
    assert_eq!(of_tandem(&[(0, 42, 46), (1, 30, 46)]), 0);
}

#[test]
fn who_never_had_it_was_told_by_an_official_node() {
    let of_tandem = |had_until: u64| {
        let mut tale = Tale::default();
        tale.header.nodes = ["nacos", "tandem", "nacos"].map(str::to_owned).to_vec();
        tale.lies = vec![(1, 12, had_until, 42, false), (1, 12, 42, 44, true)];
        let finding = judged(&tale).finding(Check::NoResurrection).cloned().unwrap();
        (finding.count, finding.of_tandem)
    };
    assert_eq!(of_tandem(0), (1, 0));
    assert_eq!(of_tandem(20), (1, 1));
}

#[test]
fn who_was_not_told_did_not_bring_it_back() {
    // Node 0 (official) acknowledges the deregistration of instance 12, and later shows it again. Node 1 (Tandem) never
    // stops showing it.
    let of_tandem = |until: u64| {
        let mut tale = Tale::default();
        tale.header.nodes = ["nacos", "tandem", "nacos"].map(str::to_owned).to_vec();
        // Node 2 shows the instance until `until`.
        tale.lies = vec![(0, 12, 42, 46, true), (1, 12, 30, 46, true)];
        tale.lies.push(if until > 30 { (2, 12, 30, until, true) } else { (2, 12, until, 46, false) });
        judged(&tale).finding(Check::NoResurrection).unwrap().of_tandem
    };
    assert_eq!(of_tandem(0), 0, "nobody else knew it, and nobody was told");
    assert_eq!(of_tandem(30), 1, "node 2 was told, and so was node 1");
    assert_eq!(of_tandem(35), 1, "node 1 was told by then as well");
    assert_eq!(of_tandem(39), 0, "node 2 may have asked a moment before node 1 would have");
}

#[test]
fn whose_zombie_it_is_in_a_mixed_cluster() {
    // Node 0 is a Tandem node. The last operation of the client of instance 11 is at 25 s. `shown` has the node, and
    // the start and end in s of the period in which the node shows the instance.
    let of_tandem = |shown: &[(usize, u64, u64)]| {
        let mut tale = Tale { fault: "kill", ..Tale::default() };
        tale.header.nodes = ["tandem", "nacos", "nacos"].map(str::to_owned).to_vec();
        tale.lies = shown.iter().map(|(node, from, until)| (*node, 11, *from, *until, true)).collect();
        let finding = judged(&tale).finding(Check::NoZombie).cloned().unwrap();
        (finding.count, finding.of_tandem)
    };
    assert_eq!(of_tandem(&[(0, 50, 75)]), (1, 1));
    assert_eq!(of_tandem(&[(1, 50, 75)]), (1, 0));
    assert_eq!(of_tandem(&[(0, 50, 75), (1, 50, 73)]), (1, 0), "it was told to have it");
    assert_eq!(of_tandem(&[(0, 50, 75), (1, 50, 65)]), (1, 1), "that is over for long");
}

#[test]
fn who_emptied_it_in_a_mixed_cluster() {
    // Node 0 is a Tandem node. `empty` has the node, and the start and end in s of the period in which it shows the
    // service empty.
    let of_tandem = |empty: &[(usize, u64, u64)]| {
        let mut tale = Tale::default();
        tale.header.nodes = ["tandem", "nacos", "nacos"].map(str::to_owned).to_vec();
        let of_service = (0..14).step_by(2);
        tale.lies = of_service
            .flat_map(|instance| empty.iter().map(move |(node, from, until)| (*node, instance, *from, *until, false)))
            .collect();
        let finding = judged(&tale).finding(Check::NoEmptiedService).cloned().unwrap();
        (finding.count, finding.of_tandem)
    };
    assert_eq!(of_tandem(&[(0, 42, 44)]), (1, 1));
    assert_eq!(of_tandem(&[(1, 42, 44)]), (1, 0));
    assert_eq!(of_tandem(&[(0, 43, 45), (1, 42, 44)]), (2, 0), "an official node told it so");
    assert_eq!(of_tandem(&[(0, 42, 44), (1, 50, 52)]), (2, 1), "what an official node did later is no reason");
    assert_eq!(of_tandem(&[(0, 60, 62), (1, 42, 44)]), (2, 1), "nor what it did long before");
}

#[test]
fn what_is_stale_until_the_heal_is_no_resurrection() {
    let judgement = judged(&Tale::lying(2, 12, 30, 42, true));
    assert_eq!(judgement.verdict, Verdict::Pass);
    let figures = &judgement.finding(Check::NoResurrection).unwrap().figures;
    assert_eq!(figures[2].quantiles().unwrap()[2], 11_745.0);
    let agreed = &judgement.finding(Check::Agreement).unwrap().figures[2];
    assert_eq!((agreed.node, agreed.values[0]), (Some(2), 2_250.0));
}

#[test]
fn what_an_unanswered_request_may_have_made_is_excused_until_it_expires() {
    // A heartbeat to node 2, which is cut off, gets no answer. The client then turns to another node.
    let unanswered = Try { node: 2, took: 3_000_000, status: None, unreached: false };
    let mut tale = Tale::lying(1, 12, 41, 43, true);
    let beat = op(OpKind::Beat, 12, 27 * S);
    let tries = vec![unanswered, beat.tries[0].clone()];
    tale.others = vec![Event::Op(tandem_results::history::Op { tries: tries.clone(), ..beat.clone() })];
    assert_eq!(judged(&tale).verdict, Verdict::Pass);
    // A request whose connection was refused cannot take effect.
    let refused = Try { unreached: true, ..tries[0].clone() };
    tale.others = vec![Event::Op(tandem_results::history::Op { tries: vec![refused, tries[1].clone()], ..beat })];
    assert_eq!(judged(&tale).verdict, Verdict::Fail);
}

#[test]
fn a_zombie() {
    // The last operation of the client is at 25 s. So the instance must be gone by 60 s, and at node 2 by 75 s.
    let tale = Tale::lying(0, 11, 50, 64, true);
    assert_eq!(
        judged(&tale).verdict,
        Verdict::Pass,
        "node 2 has heard the client last, and may send it after the heal"
    );
    let tale = Tale { fault: "pause", ..tale };
    fails(&tale, &[Check::NoZombie], "instance 11, whose client was last active at 25.005 s");
    let says = judged(&tale).finding(Check::NoZombie).unwrap().says().unwrap();
    assert!(
        says.contains("is listed by node 0 (tandem) at 60.253 s") && says.ends_with("removed by 60.005 s"),
        "{says}"
    );
    assert_eq!(judged(&Tale::lying(2, 11, 50, 64, true)).verdict, Verdict::Pass);
    fails(&Tale::lying(2, 11, 50, 90, true), &[Check::Agreement, Check::NoZombie], "lists instance 11");
}

#[test]
fn a_zombie_at_all_nodes_is_marked_at_its_owner() {
    let addresses = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"];
    let owned = "is its owner while all members are up";
    // The client spoke to node 2. The hashes are those of `DEFAULT_GROUP@@c` and `127.16.0.12:8080`.
    for (ownership, node, role) in [
        (Ownership::Connection, 2, "held its client's connection"),
        (Ownership::Service, 0, owned),
        (Ownership::Address, 1, owned),
    ] {
        let mut tale = Tale::lying(0, 11, 50, 90, true);
        tale.lies.extend([1, 2].into_iter().flat_map(|node| Tale::lying(node, 11, 50, 90, true).lies));
        tale.header.addresses = addresses.map(str::to_owned).into();
        tale.header.services[1] = "c".to_owned();
        tale.header.ownership = Some(ownership);
        let violation = judged(&tale).finding(Check::NoZombie).unwrap().violations[0].clone();
        assert_eq!(violation.evidence.last().unwrap().node, Some(node), "{ownership:?}");
        assert!(violation.says.ends_with(&format!("; node {node} (tandem) {role}")), "{}", violation.says);
    }
}

#[test]
fn the_instance_of_a_silent_client_must_outlast_its_timeout() {
    let mut tale = Tale::lying(0, 11, 12, 15, false);
    tale.fates[11] = tale::Fate::DiesAt(10);
    assert_eq!(judged(&tale).finding(Check::NoLostInstance).unwrap().verdict, Verdict::Pass);
    tale.header.clients_fall_silent = true;
    assert_eq!(judged(&tale).finding(Check::NoLostInstance).unwrap().verdict, Verdict::Fail);
}

#[test]
fn an_emptied_service() {
    let lies = [1, 3, 5, 7, 9, 11, 13].map(|it| (2, it, 41, 43, false)).to_vec();
    let mut tale = Tale { lies, ..Tale::default() };
    fails(&tale, &[Check::NoEmptiedService], "node 2 (tandem) lists service 1 as empty at 41.253 s");
    let says = judged(&tale).finding(Check::NoEmptiedService).unwrap().says().unwrap();
    assert!(
        says.contains("for 2.000 s, although clients keep 6 instances alive, such as instance 1, acknowledged"),
        "{says}"
    );
    // A node without an answer does not count as empty. A node that answers right after its start does.
    tale.silent = vec![(2, 39, 42)];
    fails(&tale, &[Check::NoEmptiedService], "empty at 42.253 s");
    tale.silent = vec![(2, 39, 43)];
    assert_eq!(judged(&tale).verdict, Verdict::Pass);
}

#[test]
fn an_empty_push_and_an_older_one() {
    let push = |at, last_ref_time, present: &[u32]| Push {
        at: at * S,
        node: Some(1),
        subscriber: 0,
        service: 0,
        last_ref_time,
        present: present.to_vec(),
    };
    let mut tale = Tale { pushes: vec![push(30, 7, &[0, 1, 2]), push(31, 5, &[0])], ..Tale::default() };
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Pass);
    let older = judgement.finding(Check::NoEmptiedService).unwrap().figures.last().unwrap().clone();
    assert_eq!((older.what.as_str(), older.values), ("pushes older than one before", vec![1.0]));
    tale.pushes.push(push(33, 8, &[]));
    fails(&tale, &[Check::NoEmptiedService], "an empty list for service 0 is pushed to subscriber 0 at 33.000 s");
}

#[test]
fn a_subscriber_that_drops_the_lists_of_its_next_node() {
    let verdict = |(stamps, port_in_sdk): ([u64; 3], u16)| {
        let mut tale = Tale::default();
        let (sdk, held) = ("go2".to_owned(), vec![port_in_sdk]);
        tale.others.push(Event::SdkList { at: 35 * S, sdk, held, registered: vec![2] });
        tale.header.checks = vec![NO_STALE_LIST.to_owned()];
        let events = tale.events();
        let history = HistoryIndex::new(&events).unwrap();
        let served = history.nodes[2].services[0].last().unwrap().present;
        let lists = [(30, 1, &served[1..]), (31, 2, served), (33, 2, served)].into_iter().zip(stamps);
        let push = |((at, node, present), last_ref_time): ((u64, usize, &[u32]), u64)| Push {
            at: at * S,
            node: Some(node),
            subscriber: 0,
            service: 0,
            last_ref_time,
            present: present.to_vec(),
        };
        tale.pushes = lists.map(push).collect();
        judged(&tale).verdict
    };
    assert_eq!([([7, 8, 9], 2), ([7, 5, 8], 2)].map(verdict), [Verdict::Pass; 2]);
    assert_eq!([([7, 5, 7], 2), ([7, 8, 9], 1)].map(verdict), [Verdict::Fail; 2]);
}

#[test]
fn disagreement() {
    // The registration of instance 15 has an unknown outcome: nodes may show the instance or not, but must agree.
    let mut tale = Tale::default();
    tale.fates.push(Fate::Stays);
    tale.fates.push(Fate::Stays);
    tale.lies = vec![(0, 15, 0, 90, false), (1, 15, 0, 90, false), (2, 15, 0, 90, true), (0, 14, 0, 90, true)];
    let mut events = tale.events();
    for event in &mut events {
        if let Event::Op(op) = event
            && op.instance == 15
        {
            (op.ended, op.indefinite) = (Ended::Failed, true);
        }
    }
    let judgement = judge(&events).unwrap();
    assert_eq!((judgement.verdict, criers(&judgement)), (Verdict::Fail, vec![Check::Agreement]));
    let says = judgement.finding(Check::Agreement).unwrap().says().unwrap();
    assert!(says.contains("node 2 (tandem) lists instance 15 of service 1, but node 0 (tandem) does not"), "{says}");
    // The nodes agree, but too late.
    let tale = Tale::lying(2, 5, 39, 47, false);
    fails(&tale, &[Check::Agreement], "and converged only 7.250 s after the fault ended (the limit is 5.000 s)");
}

#[test]
fn an_instance_that_is_served_as_unhealthy() {
    let judged = |from: u64, local: u32| {
        let mut events = Tale::default().events();
        for event in &mut events {
            if let Event::Look(look) = event
                && (look.node, look.service) == (1, 1)
                && look.sent >= from * S
            {
                look.unhealthy = vec![local];
            }
        }
        judge(&events).unwrap().finding(Check::Agreement).cloned().unwrap()
    };
    let finding = judged(45, 2);
    assert_eq!((finding.verdict, finding.count), (Verdict::Fail, 1));
    let says = finding.says().unwrap();
    assert!(says.starts_with("node 1 (tandem) lists 1 instances of service 1 as unhealthy at 79.753 s"), "{says}");
    // Instance 11 has no live client.
    assert_eq!(judged(45, 5).verdict, Verdict::Pass);
}

#[test]
fn a_node_that_is_not_looked_at_or_gives_no_answer() {
    let tale = Tale { unlooked: vec![(1, 38, 90)], ..Tale::default() };
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Unknown);
    for check in [Check::Agreement, Check::NoLostInstance, Check::NoResurrection, Check::NoZombie] {
        let finding = judgement.finding(check).unwrap();
        assert_eq!(finding.verdict, Verdict::Unknown);
        assert!(finding.says().unwrap().contains("node 1 (tandem)"), "{finding:?}");
    }
    let tale = Tale { silent: vec![(1, 38, 90)], ..Tale::default() };
    let says = judged(&tale).finding(Check::Agreement).unwrap().says().unwrap();
    assert_eq!(says, "node 1 (tandem) responded to no poll after the last fault ended at 40.000 s");
    assert_eq!(judged(&tale).verdict, Verdict::Fail);
}

#[test]
fn a_fault_that_did_not_bite_or_a_generator_that_lagged_is_no_pass_and_no_fail() {
    let unready = |tale: &Tale| {
        let judgement = judged(tale);
        assert_eq!(judgement.verdict, Verdict::Unknown);
        judgement.unready[0].clone()
    };
    let fault = "fault 0 (node 2 cut off from the others) had no effect: ";
    let mut tale = Tale::lying(1, 5, 45, 90, false);
    tale.proof = Some(false);
    assert_eq!(unready(&tale), format!("{fault}0 packets dropped"));
    tale.proof = None;
    assert_eq!(unready(&tale), format!("{fault}no effect could be confirmed"));
    tale.others = vec![Event::Unsent { due: 1 }];
    assert_eq!(unready(&tale), "the load generator could not keep up: 1 operations were due and not sent");
    let mut tale = Tale::default();
    tale.header.checks = vec!["agreement".into(), "eternity".into()];
    assert_eq!(unready(&tale), "the scenario requires \"eternity\", which is not a known check");
    let mut events = Tale::default().events();
    events.retain(|it| !matches!(it, Event::Phase { phase: Phase::End, .. }));
    assert_eq!(judge(&events).unwrap().unready, ["the history is incomplete"]);
    let mut events = Tale::default().events();
    for event in &mut events {
        if let Event::Op(op) = event {
            op.due = op.sent.saturating_sub(2 * S);
        }
    }
    assert!(judge(&events).unwrap().unready[0].contains("2.000 s late at p99"));
    events.remove(0);
    assert!(judge(&events).is_none());
}

#[test]
fn from_the_first_fault_on_operations_are_answered_in_time() {
    let mut tale = Tale::default();
    tale.header.answered_within_us = 10 * S;
    tale.header.checks = vec!["availability".into()];
    let slow = |due, done| Event::Op(tandem_results::history::Op { done: done * S, ..op(OpKind::Query, 3, due * S) });
    tale.others = vec![slow(5, 19), slow(30, 39)];
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Pass);
    let figures = &judgement.finding(Check::Availability).unwrap().figures;
    let waits = figures.iter().find(|it| it.what == "until a client is served again").unwrap();
    assert!(waits.values.contains(&9_000.0), "{waits:?}");
    tale.others.push(slow(30, 41));
    fails(&tale, &[Check::Availability], "an operation of client 3 was answered after 11.0 s, but the limit is 10.0 s");
}

#[test]
fn availability_is_held_to_a_bound_where_there_is_one() {
    let mut tale = Tale::default();
    let failed = |instance: u32, at| {
        let it = op(OpKind::Query, instance, at * S);
        Event::Op(tandem_results::history::Op { ended: Ended::Failed, tries: Vec::new(), ..it })
    };
    tale.others = (0..20).map(|it| failed(it, 25)).collect();
    tale.header.answered_min = Some(0.9);
    tale.header.checks = vec!["availability".into()];
    fails(&tale, &[Check::Availability], "operations got a response in phase during, ");
    tale.header.answered_min = Some(0.5);
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Pass);
    let looks = judgement.finding(Check::Availability).unwrap().figures.iter();
    let looks: Vec<_> = looks.filter(|it| it.what == "answered: looks" && it.node == Some(2)).collect();
    assert_eq!((looks.len(), looks[0].values.as_slice()), (4, [100.0].as_slice()));
    // Without a bound, availability is only a measurement. A scenario that demands nothing else is not judged.
    tale.header.answered_min = None;
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Unknown);
    assert!(!judgement.finding(Check::Availability).unwrap().is_demanded);
}

#[test]
fn a_check_that_is_demanded_and_has_nothing_to_judge_is_unknown() {
    let mut tale = Tale::default();
    tale.header.checks = vec!["no-lost-write".into()];
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Unknown);
    assert!(judgement.finding(Check::NoLostWrite).unwrap().says().unwrap().starts_with("the history contains nothing"));
}

#[test]
fn a_slow_probe() {
    let mut tale = probed();
    // Ten seconds before the fault contain too few changes, so every change is repeated twenty times.
    let more: Vec<Event> = tale.others.iter().cycle().take(1_140).cloned().collect();
    tale.others.extend(more);
    tale.header.checks = vec!["sync-latency".into()];
    let judgement = judged(&tale);
    assert_eq!(judgement.verdict, Verdict::Pass, "{:?}", judgement.finding(Check::SyncLatency));
    for event in &mut tale.others {
        if let Event::Change(it) = event
            && (30 * S..32 * S).contains(&it.sent)
        {
            it.shown = Some(it.done + 9_000);
        }
    }
    fails(&tale, &[Check::SyncLatency], "took 9.0 ms at p99 during the fault, and 3.0 ms before it");
    if let Some(Event::Change(it)) = tale.others.last_mut() {
        it.shown = None;
    }
    fails(
        &tale,
        &[Check::SyncLatency],
        "node 1 (tandem) did not list in time the change that node 0 (tandem) acknowledged at ",
    );
    let mut tale = probed();
    tale.header.checks = vec!["sync-latency".into()];
    assert!(judged(&tale).finding(Check::SyncLatency).unwrap().says().unwrap().contains("10 changes were seen before"));
}

#[test]
fn a_judgement_becomes_a_scenario_of_the_record() {
    let mut tale = Tale::lying(1, 5, 22, 24, false);
    tale.lies.push((1, 7, 23, 90, false));
    let fault = judged(&tale).fault("history/one-node-cut-off.jsonl");
    assert_eq!((fault.outcome, fault.lost_acked, fault.recovery_ms), (Outcome::Fail, 1, None));
    assert_eq!(fault.violations.len(), 2);
    assert!(
        fault.violations[1].starts_with("no-lost-instance: instance 7, last acknowledged at "),
        "{:?}",
        fault.violations
    );
    let bands: Vec<_> =
        fault.timeline.iter().filter_map(|it| Some((it.at_ms, it.until_ms?, it.event.as_str()))).collect();
    assert_eq!(bands, [(20_000.0, 40_000.0, "node 2 cut off from the others")]);
    let missing: Vec<_> = fault.samples.iter().map(|it| it.missing.unwrap_or(9)).collect();
    assert_eq!((missing[21], missing[22], missing[23], missing[25], missing[79]), (0, 1, 2, 1, 1));
    assert!(fault.samples.iter().all(|it| it.requests == it.answered));
    let lost = fault.checks.iter().find(|it| it.check == "no-lost-instance").unwrap();
    assert_eq!((lost.outcome, lost.is_demanded, lost.count), (Outcome::Fail, true, 1));
    assert_eq!(lost.violations[0].evidence.len(), 2);
    assert!(fault.figures.iter().any(|it| it.what == "gone again" && it.node == Some(1) && it.max == 56_500.0));
    let whole = judged(&Tale::default()).fault("");
    assert_eq!((whole.outcome, whole.recovery_ms), (Outcome::Pass, Some(0.0)));
}

#[test]
fn a_fault_that_needs_no_heal_excuses_nothing_for_ever() {
    // A fault that is never healed, such as a leader transfer, happens while a heartbeat without an answer is under
    // way.
    let mut tale = Tale::lying(1, 12, 60, 62, true);
    let beat = op(OpKind::Beat, 12, 21 * S);
    let open = Try { node: 2, took: 3_000_000, status: None, unreached: false };
    tale.others = vec![Event::Op(tandem_results::history::Op { tries: vec![open], ended: Ended::Failed, ..beat })];
    let mut events = tale.events();
    events.retain(|it| !matches!(it, Event::Healed { .. }));
    let judgement = judge(&events).unwrap();
    let says = judgement.finding(Check::NoResurrection).unwrap().says();
    // The heartbeat may take effect until 31 s, and an instance that it registers is gone by 66 s.
    assert_eq!(says, None);
    let at_the_end = events.iter_mut().filter_map(|it| match it {
        Event::Look(look) if look.node == 1 && look.service == 0 && look.sent > 70 * S => look.present.as_mut(),
        _ => None,
    });
    at_the_end.for_each(|it| it.push(6));
    let judgement = judge(&events).unwrap();
    assert!(judgement.finding(Check::NoResurrection).unwrap().says().is_some());
}

#[test]
fn nodes_must_also_agree_between_two_faults() {
    // The second fault begins 10 s after the first heal, and 5 s are allowed.
    let second = Fault {
        at: 50 * S,
        fault: 1,
        kind: "kill".into(),
        nodes: vec![0],
        majority: Vec::new(),
        what: "node 0 is killed".into(),
    };
    let proof = Event::Proof { at: 51 * S, fault: 1, bit: true, what: "its process is gone".into() };
    let others = vec![Event::Fault(second), proof, Event::Healed { at: 52 * S, fault: 1 }];
    let tale = |until| Tale { others: others.clone(), ..Tale::lying(1, 5, 42, until, false) };
    assert_eq!(judged(&tale(44)).verdict, Verdict::Pass);
    fails(&tale(48), &[Check::Agreement], "after a fault ended and before the next fault");
}

#[test]
fn a_target_is_held_to_the_official_cluster_of_the_same_run() {
    // An instance is missing at a node for so many seconds. A look comes every half second.
    let run = |shape, lasts: u64| {
        let mut tale = Tale::lying(1, 5, 22, 22 + lasts, false);
        tale.header.as_official = true;
        run_at(shape, tale.events())
    };
    for (own, official, verdict) in [(2, 0, Verdict::Fail), (2, 1, Verdict::Pass), (0, 5, Verdict::Pass)] {
        let (mut own, mut official) = (run(Shape::Tandem, own), run(Shape::Nacos, official));
        let changed = compare_runs(&mut [&mut own, &mut official]);
        assert_eq!((own.verdict(), changed.len()), (verdict, usize::from(verdict == Verdict::Fail)));
    }
    let mut alone = run(Shape::Tandem, 9);
    assert!(compare_runs(&mut [&mut alone]).is_empty() && alone.held());
}
