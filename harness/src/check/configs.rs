//! Publishes and reads of configurations, grouped by configuration.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, when};
use super::history_index::{HistoryIndex, Line};
use crate::history::{ConfigRead, Event, Phase, Publish};

/// A configuration with its only publish.
#[derive(Debug)]
pub(super) struct Config<'a> {
    pub(super) line: Line,
    pub(super) publish: &'a Publish,
    /// All reads with an answer, in the order of the history.
    pub(super) reads: Vec<(Line, &'a ConfigRead)>,
    /// The last read at each node in the final phase.
    pub(super) last: BTreeMap<usize, (Line, &'a ConfigRead)>,
}

impl Config<'_> {
    /// `configuration 7: node 1 (tandem) answers "200 true" at 12.031 s (line 812)`.
    pub(super) fn published(&self, history: &HistoryIndex<'_>) -> String {
        let Publish { config, node, response, done, .. } = self.publish;
        format!(
            "configuration {config}: {} answers {response:?} at {}",
            history.node_name(*node),
            when(*done, self.line)
        )
    }
}

/// All configurations by number.
pub(super) fn configs<'a>(history: &HistoryIndex<'a>) -> BTreeMap<u32, Config<'a>> {
    let mut configs = BTreeMap::new();
    for (line, event) in (1..).zip(history.events) {
        if let Event::Publish(publish) = event {
            configs.insert(publish.config, Config { line, publish, reads: Vec::new(), last: BTreeMap::new() });
        }
    }
    let calm = history.began(Phase::Final);
    for (line, event) in (1..).zip(history.events) {
        let Event::ConfigRead(read) = event else { continue };
        let Some(config) = configs.get_mut(&read.config) else { continue };
        config.reads.push((line, read));
        if calm.is_some_and(|calm| read.sent >= calm) {
            config.last.insert(read.node, (line, read));
        }
    }
    configs
}

/// Makes the finding unknown for each node that did not answer a read of one of these configurations at the end.
pub(super) fn demand_last_reads(history: &HistoryIndex<'_>, configs: &[&Config<'_>], finding: &mut Finding) {
    let nodes = || 0..history.nodes.len();
    let unread: BTreeSet<usize> =
        configs.iter().flat_map(|config| nodes().filter(|it| !config.last.contains_key(it))).collect();
    for node in unread {
        finding.unknown(format!("{} did not answer for every configuration at the end", history.node_name(node)));
    }
}

/// The content of a configuration in words.
pub(super) fn content_name(content: Option<&str>) -> String {
    content.map_or_else(|| "nothing".to_owned(), |it| format!("{it:?}"))
}

/// `node 2 (tandem) reads nothing at 30.112 s (line 4021)`.
pub(super) fn reads(history: &HistoryIndex<'_>, (line, read): (Line, &ConfigRead)) -> String {
    let content = content_name(read.content.as_deref());
    format!("{} reads {content} at {}", history.node_name(read.node), when(read.done, line))
}
