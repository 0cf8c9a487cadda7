//! What a run left out, how it measured, and how to repeat it.

use indexmap::{IndexMap, IndexSet};
use tandem_results::Results;

use super::{procedure, target_cell};
use crate::figures::Group;
use crate::format;
use crate::page::{Block, Cell, Section, Table};

/// The longest command, in characters.
const COMMAND_CHARS_MAX: usize = 4000;

const ONE_RUN: &str = "All targets were measured in one run on one machine, with one client that shares no code with \
    any server. A measured time ends when a client can see the effect. Absolute figures from different runs are never \
    compared; only ratios are.";

pub(super) fn skipped(results: &Results) -> Section {
    let lines: Vec<String> =
        results.skipped.iter().map(|skipped| format!("{}: {}", skipped.what, skipped.reason)).collect();
    Section::new("skipped", "Skipped", Vec::from_iter((!lines.is_empty()).then(|| Block::lines(&lines))))
}

pub(super) fn method(results: &Results, groups: &[Group]) -> Section {
    let mut blocks = methods(groups);
    let mut nodes = Table::new(&["Target", "Node", "Version", "Launched as", "Address", "Artifact"], &[]);
    for target in &results.targets {
        for node in &target.nodes {
            let texts = [&node.kind, &node.version, &node.launch, &node.address, &node.artifact].map(Cell::new);
            nodes.rows.push([target_cell(results, &target.target)].into_iter().chain(texts).collect());
        }
    }
    blocks.extend(nodes.block().map(|table| Block::folded("Versions and artifacts", vec![table])));
    Section::new("method", "Method", blocks)
}

/// A description of each method. Experiments with the same one share it.
pub(crate) fn methods<'a>(groups: impl IntoIterator<Item = &'a Group>) -> Vec<Block> {
    let mut groups_by_method: IndexMap<&str, Vec<&Group>> = IndexMap::new();
    for group in groups.into_iter().filter(|group| !group.experiment.method.is_empty()) {
        groups_by_method.entry(group.experiment.method).or_default().push(group);
    }
    let mut blocks = Vec::from_iter((!groups_by_method.is_empty()).then(|| Block::text(ONE_RUN)));
    for (method, groups) in groups_by_method {
        let titles: IndexSet<&str> = groups.iter().map(|group| group.experiment.title).collect();
        blocks.extend([Block::heading(&Vec::from_iter(titles).join(", ")), Block::text(method)]);
        let details: IndexSet<String> = groups.into_iter().flat_map(procedure::of).collect();
        blocks.extend(details.iter().map(|detail| Block::text(detail)));
    }
    blocks
}

pub(super) fn repeat(results: &Results) -> Section {
    let run = &results.run;
    let facts = format!(
        "This is the run {} of tandem {} at commit {}, with seed {}, on {}.",
        run.id,
        run.version,
        run.git_commit,
        run.seed,
        format::host(&run.host)
    );
    let blocks = vec![
        Block::text(&facts),
        Block::Code(format::cut(&run.command, COMMAND_CHARS_MAX)),
        Block::note(
            "The seed determines which requests are sent and when. The responses can still vary, because the servers \
             are real processes.",
        ),
    ];
    Section::new("repeat", "How to reproduce", blocks)
}
