//! The first screen of a run with latencies or rates: one table, one plot, and compatibility.

use serde::Serialize;
use tandem_results::experiments::Shape;
use tandem_results::experiments::{memory, startup};
use tandem_results::{Results, Target};

use super::Colours;
use super::figure::{self, Plot, StandingView};
use crate::compatibility::{self, Compatibility};
use crate::figures::Group;
use crate::{brief, format, headlines};

#[derive(Debug, Serialize)]
pub(super) struct Glance {
    /// What the figures are, e.g. `Medians; 3 nodes, gRPC`.
    caption: String,
    /// Heading and colour of each target.
    targets: Vec<(String, usize)>,
    /// A label, and the figure of each target with its ratio.
    rows: Vec<(String, Vec<(String, StandingView)>)>,
    plot: Option<Plot>,
    compatibility: Vec<Compatibility>,
    failures: Vec<String>,
}

/// The first screen; `None` for a run whose only headline figures are those that every run takes in passing.
pub(super) fn view(results: &Results, groups: &[Group], colours: &Colours<'_>) -> anyhow::Result<Option<Glance>> {
    let measured = headlines::measured(groups);
    if measured.iter().all(|(_, it)| [memory::NAME, startup::NAME].contains(&it.name.as_str())) {
        return Ok(None);
    }
    let names: Vec<&str> = results.targets.iter().map(|it| it.target.as_str()).collect();
    let cells = |group: &Group| {
        let cell = |it: &&str| (group.shown(it, "p50"), figure::standing(results, group, it));
        names.iter().map(cell).collect()
    };
    let without_ratio = |cells: Vec<String>| cells.into_iter().map(|it| (it, StandingView::default())).collect();
    let faults = headlines::faults(results, &names).into_iter().map(|(label, cells)| (label, without_ratio(cells)));
    let curve = measured.iter().find(|(_, it)| it.shape() == Shape::Curve);
    Ok(Some(Glance {
        caption: caption(&results.targets),
        targets: headlines::headings(results).into_iter().zip(names.iter().map(|it| colours.of(it))).collect(),
        rows: measured.iter().map(|(label, group)| (label.clone(), cells(group))).chain(faults).collect(),
        plot: curve.map(|(_, group)| figure::plot(results, group, colours)).transpose()?,
        compatibility: compatibility::tables(results),
        failures: brief::failures(results).iter().map(|it| format::one_line(it, usize::MAX)).collect(),
    }))
}

fn caption(targets: &[Target]) -> String {
    let setup = |it: &Target| format!("{}, {}", format::plural(it.nodes.len() as u64, "node", "nodes"), it.protocol);
    let common = targets.first().map(setup).filter(|first| targets.iter().all(|it| setup(it) == *first));
    common.map_or_else(
        || "Medians".to_owned(),
        |it| format!("Medians; {}", format::one_line(it.trim_end_matches(", "), 60)),
    )
}
