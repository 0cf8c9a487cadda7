//! *no-refused-config*: no node ever serves a configuration whose publish was refused.
//!
//! An indefinite publish may be applied or not. The verdict is unknown when a node did not answer one of the last reads.

use super::configs;
use super::finding::{Check, Finding};
use super::history_index::HistoryIndex;
use crate::history::Outcome;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let configs = configs::configs(history);
    if configs.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::NoRefusedConfig);
    let refused: Vec<_> = configs.values().filter(|it| it.publish.outcome == Outcome::Failed).collect();
    configs::demand_last_reads(history, &refused, &mut finding);
    for config in refused {
        let Some(&read) = config.reads.iter().find(|(_, read)| read.content.is_some()) else { continue };
        finding.violated(history, || {
            (format!("{}; {}", config.published(history), configs::reads(history, read)), vec![config.line, read.0])
        });
    }
    Some(finding)
}
