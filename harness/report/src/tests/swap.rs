//! Swaps the names of two products in stored runs. Every verdict, colour and bar must swap with them.

use serde_json::Value;
use tandem_results::Results;
use tandem_results::cases::RETIRED;

use super::figures::{RUNS, released};
use crate::page::Page;
use crate::sections;
use crate::site::matrix::Matrix;
use crate::site::{badge, boards, pages};

/// The two products, as targets name them and as people do.
const PRODUCTS: [[&str; 2]; 2] = [["tandem", "rnacos"], ["Tandem", "r-nacos"]];

fn swap_words(text: &str, [one, other]: [&str; 2]) -> String {
    Vec::from_iter(text.split(one).map(|part| part.replace(other, one))).join(other)
}

fn swap_names(text: &str) -> String {
    PRODUCTS.into_iter().fold(text.to_owned(), |text, pair| swap_words(&text, pair))
}

/// The run as if each of the two products had done what the other did. It is stored and read like any run.
fn swapped(results: &Results, products: [&str; 2]) -> Results {
    let text = swap_words(&serde_json::to_string(results).unwrap(), products);
    // The explanation of a listed difference is a field with this name.
    let text = text.replace(&format!(r#""{}":""#, products[1]), r#""tandem":""#);
    let results = Results { schema: results.schema.clone(), ..serde_json::from_str(&text).unwrap() };
    let folder = tempfile::tempdir().unwrap();
    crate::load(&crate::write_results(&results, folder.path()).unwrap()).unwrap()
}

/// Adds a line for everything in the model of a page that judges, with the place where it stands.
fn collect_marks(part: &Value, place: &str, marks: &mut Vec<String>) {
    let text = |cell: &Value| cell["text"].as_str().unwrap_or_default().to_owned();
    if let (Some(head), Some(rows)) = (part["head"].as_array(), part["rows"].as_array()) {
        for row in rows.iter().filter_map(Value::as_array) {
            let target = row.iter().find(|cell| !cell["colour"].is_null()).map(text).unwrap_or_default();
            for (cell, column) in row.iter().zip(head) {
                collect_marks(cell, &format!("{} {target} under {}", text(&row[0]), text(column)), marks);
            }
        }
        return head.iter().for_each(|column| collect_marks(column, "head", marks));
    }
    match part {
        Value::Array(parts) => {
            let mut heading = place;
            for part in parts {
                if part["kind"] == "heading" {
                    heading = part["it"].as_str().unwrap();
                }
                collect_marks(part, heading, marks);
            }
        }
        Value::Object(fields) => {
            let is_judged = fields.get("tone").is_some_and(|tone| tone != "plain") || part["link"] == "#figures";
            if is_judged || !part["colour"].is_null() || !part["bar"].is_null() {
                let [tone, colour, bar] = ["tone", "colour", "bar"].map(|field| &part[field]);
                marks.push(format!("{place}: {} tone={tone} colour={colour} bar={bar}", text(part)));
            }
            marks.extend(part["wide"].as_str().map(|drawing| format!("{place}: {drawing}")));
            fields.values().for_each(|field| collect_marks(field, place, marks));
        }
        _ => {}
    }
}

/// The marks of the report of each run, and those of their site.
fn marks(runs: &[Results]) -> Vec<String> {
    let boards = boards::of(runs);
    let site = pages::all(runs, &boards, &badge::badges(runs, &boards)).into_iter().map(|(_, page)| page);
    let reports = runs.iter().map(|results| sections::report(results, None).unwrap());
    let mut marks = Vec::new();
    for page in site.chain(reports).collect::<Vec<Page>>() {
        collect_marks(&serde_json::to_value(page).unwrap(), "", &mut marks);
    }
    marks.sort();
    marks
}

fn has_both(results: &Results, kinds: [&str; 2]) -> bool {
    let nodes = || results.targets.iter().flat_map(|target| &target.nodes);
    kinds.iter().all(|kind| nodes().any(|node| node.kind == *kind))
}

/// Asserts that the pages of these runs swap with the names, and have marks with each of these texts.
fn assert_swaps(runs: &[Results], texts: &[&str]) {
    let original = marks(runs);
    for text in texts {
        assert!(original.iter().any(|mark| mark.contains(text)), "no mark has {text}");
    }
    let after_swap = marks(&Vec::from_iter(runs.iter().map(|results| swapped(results, PRODUCTS[0]))));
    assert!(after_swap != original, "the two products have the same results");
    let mut swapped_back = Vec::from_iter(after_swap.iter().map(|mark| swap_names(mark)));
    swapped_back.sort();
    for (expected, found) in original.iter().zip(&swapped_back) {
        assert_eq!(expected, found);
    }
    assert_eq!(original.len(), swapped_back.len());
}

fn published(profiles: &[&str]) -> Vec<Results> {
    let is_meant = |results: &&Results| profiles.contains(&&*results.run.profile) && has_both(results, PRODUCTS[0]);
    RUNS.iter().filter(is_meant).cloned().collect()
}

#[test]
fn the_figures_and_bars_of_two_products_swap_with_their_names() {
    let mut runs = published(&["latency", "requests", "fleet"]);
    runs.push(released("7834b002-20270109-030712-load"));
    assert_swaps(&runs, &["bar=100", "colour=1", "What gets better", "<svg"]);
}

#[test]
fn the_verdicts_on_faults_swap_with_the_names() {
    assert_swaps(&published(&["fault"]), &["pass tone=\"good\"", "fail tone=\"bad\"", "not supported"]);
}

#[test]
fn the_verdicts_on_compatibility_swap_with_the_names() {
    let mut runs = published(&["conform"]);
    runs.truncate(1);
    assert_swaps(&runs, &["absent", "differs", "same"]);
}

#[test]
fn tandem_and_real_nacos_get_the_same_verdict_for_the_same_run_of_a_scenario() {
    let runs = Vec::from_iter(RUNS.iter().filter(|results| results.run.profile == "fault").cloned());
    let after_swap = Vec::from_iter(runs.iter().map(|results| swapped(results, ["tandem", "nacos"])));
    let (original, after_swap) = (Matrix::of(&runs), Matrix::of(&after_swap));
    for target in &original.targets {
        let renamed = swap_words(target, ["tandem", "nacos"]);
        for scenario in &original.scenarios {
            let (expected, found) = (original.verdict(scenario, target), after_swap.verdict(scenario, &renamed));
            assert_eq!((expected.text, expected.tone), (found.text, found.tone), "{scenario} on {target}");
        }
    }
}

#[test]
fn every_judged_server_is_spared_a_retired_api() {
    let results = published(&["conform"]).remove(0);
    let cases = &results.conformance.as_ref().unwrap().cases;
    for target in PRODUCTS[0] {
        assert_eq!(
            cases.iter().filter(|case| case.target == target && case.reason == RETIRED).count(),
            267,
            "{target}"
        );
    }
}
