//! Turns `results.json` into reports for human readers.
//!
//! Everything here is a function of a [`Results`] value. This module does not measure, does not read other sources, and
//! does not invent missing figures. Text from results is untrusted, so it is escaped or stripped wherever it is
//! written.
//!
//! # Layout
//! - `store`: reads and writes `results.json`
//! - `catalogue`: names and methods of the experiments
//! - `figures`: measurements arranged for comparison; `precision`: their resolution, and the samples that a percentile needs
//! - `scaling`, `growth`: how figures depend on a parameter, and the law of it in words
//! - `score`, `difference`: conformance cases by area and endpoint, and the differing parts of two answers
//! - `levels`: equal answers by level (meaning, text, wire), and the most frequent differences
//! - `coverage`: the evidence for compatibility, in three numbers
//! - `table`: a table of verdicts for all formats, built by
//!   - `agreement`: whether the nodes of a target agreed
//!   - `window`: whether changes of health came at the same time as on official nodes
//!   - `random`: generated sequences of calls
//!   - `clients`: runs of official clients
//!   - `upgrade`: what breaks between two versions of Nacos
//!   - `hostile`: attacks and their effect on a normal client
//! - `headlines`, `compatibility`: the tables at the top; `verdict`: the sentences at the top
//! - `baseline`: comparison with an earlier run
//! - `html`, `plot`, `markdown`, `junit`: the report formats
//! - `brief`, `terminal`: the headline figures, or all of them, at the end of a run
//! - `site`, `badge`: a folder with many runs for publication

mod agreement;
mod badge;
mod baseline;
mod brief;
mod catalogue;
mod clients;
mod compatibility;
mod coverage;
mod difference;
mod figures;
pub mod format;
mod growth;
mod headlines;
mod hostile;
mod html;
mod junit;
mod levels;
mod markdown;
mod plot;
mod precision;
mod random;
mod scaling;
mod score;
mod site;
mod store;
mod table;
mod terminal;
#[cfg(test)]
pub mod tests;
mod upgrade;
mod verdict;
mod window;

use std::path::{Path, PathBuf};

use anyhow::Context;

pub use baseline::{Comparison, Move, against};
pub use brief::brief;
pub use brief::medians;
pub use clients::clients_text;
pub use compatibility::unexplained;
pub use coverage::{coverage, coverage_of, coverage_text};
pub use format::one_line;
pub use hostile::hostile_text;
pub use levels::levels_of;
pub use random::random_text;
pub use site::{objections, publish, reservations};
pub use store::load;
pub use store::write_results;
pub use terminal::summary;
pub use upgrade::upgrade_text;

use tandem_results::Results;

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
    store::write_atomically(&rendered.html, html::html(results, comparison)?.as_bytes())?;
    store::write_atomically(&rendered.markdown, markdown::markdown(results, comparison).as_bytes())?;
    store::write_atomically(&rendered.junit, junit::junit(results).as_bytes())?;
    Ok(rendered)
}
