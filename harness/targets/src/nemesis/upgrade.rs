//! Restarts nodes with the program of this tree, and asks the kernel which program they run.

use std::path::PathBuf;

use super::{Proof, list};
use crate::{Cluster, procfs};

/// The program that each node runs now.
pub(super) fn programs(cluster: &Cluster) -> Vec<Option<PathBuf>> {
    cluster.nodes.iter().map(|node| node.pid.and_then(procfs::program)).collect()
}

/// Proves that the nodes run the program of their description, and that they ran another one before.
pub(super) fn are_upgraded(cluster: &Cluster, nodes: &[usize], before: &[Option<PathBuf>]) -> Proof {
    let now = programs(cluster);
    let change = |node: &usize| {
        let (old, new) = (before.get(*node)?.as_ref()?, now.get(*node)?.as_ref()?);
        let wanted = std::fs::canonicalize(&cluster.nodes.get(*node)?.artifact).ok()?;
        (*new == wanted && new != old)
            .then(|| format!("node {node} runs {}, and ran {} before", new.display(), old.display()))
    };
    match nodes.iter().map(change).collect::<Option<Vec<_>>>() {
        Some(changes) => Proof::new(true, changes.join("; ")),
        None => {
            Proof::new(false, format!("according to the kernel, the new program is not running on {}", list(nodes)))
        }
    }
}
