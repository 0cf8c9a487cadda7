//! Publishes and reads of configurations, grouped by configuration.

use std::collections::{BTreeMap, BTreeSet};

use tandem_results::history::{ConfigRead, Event, Outcome, Phase, Publish, Us};

use super::finding::{Finding, seconds};
use super::history_index::{HistoryIndex, Line};

/// A configuration. Its publishes follow each other, and only the last one can be without acknowledgement.
#[derive(Debug, Default)]
pub(super) struct Config<'a> {
    pub(super) publishes: Vec<(Line, &'a Publish)>,
    /// All reads with an answer, also those of listeners, in the order of the history.
    pub(super) reads: Vec<(Line, &'a ConfigRead)>,
    /// The last read at each node in the final phase.
    pub(super) last: BTreeMap<usize, (Line, &'a ConfigRead)>,
    /// Its content in a restored database at the end.
    pub(super) row: Option<(Line, Option<&'a str>)>,
}

impl<'a> Config<'a> {
    /// The last publish with this outcome that has ended by the given time.
    pub(super) fn last_with(&self, outcome: Outcome, by: Us) -> Option<(Line, &'a Publish)> {
        self.publishes.iter().rfind(|(_, it)| it.outcome == outcome && it.done <= by).copied()
    }
}

/// What a node serves after this publish.
pub(super) fn content(publish: &Publish) -> Option<&str> {
    Some(publish.content.as_str()).filter(|it| !it.is_empty())
}

/// `configuration 7: node 1 (tandem) answers "200 true" to "value=7" at 12.031 s`.
pub(super) fn published(history: &HistoryIndex<'_>, (_, publish): (Line, &Publish)) -> String {
    let Publish { config, node, response, done, .. } = publish;
    let change = content(publish).map_or_else(|| "its removal".to_owned(), |it| format!("{it:?}"));
    let (name, at) = (history.node_name_at(*node, *done), seconds(*done));
    format!("configuration {config}: {name} responds with {response:?} to {change} at {at}")
}

/// All configurations by number.
pub(super) fn configs<'a>(history: &HistoryIndex<'a>) -> BTreeMap<u32, Config<'a>> {
    let mut configs = BTreeMap::<_, Config<'_>>::new();
    for (line, event) in (1..).zip(history.events) {
        if let Event::Publish(publish) = event {
            configs.entry(publish.config).or_default().publishes.push((line, publish));
        }
    }
    let calm = history.began(Phase::Final);
    for (line, event) in (1..).zip(history.events) {
        if let Event::Row { config, content, .. } = event
            && let Some(config) = configs.get_mut(config)
        {
            config.row = Some((line, content.as_deref()));
        }
        let Event::ConfigRead(read) = event else { continue };
        let Some(config) = configs.get_mut(&read.config) else { continue };
        config.reads.push((line, read));
        if calm.is_some_and(|calm| read.sent >= calm) && !read.is_listener {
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
        finding.unknown(format!("{} did not respond for every configuration at the end", history.node_name(node)));
    }
}

/// The content of a configuration in words.
pub(super) fn content_name(content: Option<&str>) -> String {
    content.map_or_else(|| "nothing".to_owned(), |it| format!("{it:?}"))
}

/// `node 2 (tandem) reads nothing at 30.112 s`.
pub(super) fn reads(history: &HistoryIndex<'_>, (_, read): (Line, &ConfigRead)) -> String {
    let (content, at) = (content_name(read.content.as_deref()), seconds(read.done));
    let node = history.node_name_at(read.node, read.sent);
    if read.is_listener {
        format!("the listener on {node} has {content} at {at}")
    } else {
        format!("{node} reads {content} at {at}")
    }
}
