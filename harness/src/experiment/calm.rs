//! Runs a scenario without faults as a part of an experiment.

use anyhow::{Context as _, Result, ensure};

use super::Session;
use crate::check::judge;
use crate::client::Protocol;
use crate::cluster::{Cluster, LaunchOptions};
use crate::history::{self, Event};
use crate::results::Fault;
use crate::scenario::{self, Context, Scenario};

/// Runs gRPC clients as the tables `[load]`, `[times]` and `[hold]` in `tables` say, and judges their history. The history
/// is kept in the folder `name` of the results.
pub(super) async fn run(
    session: &Session<'_>,
    name: &str,
    tables: &str,
    clients_hang: bool,
) -> Result<(Vec<Event>, Fault)> {
    ensure!(session.api().protocol == Protocol::Grpc, "all targets must take gRPC, or all HTTP v1");
    let text = format!("title = '{name}'\nwhy = 'a benchmark'\nneeds.nodes = 1\nstep = [{{ do = 'heal' }}]\n{tables}");
    let mut options = LaunchOptions::default();
    options.access.clients_hang = clients_hang;
    let (tag, Session { cluster, seed, stop, progress, .. }) = (format!("{}-{name}", session.tag), session);
    let context = Context { tag, seed: *seed, options: &options, stop, progress: *progress };
    let mut uncontrolled = Cluster::of_running(&cluster.target, cluster.nodes.clone())?;
    let (events, _) =
        scenario::run(&mut uncontrolled, &Scenario::parse(name, &text)?, context, scenario::Attendants::default())
            .await?;
    session.keep(name, |path| history::write(path, &events))?;
    let judgement = judge(&events).context("the history has no beginning")?;
    Ok((events, judgement.fault("")))
}
