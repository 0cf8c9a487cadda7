//! A conformance run from start to end: starts fresh servers, sends all cases, and stops the servers.
//!
//! The reference is a real Nacos that runs beside the subjects. If it cannot start, the recordings replace it, and the
//! result says so.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use futures::future::{OptionFuture, join_all};
use tandem_results::cases::FIELD;
use tandem_results::{CaseResult, ClientRun, Conformance, Level, Outcome as Verdict, Skipped, Target};
use tandem_targets::nacos::is_naming_only;
use tandem_targets::options::PUSH_DELAY;
use tandem_targets::reference::FIRST_VERSION;
use tandem_targets::spec::{Kind, is_first_generation};
use tandem_targets::{Cluster, LaunchOptions, Mode, NodeKind, TargetSpec, launch};

use super::case::{ALL_SEQUENCES, CONFIG, CaseSet, GRPC, SEQUENCES, Topology};
use super::difference::Differences;
use super::logins::{self, AUTH};
use super::needs;
use super::recording::Recordings;
use super::runner;

/// Why a target gets no case for the console's port.
pub(super) const NO_CONSOLE: &str =
    "the harness knows the console port only for Tandem and Nacos 3 processes that it starts itself";

/// Why a target gets no case of a sequence for which it could not be started.
const NOT_STARTED: &str = "the server did not start";

/// What is skipped when the recordings replace real Nacos. All cases are still judged.
pub const LIVE_REFERENCE: &str = "conformance against a live reference";

/// The most sequences that run at the same time, each with servers of its own. They mostly wait.
fn at_once(topology: Topology) -> usize {
    match topology {
        Topology::Standalone => ALL_SEQUENCES.len(),
        Topology::Cluster3 => 3,
    }
}

/// The subjects of a session, its requests, and the source of the expected answers.
#[derive(Debug)]
pub struct Session {
    /// Kinds of server to judge. For each kind, a single server or a cluster of three is started.
    pub subjects: Vec<Kind>,
    /// Whether real Nacos runs beside the subjects. Otherwise, the recordings are the expectation.
    pub live_reference: bool,
    /// The sequences to run.
    pub sequences: Vec<&'static str>,
    /// The topologies to run, one after the other.
    pub topologies: Vec<Topology>,
    /// Ids of the only cases to send, with those that they rely on. Their results have both answers even if they pass.
    pub only: Vec<String>,
    /// The differences that count.
    pub level: Level,
    /// Version that the subjects must match.
    pub version: String,
    /// Folder with `cases`, `recordings` and `differences.toml`.
    pub compat: PathBuf,
    /// Launch options of the servers.
    pub launch: LaunchOptions,
}

/// Results of a session, including servers that could not start.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Verdicts on all cases of the subjects, and of the reference compared with its recording.
    pub conformance: Conformance,
    /// Servers that could not start, with the reasons.
    pub skipped: Vec<Skipped>,
    /// The targets: judged servers first, then real Nacos from the oldest version to the newest.
    pub targets: Vec<Target>,
    /// Runs of official clients.
    pub clients: Vec<ClientRun>,
}

impl Session {
    /// Runs the session, and skips the withheld cases.
    ///
    /// # Errors
    /// When cases or recordings cannot be read. A server that cannot start is skipped, with the reason.
    pub async fn run(&self, withheld: runner::Withheld) -> Result<Outcome> {
        let sequences =
            self.sequences.iter().map(|name| Ok((*name, CaseSet::load_as(&self.compat, name, &self.version)?)));
        let sequences = sequences.collect::<Result<Vec<_>>>()?;
        let recordings = Recordings::load(&self.compat.join("recordings").join(&self.version))?;
        let judged = runner::Options {
            version: self.version.clone(),
            differences: Differences::load(&self.compat)?,
            // Clusters of this session are discarded afterwards. A cluster behind a URL must survive.
            destructive: !self.subjects.iter().any(|kind| matches!(kind, Kind::Url(_))),
            withheld,
            shown: self.only.clone(),
            level: self.level,
            ..runner::Options::default()
        };
        let mut all = Gathered::default();
        // Sequences have servers of their own, unless the subject is a running one. Several versions of real Nacos would
        // be too many servers for all sequences at the same time.
        let has_versions = self.subjects.iter().filter(|kind| matches!(kind, Kind::Nacos(_))).count() > 1;
        for topology in &self.topologies {
            let at_once = if judged.destructive && !has_versions { at_once(*topology) } else { 1 };
            let is_asked = |(name, cases): &&(&str, CaseSet)| {
                let has_subject = self.subjects.iter().any(|kind| self.is_asked(name, kind));
                has_subject && !cases.select(&self.version, *topology).is_empty()
            };
            // Instances expire on a machine that is too busy, so their sequence runs alone. Beside a live later
            // version, a subject may also respond as recorded, and the wait would double the time of the default run.
            let is_alone =
                !self.live_reference || is_first_generation(&self.version) || *topology != Topology::Standalone;
            let (naming, others): (Vec<_>, Vec<_>) =
                sequences.iter().filter(is_asked).partition(|(name, _)| is_alone && *name == SEQUENCES[0]);
            for group in std::iter::once(naming.as_slice()).chain(others.chunks(at_once)) {
                let asked = group.iter().map(|(name, cases)| self.ask(*topology, (*name, cases), &recordings, &judged));
                for gathered in join_all(asked).await {
                    all.add(gathered?);
                }
            }
            for (name, cases) in &sequences {
                for kind in self.subjects.iter().filter(|kind| !self.is_beside_itself(kind)) {
                    if let Some(reason) = self.why_unasked(name, kind) {
                        all.results.extend(self.untested(cases, *topology, kind, reason));
                    }
                }
            }
        }
        all.targets.sort_by_key(Target::nacos_release);
        let mut conformance = runner::conformance(None, &recordings, all.results);
        if let Some(reference) = all.reference {
            conformance.reference = reference;
        }
        conformance.level = self.level;
        conformance.listed = judged.differences.named_by(&conformance.cases);
        conformance.informative = all.informative.into_iter().collect();
        Ok(Outcome { conformance, skipped: all.skipped, targets: all.targets, clients: Vec::new() })
    }

    async fn ask(
        &self,
        topology: Topology,
        (name, cases): (&str, &CaseSet),
        recordings: &Recordings,
        judged: &runner::Options,
    ) -> Result<Gathered> {
        let narrowed = (!self.only.is_empty()).then(|| self.narrowed(cases, topology));
        let cases = narrowed.as_ref().unwrap_or(cases);
        let mut all = Gathered::default();
        let mut options = launch_options(name, &self.version, &self.compat, &self.launch)?;
        if self.subjects.iter().any(|it| matches!(it, Kind::Nacos(_)) && !it.is_nacos_1()) {
            without_push_delay(name, &mut options);
        }
        let options = &options;
        let kinds: Vec<&Kind> = self.subjects.iter().filter(|kind| self.is_asked(name, kind)).collect();
        let reference = self.live_reference.then(|| Kind::Nacos(Some(self.version.clone())));
        let started = |kind| start(kind, topology, options);
        let (started, reference) = futures::join!(
            join_all(kinds.iter().map(|kind| started(kind))),
            OptionFuture::from(reference.as_ref().map(started)),
        );
        let mut subjects = Vec::new();
        for (kind, started) in kinds.iter().zip(started) {
            match started {
                Ok(cluster) => subjects.push(cluster),
                Err(error) => {
                    all.skip(format!("conformance of {kind} ({})", topology.name()), &error);
                    all.results.extend(self.untested(cases, topology, kind, NOT_STARTED));
                }
            }
        }
        let reference = match reference {
            Some(Ok(cluster)) => Some(cluster),
            Some(Err(error)) => {
                let error = error.context("responses are compared with the recordings instead");
                all.skip(format!("{LIVE_REFERENCE} ({})", topology.name()), &error);
                None
            }
            None => None,
        };
        for cluster in subjects.iter().chain(&reference) {
            all.targets.push(cluster.described());
            if is_another_version(cluster, &self.version) {
                all.informative.insert(cluster.target.clone());
            }
        }
        // Each sequence is counted separately, so the line says which sequence its count belongs to.
        let (progress, sequence) = (self.launch.progress.clone(), name.to_owned());
        let mut judged = runner::Options {
            progress: Some(std::sync::Arc::new(move |target: &str, done, all| {
                progress.status(&format!("{target}, case set \"{sequence}\": {done} of {all} cases"));
            })),
            informative: all.informative.clone(),
            properties: options.properties.clone(),
            ..judged.clone()
        };
        let has_expectations = reference.as_ref().is_none_or(|it| it.has_consoles);
        for cluster in subjects.iter().chain(&reference).filter(|it| !(it.has_consoles && has_expectations)) {
            let of_console = cases.cases.iter().filter(|it| it.is_of_console()).map(|it| (it.id.clone(), NO_CONSOLE));
            judged.withheld.entry(cluster.target.clone()).or_default().extend(of_console);
        }
        let asked: Vec<&Cluster> = subjects.iter().collect();
        all.results.extend(runner::run(cases, &asked, reference.as_ref(), recordings, &judged).await);
        all.reference = reference.as_ref().map(|it| it.target.clone());
        for cluster in subjects.into_iter().chain(reference) {
            cluster.shutdown().await?;
        }
        Ok(all)
    }

    fn narrowed(&self, cases: &CaseSet, topology: Topology) -> CaseSet {
        let selected: Vec<_> = cases.select(&self.version, topology).into_iter().cloned().collect();
        CaseSet { cases: needs::only(&selected, &self.only) }
    }

    /// The results of a subject that does not get these cases.
    fn untested(&self, cases: &CaseSet, topology: Topology, kind: &Kind, reason: &str) -> Vec<CaseResult> {
        let target = target_of(kind, topology).to_string();
        runner::unsent(&cases.select(&self.version, topology), topology, &target, Verdict::Skip, reason)
    }

    /// Whether a subject gets the requests of a sequence.
    fn is_asked(&self, sequence: &str, kind: &Kind) -> bool {
        !self.is_beside_itself(kind) && self.why_unasked(sequence, kind).is_none()
    }

    /// Why a subject cannot get the requests of a sequence.
    fn why_unasked(&self, sequence: &str, kind: &Kind) -> Option<&'static str> {
        let is_without = match (kind, sequence) {
            (Kind::Nacos(Some(version)), CONFIG | AUTH) => is_naming_only(version),
            (Kind::Nacos(_), GRPC) => kind.is_nacos_1(),
            _ => false,
        };
        if is_without {
            return Some("this version of Nacos does not have the feature");
        }
        // With the properties of 1.x, later versions refuse the calls that say whether they are ready.
        let is_later_nacos =
            matches!(kind, Kind::Nacos(Some(_))) && !kind.is_nacos_1() && is_first_generation(&self.version);
        let lacks_authentication = sequence == AUTH && (is_later_nacos || !logins::can_be_required(kind));
        lacks_authentication
            .then_some("the harness cannot start this server with the authentication that the case needs")
    }

    /// Whether a subject is the same version of Nacos as the live reference. Such a subject needs no second server when
    /// there are other subjects.
    fn is_beside_itself(&self, kind: &Kind) -> bool {
        let version = match kind {
            Kind::Nacos(version) => version.as_deref().unwrap_or(FIRST_VERSION),
            _ => return false,
        };
        self.live_reference && self.subjects.len() > 1 && version == self.version
    }
}

/// Launch options for the servers of a sequence, whatever their version.
pub fn options_of_sequence(sequence: &str, given: &LaunchOptions) -> LaunchOptions {
    let mut options = LaunchOptions { single_mode: Mode::Standalone, quick_java: true, ..given.clone() };
    if sequence == FIELD {
        // Operators with monitoring expose `/actuator/prometheus`, as a comment in the official template suggests.
        let all = || "*".to_owned();
        options.properties.entry("management.endpoints.web.exposure.include".to_owned()).or_insert_with(all);
    }
    if sequence == AUTH {
        options.properties.extend(logins::properties());
        options.keep_first_user();
    }
    options
}

/// Launch options for the servers of a sequence that are compared with this version. `compat` has the certificate for gRPC.
///
/// # Errors
/// When the certificate is missing.
pub fn launch_options(sequence: &str, version: &str, compat: &Path, given: &LaunchOptions) -> Result<LaunchOptions> {
    let mut options = options_of_sequence(sequence, given);
    if sequence == AUTH && !is_first_generation(version) {
        logins::require_at_all_versions(&mut options);
    }
    options.stand_in_for(version);
    if !is_first_generation(version) {
        without_push_delay(sequence, &mut options);
        options.open_to_operators();
        // Cases register instances for 15 minutes, and later ones read them. Real Nacos would drop them after three (L21).
        options.properties.entry("nacos.naming.client.expired.time".to_owned()).or_insert_with(|| "3600000".to_owned());
    }
    let is_about_console = |key: &String| key.starts_with("nacos.console.") || key == "nacos.deployment.type";
    if sequence == "v3" && !given.properties.keys().any(is_about_console) {
        options.with_console = true;
    }
    if sequence == GRPC {
        // Official servers speak TLS on this port once they have a certificate.
        let folder = compat.join("cases").join(GRPC).join("tls");
        let folder = folder.canonicalize().with_context(|| format!("cannot find {}", folder.display()))?;
        let file = |name: &str| format!("file:{}", folder.join(name).display());
        let properties = [
            ("enableTls", "true".to_owned()),
            ("compatibility", "true".to_owned()),
            ("certChainFile", file("certificate.pem")),
            ("certPrivateKey", file("key.pem")),
        ];
        options.properties.extend(properties.map(|(key, value)| (format!("nacos.remote.server.rpc.tls.{key}"), value)));
    }
    Ok(options)
}

/// From 2.0 on, a list shows a write only after the delay of a push. With 500 ms each, instances would expire between the
/// cases of 1.x.
fn without_push_delay(sequence: &str, options: &mut LaunchOptions) {
    if [SEQUENCES[0], FIELD].contains(&sequence) {
        options.properties.entry(PUSH_DELAY.to_owned()).or_insert_with(|| "0".to_owned());
    }
}

/// Starts fresh servers of a kind.
///
/// # Errors
/// When they cannot be started.
pub async fn start(kind: &Kind, topology: Topology, options: &LaunchOptions) -> Result<Cluster> {
    let cluster = launch(&target_of(kind, topology), options).await?;
    // The recordings come from servers that have been running for a while.
    cluster.wait_consensus_switch().await?;
    Ok(cluster)
}

/// The servers of a kind in a topology. Running servers are one group, however many they are.
fn target_of(kind: &Kind, topology: Topology) -> TargetSpec {
    let count = match (kind, topology) {
        (Kind::Url(_), _) | (_, Topology::Standalone) => 1,
        (_, Topology::Cluster3) => 3,
    };
    TargetSpec::of(count, kind.clone())
}

#[derive(Default)]
struct Gathered {
    results: Vec<CaseResult>,
    reference: Option<String>,
    skipped: Vec<Skipped>,
    targets: Vec<Target>,
    informative: BTreeSet<String>,
}

impl Gathered {
    fn add(&mut self, other: Self) {
        self.results.extend(other.results);
        self.reference = self.reference.take().or(other.reference);
        // Each sequence of cases starts its targets anew, and says so again when one cannot be started.
        let is_new =
            |it: &Skipped| !self.skipped.iter().any(|known| known.what == it.what && known.reason == it.reason);
        let new: Vec<_> = other.skipped.into_iter().filter(is_new).collect();
        self.skipped.extend(new);
        self.informative.extend(other.informative);
        for target in other.targets {
            if !self.targets.iter().any(|it| it.target == target.target) {
                self.targets.push(target);
            }
        }
    }

    fn skip(&mut self, what: String, error: &anyhow::Error) {
        self.skipped.push(Skipped { what, reason: format!("{error:#}") });
    }
}

/// Whether the cluster is real Nacos of another version than `held_to`. Its differences are changes in Nacos, not
/// errors.
fn is_another_version(cluster: &Cluster, held_to: &str) -> bool {
    !cluster.nodes.is_empty()
        && cluster
            .nodes
            .iter()
            .all(|node| node.kind == NodeKind::Nacos && node.version.trim_start_matches('v') != held_to)
}

/// Kinds of server in the targets that can be judged. Real Nacos and running servers are excluded.
pub fn subject_kinds<'a>(targets: impl IntoIterator<Item = &'a TargetSpec>) -> Vec<Kind> {
    let mut kinds = Vec::new();
    for kind in targets.into_iter().flat_map(TargetSpec::node_kinds) {
        if !matches!(kind, Kind::Nacos(_) | Kind::Url(_)) && !kinds.contains(kind) {
            kinds.push(kind.clone());
        }
    }
    kinds
}
