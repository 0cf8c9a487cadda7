//! Chooses the node for writes and the node for subscriptions. They differ when the cluster has more than one node.

use tandem_targets::Node;

/// Two nodes of a cluster, or the same node twice when there is only one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pair {
    /// Index of the node that receives writes.
    pub write: usize,
    /// Index of the node that receives subscriptions.
    pub subscribe: usize,
    /// `""` for one node, `@cluster` for nodes of one kind, `@nacos-tandem` from an official node to a Tandem node.
    pub suffix: String,
    /// Direction such as `nacos→tandem`; `None` when all nodes are of the same kind.
    pub direction: Option<String>,
}

/// Pairs for every two kinds of node, in both directions. A cluster with nodes of one kind has a single pair.
pub(crate) fn pairs(nodes: &[Node]) -> Vec<Pair> {
    let mut pairs = Vec::new();
    for (write, from) in nodes.iter().enumerate() {
        for (subscribe, to) in nodes.iter().enumerate() {
            if from.kind == to.kind {
                continue;
            }
            let (from, to) = (from.kind.name(), to.kind.name());
            let suffix = format!("@{from}-{to}");
            if !pairs.iter().any(|it: &Pair| it.suffix == suffix) {
                pairs.push(Pair { write, subscribe, suffix, direction: Some(format!("{from}→{to}")) });
            }
        }
    }
    if pairs.is_empty() {
        let several = nodes.len() > 1;
        let suffix = if several { "@cluster" } else { "" }.to_owned();
        pairs.push(Pair { write: 0, subscribe: usize::from(several), suffix, direction: None });
    }
    pairs
}
