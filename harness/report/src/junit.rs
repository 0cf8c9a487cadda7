//! `junit.xml`: a suite for each target and area. A test fails where the exit code of the run would.

use std::collections::BTreeMap;

use serde::Serialize;
use tandem_results::cases::Likeness;
use tandem_results::{CaseResult, Conformance, Fault, NOT_PLANNED, Outcome, Results, Run, VERIFY};

use super::render::Renderer;
use super::sections::cases;
use super::{compatibility, format};

/// The longest request, and the longest message, in characters.
const REQUEST_CHARS_MAX: usize = 2000;
const MESSAGE_CHARS_MAX: usize = 300;

#[derive(Serialize)]
struct Document<'a> {
    run: &'a Run,
    reference: &'a str,
    suites: Vec<Suite<'a>>,
}

#[derive(Serialize)]
struct Suite<'a> {
    target: &'a str,
    area: &'a str,
    tests: Vec<Test>,
}

#[derive(Serialize)]
struct Test {
    name: String,
    outcome: Outcome,
    message: String,
    detail: String,
}

impl Test {
    fn new(name: &str, outcome: Outcome, message: &str, detail: String) -> Self {
        Self {
            name: format::one_line(name, MESSAGE_CHARS_MAX),
            outcome,
            message: format::one_line(message, MESSAGE_CHARS_MAX),
            detail,
        }
    }
}

pub(crate) fn junit(results: &Results, renderer: &Renderer) -> anyhow::Result<String> {
    let mut suites: BTreeMap<(&str, &str), Vec<Test>> = BTreeMap::new();
    let mut add = |target, area, test| suites.entry((target, area)).or_default().push(test);
    if let Some(conformance) = &results.conformance {
        for server in compatibility::servers(conformance) {
            for case in server.cases {
                add(server.target, &case.area, of_case(case, conformance, server.is_informative));
            }
        }
    }
    for attack in &results.hostile {
        if let Some(outcome) = attack.outcome {
            add(&attack.target, "hostile", Test::new(&attack.attack, outcome, &attack.reason, attack.does.clone()));
        }
    }
    let area = if results.run.profile == VERIFY { "verify" } else { "agreement" };
    for agreement in &results.agreements {
        let message = format!("items that differ: {}", agreement.differing);
        add(
            &agreement.target,
            area,
            Test::new("all nodes serve the same", agreement.outcome, &message, agreement.differences.join("\n")),
        );
    }
    for fault in &results.faults {
        add(&fault.target, "faults", of_fault(fault));
    }
    for skipped in results.skipped.iter().filter(|skipped| skipped.reason != NOT_PLANNED) {
        let outcome = if skipped.is_failure() { Outcome::Fail } else { Outcome::Skip };
        add("run", "measurements", Test::new(&skipped.what, outcome, &skipped.reason, String::new()));
    }
    let suites = suites.into_iter().map(|((target, area), tests)| Suite { target, area, tests }).collect();
    let reference = results.conformance.as_ref().map_or("", |conformance| &conformance.reference);
    renderer.render("junit.xml", Document { run: &results.run, reference, suites })
}

/// JUnit has no verdict for a listed difference, which passes with a note. The differences of another version of Nacos are skipped.
fn of_case(case: &CaseResult, conformance: &Conformance, is_informative: bool) -> Test {
    let likeness = Likeness::of(case, conformance.level);
    let outcome = if is_informative && likeness.is_difference() { Outcome::Skip } else { likeness.outcome() };
    let reason = cases::reason(case, conformance);
    let fields: String =
        case.fields.iter().map(|field| format!("{}: {} ≠ {}\n", field.name, field.expected, field.observed)).collect();
    let detail = format!("{}\n{reason}\n{fields}{}", format::cut(&case.request, REQUEST_CHARS_MAX), case.script);
    Test::new(&format!("{} {}", case.id, case.endpoint), outcome, &reason, detail)
}

fn of_fault(fault: &Fault) -> Test {
    let events = fault.timeline.iter().map(|event| format!("{:.1} s: {}", event.at_ms / 1000.0, event.event));
    let detail: Vec<String> = fault.violations.iter().cloned().chain(events).collect();
    let outcome = if fault.outcome != Outcome::Pass && fault.is_acceptable() { Outcome::Skip } else { fault.outcome };
    let reasons = [&fault.unsupported, &fault.exemption].into_iter().filter(|reason| !reason.is_empty());
    let message = Vec::from_iter(reasons.chain(fault.violations.first()).map(String::as_str)).join(": ");
    Test::new(&fault.scenario, outcome, &message, detail.join("\n"))
}
