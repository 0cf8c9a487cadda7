//! Draws the pushes and the staleness of a fleet over the time of each phase.

use indexmap::IndexMap;
use serde::Serialize;
use tandem_results::Results;
use tandem_results::experiments::fleet::{PHASE, SECOND, TIMELINE};
use tandem_results::experiments::load::MEASURE;

use super::Colours;
use crate::format;
use crate::plot::{self, Point, ScalingLine, Size};

/// Maximum number of drawings. A run has two for each phase.
const DRAWINGS_MAX: usize = 20;

/// A figure during a phase.
#[derive(Debug, Serialize)]
pub(super) struct Timeline {
    title: String,
    wide: String,
    narrow: String,
    /// Name and colour of each target.
    targets: Vec<(String, usize)>,
}

pub(super) fn timelines(results: &Results, colours: &Colours<'_>) -> anyhow::Result<Vec<Timeline>> {
    let mut drawings: IndexMap<[&String; 3], IndexMap<&str, Vec<Point>>> = IndexMap::new();
    for row in results.measurements.iter().filter(|it| it.experiment == TIMELINE) {
        let [Some(phase), Some(figure), Some(second)] = [PHASE, MEASURE, SECOND].map(|it| row.variant.get(it)) else {
            continue;
        };
        let y = if row.unit == "ms" { row.p99 } else { row.mean };
        let points = drawings.entry([phase, figure, &row.unit]).or_default().entry(&row.target).or_default();
        points.extend(second.parse().ok().map(|x| Point { x, y, rounds: Vec::new() }));
    }
    let draw = |([phase, figure, unit], targets): ([&String; 3], IndexMap<&str, Vec<Point>>)| {
        let title = format::one_line(&format!("{phase}: {figure}"), 80);
        let names = targets.keys().map(|it| (format::one_line(it, 80), colours.of(it))).collect();
        let line = |(target, mut points): (&str, Vec<Point>)| {
            points.sort_by(|a, b| a.x.total_cmp(&b.x));
            ScalingLine { colour: colours.of(target), points }
        };
        let lines: Vec<ScalingLine> = targets.into_iter().map(line).collect();
        let draw = |size| plot::over_time(&lines, unit, &title, size);
        Ok(Timeline { wide: draw(Size::Wide)?, narrow: draw(Size::Narrow)?, title, targets: names })
    };
    drawings.into_iter().take(DRAWINGS_MAX).map(draw).collect()
}
