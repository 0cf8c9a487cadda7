//! Every attack at every target, one target after the other.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use tandem_client::raft::peer_of;
use tandem_results::{Hostile, Outcome, Target};
use tandem_targets::spec::Kind;
use tandem_targets::{Cluster, LaunchOptions, Mode, Network, ReferenceChoice, TargetSpec, launch, procfs};
use tokio::time::{Instant, sleep};

use super::judge::{Effect, Figures, verdict};
use super::neighbour::Neighbour;
use super::sender::{self, Attack, Port};

/// Time for which the normal client is observed before an attack.
const CALM: Duration = Duration::from_secs(1);
/// Time without a disturbed call after which the node counts as normal again.
const NORMAL: Duration = Duration::from_secs(1);
/// Time limit until the node is normal again.
const RECOVERY_MAX: Duration = Duration::from_secs(15);
/// Pause between two reads of the node's memory.
const LOOK: Duration = Duration::from_millis(50);
/// A node with a shorter start is restarted for each attack, so that attacks do not influence each other.
const QUICK_START: Duration = Duration::from_secs(5);
/// The attacks of a run, and their targets.
#[derive(Debug)]
pub(crate) struct HostileSession {
    /// Judged targets.
    pub subjects: Vec<Kind>,
    /// Real Nacos, attacked for comparison but not judged.
    pub reference: Option<Kind>,
    /// Attacks in the order of execution.
    pub attacks: Vec<Attack>,
    /// Duration of each attack.
    pub duration: Duration,
    /// Launch options of the targets.
    pub launch: LaunchOptions,
}

/// The results of a run.
#[derive(Debug, Default)]
pub(crate) struct Done {
    /// One entry per target and attack.
    pub hostile: Vec<Hostile>,
    /// Attacked targets.
    pub targets: Vec<Target>,
}

impl HostileSession {
    /// Refuses targets that the harness does not start itself.
    ///
    /// # Errors
    /// When there is such a target. The message is one sentence with its name.
    pub(crate) fn check(&self) -> Result<()> {
        match self.subjects.iter().find(|kind| !matches!(kind, Kind::Tandem | Kind::Nacos(_))) {
            Some(foreign) => bail!(
                "hostile inputs are sent only to servers that the harness starts itself on this machine, not to {foreign}"
            ),
            None => Ok(()),
        }
    }

    /// Makes every attack at every target. What came of each is in `done` at once, so that it is not lost when the user
    /// stops the rest.
    ///
    /// # Errors
    /// When a target is foreign or cannot be started.
    pub(crate) async fn run(&self, done: &mut Done) -> Result<()> {
        self.check()?;
        self.attacks.iter().try_for_each(|attack| attack.from.address().map(drop))?;
        let judged = self.subjects.iter().map(|kind| (kind, true));
        let shown = self.reference.iter().filter(|kind| !self.subjects.contains(kind)).map(|kind| (kind, false));
        for (kind, is_judged) in judged.chain(shown) {
            let mut running: Option<Cluster> = None;
            for attack in &self.attacks {
                let cluster = match running.take() {
                    Some(cluster) => cluster,
                    None => self.start(kind).await?,
                };
                if !done.targets.iter().any(|it| it.target == cluster.target) {
                    done.targets.push(cluster.described());
                }
                if attack.port == Port::Grpc && !cluster.node(0)?.serves_grpc() {
                    self.launch
                        .progress
                        .line(&format!("{}: {} skipped: no port for gRPC", cluster.target, attack.name));
                    running = Some(cluster);
                    continue;
                }
                self.launch.progress.status(&format!("{}: {}", cluster.target, attack.name));
                let (hostile, is_normal) = self.attack(&cluster, attack, is_judged).await?;
                done.hostile.push(hostile);
                if is_normal && cluster.ready > QUICK_START {
                    running = Some(cluster);
                } else {
                    cluster.shutdown().await?;
                }
            }
            if let Some(cluster) = running {
                cluster.shutdown().await?;
            }
        }
        Ok(())
    }

    /// Starts a cluster with a single node. Unlike a standalone node, it has a consensus port and accepts requests of
    /// members.
    async fn start(&self, kind: &Kind) -> Result<Cluster> {
        let mut options = LaunchOptions {
            single_mode: Mode::Cluster,
            // The harness reads the memory of the process, which must listen on loopback. So it is not in a container.
            reference: ReferenceChoice::Maven,
            network: Network::Loopback,
            ..self.launch.clone()
        };
        // The default grows with the machine. This is that of a node with 1 GiB, for which the bound on memory holds.
        options.properties.entry("tandem.max-subscription-memory".into()).or_insert_with(|| "128MB".into());
        let cluster = launch(&TargetSpec::of(1, kind.clone()), &options).await?;
        cluster.wait_consensus_switch().await?;
        let node = cluster.node(0)?;
        let address: SocketAddr = node.address.parse().context("a node without an IP address")?;
        if !address.ip().is_loopback() || node.pid.is_none() {
            bail!("{} is not a process of this harness on loopback, so it is not attacked", node.address);
        }
        Ok(cluster)
    }

    /// Runs an attack at a node. Also returns whether the node is normal afterwards.
    async fn attack(&self, cluster: &Cluster, attack: &Attack, is_judged: bool) -> Result<(Hostile, bool)> {
        let node = cluster.node(0)?;
        let pid = node.pid.context("a node without a process")?;
        let started = procfs::start_time(pid).unwrap_or_default();
        let memory = MemoryWatch::start(pid);
        let neighbour = Neighbour::start(&node.address, &node.context_path).await?;
        let settled = neighbour.now();
        sleep(CALM).await;
        let begins = neighbour.now();
        let (attack, duration) = (*attack, self.duration);
        let (address, raft) = (node.address.clone(), peer_of(&node.address)?);
        let turns = tokio::task::spawn_blocking(move || sender::run(attack, &address, &raft, duration)).await??;
        let over = Instant::now();
        let is_normal = loop {
            sleep(Duration::from_millis(100)).await;
            let (now, calls) = (neighbour.now(), neighbour.record().calls);
            let recent = calls.iter().rev().take_while(|call| call.due + call.took + NORMAL > now);
            let is_normal = recent.clone().count() > 0 && !recent.clone().any(super::judge::Call::is_disturbed);
            if over.elapsed() > NORMAL && (is_normal || over.elapsed() > RECOVERY_MAX) {
                break is_normal;
            }
            if !procfs::is_alive(pid, started) {
                break false;
            }
        };
        let record = neighbour.record();
        let between = |from: Duration, to: Duration| {
            Figures::of(record.calls.iter().filter(move |call| call.due >= from && call.due < to))
        };
        let effect = Effect {
            calm: between(settled, begins),
            attacked: between(begins, Duration::MAX),
            lost: record.lost.len() as u64,
            memory_bytes: memory.peak(),
            survived: procfs::is_alive(pid, started),
        };
        let (outcome, reason) = verdict(&effect);
        let hostile = Hostile {
            target: cluster.target.clone(),
            attack: attack.name.to_owned(),
            does: attack.does.to_owned(),
            why: attack.why.to_owned(),
            turns,
            outcome: is_judged.then_some(outcome),
            reason: if is_judged { reason } else { String::new() },
            p99_ms: effect.attacked.p99_ms,
            max_ms: effect.attacked.max_ms,
            calm_p99_ms: effect.calm.p99_ms,
            errors: effect.attacked.errors,
            first_error: record.calls.iter().find_map(|call| call.failed.clone()).unwrap_or_default(),
            lost: effect.lost,
            disturbed_ms: effect.attacked.disturbed_ms,
            memory_bytes: effect.memory_bytes,
            survived: effect.survived,
        };
        // The next attack must begin at a working node, even if the target is not judged.
        Ok((hostile, is_normal && effect.survived && effect.lost == 0))
    }
}

/// Whether a judged target failed.
pub(crate) fn is_failure(hostile: &Hostile) -> bool {
    matches!(hostile.outcome, Some(Outcome::Fail | Outcome::Error))
}

/// Records the peak memory of a process until dropped.
struct MemoryWatch {
    peak: Arc<AtomicU64>,
    over: Arc<AtomicBool>,
}

impl MemoryWatch {
    fn start(pid: u32) -> Self {
        let (peak, over) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let watch = MemoryWatch { peak: Arc::clone(&peak), over: Arc::clone(&over) };
        tokio::spawn(async move {
            while !over.load(Ordering::Relaxed) {
                peak.fetch_max(procfs::rss_bytes(pid).unwrap_or_default(), Ordering::Relaxed);
                sleep(LOOK).await;
            }
        });
        watch
    }

    fn peak(&self) -> u64 {
        self.peak.load(Ordering::Relaxed)
    }
}

impl Drop for MemoryWatch {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}
