//! Tests the reports of a made-up run.

mod agreement;
mod baseline;
mod brief;
mod browser;
mod decision;
mod fault_figures;
mod figures;
pub mod fixture;
mod harm;
mod inconclusive;
mod links;
mod matrix;
mod measure;
mod method;
mod page;
mod precision;
mod schema;
mod secrets;
mod site;
mod store;
mod swap;
mod timeline;

use tandem_results::Results;

use super::render::Renderer;
use super::{Comparison, sections};

/// Environment variable with a folder for the reports of the made-up run. By default they are in a temporary folder.
const SAMPLE_DIR: &str = "TANDEM_SAMPLE_REPORT";

#[test]
fn every_file_is_written_and_the_results_read_back() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = std::env::var_os(SAMPLE_DIR).map_or_else(|| temporary.path().to_path_buf(), Into::into);
    let results = fixture::sample();
    super::write_results(&results, &dir).unwrap();
    let rendered = super::render(&super::load(&dir).unwrap(), None, &dir).unwrap();
    for path in [rendered.html, rendered.markdown, rendered.junit] {
        assert!(std::fs::metadata(&path).unwrap().len() > 1000, "{} is empty", path.display());
    }
    let left: Vec<_> = std::fs::read_dir(&dir).unwrap().map(|it| it.unwrap().file_name()).collect();
    assert_eq!(left.len(), 4, "temporary files are left: {left:?}");
}

fn html(results: &Results) -> String {
    Renderer::new().unwrap().html(&sections::report(results, None).unwrap()).unwrap()
}

fn markdown(results: &Results) -> String {
    Renderer::new().unwrap().markdown(&sections::report(results, None).unwrap()).unwrap()
}

fn junit(results: &Results) -> String {
    crate::junit::junit(results, &Renderer::new().unwrap()).unwrap()
}

#[test]
fn markdown_keeps_its_shape() {
    insta::assert_snapshot!("report.md", markdown(&fixture::sample()));
}

#[test]
fn a_run_of_one_experiment_without_anything_to_compare_still_renders() {
    let mut results = fixture::sample();
    results.targets.truncate(1);
    results.targets[0].ready_ms.clear();
    results.targets[0].rss_bytes.clear();
    results.measurements.clear();
    results.conformance = None;
    results.agreements.clear();
    results.windows.clear();
    results.random.clear();
    results.hostile.clear();
    results.faults.clear();
    results.ratios.clear();
    results.skipped.clear();
    assert!(markdown(&results).contains("## How to reproduce"));
    assert!(!html(&results).contains("id=\"compatibility\"") && !html(&results).contains("Replacing "));
    assert!(junit(&results).contains("tests=\"0\""));
}

#[test]
fn junit_is_well_formed_and_has_no_character_that_xml_forbids() {
    let xml = junit(&fixture::sample());
    assert!(xml.chars().all(|c| matches!(c, '\n' | '\t' | ' '..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..)));
    assert!(xml.contains("&lt;/script&gt;&lt;img src=x onerror=alert(1)&gt;]]&gt;␀␛[31m"));
    let mut open: Vec<&str> = Vec::new();
    let tags = xml.split('<').skip(1).map(|it| it.split_once('>').unwrap().0).filter(|it| !it.starts_with('?'));
    for tag in tags {
        let name = tag.trim_start_matches('/').split([' ', '/']).next().unwrap();
        if tag.starts_with('/') {
            assert_eq!(open.pop(), Some(name));
        } else if !tag.ends_with('/') {
            open.push(name);
        }
    }
    assert!(open.is_empty(), "not closed: {open:?}");
}

#[test]
fn a_generator_that_fell_behind_is_said_first() {
    let mut results = fixture::sample();
    results.run.load.generator_kept_up = false;
    results.run.load.generator_lag_p99_ms = Some(812.0);
    let markdown = markdown(&results);
    let warning = markdown.find("The load generator fell behind its schedule (812 ms late at p99)").unwrap();
    assert!(warning < markdown.find("What gets better").unwrap());
    let html = html(&results);
    assert!(html.find("class=\"banner\"").unwrap() < html.find("<h1>").unwrap());
}

/// Compares the made-up run with itself.
fn unmoved() -> Comparison {
    super::against(&fixture::sample(), &fixture::sample(), 0.1).unwrap()
}
