//! Draws how a figure depends on a parameter.

use serde::Serialize;

use super::Colours;
use crate::format;
use crate::plot::{self, ScalingLine, Size};
use crate::scaling::Scaling;

/// A figure over all values of a parameter.
#[derive(Debug, Serialize)]
pub(super) struct View {
    title: String,
    detail: String,
    varied: String,
    wide: String,
    narrow: String,
    /// Values of the parameter.
    columns: Vec<String>,
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    colour: usize,
    values: Vec<String>,
    growth: String,
}

pub(super) fn view(scaling: &Scaling, colours: &Colours<'_>) -> anyhow::Result<View> {
    let lines = scaling.lines.iter();
    let lines: Vec<ScalingLine> =
        lines.map(|it| ScalingLine { colour: colours.of(&it.target), points: it.points.clone() }).collect();
    let label = format!("{} over {}", scaling.title, scaling.varied);
    let draw = |size| plot::scaling(&lines, &scaling.varied, &scaling.unit, &label, size);
    let values = scaling.values();
    Ok(View {
        title: scaling.title.clone(),
        detail: scaling.detail.clone(),
        varied: scaling.varied.clone(),
        wide: draw(Size::Wide)?,
        narrow: draw(Size::Narrow)?,
        columns: values.iter().map(|it| format::number(*it)).collect(),
        rows: scaling
            .lines
            .iter()
            .map(|line| Row {
                name: format::one_line(&line.name, 80),
                colour: colours.of(&line.target),
                values: values.iter().map(|it| scaling.shown(line, *it)).collect(),
                growth: line.growth(),
            })
            .collect(),
    })
}
