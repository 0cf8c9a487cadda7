//! Builds the page of a run, section by section.
//!
//! - `decision`: the first page, made of `setup`, `changes`, `fault_changes`, `drawbacks`, `losses`, `features` and
//!   `gaps`, in each `language`
//! - `counts`: how compatible each server is; `cases`: every case, and a panel for each difference; `upgrade`: what breaks
//!   between two versions of Nacos
//! - `measurements`: latencies, rates and sizes; `requests`: the CPU time of each kind of request
//! - `faults`: scenarios, each with its `timeline`; `findings`: what they show, by cause
//! - `verdicts`: the tables of `verify`, official clients, generated requests and attacks
//! - `about`: what was skipped, the method, and the command; `procedure`: the parts of a method that differ between runs

pub(crate) mod about;
pub(crate) mod cases;
mod changes;
pub(crate) mod counts;
pub(crate) mod decision;
mod drawbacks;
mod fault_changes;
pub(crate) mod faults;
pub(crate) mod features;
pub(crate) mod findings;
mod gaps;
pub(crate) mod language;
mod losses;
pub(crate) mod measurements;
mod procedure;
pub(crate) mod requests;
pub(crate) mod setup;
mod timeline;
pub(crate) mod upgrade;
pub(crate) mod verdicts;

use tandem_results::Results;

use self::language::Language;
use super::page::{Cell, Page, Section};
use super::{Comparison, conditions, figures, format, headlines, plot};

/// The report of a run. A comparison with a baseline gets a section.
///
/// # Errors
/// When a drawing fails.
pub(crate) fn report(results: &Results, comparison: Option<&Comparison>) -> anyhow::Result<Page> {
    let (run, groups) = (&results.run, figures::groups(results));
    let mut sections =
        Vec::from_iter(comparison.map(|it| Section::new("baseline", "Comparison with the baseline", it.blocks())));
    sections.push(verdicts::agreement(results));
    sections.extend(results.conformance.iter().map(|conformance| counts::section(conformance, "")));
    sections.push(faults::section(results));
    sections.push(requests::section(results, &groups));
    sections.extend(measurements::sections(results, &groups)?);
    sections.extend(
        [verdicts::clients, verdicts::random, verdicts::attacks, verdicts::expiry].map(|section| section(results)),
    );
    sections.extend(results.conformance.iter().map(cases::section));
    sections.extend([about::skipped(results), setup::section(results)]);
    sections.extend([about::method(results, &groups), about::repeat(results)]);
    sections.retain(|section| !section.blocks.is_empty());
    Ok(Page {
        title: headlines::title(results),
        subtitle: format!("{}, {}, {}", run.profile, format::moment(&run.started_at), format::seconds(run.duration_s)),
        warnings: conditions::warnings(results, Language::English),
        first_page: decision::translations(results, &groups),
        sections,
        level: results.conformance.as_ref().map(|conformance| conformance.level).unwrap_or_default(),
        ..Page::default()
    })
}

/// The place of a target's colour, which is the same in all drawings and tables of a run.
fn colour_of(results: &Results, target: &str) -> usize {
    results.targets.iter().position(|declared| declared.target == target).unwrap_or_default() % plot::PALETTE.len()
}

/// The name of a target with its colour.
fn target_cell(results: &Results, target: &str) -> Cell {
    Cell::new(target).colour(colour_of(results, target))
}
