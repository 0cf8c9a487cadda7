//! Runs many worlds, also with planted bugs.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use tandem_common::flaw::Flaw;
use tandem_test_support::sweep;

use super::checks::Violation;
use super::plan::{BY_PORT, OF_NACOS_2, ONE_VICTIM};
use super::world::{Outcome, run};

/// Number of worlds in which a planted bug must be found.
const BROKEN_WORLDS: u64 = 400;
/// The run ends after this many failed worlds.
const FAILED_MAX: usize = 10;

/// Runs these worlds on all cores until `failed_max` have failed. Returns the failed ones by seed.
fn run_all(
    seeds: std::ops::Range<u64>,
    flaw: Option<Flaw>,
    failed_max: usize,
) -> Result<Outcome, Vec<(u64, Violation)>> {
    let next = AtomicU64::new(seeds.start);
    let (sum, failed) = (Mutex::new(Outcome::default()), Mutex::new(Vec::new()));
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end || failed.lock().len() >= failed_max {
                return;
            }
            let ended = std::panic::catch_unwind(AssertUnwindSafe(|| run(seed, flaw, false).0));
            match ended.unwrap_or_else(|_| Err(Violation("a panic".to_owned()))) {
                Ok(one) => add(&mut sum.lock(), one),
                Err(violation) => failed.lock().push((seed, violation)),
            }
        }
    };
    std::thread::scope(|scope| {
        (0..std::thread::available_parallelism().map_or(1, usize::from)).for_each(|_| drop(scope.spawn(work)));
    });
    let mut failed = failed.into_inner();
    failed.sort_by_key(|(seed, _)| *seed);
    if failed.is_empty() { Ok(sum.into_inner()) } else { Err(failed) }
}

fn add(sum: &mut Outcome, one: Outcome) {
    sum.requests += one.requests;
    sum.emptied += one.emptied;
    sum.starts += one.starts;
    sum.moves += one.moves;
    sum.judged += one.judged;
    sum.settings += one.settings;
    sum.ended_settings += one.ended_settings;
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

fn replay(seed: u64) -> String {
    format!(
        "again: DISTRO_SEED={seed} cargo test -p tandem-server --test integration simulation::tests::world_of_seed -- --nocapture"
    )
}

/// Runs worlds from this seed on, and returns their number. `DISTRO_WORLDS` sets it, and `DISTRO_FIRST` skips some.
fn keep_every_promise(first: u64) -> (u64, Outcome) {
    let worlds = number("DISTRO_WORLDS").unwrap_or(sweep::size(4, 60));
    let first = first + number("DISTRO_FIRST").unwrap_or(0);
    let began = Instant::now();
    let sum = run_all(first..first + worlds, None, FAILED_MAX).unwrap_or_else(|failed| {
        let line = |(seed, violation): &(u64, Violation)| format!("seed {seed}: {}\n{}", violation.0, replay(*seed));
        panic!("{}", failed.iter().map(line).collect::<Vec<_>>().join("\n"))
    });
    println!("{worlds} worlds in {:?}: {sum:?}", began.elapsed());
    (worlds, sum)
}

#[test]
fn troubled_worlds_keep_every_promise() {
    let (worlds, sum) = keep_every_promise(0);
    // A simulation without enough events proves nothing.
    assert!(sum.requests > 500 * worlds && sum.starts > 3 * worlds && sum.moves > 4 * worlds, "{sum:?}");
}

#[test]
fn troubled_nodes_do_no_harm_to_the_clients_of_others() {
    let (worlds, sum) = keep_every_promise(ONE_VICTIM);
    assert!(sum.judged > 50 * worlds, "{sum:?}");
}

#[test]
fn troubled_ports_take_no_setting_of_an_operator_away() {
    let (worlds, sum) = keep_every_promise(BY_PORT);
    assert!(sum.settings > 5 * worlds && sum.ended_settings > 0, "{sum:?}");
}

#[test]
fn troubled_worlds_of_nacos_2_keep_every_promise() {
    let (worlds, sum) = keep_every_promise(OF_NACOS_2);
    assert!(sum.requests > 500 * worlds && sum.starts > 3 * worlds && sum.moves > 4 * worlds, "{sum:?}");
}

#[test]
fn troubled_nodes_of_nacos_2_do_no_harm_to_the_clients_of_others() {
    let (worlds, sum) = keep_every_promise(OF_NACOS_2 + ONE_VICTIM);
    assert!(sum.judged > 50 * worlds, "{sum:?}");
}

#[test]
fn troubled_ports_of_nacos_2_take_no_setting_of_an_operator_away() {
    let (worlds, sum) = keep_every_promise(OF_NACOS_2 + BY_PORT);
    assert!(sum.settings > 5 * worlds && sum.ended_settings > 0, "{sum:?}");
}

/// Worlds with rare combinations of faults, which a sample would miss.
#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn rare_worlds_keep_every_promise() {
    for seed in [
        355, 576, 1846, 1271, 1642, 1030, 1673, 1886, 545, 1509, 8742, 1_000_283, 1_000_335, 1_000_647, 2_000_003,
        2_000_264, 2_001_524, 2_006_238, 2_008_666, 10_000_113, 10_000_534, 10_000_698, 10_000_922, 10_001_228,
        10_001_246, 10_001_627, 11_001_696, 12_001_074, 12_001_622, 12_008_035, 12_008_365, 12_008_993,
    ] {
        run(seed, None, false).0.unwrap_or_else(|violation| panic!("{}\n{}", violation.0, replay(seed)));
    }
}

#[test]
fn world_of_seed() {
    let seed = number("DISTRO_SEED").unwrap_or(1);
    let (once, log) = run(seed, None, true);
    if std::env::var("DISTRO_SEED").is_ok() {
        log.iter().for_each(|line| println!("{line}"));
    }
    let once = once.unwrap_or_else(|violation| panic!("seed {seed}: {}", violation.0));
    let (again, other) = run(seed, None, true);
    let differs = log.iter().zip(&other).find(|(one, two)| one != two);
    assert_eq!(again, Ok(once), "a seed makes one world, but {differs:?}");
}

#[test]
fn equal_seeds_make_equal_worlds_and_others_differ() {
    let worlds = sweep::size(3, 12);
    let traces = |_| (0..worlds).map(|seed| run(seed, None, false).0.unwrap().trace).collect::<Vec<_>>();
    let (mut once, again) = (traces(1), traces(2));
    assert_eq!(once, again);
    once.sort_unstable();
    once.dedup();
    assert_eq!(once.len() as u64, worlds);
}

/// Checks that the flaw is found in one of the worlds from `first` on, that the same world finds it again, and that this
/// world succeeds without the flaw.
fn is_caught(flaw: Flaw, first: u64) {
    let Err(failed) = run_all(first..first + BROKEN_WORLDS, Some(flaw), 1) else { panic!("{flaw:?} is not found") };
    let (seed, violation) = failed.into_iter().next().unwrap();
    println!("{flaw:?}: seed {seed}: {}", violation.0);
    assert_eq!(run(seed, Some(flaw), false).0.unwrap_err(), violation);
    run(seed, None, false).0.unwrap();
}

macro_rules! caught {
    ($($name:ident: $flaw:ident from $first:literal,)*) => {
        $(#[test]
        fn $name() {
            is_caught(Flaw::$flaw, $first);
        })*
    };
}

// Each search begins at a seed that is known to find the flaw. After a change of the server, another one may.
caught! {
    checksums_never_sent_are_caught: NeverVerifies from 258,
    forgotten_removals_are_caught: ForgetsRemovals from 0,
    lists_kept_from_their_new_owner_are_caught: KeepsToItself from 0,
    judging_services_of_others_is_caught: JudgesOthers from 1,
    judging_copies_of_beats_is_caught: JudgesCopies from 433,
    an_unhealthy_copy_that_expires_at_the_takeover_is_caught: JudgesCopies from 12_008_035,
    an_ignored_snapshot_is_caught: IgnoresSnapshot from 0,
    a_dropped_retry_is_caught: DropsRetry from 3,
    an_old_connection_that_stays_listed_is_caught: NeverDoubts from 1_000_002,
    a_live_connection_that_is_not_confirmed_is_caught: NeverConfirms from 1_000_002,
    clients_that_are_never_pulled_are_caught: NeverPulls from 0,
    clients_of_a_dead_node_that_stay_are_caught: KeepsDeadHolders from 35,
    a_cleaner_without_a_majority_is_caught: CleansAlone from 2_000_001,
    stamps_by_the_own_clock_are_caught: StampsAlone from 1_000_007,
}
