//! *no-lost-config*: at the end, every node serves every acknowledged configuration with its published content.
//!
//! The verdict is unknown when no publish was acknowledged, or when a node did not answer one of the last reads.

use super::configs;
use super::finding::{Check, Finding};
use super::history_index::HistoryIndex;
use crate::history::Outcome;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let configs = configs::configs(history);
    if configs.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::NoLostConfig);
    let acknowledged: Vec<_> = configs.values().filter(|it| it.publish.outcome == Outcome::Ok).collect();
    if acknowledged.is_empty() {
        finding.unknown("no publish was acknowledged");
    }
    configs::demand_last_reads(history, &acknowledged, &mut finding);
    for config in acknowledged {
        let wrong = config.last.values().find(|(_, read)| read.content.as_ref() != Some(&config.publish.content));
        let Some(&read) = wrong else { continue };
        finding.violated(history, || {
            (format!("{}; {}", config.published(history), configs::reads(history, read)), vec![config.line, read.0])
        });
    }
    Some(finding)
}
