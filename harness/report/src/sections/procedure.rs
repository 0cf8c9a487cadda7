//! The parts of a method that differ between runs: the mode of a load, its warm-up, and the size and clock of a burst.

use tandem_results::experiments::burst;
use tandem_results::experiments::load::{OPEN_LOOP_METHOD, SATURATION_METHOD, WARMED_UP};

use crate::figures::Group;

const WARM_UP_IN_EVERY_ROUND: &str = "In every round, each kind of request has its own warm-up immediately before it \
    is measured. On every target, the warm-up sends that request at full speed. It ends when the throughput of two \
    successive periods differs by at most 5 % and no JVM is compiling, or when it reaches its time limit.";

/// The beginning of the note on a warm-up in the results of 0.3.0 and earlier.
const WARMED_UP_ONCE: &str = "warmed up for ";

const WARM_UP_ONCE: &str = "In runs of 0.3.0 and earlier, each kind of request was warmed up only once after a \
    cluster had started. Later rounds on that cluster had no warm-up.";

const BURST_FROM_REQUEST: &str = "The figure \"from the first request\" counts from when the first registration is sent. \
    It is the headline figure, because a server cannot improve it by acknowledging late.";

const BURST_FROM_ACKNOWLEDGEMENT: &str =
    "The figure \"from the acknowledgement\" counts from the last acknowledgement.";

/// The paragraphs that say how the figures of a group were measured, beyond the method of its experiment.
pub(super) fn of(group: &Group) -> Vec<String> {
    if group.name == burst::NAME { of_burst(group) } else { of_load(group).into_iter().map(str::to_owned).collect() }
}

fn notes(group: &Group) -> impl Iterator<Item = &String> {
    group.series.iter().flat_map(|series| &series.notes)
}

fn of_burst(group: &Group) -> Vec<String> {
    let sizes = notes(group).filter_map(|note| note.strip_prefix(burst::SIZE));
    let mut paragraphs: Vec<String> = sizes.map(|size| format!("A burst has {size}.")).collect();
    let clock = if group.is_from_acknowledgement() { BURST_FROM_ACKNOWLEDGEMENT } else { BURST_FROM_REQUEST };
    paragraphs.push(clock.to_owned());
    paragraphs
}

fn of_load(group: &Group) -> Vec<&'static str> {
    let mut paragraphs = Vec::new();
    if group.variant.contains_key("rate") {
        paragraphs.push(OPEN_LOOP_METHOD);
    } else if group.unit == "1/s" || group.is_cpu_time() {
        paragraphs.push(SATURATION_METHOD);
    }
    if notes(group).any(|note| note == WARMED_UP) {
        paragraphs.push(WARM_UP_IN_EVERY_ROUND);
    } else if notes(group).any(|note| note.starts_with(WARMED_UP_ONCE)) {
        paragraphs.push(WARM_UP_ONCE);
    }
    paragraphs
}
