//! Official SDKs that subscribe to a service through all faults (`--follow` in `compat/clients/README.md`).
//!
//! Right after the last fault, another instance replaces the only one of that service. The list that each SDK holds
//! [`STALE_MAX`] later goes into the history; that of an SDK which subscribes anew at a timer, one period after that.

use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::Deserialize;
use tandem_client::{Call, Instance, NacosClient};
use tandem_results::history::{Event, Recorder};
use tandem_targets::Cluster;
use tandem_targets::KEEP;
use tokio::time::{Instant, sleep_until};

use super::program::{Program, RunningProgram};
use crate::check::STALE_MAX;

pub(super) struct OfficialSubscribers {
    writer: NacosClient,
    former: Instance,
    programs: Vec<RunningProgram>,
}

#[derive(Deserialize)]
struct Host {
    port: u16,
}

impl OfficialSubscribers {
    /// Starts the programs, and waits until each has the first instance.
    pub(super) async fn start(cluster: &Cluster, programs: Vec<Program>, tag: &str) -> Result<Self> {
        let former = Instance::kept(&format!("{tag}-followed"), "127.0.0.21".to_owned(), 7001, KEEP);
        let writer = cluster.nodes.last().context("there is no node")?.client();
        // By HTTP, so that no connection holds the instance.
        writer.send(&Call::register(writer.context(), &former, 1)?).await?;
        let started = programs.into_iter().map(|it| it.start("--follow", &former.service, cluster));
        let mut programs: Vec<_> = started.collect::<Result<_>>()?;
        for program in &mut programs {
            program.passes(2).await?;
        }
        Ok(Self { writer, former, programs })
    }

    /// Changes the service, records the lists, and ends the programs.
    pub(super) async fn end(mut self, recorder: &Recorder) -> Result<()> {
        let next = Instance { port: 7002, ..self.former.clone() };
        self.writer.send(&Call::register(self.writer.context(), &next, 1)?).await?;
        self.writer.send(&Call::deregister(self.writer.context(), &self.former)?).await?;
        let due = Instant::now() + Duration::from_micros(STALE_MAX);
        self.programs.sort_by_key(|it| it.redo_period);
        for mut program in self.programs {
            sleep_until(due + program.redo_period).await;
            program.close_input();
            let hosts: Vec<Host> = serde_json::from_value(program.next().await?.saw)
                .context("a client did not print its instance list")?;
            let held = hosts.iter().map(|it| it.port).collect();
            recorder.add(Event::SdkList { at: recorder.now(), sdk: program.name, held, registered: vec![next.port] });
        }
        self.writer.send(&Call::deregister(self.writer.context(), &next)?).await?;
        Ok(())
    }
}
