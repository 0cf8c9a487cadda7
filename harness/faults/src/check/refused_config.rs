//! *no-refused-config*: no node ever serves a content whose publish was refused.
//!
//! An indefinite publish may be applied or not. The verdict is unknown when none was refused, or a node did not answer one
//! of the last reads.

use tandem_results::history::{Outcome, Us};

use super::configs;
use super::finding::{Check, Finding};
use super::history_index::HistoryIndex;

pub(super) fn check(history: &HistoryIndex<'_>) -> Option<Finding> {
    let configs = configs::configs(history);
    if configs.is_empty() {
        return None;
    }
    let mut finding = Finding::new(Check::NoRefusedConfig);
    let refused = configs.values().filter_map(|it| Some((it, it.last_with(Outcome::Failed, Us::MAX)?)));
    let refused: Vec<_> = refused.filter(|(_, (_, publish))| configs::content(publish).is_some()).collect();
    let indefinite = configs.values().filter(|it| it.last_with(Outcome::Indefinite, Us::MAX).is_some()).count();
    finding.examined_of(refused.len(), refused.len() + indefinite, "it is unknown whether they were applied");
    configs::demand_last_reads(history, &Vec::from_iter(refused.iter().map(|it| it.0)), &mut finding);
    for (config, publish) in refused {
        let is_only = config.publishes.len() == 1;
        let serves_it = |content: &String| is_only || *content == publish.1.content;
        let Some(&read) = config.reads.iter().find(|(_, it)| it.content.as_ref().is_some_and(serves_it)) else {
            continue;
        };
        finding.violated(history, || {
            let says = format!("{}; {}", configs::published(history, publish), configs::reads(history, read));
            (says, vec![publish.0, read.0])
        });
    }
    Some(finding)
}
