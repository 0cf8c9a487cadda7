//! Runs the same sequence on the reference and the subjects, side by side.
//!
//! The reference is compared with its recording, and a subject with the reference's answers of the same run. The
//! reference never waits for a subject. Otherwise, a slow or different subject could make the reference's instances
//! expire.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;

use futures::future::join_all;
use tandem_results::cases::RETIRED;
use tandem_results::{CaseResult, Conformance, Level, Outcome, deletions};
use tandem_targets::spec::is_first_generation;
use tandem_targets::{Cluster, NodeKind};
use tokio::sync::mpsc;

use super::answer::Answer;
use super::case::{Case, CaseSet, Topology};
use super::difference::Differences;
use super::logins;
use super::place::{Fixture, Place};
use super::play::{Pace, Player, described};
use super::recording::Recordings;
use super::script::{Scripts, Settings};
use super::verdict::{Expected, Given, Verdict};

/// Tags of cases that stop the Raft group of a real cluster permanently (`compat/spec/naming-api.md` §17, 15), and of
/// cases for a cluster in that state.
const DESTRUCTIVE: [&str; 2] = ["destroys-cluster", "destroyed-cluster"];

/// Callback after each case, with the target, the number of finished cases and the total number.
pub(crate) type Progress = Arc<dyn Fn(&str, usize, usize) + Send + Sync>;

/// The cases that are not sent, by target and id, with the reasons.
pub type Withheld = BTreeMap<String, BTreeMap<String, &'static str>>;

/// Options of a run.
#[derive(Clone)]
pub struct Options {
    /// Version that the targets must match.
    pub version: String,
    /// Known differences with their reasons.
    pub differences: Differences,
    /// Whether to run cases that stop a real cluster permanently. The cluster is unusable afterwards.
    pub destructive: bool,
    /// Cases that a target must not get. They count as skipped.
    pub withheld: Withheld,
    /// Targets that are reported but not judged.
    pub informative: BTreeSet<String>,
    /// Ids of cases whose results have both answers even if they pass.
    pub shown: Vec<String>,
    /// The properties with which the harness has started the servers. Scripts state them.
    pub properties: BTreeMap<String, String>,
    /// The differences that get a script.
    pub level: Level,
    /// Time limits that replace the topology's defaults.
    pub pace: Option<Pace>,
    /// Callback after each case.
    pub progress: Option<Progress>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            version: "1.4.1".to_owned(),
            differences: Differences::default(),
            destructive: false,
            withheld: Withheld::new(),
            informative: BTreeSet::new(),
            shown: Vec::new(),
            properties: BTreeMap::new(),
            level: Level::default(),
            pace: None,
            progress: None,
        }
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("version", &self.version).field("destructive", &self.destructive).finish()
    }
}

/// Runs the cases on fresh targets and, if given, on a fresh reference with the same number of members.
///
/// Every result names its target. Results of the reference say whether it still answers as recorded. Without a
/// reference, the recordings are the expectation. A target that does not answer gets `error`, never `fail`.
pub async fn run(
    cases: &CaseSet,
    subjects: &[&Cluster],
    reference: Option<&Cluster>,
    recordings: &Recordings,
    options: &Options,
) -> Vec<CaseResult> {
    let fixture = Fixture::open().await;
    let fixture = match fixture {
        Ok(fixture) => fixture,
        Err(error) => {
            let reason = format!("the harness cannot open a port: {error}");
            return subjects.iter().flat_map(|s| refused(cases, s, options, Outcome::Error, &reason)).collect();
        }
    };
    let mut out = Vec::new();
    let mut running = Vec::new();
    let mut feeds = Vec::new();
    let reference_topology = reference.and_then(topology);
    for subject in subjects {
        let Some(topology) = topology(subject) else {
            let reason =
                format!("the cases need a standalone node or a cluster of three nodes, not {}", subject.nodes.len());
            out.extend(refused(cases, subject, options, Outcome::Skip, &reason));
            continue;
        };
        if reference.is_some() && reference_topology != Some(topology) {
            let reason = "the reference does not have as many members as the target";
            out.extend(refused(cases, subject, options, Outcome::Error, reason));
            continue;
        }
        let asked = cases.select(&options.version, topology);
        let feed = reference.map(|_| {
            let (send, receive) = mpsc::channel(asked.len().max(1));
            feeds.push(send);
            receive
        });
        running.push(Sequence::new(subject, topology, asked, &fixture, recordings, options, feed));
    }
    if let Some((cluster, topology)) = reference.zip(reference_topology) {
        let asked = cases.select(&options.version, topology);
        let mut sequence = Sequence::new(cluster, topology, asked, &fixture, recordings, options, None);
        sequence.listeners = feeds;
        running.insert(0, sequence);
    }
    out.extend(join_all(running.into_iter().map(Sequence::play)).await.into_iter().flatten());
    out
}

/// Builds the conformance part of `results.json`.
pub fn conformance(reference: Option<&Cluster>, recordings: &Recordings, cases: Vec<CaseResult>) -> Conformance {
    summarised(reference.map_or_else(|| recordings.name.clone(), |cluster| cluster.target.clone()), cases)
}

/// Adds counts by target and area to the results.
pub fn summarised(reference: String, mut cases: Vec<CaseResult>) -> Conformance {
    deletions::tag_reads(&mut cases);
    let conformance = Conformance { reference, cases, ..Conformance::default() };
    Conformance { summary: conformance.counted(), ..conformance }
}

/// The topology of a cluster; `None` when there are no recordings for its size.
pub(super) fn topology(cluster: &Cluster) -> Option<Topology> {
    match cluster.nodes.len() {
        1 => Some(Topology::Standalone),
        3 => Some(Topology::Cluster3),
        _ => None,
    }
}

/// Addresses and ports of a cluster.
pub(super) fn place(cluster: &Cluster, fixture: &Fixture) -> Place {
    let members = cluster.nodes.iter().map(|node| node.address.clone()).collect();
    let context = cluster.nodes.first().map_or("/nacos", |node| node.context_path.as_str());
    fixture.place(members, context)
}

/// A sequence at one target.
struct Sequence<'a> {
    cluster: &'a Cluster,
    /// Known differences. They apply to Tandem servers only.
    known: Option<&'a Differences>,
    topology: Topology,
    asked: Vec<&'a Case>,
    place: Place,
    pace: Pace,
    recordings: &'a Recordings,
    options: &'a Options,
    /// Answers and address of the reference, when this target is compared with them.
    feed: Option<mpsc::Receiver<(Given, Place)>>,
    /// Receivers of this target's answers.
    listeners: Vec<mpsc::Sender<(Given, Place)>>,
}

impl<'a> Sequence<'a> {
    fn new(
        cluster: &'a Cluster,
        topology: Topology,
        asked: Vec<&'a Case>,
        fixture: &Fixture,
        recordings: &'a Recordings,
        options: &'a Options,
        feed: Option<mpsc::Receiver<(Given, Place)>>,
    ) -> Self {
        let usual = match topology {
            Topology::Standalone => Pace::standalone(),
            Topology::Cluster3 => Pace::cluster(),
        };
        let has = |kind| cluster.nodes.iter().any(|node| node.kind == kind);
        let is_tandem = has(NodeKind::Tandem);
        let usual = match topology {
            _ if options.informative.contains(&cluster.target) => usual.of_another_version(),
            Topology::Standalone if is_tandem => usual.at_once(),
            Topology::Standalone if has(NodeKind::Nacos) => usual.of_nacos(),
            _ => usual,
        };
        Self {
            cluster,
            known: is_tandem.then_some(&options.differences),
            topology,
            asked,
            place: place(cluster, fixture),
            pace: options.pace.clone().unwrap_or(usual),
            recordings,
            options,
            feed,
            listeners: Vec::new(),
        }
    }

    async fn play(self) -> Vec<CaseResult> {
        let Self { cluster, known, topology, asked, place, pace, recordings, options, mut feed, listeners } = self;
        let (target, mut player) = (cluster.target.as_str(), Player::new(&place, &pace).at(cluster));
        let has_user = has_user(cluster);
        let is_real_nacos = cluster.nodes.iter().all(|node| node.kind == NodeKind::Nacos);
        let beside_later = known.filter(|_| !is_first_generation(&options.version));
        let mut before: HashMap<String, Vec<Answer>> = HashMap::new();
        let mut out = Vec::with_capacity(asked.len());
        let withheld = |case: &Case| {
            let by_caller = options.withheld.get(target).and_then(|withheld| withheld.get(&case.id)).copied();
            by_caller.or_else(|| logins::withheld_from_user(case).filter(|_| has_user))
        };
        for (index, case) in asked.iter().enumerate() {
            if withheld(case).is_none() {
                player.send_ahead(asked.iter().skip(index).copied().filter(|case| withheld(case).is_none())).await;
            }
            let of_user = has_user.then(|| logins::of_user(case));
            let case = of_user.as_ref().unwrap_or(case);
            let is_v1_of_later = beside_later.is_some() && is_first_generation(&case.since);
            // The differences of Tandem in the cases of 1.x are differences from 1.x.
            let known = known.filter(|_| is_first_generation(&case.since) == is_first_generation(&options.version));
            let verdict = Verdict { case, topology, target, known };
            if topology == Topology::Cluster3 && !options.destructive && is_destructive(case) {
                let reason = "stops the Raft group of a Nacos cluster permanently, so it is sent only to clusters started for it";
                out.extend(verdict.result(Outcome::Skip, reason));
                continue;
            }
            let live = match &mut feed {
                Some(feed) => Some(feed.recv().await),
                None => None,
            };
            if let Some(reason) = withheld(case).or((case.is_retired && !is_real_nacos).then_some(RETIRED)) {
                out.extend(verdict.result(Outcome::Skip, reason));
                continue;
            }
            let expected = Expected::of(case, topology, recordings, live);
            let hopeless = known.is_some_and(|known| known.known(&case.result_id(topology)).is_some());
            // Another version differs in most texts for good. Waiting for them would let its instances expire.
            let settled = |answer: &Answer| match is_v1_of_later || options.informative.contains(target) {
                _ if case.unjudged.is_some() => true,
                true => Verdict::is_settled_in_meaning(&expected, answer, &place),
                false => verdict.is_settled(&expected, answer, &place),
            };
            let observed = player.ask(case, topology, hopeless, settled).await;
            for listener in &listeners {
                // A subject that has ended needs no more answers.
                let _ = listener.try_send((observed.clone(), place.clone()));
            }
            let older = before.entry(described(case)).or_default();
            let mut result = match &case.unjudged {
                Some(reason) => verdict.result(Outcome::Skip, reason),
                None => verdict.judge(&expected, &observed, older, &place),
            };
            if let Some(result) = result.as_mut().filter(|_| options.shown.contains(&case.id)) {
                expected.show(result, &observed);
            }
            if let Some((result, listed)) = result.as_mut().zip(beside_later) {
                listed.hold(result, (case, topology, &options.version), expected.is_as_recorded());
            }
            out.extend(result);
            older.extend(observed.ok());
            if let Some(progress) = &options.progress {
                progress(target, index + 1, asked.len());
            }
        }
        add_scripts(&mut out, cluster, &asked, options);
        out
    }
}

fn add_scripts(results: &mut [CaseResult], cluster: &Cluster, asked: &[&Case], options: &Options) {
    let is_alone = cluster.nodes.len() == 1;
    let mut arguments = format!("--as {} --recordings-only", options.version);
    if !is_alone {
        arguments.push_str(" --topology cluster");
    }
    if options.level != Level::default() {
        arguments.push_str(&format!(" --level {}", options.level.name()));
    }
    let is_running = cluster.nodes.iter().any(|node| node.kind == NodeKind::Url);
    let scripts = Scripts {
        sequence: asked,
        launched: (!is_running).then(|| cluster.target.trim_start_matches("3x")),
        arguments,
        settings: Settings::of(cluster.nodes.first().map(|node| node.kind), &options.properties),
        is_for_curl: is_alone && !has_user(cluster),
        has_user: has_user(cluster),
        level: options.level,
    };
    scripts.add_to(results);
}

fn is_destructive(case: &Case) -> bool {
    case.tags.iter().any(|tag| DESTRUCTIVE.contains(&tag.as_str()))
}

/// Gives all cases of an unusable target the same verdict.
fn refused(cases: &CaseSet, subject: &Cluster, options: &Options, outcome: Outcome, reason: &str) -> Vec<CaseResult> {
    let topology = topology(subject).unwrap_or(Topology::Cluster3);
    unsent(&cases.select(&options.version, topology), topology, &subject.target, outcome, reason)
}

/// The results of cases that a target does not get.
pub(super) fn unsent(
    cases: &[&Case],
    topology: Topology,
    target: &str,
    outcome: Outcome,
    reason: &str,
) -> Vec<CaseResult> {
    let result = |case: &&Case| Verdict { case, topology, target, known: None }.result(outcome, reason);
    cases.iter().filter_map(result).collect()
}

/// Whether the harness logs in at a running server.
fn has_user(cluster: &Cluster) -> bool {
    cluster.nodes.iter().any(|node| node.kind == NodeKind::Url && node.access.user().is_some())
}
