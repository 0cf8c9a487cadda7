//! *no-lost-config*: every node serves the last acknowledged content of every configuration, and none that was removed.
//!
//! That holds at the end. It also holds [`NOTICE_LIMIT`] after the acknowledgement, at nodes and at their listeners, unless a
//! fault has affected the node or a writer within [`RETRIES`] before. The content of a later indefinite publish is right too.
//!
//! A restore of the database takes back what was written after its dump. Of such a configuration, every node must serve at the end what
//! the database has then.
//!
//! The violation *began at an official node* if an official node has the wrong content, and no Tandem node has written the
//! configuration: a row with a wrong time makes official nodes drop their own next write.
//!
//! The verdict is unknown when no publish was acknowledged, or when a node did not answer one of the last reads.

use tandem_results::history::{ConfigRead, NOTICE_LIMIT, Outcome, Publish, Us};

use super::configs::{self, Config, content};
use super::finding::{Check, Figure, Finding};
use super::history_index::HistoryIndex;

/// Members repeat a notice to a node that was away, with growing pauses.
const RETRIES: Us = 15_000_000;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let configs = configs::configs(history);
    if configs.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::NoLostConfig);
    let acknowledged: Vec<_> = configs.values().filter(|it| it.last_with(Outcome::Ok, Us::MAX).is_some()).collect();
    if acknowledged.is_empty() {
        finding.unknown("no publish was acknowledged");
    }
    configs::demand_last_reads(history, &acknowledged, &mut finding);
    for (number, config) in configs.iter().filter(|(_, config)| is_taken_back(history, config)) {
        compare_with_row(history, *number, config, &mut finding);
    }
    for config in acknowledged.iter().filter(|config| !is_taken_back(history, config)) {
        let due = config.reads.iter().filter_map(|&(line, read)| {
            let (published, publish) = config.last_with(Outcome::Ok, read.sent)?;
            let is_last = config.last.get(&read.node).is_some_and(|it| it.0 == line);
            let counts = is_last || is_due(history, config, publish, read);
            counts.then_some(((published, publish), (line, read)))
        });
        let due: Vec<_> = due.collect();
        finding.examined_of(due.len(), config.reads.len(), "the node was not yet required to have the publish");
        let wrong: Vec<_> =
            due.into_iter().filter(|((_, publish), (_, read))| !is_right(config, publish, read)).collect();
        let Some(&(publish, read)) = wrong.first() else { continue };
        let is_official = |node: usize, at| !history.was_tandem(node, at);
        let is_of_official = config.publishes.iter().all(|(_, it)| is_official(it.node, it.sent))
            && wrong.iter().any(|(_, (_, it))| is_official(it.node, it.sent));
        finding.of_tandem += u64::from(!is_of_official);
        finding.violated(history, || {
            let says = format!("{}; {}", configs::published(history, publish), configs::reads(history, read));
            (says, vec![publish.0, read.0])
        });
    }
    let later = acknowledged.iter().flat_map(|it| it.publishes.iter().skip(1));
    let updates = later.filter(|(_, it)| it.outcome == Outcome::Ok && content(it).is_some()).count();
    if updates > 0 {
        finding.figures.push(Figure::new("acknowledged updates", "1", vec![updates as f64]));
    }
    Some(finding)
}

/// Whether a configuration may have been written between a dump and its restore.
fn is_taken_back(history: &HistoryIndex<'_>, config: &Config<'_>) -> bool {
    let mut restores = history.faults.iter().filter(|spell| spell.fault.kind == "restore-database");
    restores.any(|spell| config.publishes.iter().any(|(_, it)| it.done >= spell.fault.at && it.sent <= spell.until()))
}

fn compare_with_row(history: &HistoryIndex<'_>, number: u32, config: &Config<'_>, finding: &mut Finding) {
    let Some((line, row)) = config.row else {
        return finding.unknown("the restored database was not read at the end");
    };
    finding.examination.examine(config.last.len());
    let wrong = Vec::from_iter(config.last.values().filter(|(_, read)| read.content.as_deref() != row));
    let Some(&&read) = wrong.first() else { return };
    finding.of_tandem += u64::from(wrong.iter().any(|(_, read)| history.was_tandem(read.node, read.sent)));
    finding.violated(history, || {
        let (row, served) = (configs::content_name(row), configs::reads(history, read));
        (format!("configuration {number}: the restored database has {row}; {served}"), vec![line, read.0])
    });
}

/// Whether a read has the content of this publish, or of a later one that may have been applied by then.
fn is_right(config: &Config<'_>, publish: &Publish, read: &ConfigRead) -> bool {
    let possible = config.publishes.iter().map(|it| it.1).filter(|it| it.sent >= publish.sent && it.sent <= read.done);
    possible.filter(|it| it.outcome != Outcome::Failed).any(|it| content(it) == read.content.as_deref())
}

/// Whether the node must know of the publish by the time of the read.
fn is_due(history: &HistoryIndex<'_>, config: &Config<'_>, publish: &Publish, read: &ConfigRead) -> bool {
    let mut nodes = config.publishes.iter().map(|it| it.1.node).chain([read.node]);
    let is_affected = |node: usize| {
        let mut faults = history.faults.iter().filter(|it| it.involves(node) && it.fault.kind != "snapshot");
        faults.any(|it| it.fault.at <= read.done && it.until().saturating_add(RETRIES) >= publish.sent)
    };
    read.sent >= publish.done + NOTICE_LIMIT && !nodes.any(is_affected)
}
