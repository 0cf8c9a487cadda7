//! The tables of `verify`, official clients, generated requests and attacks.

use indexmap::IndexSet;
use tandem_results::{Agreement, ClientRun, Hostile, Outcome, Random, Results, VERIFY, WindowCheck};

use crate::format;
use crate::page::{Block, Cell, Section, Table};

const VERIFY_METHOD: &str =
    "Every item was read from all nodes. A difference is reported only if it persisted through repeated reads.";
const AGREEMENT_METHOD: &str = "Many clients sent random operations to every node. The data that each node then \
    replicated and served was compared with the other nodes, and with what the clients had been told.";
const CLIENTS_METHOD: &str =
    "The table shows how many of the attempted steps passed, and how the subscriber was notified of changes.";
const RANDOM_METHOD: &str = "The same random requests were sent to the target and to a running reference. Each \
    difference is reduced to the shortest sequence that still shows it.";
const ATTACK_METHOD: &str = "One host attacks a node while a normal client on another host sends heartbeats, list \
    queries and changes at 50 requests per second. The figures are what that client observed until the node had \
    recovered. A failed request counts as 3 s. Nacos is shown for comparison, and gets no verdict.";
const EXPIRY_METHOD: &str = "The check fails if any instance falls outside both the time window that follows from the \
    design of Nacos, and the window that Nacos showed in this run.";

/// The blocks of a section with one table; none if the table is empty.
fn blocks(method: &str, table: Table, findings: Vec<Block>) -> Vec<Block> {
    table.block().map(|table| [table, Block::note(method)].into_iter().chain(findings).collect()).unwrap_or_default()
}

/// A list below a heading; nothing if it is empty.
fn findings(heading: &str, lines: &[String]) -> Vec<Block> {
    if lines.is_empty() { Vec::new() } else { vec![Block::heading(heading), Block::lines(lines)] }
}

/// The result of `verify`. Results up to 0.2.0 may have one after random operations instead.
pub(super) fn agreement(results: &Results) -> Section {
    let is_verification = results.run.profile == VERIFY;
    let mut table = Table::new(&["Nodes", "Verdict", "What was examined"], &["Items that differ"]);
    let mut differences = Vec::new();
    for agreement in &results.agreements {
        let examined = if is_verification { agreement.notes.join(". ") } else { operations(agreement) };
        let cells = [
            Cell::new(&agreement.target),
            Cell::verdict(agreement.outcome),
            Cell::new(examined),
            Cell::count(agreement.differing),
        ];
        table.rows.push(cells.into());
        if is_verification {
            differences.extend(agreement.differences.iter().flat_map(|difference| served_differently(difference)));
        } else {
            let failures = agreement.pairs.iter().flat_map(|pair| &pair.failures);
            let lines: Vec<String> =
                agreement.differences.iter().chain(&agreement.members).chain(failures).cloned().collect();
            differences.extend(findings(&format!("Differences on {}", agreement.target), &lines));
        }
    }
    let method = if is_verification { VERIFY_METHOD } else { AGREEMENT_METHOD };
    Section::new("agreement", "Do all nodes serve the same data?", blocks(method, table, differences))
}

/// An item of `verify` as a heading, and what each node serves.
fn served_differently(difference: &str) -> [Block; 2] {
    let mut parts = difference.split(" – ");
    [Block::heading(parts.next().unwrap_or_default()), Block::List(parts.map(Cell::new).collect())]
}

fn operations(agreement: &Agreement) -> String {
    let after =
        agreement.agreed_after_ms.map_or_else(|| "never".to_owned(), |ms| format!("after {}", format::value(ms, "ms")));
    let held: u64 = agreement.pairs.iter().map(|pair| pair.held).sum();
    let failed: u64 = agreement.pairs.iter().map(|pair| pair.failed).sum();
    let (operations, breaks) = (format::count(agreement.acknowledged), agreement.breaks);
    format!(
        "{operations} operations; converged: {after}; diverged again: {breaks} times; {held} of {} changes between \
         pairs of nodes arrived",
        held + failed
    )
}

pub(crate) fn clients(results: &Results) -> Section {
    let mut table = Table::new(&["Client", "Target", "Notified"], &["Passed"]);
    let mut failures = Vec::new();
    for run in &results.clients {
        let target = [&run.target].into_iter().chain(&run.direction).cloned().collect::<Vec<_>>().join(", ");
        let tried = run.steps.iter().filter(|step| step.outcome != Outcome::Skip).count();
        let passed = run.steps.iter().filter(|step| step.outcome == Outcome::Pass).count();
        let texts =
            [format!("{} ({})", run.client, run.package), target.clone(), told(run), format!("{passed} of {tried}")];
        table.rows.push(texts.map(Cell::new).into());
        let unpassed = run.steps.iter().filter(|step| step.outcome != Outcome::Pass);
        let lines: Vec<String> = unpassed
            .map(|step| format!("{} ({}): {}", step.step, Cell::verdict(step.outcome).text, step.reason))
            .collect();
        failures.extend(findings(&format!("Steps that {} did not pass on {target}", run.client), &lines));
    }
    Section::new("clients", "Official clients", blocks(CLIENTS_METHOD, table, failures))
}

fn told(run: &ClientRun) -> String {
    let changes = run.steps.iter().filter_map(|step| {
        let way = step.way.as_ref().map(|way| format!(" by {way}")).unwrap_or_default();
        Some(format!("{}{way} after {}", step.step, format::value(step.after_ms?, "ms")))
    });
    changes.collect::<Vec<_>>().join(", ")
}

pub(super) fn random(results: &Results) -> Section {
    let mut seen = Vec::new();
    for random in &results.random {
        let shrunk = random
            .differences
            .iter()
            .map(|difference| format!("{}: {}", difference.steps.join(" → "), difference.reason));
        let unrepeated =
            random.unrepeated.iter().map(|difference| format!("seen once, but not reproducible: {difference}"));
        let lines: Vec<String> = shrunk.chain(unrepeated).chain(random.errors.iter().cloned()).collect();
        seen.extend(findings(&format!("Differences on {}", random.target), &lines));
    }
    Section::new("generated", "Generated requests", blocks(RANDOM_METHOD, random_table(&results.random), seen))
}

pub(crate) fn random_table(runs: &[Random]) -> Table {
    let figures = ["Requests", "Responses compared", "Sequences", "Differing", "Ended early", "Seed"];
    let mut table = Table::new(&["Target", "Verdict", "Intentional differences"], &figures);
    for run in runs {
        let outcome = match run.differing {
            0 if run.errors.is_empty() && run.sequences > 0 => Outcome::Pass,
            0 => Outcome::Error,
            _ => Outcome::Fail,
        };
        let kept: Vec<String> =
            run.kept.iter().map(|(row, count)| format!("{row} {}", format::count(*count))).collect();
        let texts = [Cell::new(&run.target), Cell::verdict(outcome), Cell::new(kept.join(", "))];
        let counts = [run.operations, run.compared, run.sequences, run.differing, run.cut_short].map(Cell::count);
        table.rows.push(texts.into_iter().chain(counts).chain([Cell::new(run.seed.to_string())]).collect());
    }
    table
}

/// The targets of an attack stand below each other.
pub(crate) fn attacks(results: &Results) -> Section {
    let mut table =
        Table::new(&["Attack", "Target", "Verdict"], &["p99", "Longest", "Errors", "Lost", "Disturbed for", "Memory"]);
    let names: IndexSet<&str> = results.hostile.iter().map(|attack| attack.attack.as_str()).collect();
    for name in names {
        table.rows.extend(results.hostile.iter().filter(|attack| attack.attack == name).map(attack_row));
    }
    let failed = results.hostile.iter().filter(|attack| !attack.reason.is_empty());
    let lines: Vec<String> = failed
        .map(|it| format!("{} on {}: {}. The attack sends {}", it.attack, it.target, it.reason, it.does))
        .collect();
    Section::new("hostile", "Can a client stop a node?", blocks(ATTACK_METHOD, table, findings("Not passed", &lines)))
}

fn attack_row(attack: &Hostile) -> Vec<Cell> {
    let unjudged = || Cell::new(if attack.survived { "survived" } else { "died" });
    let time = |ms: f64| Cell::new(format::value(ms, "ms"));
    vec![
        Cell::new(&attack.attack),
        Cell::new(&attack.target),
        attack.outcome.map_or_else(unjudged, Cell::verdict),
        time(attack.p99_ms),
        time(attack.max_ms),
        Cell::count(attack.errors),
        Cell::count(attack.lost),
        time(attack.disturbed_ms),
        Cell::new(format::value(attack.memory_bytes as f64, "bytes")),
    ]
}

/// Only results up to 0.2.0 have these.
pub(super) fn expiry(results: &Results) -> Section {
    let mut table = Table::new(
        &["Target", "Verdict", "Change", "Seen"],
        &["Instances", "Observed after", "Expected of Nacos", "Nacos in this run"],
    );
    table.rows = results.windows.iter().map(expiry_row).collect();
    Section::new("expiry", "Expiry and health", blocks(EXPIRY_METHOD, table, Vec::new()))
}

fn expiry_row(window: &WindowCheck) -> Vec<Cell> {
    let range = |least: Option<f64>, most: Option<f64>| match least.zip(most) {
        Some((least, most)) => Cell::new(format!("{} to {}", format::value(least, "ms"), format::value(most, "ms"))),
        None => Cell::new(format::NONE),
    };
    vec![
        Cell::new(&window.target),
        Cell::verdict(window.outcome).note(window.reasons.join("; ")),
        Cell::new(format!("{}, {}", window.change, window.instances)),
        Cell::new(format!("{} at {}", window.by, window.at)).note(window.direction.as_deref().unwrap_or_default()),
        Cell::new(format!("{} of {}", window.samples, window.samples + window.missing)),
        range(window.min_ms, window.max_ms),
        range(Some(window.above_ms), Some(window.at_most_ms)),
        range(window.real_min_ms, window.real_max_ms),
    ]
}
