//! A bug of the majority during each kind of partition. The checks must not take the partition for its excuse.

use anyhow::{Context as _, Result};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tandem_client::Protocol;
use tandem_faults::check::Check;
use tandem_faults::scenario::leader;
use tandem_targets::nemesis::Clocks;
use tandem_targets::{LaunchOptions, Network, launch, network};

use super::Complaint;
use super::bugs::{ALL, Bug, By};
use super::histories::{self, Part};
use super::operations::PERSISTENT;
use super::relay::{self, Flaw};

/// Clusters that run at the same time.
const AT_ONCE: usize = 4;

/// The node that is cut off has the bug too, and is excused.
macro_rules! during {
    ($($kind:literal: $keys:literal,)*) => {[$((
        Bug {
            what: concat!("the majority refuses every call for persistent data for six seconds of ", $kind),
            by: By::History(Check::WritePause),
            nodes: ALL,
            operation: PERSISTENT,
            when: 7_500..13_500,
            flaw: Flaw::Pretend(500, ""),
        },
        $keys,
    )),*]};
}

/// Each bug with the further keys of its partition.
pub(super) static BUGS: [(Bug, &str); 6] = during! {
    "a partition": "",
    "an outbound partition": "direction = 'outbound'",
    "an inbound partition": "direction = 'inbound'",
    "a partition from the leader alone": "from = [LEADER]",
    "a partition of the HTTP port": "port = 'http'",
    "a partition of the Raft port": "port = 'raft'",
};

/// The complaints about a partition without a bug, and then those about each of [`BUGS`].
pub(super) async fn complaints(protocol: Protocol, options: &LaunchOptions) -> Result<Vec<Vec<Complaint>>> {
    let mut options = options.clone();
    options.access.protocol = protocol;
    network::inside(move |side| async move {
        let options = LaunchOptions { network: Network::Own { side, seed: 1, clocks: Clocks::Real }, ..options };
        let runs = std::iter::once((None, "")).chain(BUGS.iter().map(|(bug, keys)| (Some(bug), *keys)));
        let runs = (1..).zip(runs).map(|(number, (bug, keys))| of_run(number, bug, keys, &options));
        stream::iter(runs).buffered(AT_ONCE).try_collect().await
    })
    .await
}

async fn of_run(number: u8, bug: Option<&'static Bug>, keys: &str, options: &LaunchOptions) -> Result<Vec<Complaint>> {
    let mut cluster = launch(&"3xtandem".parse()?, options).await?;
    // Behind relays, the nodes have other addresses than the one by which they name their leader.
    let leader = leader::find(&cluster).await.context("no node reports a leader")?;
    let (follower, keys) = ((leader + 1) % cluster.nodes.len(), keys.replace("LEADER", &leader.to_string()));
    let mut scenario = Part::Registers.scenario()?;
    scenario.steps = vec![toml::from_str(&format!("do = 'partition'\nnodes = [{follower}]\nfor = 10\n{keys}"))?];
    let _relays = relay::in_place(&mut cluster, number, bug).await?;
    let mut complaints = histories::play(&mut cluster, &scenario, Part::Registers, number.into(), options).await?;
    cluster.shutdown().await?;
    // The node that is cut off reads what it has.
    complaints.retain(|it| it.by != Some(By::History(Check::LinearizableReads)));
    Ok(complaints)
}
