//! Rows per direction for changes in a mixed cluster: from the kind of node that received the write to the kind of each
//! other node.
//!
//! A node that is not responsible for the service forwards the write, and the responsible node replicates it at its own
//! pace. So the speed of a node kind as a sender shows only in samples where the written node was responsible itself.
//! Those samples have an additional row, `responsible: writer`.

use std::collections::BTreeMap;
use std::time::Duration;

use tandem_client::Instance;
use tandem_results::stats::Round;
use tandem_targets::ring::responsible;

use super::{Observation, Session, is_mixed};

/// Group of a service whose name contains no group.
const DEFAULT_GROUP: &str = "DEFAULT_GROUP";

/// The rows per direction of a mixed cluster; empty for other clusters.
pub(super) struct Directions {
    nodes: Vec<(&'static str, String)>,
    /// By whether the row counts only writes at the responsible node, and by direction.
    rows: BTreeMap<(bool, String), Observation>,
    experiment: &'static str,
}

impl Directions {
    /// Creates the rows for the nodes of a session.
    pub(super) fn of(session: &Session<'_>, experiment: &'static str) -> Self {
        let nodes = &session.cluster.nodes;
        let named = || nodes.iter().map(|it| (it.kind.name(), it.address.clone())).collect();
        Self { nodes: if is_mixed(nodes) { named() } else { Vec::new() }, rows: BTreeMap::new(), experiment }
    }

    /// Records a sample: when each node showed a change of `instance` that was written at node `writer`.
    pub(super) fn record(&mut self, writer: usize, instance: &Instance, seen: &[Option<Duration>]) {
        let Some((from, address)) = self.nodes.get(writer) else { return };
        let addresses: Vec<&str> = self.nodes.iter().map(|(_, address)| address.as_str()).collect();
        let is_owner = responsible(&grouped(&instance.service), &addresses) == Some(address.as_str());
        for (reader, ((to, _), seen)) in self.nodes.iter().zip(seen).enumerate() {
            if reader == writer {
                continue;
            }
            for owner in [Some(false), is_owner.then_some(true)].into_iter().flatten() {
                let new = |(_, direction): &(bool, String)| {
                    let row = Observation::new(self.experiment, "ms", Round::new()).with("direction", direction);
                    if owner { row.with("responsible", "writer") } else { row }
                };
                self.rows.entry((owner, format!("{from}→{to}"))).or_insert_with_key(new).record(*seen);
            }
        }
    }

    /// The non-empty rows; rows of all samples come first.
    pub(super) fn observations(self) -> impl Iterator<Item = Observation> {
        self.rows.into_values()
    }
}

/// `GROUP@@NAME`, the key that determines the responsible node.
fn grouped(service: &str) -> String {
    if service.contains("@@") { service.to_owned() } else { format!("{DEFAULT_GROUP}@@{service}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KEEP;

    #[test]
    fn a_sample_counts_for_its_direction_and_for_the_writer_that_is_responsible() {
        let nodes = [("nacos", "a"), ("tandem", "b"), ("nacos", "c")];
        let nodes = nodes.map(|(kind, address)| (kind, address.to_owned())).to_vec();
        let mut directions = Directions { nodes, rows: BTreeMap::new(), experiment: "x" };
        // The test vectors of compat/spec/distro.md §4: b is responsible for the first service, a for the second.
        let seen = [Some(Duration::from_millis(7)), Some(Duration::ZERO), None];
        for service in ["h1-a", "h1-b"] {
            let instance = Instance::kept(service, "127.0.0.1".to_owned(), 80, KEEP);
            directions.record(1, &instance, &seen);
        }
        let rows: Vec<_> = directions.observations().map(|row| (row.variant, row.values.len(), row.errors)).collect();
        let variant = |pairs: &[(&str, &str)]| {
            pairs
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect::<tandem_results::stats::Variant>()
        };
        let all = variant(&[("direction", "tandem→nacos")]);
        let own = variant(&[("direction", "tandem→nacos"), ("responsible", "writer")]);
        assert_eq!(rows, [(all, 2, 2), (own, 1, 1)]);
    }
}
