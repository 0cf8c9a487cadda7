//! Looks up the texts of experiments by name.

use tandem_results::experiments::capacity;
use tandem_results::experiments::{ALL, About, Shape};

/// Fallback for unknown experiments, which appear under their own names.
const OTHER: About = About {
    name: "",
    title: "",
    does: "measures",
    smaller: "less",
    larger: "more",
    stat: "p50",
    shape: Shape::Curve,
    method: "",
};

/// The texts of the experiment `name`.
pub(super) fn experiment(name: &str) -> About {
    ALL.into_iter().find(|it| it.name == name).unwrap_or(OTHER)
}

/// Position of an experiment in reports. Unknown experiments come last.
pub(super) fn rank(name: &str) -> usize {
    ALL.iter().position(|it| it.name == name).unwrap_or(ALL.len())
}

/// Whether larger figures are better for this unit.
pub(super) fn larger_is_better(unit: &str) -> bool {
    ["1/s", capacity::UNIT].contains(&unit)
}
