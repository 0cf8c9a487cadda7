//! The texts that reports show about experiments.

use super::{
    agreement, burst_convergence, capacity, configs, expiry, fleet, latency, load, memory, persistent, scaling, startup,
};

/// The form of an experiment's drawing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// For many values: the distribution as a cumulative curve.
    Curve,
    /// For few values: a bar with a mark for each round.
    Bars,
}

/// Texts and settings for the report of an experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct About {
    /// Name in `results.json`.
    pub(crate) name: &'static str,
    /// Heading.
    pub(crate) title: &'static str,
    /// Completes "TARGET … VALUE at p50".
    pub(crate) does: &'static str,
    /// Word for a smaller value, e.g. `lower`.
    pub(crate) smaller: &'static str,
    /// Word for a larger value, e.g. `higher`.
    pub(crate) larger: &'static str,
    /// The main statistic of the experiment.
    pub(crate) stat: &'static str,
    /// Form of the drawing.
    pub(crate) shape: Shape,
    /// Description of the method.
    pub(crate) method: &'static str,
}

impl About {
    /// A time, compared by its median: the other texts are added by each experiment.
    pub(crate) const TIME: Self = Self {
        name: "",
        title: "",
        does: "",
        smaller: "lower",
        larger: "higher",
        stat: "p50",
        shape: Shape::Curve,
        method: "",
    };
}

/// All experiments in the order of reports.
pub(crate) const ALL: [About; 33] = [
    latency::SYNC,
    latency::PUSH,
    latency::PUSH_GRPC,
    latency::DEREGISTER,
    burst_convergence::ABOUT,
    expiry::ABOUT,
    agreement::ABOUT,
    agreement::ABOUT_PAIRS,
    load::REGISTER,
    load::BEAT,
    load::QUERY,
    configs::notify::ABOUT,
    configs::converge::ABOUT,
    load::PUBLISH,
    load::READ,
    fleet::STALENESS,
    fleet::QUIET,
    fleet::CPU,
    fleet::BYTES,
    fleet::PUSHES,
    fleet::MEMORY,
    fleet::GENERATOR,
    capacity::ABOUT,
    capacity::ABOUT_AT_SIZE,
    scaling::REGISTER,
    scaling::BEAT,
    scaling::LIST,
    scaling::MEMORY,
    scaling::TRAFFIC,
    persistent::ABOUT,
    latency::READ_AFTER_WRITE,
    startup::ABOUT,
    memory::ABOUT,
];
