//! `load-persistent`: changes of persistent instances, which the members commit by consensus before they acknowledge them.
//!
//! Every instance has its own service. Official nodes read a service's list, change it and write it as a whole, so two
//! concurrent changes of a service may undo each other (`compat/spec/jraft.md` §7). A comparison needs writes that take
//! effect. The instances are registered beforehand. Every call then changes the weight of an instance, which is one
//! entry of the log. Every answer is checked. Afterwards every node must hold all instances, each with one of the
//! weights, and all nodes the same one.

use std::fs;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::future::{join_all, try_join_all};
use rustix::fs::statfs;
use tandem_client::api::GROUP;
use tandem_client::{Call, Instance};
use tandem_results::experiments::persistent::ABOUT;
use tandem_targets::inventory::{Inventory, Key};
use tandem_targets::{Node, NodeKind};
use tokio::time::{Instant, sleep};

use super::load::{self, LoadPlan};
use super::{NotMeasured, Observation, Session, bulk, keep_first};

/// Number of instances, each in its own service.
const INSTANCES: usize = 400;

/// The initial weight, and the weights that the load sets in turn.
const WEIGHTS: [u32; 3] = [3, 1, 2];

/// Time until all nodes must hold the same data. Official nodes show their own writes with a short delay.
const ALIKE_LIMIT: Duration = Duration::from_secs(10);

/// Pause between two comparisons.
const LOOK: Duration = Duration::from_millis(200);

/// Property of real Nacos; true by default.
const SYNC: &str = "nacos.core.protocol.raft.data.sync";

/// Type of the file system `tmpfs` in the answer of `statfs`.
const TMPFS: i64 = 0x0102_1994;

/// Runs the load; all registered instances are deregistered again, even after an error.
///
/// # Errors
/// When a node does not sync to a disk, the instances cannot be registered, or the load cannot be run.
pub async fn run(session: &Session<'_>, plan: LoadPlan) -> Result<Vec<Observation>> {
    if let Some(reason) = session.cluster.nodes.iter().find_map(unsynced) {
        bail!(NotMeasured::NoFsync(reason));
    }
    let part = format!("{}-cp-", session.tag);
    let pool: Vec<Instance> = (0..INSTANCES).map(|it| session.instance(&format!("{part}{it}"), it)).collect();
    let [first, ..] = WEIGHTS;
    let placed = bulk::send_all(session, calls(session, &pool, &[first])?.into(), bulk::CONNECTIONS).await?;
    ensure!(placed.failed == 0, "{} registrations failed: {}", placed.failed, placed.first_error());
    let rows =
        load::run(session, ABOUT.name, plan, calls(session, &pool, WEIGHTS.get(1..).unwrap_or_default())?.into()).await;
    let wrong = problems(session, &pool).await;
    let mut rows = bulk::clean_up(session, Call::forget_persistent, &pool, rows).await?;
    let round = session.round + 1;
    for row in &mut rows {
        row.notes.push(fsync_note(&session.cluster.nodes).to_owned());
        for it in &wrong {
            keep_first(&mut row.notes, format!("round {round}: after the load: {it}"));
        }
    }
    // Count differences between the nodes as errors, because the writes were acknowledged.
    if let Some(row) = rows.first_mut() {
        row.errors += wrong.len() as u64;
    }
    Ok(rows)
}

/// What is known about fsync at these nodes. It determines the cost of their writes.
pub(super) fn fsync_note(nodes: &[Node]) -> &'static str {
    match nodes.iter().all(|it| matches!(it.kind, NodeKind::Tandem | NodeKind::Nacos)) {
        true => {
            "each write is on disk (fsync) before its acknowledgement, unless the run sets \
             nacos.core.protocol.raft.data.sync=false"
        }
        false => "it is not known whether this server syncs each write to disk before it acknowledges the write",
    }
}

/// The reason why fsync costs a node nothing, if so.
fn unsynced(node: &Node) -> Option<String> {
    let (address, home) = (&node.address, node.logs.as_ref()?.parent()?);
    if statfs(home).is_ok_and(|it| it.f_type == TMPFS) {
        return Some(format!("{address} keeps its data on a memory file system (set TMPDIR to a directory on disk)"));
    }
    let properties = fs::read_to_string(home.join("conf/application.properties")).unwrap_or_default();
    (!syncs(&properties)).then(|| format!("{address} runs with {SYNC}=false"))
}

/// Whether a node with these properties syncs its log. The last line of a property counts.
fn syncs(properties: &str) -> bool {
    properties.lines().rev().find_map(|it| it.strip_prefix(SYNC)?.strip_prefix('=')) != Some("false")
}

fn calls(session: &Session<'_>, pool: &[Instance], weights: &[u32]) -> Result<Vec<Call>> {
    let all = weights.iter().flat_map(|weight| pool.iter().map(move |it| (it, *weight)));
    Ok(all
        .map(|(it, weight)| session.api().scoped(Call::persist(session.context(), it, weight)?))
        .collect::<Result<_, _>>()?)
}

/// Waits until all nodes hold each instance with the same written weight. Returns the problems that remain after the limit.
async fn problems(session: &Session<'_>, pool: &[Instance]) -> Vec<String> {
    let inventories = join_all(session.cluster.nodes.iter().cloned().map(Inventory::connect)).await;
    let begun = Instant::now();
    let mut problems = Vec::new();
    for instance in pool.iter().take_while(|_| !session.stop.is_cancelled()) {
        let namespace = session.api().namespace.clone();
        let service = Key { namespace, group: GROUP.to_owned(), name: instance.service.clone() };
        while let Err(problem) = has_one_weight(&inventories, &service).await {
            if begun.elapsed() > ALIKE_LIMIT {
                problems.push(format!("{problem:#}"));
                break;
            }
            sleep(LOOK).await;
        }
    }
    problems
}

async fn has_one_weight(inventories: &[Inventory], service: &Key) -> Result<()> {
    let lists = try_join_all(inventories.iter().map(|node| node.served_instances(service))).await?;
    let weights: Vec<Option<f64>> = lists.iter().map(|list| list.first()?["weight"].as_f64()).collect();
    let is_everywhere = |weight: u32| weights.iter().all(|listed| *listed == Some(f64::from(weight)));
    ensure!(
        WEIGHTS.into_iter().any(is_everywhere),
        "the nodes list the instance of {service} with the weights {weights:?}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_syncs_unless_its_properties_say_otherwise() {
        assert!(syncs("") && syncs(&format!("{SYNC}=false\n{SYNC}=true\n")));
        assert!(!syncs(&format!("a=b\n{SYNC}=false\n")));
    }
}
