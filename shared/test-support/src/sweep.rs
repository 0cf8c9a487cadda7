//! Sweeps over many cases. `cargo test` runs a seeded sample of each, and `TANDEM_SWEEP=all` runs them whole.

use rand::Rng;
use rand::seq::SliceRandom as _;

/// The number of cases to run.
///
/// # Panics
/// If `TANDEM_SWEEP` has an unknown value: a mistyped one must not pass for a whole sweep.
pub fn size<T>(sample: T, all: T) -> T {
    match std::env::var("TANDEM_SWEEP").unwrap_or_default().as_str() {
        "" => sample,
        "all" => all,
        other => panic!("TANDEM_SWEEP is {other:?}; its only value is \"all\""),
    }
}

/// The cases to run: `count` random ones, or all of them in their order.
pub fn sample<T>(cases: impl IntoIterator<Item = T>, count: usize, random: &mut impl Rng) -> Vec<T> {
    let mut cases: Vec<T> = cases.into_iter().collect();
    if size(count, cases.len()) < cases.len() {
        cases.shuffle(random);
        cases.truncate(count);
    }
    cases
}
