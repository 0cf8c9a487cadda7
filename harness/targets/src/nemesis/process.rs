//! Signals to processes, starts and stops.

use super::{Action, Proof, list};
use crate::runtime::Identity;
use crate::{Capability, Cluster};

pub(super) fn capability(cluster: &Cluster, nodes: &[usize]) -> Result<(), String> {
    nodes.iter().try_for_each(|node| cluster.can(*node, Capability::Control))
}

pub(super) fn identities(cluster: &Cluster) -> Vec<Option<Identity>> {
    cluster.runtimes.iter().map(|it| it.identity()).collect()
}

/// Kills, stops, starts, pauses or resumes nodes.
pub(super) async fn control(cluster: &mut Cluster, nodes: &[usize], action: &Action) -> anyhow::Result<()> {
    for node in nodes {
        match action {
            Action::Kill { .. } => cluster.kill_node(*node).await?,
            Action::Stop { .. } => cluster.stop_node(*node).await?,
            Action::Start { .. } => cluster.start_node(*node).await?,
            Action::Pause { .. } => cluster.pause(*node).await?,
            _ => cluster.resume(*node).await?,
        }
    }
    Ok(())
}

pub(super) async fn are_gone(cluster: &Cluster, nodes: &[usize], before: &[Option<Identity>]) -> Proof {
    let (mut ran, mut alive) = (Vec::new(), Vec::new());
    for node in nodes {
        let (Some(runtime), Some(Some(identity))) = (cluster.runtimes.get(*node), before.get(*node)) else { continue };
        ran.push(identity.to_string());
        if !runtime.is_gone(identity).await {
            alive.push(*node);
        }
    }
    if ran.len() < nodes.len() {
        return Proof::new(false, format!("of {}, only {} were running before", list(nodes), ran.len()));
    }
    if !alive.is_empty() {
        return Proof::new(false, format!("the process of {} is still running", list(&alive)));
    }
    Proof::new(true, format!("ended: {} of {}", ran.join(", "), list(nodes)))
}

pub(super) fn are_new(cluster: &Cluster, nodes: &[usize], before: &[Option<Identity>]) -> Proof {
    let now = identities(cluster);
    let of = |all: &[Option<Identity>], node: usize| all.get(node).cloned().flatten();
    let old: Vec<usize> = nodes
        .iter()
        .copied()
        .filter(|node| of(&now, *node).is_none() || of(&now, *node) == of(before, *node))
        .collect();
    if old.is_empty() {
        Proof::new(true, format!("new process for {}", list(nodes)))
    } else {
        Proof::new(false, format!("no new process for {}", list(&old)))
    }
}

pub(super) async fn are_frozen(cluster: &Cluster, nodes: &[usize], expected: bool) -> Proof {
    let mut others = Vec::new();
    for node in nodes {
        match cluster.runtimes.get(*node) {
            Some(runtime) if runtime.is_frozen().await == Some(expected) => {}
            _ => others.push(*node),
        }
    }
    let state = if expected { "stopped" } else { "running" };
    if others.is_empty() {
        Proof::new(true, format!("the kernel reports the state {state} for {}", list(nodes)))
    } else {
        Proof::new(false, format!("the kernel does not report the state {state} for {}", list(&others)))
    }
}
