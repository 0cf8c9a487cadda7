//! `report.md`: a condensed report for terminals, pull requests and wikis.

use std::collections::BTreeSet;
use std::fmt::Write;

use tandem_results::cases;
use tandem_results::{Fault, Outcome, Ratio, Results, unseen_bugs};

use super::Comparison;
use super::agreement;
use super::clients;
use super::compatibility::{self, Compatibility};
use super::coverage::coverage;
use super::figures::{self, Group};
use super::format;
use super::headlines;
use super::hostile;
use super::levels;
use super::precision;
use super::random;
use super::scaling::{is_in, scalings};
use super::score::{self, Score};
use super::table::Table;
use super::upgrade::upgrades;
use super::verdict;
use super::window;

/// Maximum number of listed failures. The rest is in the HTML report and in `results.json`.
const FAILURES_MAX: usize = 200;
/// Maximum number of lines in other lists.
const LIST_MAX: usize = 100;
/// Maximum length of a reason, in characters.
const REASON_CHARS: usize = 240;

// Writing to a string cannot fail, so the results of `write!` below are ignored.

/// Renders the document.
pub(super) fn markdown(results: &Results, comparison: Option<&Comparison>) -> String {
    let groups = figures::groups(results);
    let score = Score::of(results);
    let mut out = String::new();
    head(&mut out, results, score.as_ref());
    out.push_str("## Summary\n\n");
    for verdict in verdict::verdicts(results, &groups, score.as_ref()) {
        let _ = writeln!(out, "- {}", escape(&verdict.sentence()));
    }
    out.push('\n');
    for it in compatibility::tables(results).iter().filter(|it| it.clients.is_some()) {
        by_api(&mut out, it);
    }
    if let Some(comparison) = comparison {
        let _ = writeln!(out, "## Against the baseline\n\n{}", comparison.markdown().trim_end());
        out.push('\n');
    }
    figure_table(&mut out, results, &groups);
    ratio_table(&mut out, results, &groups);
    directions(&mut out, &groups);
    agreements(&mut out, results);
    let windows = window::table(results);
    verdicts(&mut out, "Expiry and health", "", &windows);
    wrong_together(&mut out, "Not as official nodes do it", &windows);
    let generated = random::table(results);
    verdicts(&mut out, "Generated sequences", "", &generated);
    wrong_by_row(&mut out, "Seen at", &generated);
    let attacks = hostile::table(results);
    verdicts(&mut out, "Hostile clients", &format!("{}\n\n", hostile::METHOD), &attacks);
    wrong_together(&mut out, "Did not hold out", &attacks);
    if let Some(score) = &score {
        areas(&mut out, results, score);
    }
    for mut it in results.conformance.iter().flat_map(upgrades) {
        it.table.columns =
            &[("Endpoint", false), ("Used by", false), ("Requests that change", true), ("What changes", false)];
        it.table.rows.iter_mut().for_each(|row| row.cells.push(row.wrong.join("; ")));
        verdicts(&mut out, &escape(&it.title), &format!("{}\n\n", it.about), &it.table);
    }
    let clients = clients::table(&results.clients);
    let about = "Steps passed of those tried, and by what the subscriber was told of changes.\n\n";
    verdicts(&mut out, "Official clients", about, &clients);
    wrong_by_row(&mut out, "Not tried or not passed:", &clients);
    failures(&mut out, results);
    faults(&mut out, results);
    if !results.skipped.is_empty() {
        let lines = results.skipped.iter().map(|it| format!("{}: {}", it.what, it.reason));
        section(&mut out, "Skipped", lines);
    }
    let _ = writeln!(out, "## Repeat\n\n```sh\n{}\n```", results.run.command.replace("```", "'''"));
    out
}

fn head(out: &mut String, results: &Results, score: Option<&Score<'_>>) {
    let run = &results.run;
    let _ = writeln!(out, "# {}\n", escape(&headlines::title(results)));
    for warning in verdict::warnings(results, score) {
        let _ = writeln!(out, "> **Warning.** {}\n", escape(&warning));
    }
    let host = format::host(&run.host);
    let what = format!(
        "tandem {} ({}) · profile {} · seed {} · {} · {}",
        run.version,
        run.git_commit,
        run.profile,
        run.seed,
        run.started_at,
        format::seconds(run.duration_s)
    );
    let _ = writeln!(out, "{}  \n{}  \n{}\n", escape(&what), escape(&host), escape(&verdict::machine(results)));
}

/// Writes the compatibility of a server below a heading.
pub(super) fn by_api(out: &mut String, it: &Compatibility) {
    let _ = writeln!(out, "## {}\n\n{}\n", escape(&it.title), it.clients.as_deref().unwrap_or_default());
    let columns = it.columns.into_iter().enumerate().map(|(at, name)| (name, at > 0));
    table(out, columns, it.rows.iter().map(|row| row.to_vec()));
}

fn figure_table(out: &mut String, results: &Results, groups: &[Group]) {
    if groups.is_empty() {
        return;
    }
    let targets = figures::target_names(results);
    let (scalings, scaled) = scalings(results, groups);
    let groups = groups.iter().filter(|it| !is_in(&scaled, it));
    out.push_str("## Figures\n\n");
    let columns = [("", false); 2].into_iter().chain(targets.iter().map(|it| (it.as_str(), true)));
    let rows = figures::table(groups, &targets).into_iter();
    table(out, columns, rows.map(|row| [row.title, row.stat.to_owned()].into_iter().chain(row.cells).collect()));
    for scaling in scalings {
        let _ = writeln!(out, "**{}**\n", escape(&scaling.heading()));
        let mut rows = scaling.table().into_iter();
        let header = rows.next().unwrap_or_default();
        table(out, header.iter().enumerate().map(|(at, it)| (it.as_str(), at > 0 && at + 1 < header.len())), rows);
    }
}

fn ratio_table(out: &mut String, results: &Results, groups: &[Group]) {
    let ratios: Vec<&Ratio> =
        results.ratios.iter().filter(|it| !groups.iter().any(|group| group.cannot_resolve(it))).collect();
    if ratios.is_empty() {
        return;
    }
    let interval = figures::interval_words(results);
    out.push_str(&format!("## Ratios\n\nTarget over target within this run, with {interval}.\n\n"));
    let columns = [("Experiment", false), ("Statistic", false), ("Ratio", false), ("Value", true), ("Interval", true)];
    let row = |ratio: &Ratio| {
        let variant = figures::variant_words(&ratio.variant);
        vec![
            if variant.is_empty() { ratio.experiment.clone() } else { format!("{} · {variant}", ratio.experiment) },
            ratio.stat.clone(),
            format!("{} / {}", ratio.numerator, ratio.denominator),
            format::factor(ratio.value),
            format!("{}–{}", format::factor(ratio.low), format::factor(ratio.high)),
        ]
    };
    table(out, columns, ratios.into_iter().map(row));
}

fn directions(out: &mut String, groups: &[Group]) {
    let mut rows = Vec::new();
    for group in groups {
        for series in &group.directed {
            let stat = |name: &str| series.shown(name, &group.unit);
            let samples = format::count(series.samples);
            let names = [group.title(), series.target.clone(), series.direction.clone(), samples];
            rows.push(names.into_iter().chain(["p50", "p99", "max"].map(stat)).collect());
        }
    }
    if !rows.is_empty() {
        out.push_str("## By direction\n\n");
        let names = ["Experiment", "Target", "Direction"].map(|it| (it, false));
        let numbers = ["Samples", "p50", "p99", "max"].map(|it| (it, true));
        table(out, names.into_iter().chain(numbers), rows);
    }
}

/// Writes a table of verdicts below a heading and an introduction, unless the table is empty.
fn verdicts(out: &mut String, title: &str, about: &str, verdicts: &Table) {
    if !verdicts.rows.is_empty() {
        let _ = write!(out, "## {title}\n\n{about}");
        table(out, verdicts.columns.iter().copied(), verdicts.rows.iter().map(|it| it.cells.clone()));
    }
}

/// Lists what was wrong, below a heading for each verdict.
fn wrong_by_row(out: &mut String, heading: &str, verdicts: &Table) {
    for it in &verdicts.rows {
        list(out, &format!("{heading} {}", escape(&it.name)), it.wrong.iter().cloned());
    }
}

/// Lists what was wrong below one heading.
fn wrong_together(out: &mut String, heading: &str, verdicts: &Table) {
    let wrong = verdicts.rows.iter().filter(|it| !it.wrong.is_empty());
    list(out, heading, wrong.map(|it| format!("{}: {}", it.name, it.wrong.concat())));
}

fn agreements(out: &mut String, results: &Results) {
    let agreements = agreement::table(results);
    verdicts(out, "Agreement", "", &agreements);
    let pairs = agreement::pairs(results);
    if !pairs.is_empty() {
        let columns = ["Target", "Direction", "Came through"].map(|it| (it, false));
        table(out, columns, pairs.into_iter().map(|(target, direction, changes)| vec![target, direction, changes]));
    }
    wrong_by_row(out, "Wrong at", &agreements);
}

fn areas(out: &mut String, results: &Results, score: &Score<'_>) {
    let reference = results.conformance.as_ref().map(|it| it.reference.as_str()).unwrap_or_default();
    let _ = writeln!(
        out,
        "## API conformance\n\nCompared with {}. Passed of tried; a kept difference is \
         one that `compat/DIFFERENCES.md` gives a reason for, verified here to be just what it says.\n",
        escape(reference)
    );
    by_level(out, results);
    let cell = |counts: &tandem_results::Counts| {
        let shortfall = score::shortfall(counts);
        let passed = format!("{}/{}", counts.pass, score::tried(counts));
        if shortfall.is_empty() { passed } else { format!("{passed} ({shortfall})") }
    };
    let row = |name: &str, cells: Vec<String>| [name.to_owned()].into_iter().chain(cells).collect::<Vec<_>>();
    let all = coverage(results);
    let field = |target: &String| {
        let tally = all.iter().find(|it| it.target == *target).map(|it| &it.field).filter(|it| it.judged > 0);
        tally.map_or_else(|| format::NONE.to_owned(), |it| format!("{}/{}", it.alike, it.judged))
    };
    let mut rows: Vec<_> =
        score.areas.iter().map(|(area, it)| row(&escape(area), it.iter().map(cell).collect())).collect();
    rows.push(row(
        "**all recorded requests**",
        (0..score.targets.len()).map(|column| cell(&score.total(column))).collect(),
    ));
    rows.push(row("**field cases**", score.targets.iter().map(field).collect()));
    markdown_table(out, [("Area", false)].into_iter().chain(score.targets.iter().map(|it| (it.as_str(), true))), rows);
    let cases = results.conformance.as_ref().map_or(&[][..], |it| it.cases.as_slice());
    let holes = score.targets.iter().filter_map(|target| Some(format!("{target}: {}", cases::holes(target, cases)?)));
    list(out, "Known security holes", holes);
}

/// Writes the counts by level, and the reasons with the greatest effect on clients first.
pub(super) fn by_level(out: &mut String, results: &Results) {
    let all = results.conformance.iter().flat_map(levels::levels).collect::<Vec<_>>();
    if all.is_empty() {
        return;
    }
    let _ = writeln!(out, "{}\n", levels::METHOD);
    let columns = [("Target", false), ("Requests of", false), ("Meaning", true), ("Text", true), ("Wire", true)];
    let rows = all.iter().flat_map(|it| it.rows().into_iter().map(|row| (&it.target, row)));
    let row = |(target, (who, cells)): (&String, (&str, [String; 3]))| {
        [target.clone(), who.to_owned()].into_iter().chain(cells).collect()
    };
    table(out, columns, rows.map(row));
    let is_judged = |target: &String| results.conformance.iter().all(|it| !it.informative.contains(target));
    for it in all.iter().filter(|it| !it.reasons.is_empty() && is_judged(&it.target)) {
        let _ = writeln!(out, "### What to fix first at {}\n\n{}\n", escape(&it.target), levels::ORDER);
        let columns = [("Wins", true), ("Of", true), ("What differs", false), ("E.g.", false)];
        let row = |it: &levels::Reason| {
            vec![it.wins.to_string(), it.cases.to_string(), it.place_and_what(), it.examples.join(", ")]
        };
        table(out, columns, it.reasons.iter().take(LIST_MAX).map(row));
    }
}

fn failures(out: &mut String, results: &Results) {
    let cases = results.conformance.iter().flat_map(|it| &it.cases);
    let mut failed: Vec<_> = cases.filter(|it| matches!(it.outcome, Outcome::Fail | Outcome::Error)).collect();
    failed.sort_by_key(|case| !results.conformance.iter().any(|it| compatibility::is_unexplained(it, case)));
    if failed.is_empty() {
        return;
    }
    out.push_str("## Failures\n\n");
    for case in failed.iter().take(FAILURES_MAX) {
        let tags = if case.tags.is_empty() { String::new() } else { format!(" [{}]", case.tags.join(", ")) };
        let unjudged = if case.outcome == Outcome::Error { "could not be judged: " } else { "" };
        let reason = if case.reason.is_empty() { "no reason recorded" } else { &case.reason };
        let line = format!("{} at {}, {}{tags}: {unjudged}{reason}", case.id, case.target, case.endpoint);
        let _ = writeln!(out, "- {}", escape(&format::one_line(&line, REASON_CHARS)));
    }
    let more = failed.len().saturating_sub(FAILURES_MAX);
    if more > 0 {
        let _ = writeln!(out, "- … and {} more in results.json", format::count(more as u64));
    }
    out.push('\n');
}

fn faults(out: &mut String, results: &Results) {
    if results.faults.is_empty() {
        return;
    }
    out.push_str("## Faults\n\n");
    let names = ["Scenario", "Target", "Verdict"].map(|it| (it, false));
    let numbers = ["Recovery", "Lost", "Resurrected"].map(|it| (it, true));
    let row = |fault: &Fault| {
        let recovery = match (fault.recovery_ms, fault.unrecovered_ms) {
            (Some(ms), _) => precision::polled(ms),
            (None, Some(ms)) => format!("more than {}", format::value(ms, "ms")),
            (None, None) => format::NONE.to_owned(),
        };
        let (scenario, target) = (fault.scenario.clone(), fault.target.clone());
        let (lost, back) = (fault.lost_acked.to_string(), fault.resurrected.to_string());
        vec![scenario, target, score::word(fault.outcome).to_owned(), recovery, lost, back]
    };
    table(out, names.into_iter().chain(numbers), results.faults.iter().map(row));
    let names: BTreeSet<&str> = results.faults.iter().map(|it| it.scenario.as_str()).collect();
    let unseen = names.iter().filter_map(|it| Some((it, unseen_bugs(&results.faults, it)?)));
    let unseen: Vec<_> = unseen.map(|(name, says)| format!("{name}: {says}")).collect();
    if !unseen.is_empty() {
        bullets(out, unseen.into_iter());
    }
    for fault in &results.faults {
        fault_checks(out, fault);
    }
}

/// Writes the outcomes of all checks, with the evidence of each first violation.
fn fault_checks(out: &mut String, fault: &Fault) {
    if fault.checks.is_empty() {
        return;
    }
    let checks = fault.checks.iter().map(|it| {
        let demanded = if it.is_demanded { "" } else { " (not demanded)" };
        format!("{} {}{demanded}", it.check, score::word(it.outcome))
    });
    let checks: Vec<_> = checks.collect();
    let _ =
        writeln!(out, "**{} at {}**: {}\n", escape(&fault.scenario), escape(&fault.target), escape(&checks.join(", ")));
    let mut lines = Vec::new();
    for check in fault.checks.iter().filter(|it| it.is_demanded && it.outcome != Outcome::Pass) {
        match check.violations.first() {
            Some(violation) => {
                lines.push(format!("{}: {}", check.check, violation.says));
                let evidence = violation.evidence.iter();
                lines.extend(
                    evidence.map(|it| format!("line {}, {}: {}", it.line, format::value(it.at_ms, "ms"), it.what)),
                );
            }
            None => lines.extend(check.unknown.first().map(|it| format!("{}: {it}", check.check))),
        }
    }
    if !lines.is_empty() {
        bullets(out, lines.into_iter());
    }
}

/// Writes a table of plain text. Columns with numbers are right-aligned.
fn table<'a>(
    out: &mut String,
    columns: impl IntoIterator<Item = (&'a str, bool)>,
    rows: impl IntoIterator<Item = Vec<String>>,
) {
    markdown_table(out, columns, rows.into_iter().map(|row| row.iter().map(|it| escape(it)).collect()));
}

/// Like [`table`], for cells that are Markdown.
fn markdown_table<'a>(
    out: &mut String,
    columns: impl IntoIterator<Item = (&'a str, bool)>,
    rows: impl IntoIterator<Item = Vec<String>>,
) {
    let (mut names, mut marks) = (String::new(), String::new());
    for (name, is_number) in columns {
        names.push_str(&if name.is_empty() { "| ".to_owned() } else { format!("| {} ", escape(name)) });
        marks.push_str(if is_number { "|--:" } else { "|---" });
    }
    let _ = writeln!(out, "{names}|\n{marks}|");
    for row in rows {
        let _ = writeln!(out, "| {} |", row.join(" | "));
    }
    out.push('\n');
}

fn section(out: &mut String, title: &str, lines: impl Iterator<Item = String>) {
    let _ = writeln!(out, "## {title}\n");
    bullets(out, lines);
}

/// Writes a list below a bold heading, unless the list is empty.
pub(super) fn list(out: &mut String, title: &str, lines: impl Iterator<Item = String>) {
    let mut lines = lines.peekable();
    if lines.peek().is_some() {
        let _ = writeln!(out, "**{title}**\n");
        bullets(out, lines);
    }
}

fn bullets(out: &mut String, lines: impl Iterator<Item = String>) {
    let mut more = 0u64;
    for (index, line) in lines.enumerate() {
        if index < LIST_MAX {
            let _ = writeln!(out, "- {}", escape(&format::one_line(&line, REASON_CHARS)));
        } else {
            more += 1;
        }
    }
    if more > 0 {
        let _ = writeln!(out, "- … and {} more", format::count(more));
    }
    out.push('\n');
}

/// Escapes foreign text, so that it contains no markup and cannot end a table cell.
pub(super) fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in format::one_line(text, usize::MAX).chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '|' | '`' | '*' | '_' | '[' | ']' | '\\' | '~' => {
                out.push('\\');
                out.push(c);
            }
            _ => out.push(c),
        }
    }
    out
}
