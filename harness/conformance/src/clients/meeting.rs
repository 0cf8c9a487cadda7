//! Two generations of the official Java client meet: one registers an instance, the other finds it and calls it. In a mixed
//! cluster, the newer one uses the Tandem node and the older one an official node.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tandem_results::{CaseResult, ClientRun, ClientStep, Outcome};
use tandem_targets::guard::Guard;
use tandem_targets::{Cluster, Node, NodeKind};
use tokio::time::{Instant, sleep};

use super::install::Installed;
use super::judge::Ran;
use super::program::{self, Errand, Meet};
use super::sdk::Sdk;
use super::witness::count;

/// Maximum time from the acknowledgement of the registration until a query of the other client shows it. Official nodes
/// need 2.2 s to send a change to each other (`compat/spec/distro.md` §7.7).
const FOUND_WITHIN_MS: f64 = 2500.0;

/// Maximum time from when a Tandem node lists the instance until its subscriber was told.
const TOLD_WITHIN_MS: f64 = 50.0;

/// How long the finder may take until it has subscribed.
const SUBSCRIBED_WITHIN: Duration = Duration::from_secs(40);

/// Older clients query again one second after they subscribed. What comes later is told by push.
const SETTLE: Duration = Duration::from_millis(1500);

/// Pause between two looks at the finder's node.
const LOOK: Duration = Duration::from_millis(2);

/// The clients and where they meet.
pub(super) struct Meeting<'a> {
    pub(super) cluster: &'a Cluster,
    /// The older and the newer client.
    pub(super) clients: [(Sdk, &'a Installed); 2],
    /// Folder of the run; the clients get folders in it.
    pub(super) dir: &'a Path,
    /// Unique name of the run.
    pub(super) stamp: &'a str,
    pub(super) group: &'a str,
    pub(super) guard: &'a Guard,
}

/// Results of both directions.
#[derive(Default)]
pub(super) struct Met {
    pub(super) cases: Vec<CaseResult>,
    pub(super) runs: Vec<ClientRun>,
}

impl Meeting<'_> {
    /// Lets each client find the other one. Returns nothing when no node serves the newer client.
    pub(super) async fn both_ways(&self) -> Met {
        let nodes = &self.cluster.nodes;
        let mut met = Met::default();
        let Some(newer) = nodes.iter().find(|it| it.serves_grpc()) else { return met };
        let of_older = |it: &&Node| !it.serves_grpc();
        let older = nodes.iter().find(of_older).or(nodes.last()).unwrap_or(newer);
        let [(old, _), (new, _)] = self.clients;
        for (from, to) in [((new, newer), (old, older)), ((old, older), (new, newer))] {
            let (cases, run) = self.meet(from, to).await;
            met.cases.extend(cases);
            met.runs.push(run);
        }
        met
    }

    async fn meet(&self, from: (Sdk, &Node), to: (Sdk, &Node)) -> (Vec<CaseResult>, ClientRun) {
        let namespace = format!("meeting-{}-{}", self.stamp, from.0);
        let dir = |sdk: Sdk| self.dir.join(format!("{namespace}-{sdk}"));
        let find = self.run(to, &namespace, Meet::Find, dir(to.0));
        let register = async {
            subscribed(&dir(to.0)).await;
            let known = known_at(to.1, &namespace, self.group);
            tokio::join!(self.run(from, &namespace, Meet::Register, dir(from.0)), known)
        };
        let (found, (registered, known)) = tokio::join!(find, register);
        let moment = |ran: &Result<Ran, String>, step: &str| {
            let line = ran.as_ref().ok()?.lines.iter().find(|it| it.step == step && it.ok)?;
            line.saw.as_f64()
        };
        let between = |from: Option<f64>, to| from.zip(to).map(|(from, to): (f64, f64)| (to - from).max(0.0));
        let found_after = between(moment(&registered, "register"), moment(&found, "found"));
        let told_after = between(known, moment(&found, "told"));
        let broken = [&registered, &found].into_iter().find_map(|it| it.as_ref().err().cloned());
        let judged = |after: Option<f64>, limit: f64| match after {
            Some(ms) if ms > limit => (Outcome::Fail, format!("after {ms:.0} ms, but the limit is {limit} ms")),
            Some(_) => (Outcome::Pass, String::new()),
            None => (Outcome::Fail, broken.clone().unwrap_or_else(|| "not in time".to_owned())),
        };
        // Official nodes collect changes before they tell them.
        let told_limit = if to.1.kind == NodeKind::Tandem { TOLD_WITHIN_MS } else { f64::MAX };
        let has_called = moment(&found, "called").map(|_| 0.0);
        let steps = [
            ("found", judged(found_after, FOUND_WITHIN_MS), found_after),
            ("told", judged(told_after, told_limit), told_after),
            ("called", judged(has_called, f64::MAX), None),
        ];
        let is_mixed = from.1.kind != to.1.kind;
        let direction = is_mixed.then(|| format!("{}→{}", from.1.kind.name(), to.1.kind.name()));
        let suffix = if is_mixed { format!("@{}-{}", from.1.kind.name(), to.1.kind.name()) } else { String::new() };
        let case = |(step, (outcome, reason), _): &(&str, (Outcome, String), Option<f64>)| CaseResult {
            id: format!("{}.{step}-by-{}{suffix}", from.0, to.0),
            area: to.0.area(),
            endpoint: format!("{} {step}", to.0),
            target: self.cluster.target.clone(),
            outcome: *outcome,
            reason: reason.clone(),
            request: format!("an instance of {} is {step} by {}", from.0.package(), to.0.package()),
            ..CaseResult::default()
        };
        let cases = steps.iter().map(case).collect();
        let step = |(step, (outcome, reason), after): (&str, (Outcome, String), Option<f64>)| ClientStep {
            step: step.to_owned(),
            outcome,
            after_ms: after,
            reason,
            ..ClientStep::default()
        };
        let run = ClientRun {
            client: format!("{} finds {}", to.0, from.0),
            package: to.0.package().to_owned(),
            target: self.cluster.target.clone(),
            direction,
            steps: steps.into_iter().map(step).collect(),
            ..ClientRun::default()
        };
        (cases, run)
    }

    async fn run(&self, (sdk, node): (Sdk, &Node), namespace: &str, meet: Meet, dir: PathBuf) -> Result<Ran, String> {
        let installed = self.clients.iter().find(|it| it.0 == sdk).map(|it| it.1).ok_or("it is not installed")?;
        let errand = Errand {
            write: &node.address,
            subscribe: &node.address,
            namespace,
            service: SERVICE,
            group: self.group,
            large: "",
            nodes: &node.address,
            login: None,
            meet: Some(meet),
        };
        program::run(installed, &errand, &dir, self.guard).await.map_err(|error| format!("{error:#}"))
    }
}

const SERVICE: &str = "meeting";

/// Waits until the program in this folder has subscribed.
async fn subscribed(dir: &Path) {
    let began = Instant::now();
    let has_subscribed = || std::fs::read_to_string(dir.join("output")).is_ok_and(|it| it.contains("\"subscribe\""));
    while !has_subscribed() && began.elapsed() < SUBSCRIBED_WITHIN {
        sleep(Duration::from_millis(50)).await;
    }
    sleep(SETTLE).await;
}

/// When the node first lists an instance of the service, in ms since 1970: the clock that programs use as well.
async fn known_at(node: &Node, namespace: &str, group: &str) -> Option<f64> {
    let began = Instant::now();
    while began.elapsed() < SUBSCRIBED_WITHIN {
        if count(node, namespace, group, SERVICE).await.is_ok_and(|it| it > 0) {
            return SystemTime::now().duration_since(UNIX_EPOCH).ok().map(|it| it.as_secs_f64() * 1000.0);
        }
        sleep(LOOK).await;
    }
    None
}
