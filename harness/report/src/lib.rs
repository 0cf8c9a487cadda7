//! Turns `results.json` into reports for human readers.
//!
//! Everything here is a function of a [`Results`] value. It does not measure, reads no other source, and invents no
//! missing figure. Text from results is untrusted.
//!
//! - `store`: reads and writes `results.json`
//! - what the results say: `compatibility`, `feature`, `coverage` and `difference` about API cases; `figures`, `headlines`,
//!   `catalogue`, `precision`, `scaling` and `growth` about measurements; `conditions` about the machine; `baseline` about
//!   an earlier run
//! - `page`: the one model of a report; `sections`: builds it; `plot`: its drawings
//! - `render`: a template for each format; `junit`: the tests of a run; `terminal`: the parts that commands print
//! - `site`: a folder with such pages for many runs

mod baseline;
mod catalogue;
mod compatibility;
mod conditions;
mod coverage;
mod difference;
mod feature;
mod figures;
pub mod format;
mod growth;
mod headlines;
mod junit;
mod page;
mod plot;
mod precision;
mod render;
mod scaling;
mod sections;
mod site;
mod store;
mod terminal;
#[cfg(test)]
pub mod tests;

use std::path::{Path, PathBuf};

use anyhow::Context;
pub use baseline::{Comparison, Move, against};
pub use compatibility::unexplained;
pub use coverage::coverage;
pub use format::one_line;
pub use site::{objections, publish, reservations};
pub use store::{load, write_results};
use tandem_results::Results;
pub use terminal::{brief, cases_text, compatibility_text, hostile_text, medians, random_text, summary};

/// Paths of a rendered report's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rendered {
    /// `report.html`, a self-contained file.
    pub html: PathBuf,
    /// `report.md`, the condensed report.
    pub markdown: PathBuf,
    /// `junit.xml`, for continuous integration.
    pub junit: PathBuf,
}

/// Writes `report.html`, `report.md` and `junit.xml` into `out`, which is created when missing. A comparison
/// with a baseline gets a section.
///
/// # Errors
/// When a file cannot be written or a template does not render.
pub fn render(results: &Results, comparison: Option<&Comparison>, out: &Path) -> anyhow::Result<Rendered> {
    std::fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let rendered =
        Rendered { html: out.join("report.html"), markdown: out.join("report.md"), junit: out.join("junit.xml") };
    let (page, renderer) = (sections::report(results, comparison)?, render::Renderer::new()?);
    store::write_atomically(&rendered.html, renderer.html(&page)?.as_bytes())?;
    store::write_atomically(&rendered.markdown, renderer.markdown(&page)?.as_bytes())?;
    store::write_atomically(&rendered.junit, junit::junit(results, &renderer)?.as_bytes())?;
    Ok(rendered)
}
