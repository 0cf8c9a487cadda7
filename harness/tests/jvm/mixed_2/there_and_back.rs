//! The scenario `there-and-back`, with official Java clients and offline instances.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tandem::cluster::{LaunchOptions, Network, stderr_progress};
use tandem::conformance::clients::{self, sdk::Sdk};
use tandem::history::{Event, Phase};
use tandem::nemesis::Clocks;
use tandem::scenario::{self, Context, JudgedRun, Scenario, Shape};
use tokio::task::block_in_place;
use tokio_util::sync::CancellationToken;

use super::{INSTANCE, Mixed, PATIENT};

/// The kinds that replace the official nodes, one for each run. With `nacos`, they replace each other.
const RUNS: &str = "nacos tandem tandem tandem";
/// In the times of a history.
const SECOND: u64 = 1_000_000;
/// An official node keeps the copy of a lost connection for 180 s, and removes the overrides of its instances 60 s later.
const OVERRIDES_END: Duration = Duration::from_secs(240);

/// An official client. The process ends with its standard input, also if the test is killed.
struct Java {
    service: String,
    child: Child,
    steps: Lines<BufReader<ChildStdout>>,
    _home: tempfile::TempDir,
}

impl Java {
    fn start(sdk: Sdk, mut command: Command, mixed: &Mixed) -> Self {
        let (service, home) = (sdk.to_string(), tempfile::tempdir().unwrap());
        let nodes: Vec<_> = mixed.cluster.nodes.iter().map(|node| node.address.as_str()).collect();
        command.args(["--stay", &nodes.join(","), "--service", &service, "--group", "DEFAULT_GROUP"]);
        command.args(["--namespace", "", "--user", "nacos", "--password", "nacos"]).current_dir(home.path());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let steps = BufReader::new(child.stdout.take().unwrap()).lines();
        Java { service, child, steps, _home: home }
    }

    /// Ends the stay, and returns the notifications without the healthy instance. The history has begun at `began`.
    fn gaps(&mut self, began: Instant) -> Vec<Gap> {
        self.child.stdin.take();
        let now = began.elapsed().as_micros() as u64;
        let stayed: Value = serde_json::from_str(&block_in_place(|| self.steps.next()).unwrap().unwrap()).unwrap();
        let gap = |seen: &Value| Gap {
            reader: self.service.clone(),
            at: now.saturating_sub(seen["ago_ms"].as_u64().unwrap() * 1_000),
            lacks: seen["lacks"] == true,
        };
        stayed["saw"].as_array().unwrap_or_else(|| panic!("{stayed}")).iter().map(gap).collect()
    }

    /// Waits for so many steps, and returns those that have failed.
    fn failures(&mut self, count: usize) -> Vec<String> {
        let mut step = || self.steps.next().map_or_else(|| "the program has ended".to_owned(), Result::unwrap);
        let steps: Vec<_> = block_in_place(|| (0..count).map(|_| step()).collect());
        steps.iter().filter(|it| !it.contains(r#""ok":true"#)).map(|it| format!("{}: {it}", self.service)).collect()
    }
}

impl Drop for Java {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Keeps the HTTP instances alive and the log of overrides growing. Returns where and when an offline instance was listed.
async fn operate(mixed: &Mixed, offline: &[(String, u16)], over: &CancellationToken) -> Vec<String> {
    let (began, mut seen) = (Instant::now(), BTreeMap::<_, Vec<u64>>::new());
    for round in (0..).take_while(|_| !over.is_cancelled()) {
        let at = |service, port| format!("serviceName={service}&ip=127.0.0.1&port={port}");
        mixed.ask(round % 3, &format!("PUT {INSTANCE}/beat"), &at("http-0", 4 + round / 3 % 3)).await;
        mixed.ask(round % 3, &format!("PUT {INSTANCE}"), &format!("{}&weight={}", at("busy", 1), 1 + round % 7)).await;
        for (node, (service, port)) in (0..3).flat_map(|node| offline.iter().map(move |it| (node, it))) {
            let (_, list) = mixed.ask(node, "GET /v1/ns/instance/list", &format!("serviceName={service}")).await;
            let list: Value = serde_json::from_str(&list).unwrap_or_default();
            if list["hosts"].as_array().into_iter().flatten().any(|it| it["port"] == *port && it["enabled"] == true) {
                seen.entry((service, node)).or_default().push(began.elapsed().as_secs());
            }
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let line = |((service, node), times): ((&String, usize), Vec<u64>)| {
        let (count, first, last) = (times.len(), times[0], times[times.len() - 1]);
        format!("node {node} listed the offline instance of {service} {count} times, from {first} s to {last} s")
    };
    seen.into_iter().map(line).collect()
}

/// A list that lacked a live instance or called it unhealthy, at a time of the history.
#[derive(Debug)]
struct Gap {
    reader: String,
    at: u64,
    /// An instance that turned unhealthy first has expired, and does not count here.
    lacks: bool,
}

/// The lists of the load without `full` healthy instances.
fn gaps_of_load(events: &[Event], full: u32) -> impl Iterator<Item = Gap> {
    let during = events.iter().skip_while(|it| !matches!(it, Event::Phase { phase: Phase::During, .. }));
    let mut expiring = BTreeSet::new();
    during.filter_map(move |event| {
        if matches!(event, Event::Fault(fault) if fault.kind == "become") {
            expiring.clear();
        }
        let Event::Look(look) = event else { return None };
        let present = look.present.as_ref()?;
        expiring.extend(look.unhealthy.iter().map(|it| (look.service, *it)));
        let lacks = (0..full).any(|it| !present.contains(&it) && !expiring.contains(&(look.service, it)));
        let is_gap = present.len() < full as usize || !look.unhealthy.is_empty();
        is_gap.then(|| Gap { reader: format!("{look:?}"), at: look.sent, lacks })
    })
}

/// Whether an official node can have caused a gap. One that stops may withdraw its gRPC clients before they have moved.
/// One that starts owns clients before its HTTP port is open, and lets them expire. One that hangs misses their heartbeats.
fn is_of_official(events: &[Event], gap: &Gap) -> bool {
    let (mut newest, mut is_official) = (None, [true; 3]);
    events.iter().any(|event| match event {
        Event::Fault(fault) if fault.kind == "become" => {
            newest = Some(fault.nodes[0]);
            is_official[fault.nodes[0]] = fault.what.starts_with("nacos takes");
            // The time of the fault is that of the new process.
            let stop = fault.at.saturating_sub(12 * SECOND)..fault.at + 3 * SECOND;
            gap.lacks && fault.what.ends_with("(nacos)") && stop.contains(&gap.at)
        }
        Event::Op(op) => {
            let is_closed = op.tries.iter().any(|it| it.unreached && Some(it.node) == newest && is_official[it.node]);
            !gap.lacks && is_closed && (op.sent..op.sent + 20 * SECOND).contains(&gap.at)
        }
        Event::Look(look) => {
            let hangs = is_official[look.node] && look.present.is_none() && look.done - look.sent > 4 * SECOND;
            !gap.lacks && hangs && (look.done..look.done + 10 * SECOND).contains(&gap.at)
        }
        _ => false,
    })
}

/// Waits until official nodes have forgotten all former connections, and checks that the second instances are still offline.
async fn stay_offline(mixed: &Mixed, programs: &[Java]) {
    tokio::time::sleep(OVERRIDES_END).await;
    for Java { service, .. } in programs {
        // Official nodes make a list anew only after a change.
        let third = format!("serviceName={service}&ip=127.0.0.24&port=7004");
        mixed.write(0, &format!("POST {INSTANCE}"), &third).await;
        mixed.until_listed(service, "7001*1.0 7004*1.0").await;
        mixed.write(0, &format!("DELETE {INSTANCE}"), &third).await;
        mixed.until_listed(service, "7001*1.0").await;
    }
}

/// Returns all that went wrong. The last run stays for some minutes more.
async fn run(version: &str, kind: &str, programs: [(Sdk, Command); 2], network: Network, is_last: bool) -> Vec<String> {
    let mut mixed = Mixed::start(&format!("3xnacos@{version}"), LaunchOptions { network, ..crate::options() }).await;
    mixed.writes_at(0, "0").await;
    mixed.write(0, &format!("POST {INSTANCE}"), &format!("serviceName=busy&ip=127.0.0.1&port=1&{PATIENT}")).await;
    let mut offline = vec![("stored-0".to_owned(), 4), ("http-0".to_owned(), 4)];
    let mut programs = programs.map(|(sdk, command)| Java::start(sdk, command, &mixed));
    for java in &mut programs {
        assert_eq!(java.failures(2), [""; 0]);
        let second = format!("serviceName={}&ip=127.0.0.22&port=7002&enabled=false", java.service);
        mixed.write(0, &format!("PUT {INSTANCE}"), &second).await;
        mixed.until_listed(&java.service, "7001*1.0").await;
        offline.push((java.service.clone(), 7002));
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/cases/faults/there-and-back.toml");
    let scenario = Scenario::read_with(&file, &[format!("step.1.kind={kind}").parse().unwrap()]).unwrap();
    let (mut cluster, over, progress) = (mixed.take_cluster(), CancellationToken::new(), stderr_progress());
    let mut options = mixed.options.clone();
    options.access.add_http_clients();
    let context =
        Context { tag: "t".into(), seed: 1, options: &options, stop: &over.child_token(), progress: progress.as_ref() };
    let began = Instant::now();
    let replacing = async {
        let _over = over.clone().drop_guard();
        let events = scenario::run(&mut cluster, &scenario, context).await.unwrap();
        if is_last && kind != "nacos" {
            stay_offline(&mixed, &programs).await;
        }
        events
    };
    let (events, mut wrong) = tokio::join!(replacing, operate(&mixed, &offline, &over));

    let judged = JudgedRun::of(Shape::Nacos, events).unwrap();
    wrong.extend((!judged.held()).then(|| judged.to_string()));
    let mut gaps = Vec::from_iter(gaps_of_load(&judged.events, scenario.load.instances / scenario.load.services));
    for java in &mut programs {
        gaps.extend(java.gaps(began));
        wrong.extend(java.failures(3));
    }
    let (of_official, others): (Vec<_>, _) = gaps.into_iter().partition(|gap| is_of_official(&judged.events, gap));
    let count = of_official.len();
    eprintln!(
        "{count} lists lacked a live instance, or called it unhealthy, as an official node stopped, started or hung"
    );
    wrong.extend(others.first().map(|Gap { reader, at, lacks }| {
        format!("{} further lists, first at {at} µs (lacks: {lacks}): {reader}", others.len())
    }));
    if wrong.is_empty() {
        mixed.has_kept("0").await;
    }
    if let Some(folder) =
        std::env::var_os("TANDEM_KEEP_LOGS").map(|it| Path::new(&it).join(format!("{version}-{kind}")))
    {
        cluster.keep_logs(&folder).await.unwrap();
        tandem::history::write(&folder.join("history.jsonl"), &judged.events).unwrap();
    }
    cluster.shutdown().await.unwrap();
    wrong
}

async fn there_and_back(version: &'static str) {
    let _permit = crate::reference().await.unwrap();
    let runs = std::env::var("TANDEM_THERE_AND_BACK").unwrap_or_else(|_| RUNS.to_owned());
    for (number, kind) in (1..).zip(runs.split(' ').map(str::to_owned)) {
        let is_last = number == runs.split(' ').count();
        let install = |sdk| (sdk, block_in_place(|| clients::command(sdk, &crate::options())).unwrap());
        let (programs, with) = ([Sdk::Java, Sdk::Java3].map(install), kind.clone());
        let inside = async move |side| {
            Ok(run(version, &with, programs, Network::Own { side, seed: 1, clocks: Clocks::Real }, is_last).await)
        };
        let wrong = tandem::network::inside(inside).await.unwrap();
        eprintln!("Nacos {version}, replaced by {kind} and back: {wrong:#?}");
        assert!(kind == "nacos" || wrong.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn at_2_3_2() {
    there_and_back("2.3.2").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn at_3_1_0() {
    there_and_back("3.1.0").await;
}
