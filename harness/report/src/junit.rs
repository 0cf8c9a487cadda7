//! `junit.xml`: the cases for continuous integration, with a suite per target and area.

use std::collections::BTreeMap;
use std::fmt::Write;

use tandem_results::{Answer, CaseResult, Counts, Fault, OVERVIEW, Outcome, Results, WindowCheck};

use super::agreement;
use super::compatibility::is_unexplained;
use super::format;
use super::score;

/// Maximum length of an answer, in characters.
const ANSWER_CHARS: usize = 2000;

/// A test case.
struct Case {
    name: String,
    outcome: Outcome,
    reason: String,
    detail: String,
}

/// Renders the document. Attacks, fault scenarios and changes of health have suites of their own.
pub(super) fn junit(results: &Results) -> String {
    // By kind, target and area, which is the order of the suites.
    let mut suites: BTreeMap<(u8, &str, &str), Vec<Case>> = BTreeMap::new();
    let mut add = |kind, target, area, case| suites.entry((kind, target, area)).or_default().push(case);
    for it in results.conformance.iter().flat_map(|it| &it.cases) {
        // Differences of another version of Nacos must not fail a build.
        let is_held = !results.conformance.iter().any(|all| all.informative.contains(&it.target));
        // The overview counts known differences, and does not fail by them.
        let is_open = results.conformance.iter().any(|all| is_unexplained(all, it));
        let is_held = is_held && (results.run.profile != OVERVIEW || it.outcome != Outcome::Fail || is_open);
        add(0, &it.target, &it.area, case(it, told(it.outcome, is_held)));
    }
    for it in &results.windows {
        // The real server is the reference. Its delays on a busy machine must not fail a build.
        add(1, &it.target, "expiry", window(it, told(it.outcome, !it.is_real)));
    }
    for it in &results.hostile {
        let detail = format!("{}; tried because: {}", it.does, it.why);
        if let Some(outcome) = it.outcome {
            add(2, &it.target, "hostile", Case { name: it.attack.clone(), outcome, reason: it.reason.clone(), detail });
        }
    }
    for it in results.agreements.iter().filter(|_| agreement::is_verification(results)) {
        let (reason, detail) = (agreement::verified(it), agreement::served_differently(it).join("\n"));
        add(
            1,
            &it.target,
            "verify",
            Case { name: "all nodes serve the same".to_owned(), outcome: it.outcome, reason, detail },
        );
    }
    for it in &results.faults {
        add(3, &it.target, "faults", fault(it));
    }
    for it in results.skipped.iter().filter(|it| it.is_failure()) {
        let (name, reason) = (it.what.clone(), it.reason.clone());
        add(4, "run", "measurements", Case { name, outcome: Outcome::Fail, reason, detail: String::new() });
    }
    let (mut body, mut total) = (String::new(), Counts::default());
    for ((_, target, area), cases) in suites {
        let mut counts = Counts::default();
        cases.iter().for_each(|it| counts.add(it.outcome));
        total.merge(&counts);
        open_suite(&mut body, results, target, area, &counts);
        cases.iter().for_each(|it| write_case(&mut body, &format!("{target}.{area}"), it));
        body.push_str("  </testsuite>\n");
    }
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name={} {} time=\"{:.3}\">\n{body}</testsuites>\n",
        attribute(&format!("tandem {}", results.run.id)),
        numbers(&total),
        finite(results.run.duration_s),
    )
}

/// The outcome that a build sees. Only a target that is held to the reference can fail it.
fn told(outcome: Outcome, is_held: bool) -> Outcome {
    if is_held || outcome == Outcome::Pass { outcome } else { Outcome::Skip }
}

fn numbers(counts: &Counts) -> String {
    format!(
        "tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"{}\"",
        score::all(counts),
        counts.fail,
        counts.error,
        counts.skip
    )
}

fn finite(value: f64) -> f64 {
    if value.is_finite() { value } else { 0.0 }
}

// Writing to a string cannot fail, so the results of `write!` below are ignored.

fn open_suite(out: &mut String, results: &Results, target: &str, area: &str, counts: &Counts) {
    let run = &results.run;
    let name = attribute(&format!("{target} {area}"));
    let at = attribute(&run.started_at);
    let _ = writeln!(out, "  <testsuite name={name} {} timestamp={at}>", numbers(counts));
    out.push_str("    <properties>\n");
    let versions = results.targets.iter().filter(|it| it.target == target).flat_map(|it| &it.nodes);
    let mut versions: Vec<String> = versions.map(|it| format!("{} {}", it.kind, it.version)).collect();
    versions.dedup();
    let reference = results.conformance.as_ref().map(|it| it.reference.clone()).unwrap_or_default();
    for (name, value) in [
        ("target", target.to_owned()),
        ("kept differences", counts.kept.to_string()),
        ("nodes", versions.join(", ")),
        ("reference", reference),
        ("commit", run.git_commit.clone()),
        ("profile", run.profile.clone()),
        ("seed", run.seed.to_string()),
        ("command", run.command.clone()),
    ] {
        let _ = writeln!(out, "      <property name=\"{name}\" value={}/>", attribute(&value));
    }
    out.push_str("    </properties>\n");
}

fn case(case: &CaseResult, outcome: Outcome) -> Case {
    let mut detail = format!("request: {}\n", format::cut(&case.request, ANSWER_CHARS));
    if !case.tags.is_empty() {
        let _ = writeln!(detail, "tags: {}", case.tags.join(" "));
    }
    for (side, answer) in [("expected", &case.expected), ("observed", &case.observed)] {
        if let Some(answer) = answer {
            let _ = writeln!(detail, "{side}: {}", answer_text(answer));
        }
    }
    if outcome == Outcome::Kept {
        // JUnit has no verdict for deliberate differences. They appear as passed cases with a note.
        detail.insert_str(0, &format!("kept difference: {}\n", case.reason));
    }
    Case { name: format!("{} {}", case.id, case.endpoint), outcome, reason: case.reason.clone(), detail }
}

fn window(window: &WindowCheck, outcome: Outcome) -> Case {
    let direction = window.direction.as_deref().map(|it| format!(", {it}")).unwrap_or_default();
    Case {
        name: format!("{}, {}, {} at {}{direction}", window.change, window.instances, window.by, window.at),
        outcome,
        reason: window.reasons.join("; "),
        detail: format!("official nodes: after {} to {} ms", window.above_ms, window.at_most_ms),
    }
}

fn fault(fault: &Fault) -> Case {
    let mut detail = fault.violations.join("\n");
    for check in fault.checks.iter().filter(|it| it.is_demanded) {
        let _ = write!(detail, "\n{}: {}", check.check, score::word(check.outcome));
        for it in check.violations.first().into_iter().flat_map(|it| &it.evidence) {
            let _ = write!(detail, "\n  line {}, {:.0} ms: {}", it.line, it.at_ms, it.what);
        }
    }
    for event in &fault.timeline {
        let _ = write!(detail, "\n{:.0} ms {}", event.at_ms, event.event);
    }
    let reason = fault.violations.first().cloned().unwrap_or_default();
    Case { name: fault.scenario.clone(), outcome: fault.outcome, reason, detail }
}

fn write_case(out: &mut String, class: &str, case: &Case) {
    let head = format!("    <testcase classname={} name={}", attribute(class), attribute(&case.name));
    let (message, detail) = (attribute(&format::one_line(&case.reason, 300)), format::markup(&case.detail));
    let _ = match case.outcome {
        Outcome::Pass => writeln!(out, "{head}/>"),
        Outcome::Kept => writeln!(out, "{head}>\n      <system-out>{detail}</system-out>\n    </testcase>"),
        Outcome::Skip => writeln!(out, "{head}>\n      <skipped message={message}/>\n    </testcase>"),
        Outcome::Fail | Outcome::Error => {
            let is_fail = case.outcome == Outcome::Fail;
            let (tag, kind) = if is_fail { ("failure", "differs") } else { ("error", "unjudged") };
            writeln!(out, "{head}>\n      <{tag} type=\"{kind}\" message={message}>{detail}</{tag}>\n    </testcase>")
        }
    };
}

fn answer_text(answer: &Answer) -> String {
    let kind = answer.content_type.as_deref().unwrap_or("no content type");
    format!("{} · {kind}\n{}", answer.status, format::cut(&answer.body, ANSWER_CHARS))
}

fn attribute(text: &str) -> String {
    format!("\"{}\"", format::markup(text).replace('\n', "&#10;").replace('\t', "&#9;"))
}
