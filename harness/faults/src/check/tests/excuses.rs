//! Each excuse for official nodes of 2.x and 3.x, with bugs of a Tandem node that are planted into its window.

use tandem_results::history::addresses::client_address;
use tandem_results::history::{ConfigRead, Event, Fault, Look, Op, OpKind, Outcome, Publish, Us};
use tandem_targets::ring::responsible;

use super::super::{Check, Verdict, judge};
use super::judged;
use super::run_at;
use super::tale::{Fate, S, Tale, op};
use crate::scenario::{JudgedRun, Shape, compare_runs};

const ADDRESSES: [&str; 3] = ["10.0.0.1:8848", "10.0.0.2:8848", "10.0.0.3:8848"];

type Lie = (usize, u32, Us, Us, bool);

/// Node 2 is of this kind, the others are official. Instance `i` has its client at node `i % 3`.
fn tale(third: &str, check: Check, lies: &[Lie]) -> Tale {
    let mut tale = Tale { lies: lies.to_vec(), ..Tale::default() };
    tale.header.target = if third == "nacos" { "3xnacos@2.3.2" } else { "2xnacos@2.3.2+tandem" }.to_owned();
    tale.header.nodes = ["nacos", "nacos", third].map(str::to_owned).into();
    (tale.header.addresses, tale.header.checks) = (ADDRESSES.map(str::to_owned).into(), vec![check.name().to_owned()]);
    tale
}

/// Whether the violation of a mixed cluster is excused by an official cluster of the same run.
fn is_excused(mixed: &Tale, official: &Tale) -> bool {
    let run = |shape, tale: &Tale| run_at(shape, tale.events());
    let (mut own, mut official) = (run(Shape::Mixed, mixed), run(Shape::Nacos, official));
    assert!(!own.is_acceptable() && own.verdict() == Verdict::Fail, "{own}");
    compare_runs(&mut [&mut own, &mut official]);
    assert_eq!(own.verdict(), Verdict::Fail, "an excuse changes only the exit code");
    own.is_acceptable()
}

#[test]
fn a_lost_instance_is_excused_only_between_official_nodes_and_as_often() {
    for check in [Check::Agreement, Check::NoLostInstance] {
        let lacks = |node, instance| (node, instance, 60, 80, false);
        let official = tale("nacos", check, &[lacks(1, 3)]);
        let excused = |lies: &[Lie]| is_excused(&tale("tandem", check, lies), &official);
        assert!(excused(&[lacks(1, 3)]));
        assert!(!excused(&[lacks(2, 3)]), "only the Tandem node lacks it");
        assert!(!excused(&[lacks(1, 5)]), "the Tandem node had to send it");
        assert!(!excused(&[lacks(1, 3), lacks(1, 6)]), "official nodes alone lose fewer");
        let more = tale("nacos", check, &[lacks(1, 0), lacks(1, 3), lacks(1, 6)]);
        assert!(!is_excused(&tale("tandem", check, &[lacks(1, 0), lacks(1, 5)]), &more), "one hides no other");

        let (mixed, mut other) = (tale("tandem", check, &[lacks(1, 3)]), official.clone());
        other.header.target = "3xnacos@3.1.0".to_owned();
        assert!(!is_excused(&mixed, &other) && !is_excused(&mixed, &tale("nacos", check, &[])));
    }
}

/// Nodes 1 and 2 are of these kinds. The fault lasts from 20 s to 40 s, and the instance leaves at 30 s. Nodes list it from and until
/// these times.
fn separated(fault: &'static str, kinds: [&str; 2], instance: u32, listed: &[(usize, Us, Us)]) -> Tale {
    let lies: Vec<_> = listed.iter().map(|(node, from, until)| (*node, instance, *from, *until, true)).collect();
    let mut tale = Tale { fault, ..tale(kinds[1], Check::NoResurrection, &lies) };
    tale.header.nodes[1] = kinds[0].to_owned();
    tale.fates[instance as usize] = Fate::LeavesAt(30);
    tale
}

/// An official node brings back an instance that has left long before the fault.
fn unexplained(third: &str) -> Tale {
    let mut tale = tale(third, Check::NoResurrection, &[(1, 10, 42, 44, true)]);
    tale.fates[10] = Fate::LeavesAt(12);
    tale
}

/// Whether a mixed cluster with one resurrection passes: alone, and beside an official cluster that has one too.
fn holds(mixed: &Tale) -> [bool; 2] {
    let mut run = run_at(Shape::Mixed, mixed.events());
    assert_eq!(run.judgement.finding(Check::NoResurrection).unwrap().count, 1);
    let alone = run.held();
    let official = unexplained("nacos");
    compare_runs(&mut [&mut run, &mut run_at(Shape::Nacos, official.events())]);
    [alone, run.held()]
}

const ALWAYS: [bool; 2] = [true, true];
const NEVER: [bool; 2] = [false, false];
const BY_COUNT: [bool; 2] = [false, true];
const ONE_TANDEM: [&str; 2] = ["nacos", "tandem"];

#[test]
fn a_removal_during_a_partition_or_pause_is_judged_by_its_origin_alone() {
    for fault in ["partition", "pause"] {
        // The client of instance 3 is at node 0, and that of instance 5 at node 2.
        let verdicts = |instance, listed: &[_]| holds(&separated(fault, ONE_TANDEM, instance, listed));
        assert_eq!(verdicts(5, &[(0, 30, 50), (1, 30, 50), (2, 42, 50)]), ALWAYS, "the Tandem node follows");
        assert_eq!(verdicts(3, &[(1, 42, 50), (2, 43, 50)]), ALWAYS, "a delayed message of an official node");
        assert_eq!(verdicts(3, &[(2, 42, 50)]), NEVER, "the Tandem node brings it back");
        assert_eq!(verdicts(3, &[(2, 42, 50), (1, 43, 50)]), NEVER, "an official node follows");
        assert_eq!(verdicts(3, &[(2, 30, 50), (1, 42, 50)]), NEVER, "the Tandem node has kept it");
        assert_eq!(verdicts(5, &[(1, 42, 50)]), NEVER, "the Tandem node sends its removed client, and hides it");
    }
}

#[test]
fn the_owner_has_sent_what_both_kinds_of_node_have_kept() {
    let kept = [(0, 30, 50), (1, 30, 50), (2, 42, 50)];
    let verdicts = |owner| holds(&separated("partition", ["tandem", "tandem"], owned_by(owner), &kept));
    assert_eq!([verdicts(0), verdicts(1)], [ALWAYS, NEVER]);
}

#[test]
fn a_partition_excuses_only_what_it_explains() {
    let verdicts = |fault, listed: &[_]| holds(&separated(fault, ONE_TANDEM, 5, listed));
    assert_eq!(verdicts("partition", &[(1, 30, 50), (2, 36, 50)]), BY_COUNT, "it is back before the heal");
    assert_eq!(verdicts("partition", &[(1, 30, 80)]), BY_COUNT, "the Tandem node may never have sent the removal");
    assert_eq!(verdicts("delay", &[(1, 30, 50), (2, 42, 50)]), BY_COUNT, "no removal was missed");
    assert_eq!(holds(&unexplained("tandem")), BY_COUNT, "it had left before");

    let mut restarted = separated("partition", ONE_TANDEM, 3, &[(1, 46, 50), (2, 47, 50)]);
    let kill =
        Fault { at: 42 * S, fault: 1, kind: "kill".into(), nodes: vec![1], majority: Vec::new(), what: String::new() };
    let proof = Event::Proof { at: 43 * S, fault: 1, bit: true, what: String::new() };
    let loaded = Event::SnapshotLoaded { at: 44 * S, fault: 1, node: 1 };
    restarted.others.extend([Event::Fault(kill), proof, loaded, Event::Healed { at: 45 * S, fault: 1 }]);
    assert_eq!(holds(&restarted), BY_COUNT, "a snapshot had the removed client");
}

#[test]
fn a_missed_removal_is_shown_by_name_and_hides_no_other_violation() {
    let missed = [(0, 30, 50), (1, 30, 50), (2, 42, 50)];
    let mut mixed = separated("partition", ONE_TANDEM, 5, &missed);
    let run = run_at(Shape::Mixed, mixed.events());
    for shown in [run.to_string(), run.fault("").violations.concat()] {
        assert!(shown.contains("instance 5") && shown.contains("missed the removal during a partition"), "{shown}");
    }
    let official = separated("partition", ["nacos", "nacos"], 5, &missed);
    assert!(!is_excused(&unexplained("tandem"), &official));
    mixed.lies.push((2, 12, 42, 44, true));
    assert!(!is_excused(&mixed, &official));
}

#[test]
fn a_starting_official_node_answers_only_for_what_it_owns_and_official_nodes_show_too() {
    // Node 1 is killed from 20 s to 40 s. The instance leaves at 21 s, and is back at the Tandem node first.
    let of_tandem = |owner, fault, shown: &[(usize, Us)]| {
        let instance = owned_by(owner);
        let lies: Vec<_> = shown.iter().map(|(node, from)| (*node, instance, *from, 48, true)).collect();
        let mut tale = Tale { fault, ..tale("tandem", Check::NoResurrection, &lies) };
        tale.fates[instance as usize] = Fate::LeavesAt(21);
        let mut events = tale.events();
        for event in &mut events {
            if let Event::Fault(fault) = event {
                fault.nodes = vec![1];
            }
        }
        judge(&events).unwrap().finding(Check::NoResurrection).map(|it| (it.count, it.of_tandem)).unwrap()
    };
    assert_eq!(of_tandem(1, "kill", &[(2, 30), (0, 31)]), (1, 0));
    assert_eq!(of_tandem(1, "kill", &[(2, 30)]), (1, 1), "only the Tandem node shows it");
    assert_eq!(of_tandem(1, "kill", &[(2, 30), (0, 39)]), (1, 1), "the Tandem node had it long before");
    assert_eq!(of_tandem(0, "kill", &[(2, 30), (0, 31)]), (1, 1), "its owner runs");
    assert_eq!(of_tandem(1, "kill", &[(2, 42), (0, 43)]), (1, 1), "its owner answers, and does not show it");
    assert_eq!(of_tandem(1, "partition", &[(2, 30), (0, 31)]), (1, 1), "its owner does not start");
}

/// Node 1 is killed at 20 s, loads its clients at 30 s if its log says so, and answers from 40 s on. Each instance leaves at its time.
/// It is back from 37 s to 60 s at these nodes.
fn restart(third: &str, is_logged: bool, backs: &[(u32, Us, &[usize])]) -> JudgedRun {
    let mut tale = Tale { fault: "kill", silent: vec![(1, 20, 40)], ..tale(third, Check::NoResurrection, &[]) };
    for (instance, left, nodes) in backs {
        tale.fates[*instance as usize] = Fate::LeavesAt(*left);
        tale.lies.extend(nodes.iter().map(|node| (*node, *instance, 37, 60, true)));
    }
    let loaded = Event::SnapshotLoaded { at: 30 * S, fault: 0, node: 1 };
    tale.others.extend(is_logged.then_some(loaded));
    let mut events = tale.events();
    for event in &mut events {
        if let Event::Fault(fault) = event {
            fault.nodes = vec![1];
        }
    }
    run_at(if third == "nacos" { Shape::Nacos } else { Shape::Mixed }, events)
}

#[test]
fn only_removals_after_the_snapshot_of_a_starting_official_node_are_excused_in_any_number() {
    let (own, all) = (owned_by(1), &[0, 1, 2][..]);
    let held = |is_logged, mixed, official: &[_]| {
        let (mut mixed, mut official) = (restart("tandem", is_logged, &[mixed]), restart("nacos", is_logged, official));
        assert_eq!(mixed.judgement.finding(Check::NoResurrection).unwrap().count, 1);
        compare_runs(&mut [&mut mixed, &mut official]);
        mixed.held()
    };
    assert!(held(true, (own, 31, all), &[]));
    assert!(held(true, (own, 26, all), &[]), "the removal was under way");
    assert!(!held(false, (own, 31, all), &[]), "nothing says when the snapshot was loaded");
    assert!(!held(true, (own, 31, &[0, 2]), &[]), "its owner does not have it");
    assert!(!held(true, (own, 31, &[2]), &[]), "only the Tandem node has it");
    assert!(!held(true, (owned_by(0), 31, all), &[]), "its owner runs");

    let in_snapshot = (own, 24, all);
    assert!(!held(true, in_snapshot, &[]), "the snapshot had a removed client");
    assert!(!held(true, in_snapshot, &[(own, 31, all)]), "a missed removal in the official cluster does not hide that");
}

#[test]
fn the_client_of_a_killed_node_may_stay_only_if_official_nodes_keep_it_too() {
    for check in [Check::Agreement, Check::NoResurrection] {
        let kept = |third, instance: u32, nodes: &[usize]| {
            let lies: Vec<_> = nodes.iter().map(|node| (*node, instance, 30, 80, true)).collect();
            let mut tale = Tale { fault: "kill", ..tale(third, check, &lies) };
            tale.fates[instance as usize] = Fate::LeavesAt(30);
            tale
        };
        let excused = |instance, nodes| is_excused(&kept("tandem", instance, nodes), &kept("nacos", 5, &[0, 1, 2]));
        assert!(excused(5, &[0, 1, 2]));
        assert!(!excused(5, &[2]) && !excused(4, &[2]));
    }
}

#[test]
fn a_successor_inherits_an_instance_only_from_nodes_that_were_not_told() {
    // Node 2 acknowledges the deregistration at 19 s, and is replaced. Its successor shows the instance from 30 s on.
    let of_tandem = |old: &str, [first, second]: [Us; 2]| {
        let mut tale =
            replaced(old, "tandem", &[(0, 5, 19, first, true), (1, 5, 19, second, true), (2, 5, 30, 60, true)]);
        (tale.header.target, tale.fates[5]) = ("3xnacos".to_owned(), Fate::LeavesAt(19));
        tale.header.nodes[..2].fill("tandem".to_owned());
        tale.others.pop();
        judged(&tale).finding(Check::NoResurrection).map(|it| (it.count, it.of_tandem)).unwrap()
    };
    assert_eq!(of_tandem("nacos", [60, 60]), (1, 0));
    assert_eq!(
        [of_tandem("nacos", [60, 20]), of_tandem("nacos", [20, 20]), of_tandem("tandem", [60, 60])],
        [(1, 1); 3]
    );
}

#[test]
fn an_old_content_is_excused_only_if_no_tandem_node_has_written_or_alone_serves_it() {
    let stale = |third, writers: [usize; 2], reader| {
        let mut tale = tale(third, Check::NoLostConfig, &[]);
        for (at, node) in (50..).zip(writers) {
            let (content, response, sent) = (format!("v{at}"), String::new(), at * S);
            tale.others.push(Event::Publish(Publish {
                is_invalid: false,
                config: 0,
                content,
                node,
                sent,
                done: sent,
                response,
                outcome: Outcome::Ok,
            }));
        }
        tale.others.extend((0..3).map(|node| {
            let content = Some(if node == reader { "v50" } else { "v51" }.to_owned());
            Event::ConfigRead(ConfigRead { config: 0, node, is_listener: false, sent: 75 * S, done: 75 * S, content })
        }));
        tale
    };
    let excused = |writers, reader| is_excused(&stale("tandem", writers, reader), &stale("nacos", [0, 0], 1));
    assert_eq!(
        [excused([0, 0], 1), excused([0, 0], 2), excused([0, 2], 1), excused([2, 0], 1)],
        [true, false, false, false]
    );
}

#[test]
fn replicas_that_differ_have_no_origin_and_so_no_excuse() {
    let torn = |third| {
        let mut tale = super::configs::tale(Outcome::Indefinite, &[Some("a=1"), None, None]);
        tale.header = self::tale(third, Check::EqualReplicas, &[]).header;
        tale
    };
    assert!(!is_excused(&torn("tandem"), &torn("nacos")));
}

/// Node 2 is stopped at 20 s. Its successor runs from 22 s on, and answers at 40 s. The client of instance 5 has registered
/// again at 23 s.
fn replaced(old: &str, new: &str, lies: &[Lie]) -> Tale {
    let mut tale = Tale { fault: "become", proof: None, ..tale(old, Check::NoLostInstance, lies) };
    tale.others.push(Event::NodeReplaced { at: 22 * S, fault: 0, by: new.to_owned() });
    tale.others.push(Event::Op(Op { due: 21 * S, ..op(OpKind::Register, 5, 23 * S) }));
    tale
}

fn passes(tale: &Tale) -> bool {
    judged(tale).verdict == Verdict::Pass
}

/// An instance that stays, and whose address this node owns.
fn owned_by(node: usize) -> u32 {
    (0..10).find(|it| responsible(&client_address(*it), &ADDRESSES) == Some(ADDRESSES[node])).unwrap()
}

#[test]
fn an_official_node_that_stops_excuses_only_its_own_clients_until_they_are_back() {
    let missing = |old, instance, until| passes(&replaced(old, "tandem", &[(2, instance, 22, until, false)]));
    assert!(missing("nacos", 5, 26));
    assert!(!missing("nacos", 4, 26), "its client is at another node");
    assert!(!missing("nacos", 5, 27), "its client is back");
    assert!(!missing("tandem", 5, 26), "a Tandem node has withdrawn it");
}

#[test]
fn an_official_node_that_starts_excuses_only_the_clients_that_it_owns() {
    let missing = |new, owner, until| passes(&replaced("tandem", new, &[(0, owned_by(owner), 45, until, false)]));
    assert!(missing("nacos", 2, 60));
    assert!(!missing("nacos", 1, 60) && !missing("nacos", 2, 61) && !missing("tandem", 2, 60));
}

#[test]
fn an_official_node_that_hangs_excuses_only_the_clients_that_it_owns() {
    let missing = |node, owner, seconds: Us| {
        let mut tale = replaced("nacos", "tandem", &[(0, owned_by(owner), 56, 58, false)]);
        let look =
            Look { node, service: 0, sent: 50 * S, done: (50 + seconds) * S, present: None, unhealthy: Vec::new() };
        tale.others.push(Event::Look(look));
        passes(&tale)
    };
    assert_eq!([missing(1, 1, 5), missing(1, 2, 5), missing(2, 2, 5), missing(1, 1, 3)], [true, false, false, false]);
}

#[test]
fn a_dropped_client_excuses_only_that_node_for_some_seconds() {
    // Node 2 becomes a Tandem node. The client of instance 3 is at node 0, that of 4 at node 1, and that of 5 at node 2.
    for check in [Check::NoLostInstance, Check::Agreement] {
        let missing = |node, instance, from, until| {
            let mut tale = replaced("nacos", "tandem", &[(node, instance, from, until, false)]);
            tale.header.checks = vec![check.name().to_owned()];
            tale.header.agree_within_us = S;
            tale.others.push(Event::ClientDropped { at: 50 * S, fault: 0, node: 1 });
            passes(&tale)
        };
        assert!(missing(1, 3, 50, 57));
        assert!(!missing(1, 3, 47, 52) && !missing(1, 3, 50, 60), "it is missing before the drop, or for too long");
        assert!(!missing(2, 3, 50, 57), "another node lacks it");
        assert!(!missing(1, 4, 50, 57), "the node lacks its own client");
        assert!(!missing(1, 5, 50, 57), "a Tandem node had to send it");
    }
}

#[test]
fn a_run_counts_once_a_tandem_node_takes_a_seat() {
    let run = |new, is_check_failed: bool| {
        let mut tale = replaced("nacos", new, &[]);
        tale.header.checks = vec![Check::Agreement.name().to_owned()];
        let what = "node 1 serves the offline instance".to_owned();
        tale.others.extend(is_check_failed.then_some(Event::CheckFailed { at: 50 * S, fault: 0, what }));
        let judged = JudgedRun::of(tale.events()).unwrap();
        (judged.is_reference, judged.verdict())
    };
    assert_eq!([run("tandem", false), run("tandem", true)], [(false, Verdict::Pass), (false, Verdict::Fail)]);
    assert_eq!(run("nacos", true), (true, Verdict::Fail));
}
