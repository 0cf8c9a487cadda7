//! Tables of verdicts. Each is built once, and every report format shows the same cells.

use serde::Serialize;

/// A table of verdicts.
#[derive(Debug, Serialize)]
pub(super) struct Table {
    /// Headings, and whether the column has numbers.
    pub(super) columns: &'static [(&'static str, bool)],
    pub(super) rows: Vec<Row>,
}

/// A verdict with its figures.
#[derive(Debug, Default, Serialize)]
pub(super) struct Row {
    /// The subject of the verdict, e.g. `form-names at 3xtandem`.
    pub(super) name: String,
    /// A text per column.
    pub(super) cells: Vec<String>,
    /// What was wrong.
    pub(super) wrong: Vec<String>,
    /// Explanation of the first cell.
    pub(super) hint: String,
}
