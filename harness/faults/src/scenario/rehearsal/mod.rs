//! The rehearsal of `docs/move-from-nacos.md`: what an operator does and checks while the nodes of a cluster of Nacos 2.x or
//! 3.x are replaced one by one. A check after a replacement that fails ends the run. Other failures go into the history.
//!
//! - `estate`: the operator's own data, with offline instances
//! - `applications`: official Java clients that stay through the run; `connections`: moves them between nodes
//! - `drops`: notices a bug of Nacos 2.2
//! - `stated`: an operator's settings as the server reads them; `settings`: their copy

mod applications;
mod connections;
mod drops;
mod estate;
mod settings;
mod stated;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use self::applications::Applications;
use self::drops::{DropWatch, Dropped};
use self::estate::{Estate, SERVING};
pub use self::settings::Settings;
pub use self::stated::Stated;
use super::Program;
use crate::check::RENEWAL;
use crate::workload::Configs;
use tandem_results::history::{Event, Recorder};
use tandem_targets::ring::responsible;
use tandem_targets::{Cluster, Node, NodeKind};

/// Time for a change to reach every node. Official members repeat a lost one after their next verification.
const SPREAD_LIMIT: Duration = Duration::from_secs(40);

/// Time in which a node has announced its last publish. An official node that stops announces nothing any more.
const ANNOUNCED: Duration = Duration::from_secs(2);

/// Time between two looks at the logs of the nodes.
const LOG_PAUSE: Duration = Duration::from_millis(500);

/// Time from the end of a client until official nodes delete an operator's changes to its instances, less [`LOG_PAUSE`].
const CHANGES_KEPT: Duration = Duration::from_secs(60).saturating_sub(LOG_PAUSE);

/// Who goes with a rehearsal.
#[derive(Default)]
pub struct Attendants {
    /// The programs on official SDKs that run meanwhile.
    pub programs: Vec<Program>,
    /// Is asked after each replacement.
    pub inspections: Option<mpsc::Sender<Inspection>>,
}

/// The request to look at the nodes, of which one is new. A bad verdict ends the run.
pub struct Inspection {
    /// All nodes, as they are now.
    pub nodes: Vec<Node>,
    /// The position of the node that was just replaced.
    pub new: usize,
    /// Takes the result.
    pub verdict: oneshot::Sender<Result<()>>,
}

/// A rehearsal in progress.
pub(super) struct Rehearsal {
    recorder: Arc<Recorder>,
    configs: Option<Arc<Configs>>,
    estate: Estate,
    applications: Applications,
    inspections: Option<mpsc::Sender<Inspection>>,
    /// Number of the fault that is the latest replacement.
    replacement: AtomicUsize,
    /// The nodes since that replacement.
    nodes: Mutex<Vec<Node>>,
    drops: Mutex<DropWatch>,
}

impl Rehearsal {
    /// Starts the applications, and writes the operator's data. All names begin with `tag`.
    pub(super) async fn prepare(
        cluster: &Cluster,
        Attendants { programs, inspections }: Attendants,
        tag: &str,
        (recorder, configs): (Arc<Recorder>, Option<Arc<Configs>>),
    ) -> Result<Self> {
        let applications = Applications::start(cluster, programs, tag).await?;
        let estate = Estate::create(cluster, tag, applications.services()).await?;
        Ok(Self {
            recorder,
            configs,
            estate,
            applications,
            inspections,
            replacement: AtomicUsize::new(0),
            nodes: Mutex::default(),
            drops: Mutex::default(),
        })
    }

    /// Watches the offline instances and the logs until `over` is cancelled.
    pub(super) async fn watch(self: Arc<Self>, over: CancellationToken) {
        let offline = self.estate.watch(|what| self.failed(what));
        over.run_until_cancelled(futures::future::join(offline, self.watch_drops())).await;
    }

    /// Records the clients that Nacos 2.2 drops. That also ends the offline state of an application's instance.
    async fn watch_drops(&self) {
        loop {
            sleep(LOG_PAUSE).await;
            let dropped = self.drops.lock().dropped();
            let noticed = Instant::now();
            let fault = self.replacement.load(Ordering::Relaxed);
            for Dropped { node, .. } in &dropped {
                self.recorder.add(Event::ClientDropped { at: self.recorder.now(), fault, node: *node });
            }
            if self.is_of_an_application(&dropped).await {
                self.estate.expect_return(self.applications.grpc_services(), noticed + CHANGES_KEPT);
            }
        }
    }

    async fn is_of_an_application(&self, dropped: &[Dropped]) -> bool {
        if dropped.is_empty() {
            return false;
        }
        let nodes = self.nodes.lock().clone();
        let lists = futures::future::join_all(nodes.iter().map(connections::at)).await;
        let of_applications: Vec<String> = lists.into_iter().flatten().flatten().collect();
        dropped.iter().any(|client| of_applications.contains(&client.connection))
    }

    /// Prepares the stop of a node, which the fault of this number replaces.
    pub(super) async fn before(&self, cluster: &Cluster, node: usize, fault: usize) -> Result<()> {
        if cluster.node(node)?.kind == NodeKind::Nacos {
            self.spare(Some(node));
            sleep(ANNOUNCED).await;
            if !connections::at(cluster.node(node)?).await?.is_empty() {
                self.applications.withdrawals.begin();
            }
        }
        self.replacement.store(fault, Ordering::Relaxed);
        Ok(())
    }

    /// Notes that another process has taken the seat.
    pub(super) fn seated(&self, cluster: &Cluster, node: usize) {
        self.spare(None);
        self.nodes.lock().clone_from(&cluster.nodes);
        *self.drops.lock() = DropWatch::of(&cluster.nodes);
        self.applications.withdrawals.end(applications::RETURN);
        let members: Vec<_> = cluster.nodes.iter().map(|it| it.address.as_str()).collect();
        let owner = responsible(&format!("{}:{}", SERVING.0, SERVING.1), &members);
        if cluster.nodes.get(node).is_some_and(|it| it.kind == NodeKind::Nacos && Some(it.address.as_str()) == owner) {
            self.applications.starts.begin();
        }
    }

    /// The checks after a replacement, when all nodes are ready. Applications move to a new Tandem node, and from the first
    /// one back.
    pub(super) async fn after(&self, cluster: &Cluster, node: usize) -> Result<()> {
        self.applications.starts.end(Duration::from_micros(RENEWAL));
        self.estate.agrees().await?;
        if let Some(inspections) = &self.inspections {
            let (verdict, given) = oneshot::channel();
            inspections
                .send(Inspection { nodes: cluster.nodes.clone(), new: node, verdict })
                .await
                .ok()
                .context("the task that checks the cluster has ended")?;
            given.await??;
        }
        self.estate.spreads(&format!("after-{}", self.replacement.load(Ordering::Relaxed))).await?;
        let new = cluster.node(node)?;
        if new.kind == NodeKind::Tandem {
            self.move_applications(cluster, new).await?;
            let officials: Vec<_> = cluster.nodes.iter().filter(|it| it.kind == NodeKind::Nacos).collect();
            if let Some(official) = officials.first().filter(|_| officials.len() + 1 == cluster.nodes.len()) {
                self.move_applications(cluster, official).await?;
            }
        }
        Ok(())
    }

    /// The last checks, which end the applications.
    pub(super) async fn end(&self) {
        if let Err(error) = self.estate.agrees_when_renewed().await {
            self.failed(format!("{error:#}"));
        }
        self.applications.end().await.into_iter().for_each(|what| self.failed(what));
    }

    async fn move_applications(&self, cluster: &Cluster, to: &Node) -> Result<()> {
        for from in cluster.nodes.iter().filter(|it| it.address != to.address) {
            let moving = connections::at(from).await?;
            if !moving.is_empty() && from.kind == NodeKind::Nacos {
                self.applications.withdrawals.begin();
            }
            connections::send(&moving, from, to).await?;
            self.applications.withdrawals.end(applications::RETURN);
        }
        // The next move must not fall into the gap that this one may cause.
        sleep(applications::RETURN).await;
        self.estate.agrees().await
    }

    fn spare(&self, node: Option<usize>) {
        self.configs.iter().for_each(|it| *it.spared.lock() = node);
    }

    fn failed(&self, what: String) {
        let fault = self.replacement.load(Ordering::Relaxed);
        self.recorder.add(Event::CheckFailed { at: self.recorder.now(), fault, what });
    }
}

/// Repeats a check until it passes. Returns its last error at the time limit.
async fn within<F: Future<Output = Result<()>>>(limit: Duration, check: impl Fn() -> F) -> Result<()> {
    let deadline = Instant::now() + limit;
    loop {
        match check().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(200)).await,
            outcome => return outcome,
        }
    }
}
