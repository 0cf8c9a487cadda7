//! Histories of one lock with a lease of 10 s. The last fault is healed at 40 s.

use tandem_results::history::{Action, LOCK, Outcome, Persistent, Us};

use super::super::{Check, Verdict};
use super::judged;
use super::tale::{S, Tale};

const ACQUIRE: Action = Action::Set(10 * S);
const REFUSED: Outcome = Outcome::Value(None);

/// Node, action, the seconds of request and response, and the outcome.
type Step = (usize, Action, Us, Us, Outcome);

fn tale(steps: &[Step]) -> Tale {
    let operation = |&(node, action, sent, done, outcome): &Step| {
        let (sent, done, on) = (sent * S, done * S + 1_000, LOCK.to_owned());
        Persistent { process: 0, register: 7, on, action, sent, done, node, status: Some(200), outcome }
    };
    let mut tale = Tale { persistent: steps.iter().map(operation).collect(), ..Tale::default() };
    tale.header.checks = vec!["mutual-exclusion".into()];
    tale
}

/// The verdict when node 0 has granted the lock at 41 s, and node 1 has refused it at 42 s.
fn after_a_grant(steps: &[Step]) -> Verdict {
    judged(&tale(&[&[(0, ACQUIRE, 41, 41, Outcome::Ok), (1, ACQUIRE, 42, 42, REFUSED)], steps].concat())).verdict
}

#[test]
fn a_lock_is_granted_again_only_after_its_release_or_its_expiry() {
    assert_eq!(after_a_grant(&[(1, ACQUIRE, 51, 51, Outcome::Ok)]), Verdict::Pass);
    assert_eq!(after_a_grant(&[(1, ACQUIRE, 50, 50, Outcome::Ok)]), Verdict::Fail);
    let release = |sent, done| (0, Action::Remove, sent, done, Outcome::Ok);
    assert_eq!(after_a_grant(&[release(44, 46), (1, ACQUIRE, 43, 45, Outcome::Ok)]), Verdict::Pass);
    assert_eq!(after_a_grant(&[release(46, 46), (1, ACQUIRE, 43, 45, Outcome::Ok)]), Verdict::Fail);
    let unsent = (0, Action::Remove, 44, 44, Outcome::Failed);
    assert_eq!(after_a_grant(&[unsent, (1, ACQUIRE, 45, 45, Outcome::Ok)]), Verdict::Fail);

    let twice = judged(&tale(&[(0, ACQUIRE, 41, 41, Outcome::Ok), (2, ACQUIRE, 43, 43, Outcome::Ok)]));
    let finding = twice.finding(Check::LinearizableWrites).unwrap();
    assert_eq!((finding.count, finding.of_tandem), (1, 1));
    assert!(format!("{finding:?}").contains("lock 7: node 2 (tandem) grants it at 43.001 s"), "{finding:?}");
}

#[test]
fn only_a_late_release_may_free_the_next_holder() {
    let next = [(1, ACQUIRE, 45, 52, Outcome::Ok), (2, ACQUIRE, 54, 54, Outcome::Ok)];
    let with = |done, outcome| after_a_grant(&[&[(0, Action::Remove, 44, done, outcome)], &next[..]].concat());
    assert_eq!([with(53, Outcome::Ok), with(46, Outcome::Indefinite)], [Verdict::Pass; 2]);
    assert_eq!(with(50, Outcome::Ok), Verdict::Fail);
}

#[test]
fn a_lock_that_never_expires_is_a_violation() {
    assert_eq!(after_a_grant(&[(1, ACQUIRE, 70, 70, REFUSED)]), Verdict::Pass);
    assert_eq!(after_a_grant(&[(1, ACQUIRE, 72, 72, REFUSED)]), Verdict::Fail);
    assert_eq!(
        after_a_grant(&[(2, ACQUIRE, 60, 63, Outcome::Indefinite), (1, ACQUIRE, 72, 72, REFUSED)]),
        Verdict::Pass
    );
}

#[test]
fn without_contention_or_a_grant_after_the_faults_there_is_no_verdict() {
    assert_eq!(judged(&tale(&[(0, ACQUIRE, 41, 41, Outcome::Ok)])).verdict, Verdict::Unknown);
    assert_eq!(
        judged(&tale(&[(0, ACQUIRE, 11, 11, Outcome::Ok), (1, ACQUIRE, 12, 12, REFUSED)])).verdict,
        Verdict::Unknown
    );
    assert_eq!(judged(&tale(&[])).verdict, Verdict::Unknown);
}
