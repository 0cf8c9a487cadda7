//! The names of experiments and of their rows, and the texts that reports show about them.

pub mod burst;
pub mod capacity;
pub mod converge;
pub mod fleet;
pub mod foreign_cpu;
pub mod latency;
pub mod listeners;
pub mod load;
pub mod memory;
pub mod notify;
pub mod persistent;
pub mod requests;
pub mod scaling;
pub mod startup;
mod stored;

/// The form of an experiment's drawing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// For many values: the distribution as a cumulative curve.
    Curve,
    /// For few values: a bar with a mark for each round.
    Bars,
}

/// Texts and settings for the report of an experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct About {
    /// Name in `results.json`.
    pub name: &'static str,
    /// Heading.
    pub title: &'static str,
    /// Completes "TARGET … VALUE at p50".
    pub does: &'static str,
    /// Word for a smaller value, e.g. `lower`.
    pub smaller: &'static str,
    /// Word for a larger value, e.g. `higher`.
    pub larger: &'static str,
    /// The main statistic of the experiment.
    pub stat: &'static str,
    /// Form of the drawing.
    pub shape: Shape,
    /// Description of the method.
    pub method: &'static str,
}

impl About {
    /// A time, compared by its median: the other texts are added by each experiment.
    pub const TIME: Self = Self {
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
pub const ALL: [About; 36] = [
    latency::SYNC,
    latency::PUSH,
    latency::PUSH_GRPC,
    latency::DEREGISTER,
    burst::ABOUT,
    stored::EXPIRY,
    stored::AGREEMENT,
    stored::PAIRS,
    load::REGISTER,
    load::BEAT,
    load::QUERY,
    notify::ABOUT,
    converge::ABOUT,
    listeners::TOLD,
    listeners::MEMORY,
    load::PUBLISH,
    load::READ,
    requests::ABOUT,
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
