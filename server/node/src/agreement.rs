//! Keeps a node out of its cluster until it knows that its settings match those of the members
//! ([`tandem_nacos2::comparison::verdict`] has the rules).
//!
//! | the node | until it is admitted |
//! |---|---|
//! | is new | opens no port for replication, gets no data and serves no client |
//! | has data, or was a member before | takes part in Raft, so that it can report a lost quorum, but serves no client |

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::bail;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tandem_common::compat::Version;
use tandem_common::telemetry::logs::Seldom;
use tandem_nacos2::comparison::profile::{Position, Standing};
use tandem_nacos2::comparison::verdict::{Applicant, Verdict};
use tandem_nacos2::comparison::{Comparison, Difference, Own};
use tandem_settings::discovery::SIZE;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::Node;
use crate::home::memory::Memory;

/// Shortest and longest pause between two rounds of comparisons. A change among the members ends the pause.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a round waits for the remaining members once the node could be admitted without them.
const SLOW_MEMBERS_MAX: Duration = Duration::from_millis(300);
/// A wait is logged after this time, and again at this interval.
const QUIET_WAIT: Duration = Duration::from_secs(3);
const LOG_PERIOD: Duration = Duration::from_secs(30);

/// Whether this node is admitted, and in what its members differ from it.
#[derive(Debug, Default)]
pub(crate) struct Agreement {
    /// Where the node stood at its start. Unset for a node that needs no admission.
    at_start: OnceLock<Position>,
    /// Cancelled when the node is admitted.
    admitted: CancellationToken,
    /// Set when the node stops in order to start again with the version of its cluster.
    adopted_version: OnceLock<Version>,
    /// The present differences from each admitted member, by its address.
    pub(crate) differences: Mutex<BTreeMap<String, Vec<Difference>>>,
}

impl Agreement {
    pub(crate) fn is_required(&self) -> bool {
        self.at_start.get().is_some()
    }

    pub(crate) fn wants_restart(&self) -> bool {
        self.adopted_version.get().is_some()
    }

    /// Completes when the node is admitted.
    pub(crate) fn admission(&self) -> impl Future<Output = ()> + Send + use<> {
        let admitted = self.is_required().then(|| self.admitted.clone());
        async move {
            if let Some(admitted) = admitted {
                admitted.cancelled().await;
            }
        }
    }
}

/// The comparisons of one round.
struct Round {
    verdict: Verdict,
    comparisons: Vec<Comparison>,
    /// The addresses of the members that have not responded.
    silent: Vec<String>,
}

impl Node {
    /// Keeps a member of a cluster out until its settings are known to match. Call it before the ports are served.
    pub fn require_agreement(&self, position: Position) {
        if !self.settings.standalone {
            self.agreement.at_start.get_or_init(|| position);
        }
    }

    /// Where this node stands among the members.
    pub fn position(&self) -> Position {
        match self.agreement.at_start.get() {
            Some(position) if !self.agreement.admitted.is_cancelled() => *position,
            _ => Position::ADMITTED,
        }
    }

    /// Whether the settings of this node are known to match those of its cluster.
    pub fn is_admitted(&self) -> bool {
        self.position().standing == Standing::Admitted
    }

    /// Returns when this node may get the data of its cluster. Call it once the database is open.
    ///
    /// # Errors
    /// As [`Node::await_admission`].
    pub(crate) async fn await_right_to_replicate(&self) -> anyhow::Result<()> {
        self.start_health();
        match self.position().standing {
            Standing::New => self.await_admission().await,
            // While other members serve, this one round decides.
            Standing::Returning => self.follow(&self.compare_with_members().await.verdict).await,
            Standing::Admitted => Ok(()),
        }
    }

    /// Returns when this node may serve clients.
    ///
    /// # Errors
    /// A sentence about the member from which this node differs, with the way out.
    pub(crate) async fn await_admission(&self) -> anyhow::Result<()> {
        let begun = Instant::now();
        let logging = Seldom::every(LOG_PERIOD);
        let mut member_changes = self.members.subscribe();
        while !self.is_admitted() {
            member_changes.mark_unchanged();
            let round = self.compare_with_members().await;
            self.follow(&round.verdict).await?;
            if round.verdict == Verdict::Wait {
                if begun.elapsed() >= QUIET_WAIT && logging.is_due() {
                    self.log_wait(&round);
                }
                let pause = (begun.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX);
                let _ = timeout(pause, member_changes.changed()).await;
            }
        }
        Ok(())
    }

    async fn follow(&self, verdict: &Verdict) -> anyhow::Result<()> {
        match verdict {
            Verdict::Admitted => self.admit(),
            Verdict::Wait => Ok(()),
            Verdict::AdoptVersion(version) => self.restart_as(*version).await,
            Verdict::Refused(differences) => bail!(differences.first().map(Difference::refusal).unwrap_or_default()),
        }
    }

    fn admit(&self) -> anyhow::Result<()> {
        if self.position().is_version_guessed {
            self.remember_version(self.compat().version())?;
        }
        info!("the settings of this node match those of its cluster");
        self.agreement.admitted.cancel();
        Ok(())
    }

    /// Stops the node, which then starts again with this version. Returns only with an error.
    async fn restart_as(&self, version: Version) -> anyhow::Result<()> {
        self.remember_version(version)?;
        self.agreement.adopted_version.get_or_init(|| version);
        self.tasks
            .fail(format!("its cluster emulates the API of Nacos {version}, so the node restarts with that version"));
        std::future::pending().await
    }

    fn remember_version(&self, version: Version) -> anyhow::Result<()> {
        let home = &self.settings.home;
        Memory { responds_as: Some(version.to_string()), ..Memory::of(home)? }.store(home)
    }

    /// Compares this node with the member at this address. `None` if that is not possible at present.
    pub(crate) async fn compare_with(&self, address: &str) -> Option<Comparison> {
        let settings = self.present_settings();
        let listed: Vec<String> = self.members.all().into_iter().map(|member| member.address).collect();
        let database = self.database.get().filter(|database| database.is_shared()).map(|database| &**database);
        Own { settings: &settings, database, listed: &listed, members: Some(&self.members) }.compare(address).await
    }

    /// The number of members, including those from DNS that have not been found yet.
    fn expected_members(&self) -> usize {
        let from_dns = self.settings.members.discovery.as_ref().map_or(0, |discovery| discovery.size);
        self.members.all().len().max(from_dns)
    }

    /// The number of members among which a majority decides. For a node with a log these are its Raft voters, so a node that
    /// was standalone or restored decides alone. `None` until that log is open.
    fn cluster_size(&self) -> Option<usize> {
        if self.position().standing == Standing::New {
            return Some(self.expected_members());
        }
        match self.raft()?.voters() {
            0 => Some(self.expected_members()),
            voters => Some(voters),
        }
    }

    async fn compare_with_members(&self) -> Round {
        let applicant = Applicant {
            position: self.position(),
            version: self.compat().version(),
            tolerated: &self.settings.members.tolerated,
            cluster_size: self.cluster_size(),
        };
        let addresses: Vec<String> = self.members.peers().into_iter().map(|peer| peer.address).collect();
        let mut pending: FuturesUnordered<_> =
            addresses.iter().map(async |address| (address, self.compare_with(address).await)).collect();
        let mut round = Round { verdict: applicant.verdict(&[]), comparisons: Vec::new(), silent: addresses.clone() };
        let mut deadline = None;
        loop {
            let next = match deadline {
                Some(deadline) => timeout_at(deadline, pending.next()).await.unwrap_or_default(),
                None => pending.next().await,
            };
            let Some((address, comparison)) = next else { return round };
            let Some(comparison) = comparison else { continue };
            round.silent.retain(|silent| silent != address);
            round.comparisons.push(comparison);
            round.verdict = applicant.verdict(&round.comparisons);
            deadline = match round.verdict {
                Verdict::Admitted => deadline.or(Some(Instant::now() + SLOW_MEMBERS_MAX)),
                _ => None,
            };
        }
    }

    fn log_wait(&self, round: &Round) {
        let mut reasons = Vec::new();
        if !round.silent.is_empty() {
            reasons.push(format!(
                "{} must be running and reachable; start every member, or shorten the member list",
                round.silent.join(", ")
            ));
        }
        let found = self.members.all().len();
        if found < self.expected_members() {
            reasons.push(format!("{found} of {} nodes have been found ({SIZE})", self.expected_members()));
        }
        let differences = round.comparisons.iter().flat_map(|comparison| &comparison.differences);
        reasons.extend(differences.map(|difference| difference.text.clone()));
        warn!(
            "this node serves no clients until it has compared its settings with its cluster: {}",
            reasons.join("; ")
        );
    }
}
