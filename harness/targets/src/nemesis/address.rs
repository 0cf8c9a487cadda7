//! Gives stopped nodes another address, as containers get when they are created again with their volumes.

use std::ffi::OsString;

use anyhow::{Context as _, Result};

use super::{Proof, list, own_network};
use crate::Cluster;

/// Changes the address of a node in its network, in its command, and in the member lists of all nodes.
pub(super) async fn change(cluster: &mut Cluster, node: usize) -> Result<()> {
    let [old, new] = own_network(cluster)?.change_address(node)?.map(|address| address.to_string());
    let update = |text: &mut OsString| *text = text.to_string_lossy().replace(&old, &new).into();
    let command = &mut cluster.runtime(node)?.as_process().context("the node is not a local process")?.command;
    command.args.iter_mut().for_each(update);
    command.variables.iter_mut().for_each(|(_, value)| update(value));
    if let Some(node) = cluster.nodes.get_mut(node) {
        node.address = node.address.replace(&old, &new);
    }
    let members = cluster.members().iter().map(|member| member.replace(&old, &new)).collect();
    cluster.set_members(members).await
}

/// `before` has the address of each node before the change.
pub(super) fn are_new(cluster: &Cluster, nodes: &[usize], before: &[String]) -> Proof {
    let addresses = Vec::from_iter(nodes.iter().filter_map(|node| Some(cluster.nodes.get(*node)?.address.as_str())));
    let are_new = addresses.iter().all(|address| before.iter().all(|old| old != address));
    Proof::new(are_new, format!("the member lists have {} for {}", addresses.join(", "), list(nodes)))
}
