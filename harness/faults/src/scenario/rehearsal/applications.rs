//! Official Java clients that stay through the rehearsal (`--stay` in `compat/clients/README.md`). Each registers two instances,
//! subscribes to their service, and listens to a configuration.
//!
//! No notification may lack its healthy first instance. The excuses are those of the simulated clients
//! (`check::replacement`), each with an official node as its origin:
//! - It withdraws the instances of a connection that it ends, and the client registers them again at its next regular check.
//! - It owns the address of an HTTP client while it starts, and lets the instance expire.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use serde::Deserialize;
use tandem_targets::Cluster;
use tokio::time::Instant;

use crate::scenario::program::{Program, RunningProgram};

/// The name by which servers know the connections of these clients.
pub(super) const APPLICATION: &str = "tandem-rehearsal";

/// Time from the end of a connection until every node has its instances again: 3 s to the client's check, and as long to all
/// subscribers.
pub(super) const RETURN: Duration = Duration::from_secs(6);

/// Steps before and after the stay.
const FIRST_STEPS: usize = 2;
const LAST_STEPS: usize = 3;

/// A notification without the healthy first instance.
#[derive(Debug, Deserialize)]
struct Gap {
    ago_ms: u64,
    /// Whether the instance was missing. Otherwise it was unhealthy.
    lacks: bool,
}

/// A running client.
struct Application {
    speaks_grpc: bool,
    program: RunningProgram,
}

/// The periods in which an official node does something.
#[derive(Default)]
pub(super) struct Periods {
    since: Mutex<Option<Instant>>,
    past: Mutex<Vec<Range<Instant>>>,
}

impl Periods {
    pub(super) fn begin(&self) {
        *self.since.lock() = Some(Instant::now());
    }

    /// Ends the period, if one has begun. Its effect lasts so much longer.
    pub(super) fn end(&self, effect: Duration) {
        self.past.lock().extend(self.since.lock().take().map(|since| since..Instant::now() + effect));
    }

    fn contain(&self, at: Instant) -> bool {
        self.past.lock().iter().any(|it| it.contains(&at))
    }
}

pub(super) struct Applications {
    services: Vec<String>,
    running: Mutex<Vec<Application>>,
    /// When an official node has ended connections of the clients.
    pub(super) withdrawals: Periods,
    /// When the official node that owns their address has started.
    pub(super) starts: Periods,
}

impl Applications {
    /// Starts the clients, and waits until each has seen its own instances.
    pub(super) async fn start(cluster: &Cluster, programs: Vec<Program>, tag: &str) -> Result<Self> {
        let services: Vec<_> = programs.iter().map(|it| format!("{tag}-{}", it.name)).collect();
        let started = programs.into_iter().zip(&services).map(|(it, service)| Application::start(it, service, cluster));
        let mut running: Vec<_> = started.collect::<Result<_>>()?;
        for application in &mut running {
            application.program.passes(FIRST_STEPS).await?;
        }
        Ok(Self { services, running: running.into(), withdrawals: Periods::default(), starts: Periods::default() })
    }

    pub(super) fn services(&self) -> &[String] {
        &self.services
    }

    /// The services of the clients that speak gRPC.
    pub(super) fn grpc_services(&self) -> Vec<String> {
        let running = self.running.lock();
        let of_grpc = running.iter().zip(&self.services).filter(|(application, _)| application.speaks_grpc);
        of_grpc.map(|(_, service)| service.clone()).collect()
    }

    /// Ends the stay of the clients, which then register and publish once more. Returns all that went wrong.
    pub(super) async fn end(&self) -> Vec<String> {
        let running = std::mem::take(&mut *self.running.lock());
        let mut failures = Vec::new();
        for mut application in running {
            failures.extend(application.end(self).await.err().map(|it| format!("{it:#}")));
        }
        failures
    }

    /// Whether an official node has caused a gap of a client whose stay has ended at `end`.
    fn excuse(&self, gap: &Gap, speaks_grpc: bool, end: Instant) -> bool {
        let Some(at) = end.checked_sub(Duration::from_millis(gap.ago_ms)) else { return false };
        if speaks_grpc { gap.lacks && self.withdrawals.contain(at) } else { self.starts.contain(at) }
    }
}

impl Application {
    fn start(mut program: Program, service: &str, cluster: &Cluster) -> Result<Self> {
        program.command.env("JAVA_TOOL_OPTIONS", format!("-Dproject.name={APPLICATION}"));
        Ok(Self { speaks_grpc: program.speaks_grpc, program: program.start("--stay", service, cluster)? })
    }

    async fn end(&mut self, all: &Applications) -> Result<()> {
        self.program.close_input();
        let now = Instant::now();
        let gaps: Vec<Gap> = serde_json::from_value(self.program.next().await?.saw)
            .context("a client did not print the periods in which its instance was missing")?;
        if let Some(Gap { ago_ms, lacks }) = gaps.iter().find(|it| !all.excuse(it, self.speaks_grpc, now)) {
            let how = if *lacks { "is missing" } else { "is unhealthy" };
            bail!(
                "the official client {} was notified that its instance {how}, {} s earlier",
                self.program.name,
                ago_ms / 1000
            );
        }
        self.program.passes(LAST_STEPS).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_gap_has_an_excuse_only_where_an_official_node_is_its_origin() {
        let none = Applications::start(&Cluster::of_running("", Vec::new()).unwrap(), Vec::new(), "t").await.unwrap();
        let pass = |seconds| tokio::time::advance(Duration::from_secs(seconds));
        // A Tandem node ends connections at 10 s, and an official one from 30 s to 32 s. Another starts from 40 s to 50 s.
        pass(10).await;
        none.withdrawals.end(RETURN);
        for (periods, before, lasts) in [(&none.withdrawals, 20, 2), (&none.starts, 8, 10)] {
            pass(before).await;
            periods.begin();
            pass(lasts).await;
            periods.end(RETURN);
        }
        pass(10).await;
        let excuse = |at: u64, lacks, speaks_grpc| {
            none.excuse(&Gap { ago_ms: (60 - at) * 1000, lacks }, speaks_grpc, Instant::now())
        };
        assert_eq!([11, 29, 37, 39, 45].map(|at| excuse(at, true, true)), [false, false, true, false, false]);
        assert!(!excuse(37, false, true), "a withdrawn instance is not unhealthy");
        assert_eq!([37, 45, 57].map(|at| excuse(at, true, false)), [false, true, false]);
    }
}
