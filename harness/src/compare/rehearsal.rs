//! Plays the replacement of all nodes, there and back, at a copy of an operator's cluster. After each step it looks at the cluster
//! as that operator would.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use http::Method;
use tandem_client::call::Expect;
use tandem_client::nacos::CALL_LIMIT;
use tandem_client::{Call, Connection};
use tandem_conformance::verify::{self, LASTING, verify};
use tandem_faults::scenario::{self, Attendants, Context, Inspection, JudgedRun, Scenario};
use tandem_results::Outcome;
use tandem_targets::{Cluster, Node, NodeKind, Progress};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::scenarios::{REHEARSING, installed};

/// The configurations that are published after each step.
const PROBES: [&str; 2] = ["rehearsal-last-at-tandem", "rehearsal-last-at-nacos"];
/// The address of an application, from a network for documentation. It only stands in a header.
const APPLICATION: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
/// Time in which all nodes hear of a publish.
const NOTICED: Duration = Duration::from_secs(2);
/// Time in which a new official node has read its users.
const USERS_KNOWN: Duration = Duration::from_secs(40);
/// Differences that a failure names.
const NAMED_MAX: usize = 3;

/// Runs the scenario with its inspections.
///
/// # Errors
/// When it cannot begin.
pub(crate) async fn play(cluster: &mut Cluster, scenario: &Scenario, context: Context<'_>) -> Result<JudgedRun> {
    // The checks of the scenario judge the data of its own load.
    let options = verify::Options { ignored_prefix: Some(context.tag.clone()), lasting: LASTING, ..Default::default() };
    let takes_default_password = takes_default_password(cluster.node(0)?).await?;
    let inspector = Inspector { options, takes_default_password, progress: context.progress };
    if let Err(error) = inspector.compare(&cluster.nodes, "before the first step").await {
        bail!("the Nacos cluster already has a problem before any node is replaced: {error:#}");
    }
    let (inspections, mut asked) = mpsc::channel(1);
    let attendants =
        Attendants { programs: installed(&REHEARSING, context.options).await?, inspections: Some(inspections) };
    let inspect = async {
        while let Some(Inspection { nodes, new, verdict }) = asked.recv().await {
            // A rehearsal that was interrupted waits no more.
            let _ = verdict.send(inspector.after(&nodes, new).await);
        }
        std::future::pending().await
    };
    tokio::select! {
        played = scenario::run(cluster, scenario, context, attendants) => played,
        never = inspect => never,
    }
}

struct Inspector<'a> {
    options: verify::Options,
    /// Whether applications could log in as `nacos` with the password `nacos` at the beginning.
    takes_default_password: bool,
    progress: &'a dyn Progress,
}

impl Inspector<'_> {
    async fn after(&self, nodes: &[Node], new: usize) -> Result<()> {
        let Some(node) = nodes.get(new) else { return Ok(()) };
        let step = format!("node {new} is {}", node.kind.name());
        ensure!(
            !self.takes_default_password || takes_default_password(node).await?,
            "the new node refuses the user nacos with the default password from other hosts, although the Nacos nodes \
             accept it. Change that password on the cluster and in your applications"
        );
        // Each kind of node changes the configuration that the other kind has changed before.
        let [official, tandem] =
            [NodeKind::Nacos, NodeKind::Tandem].map(|kind| nodes.iter().find(|it| it.kind == kind).unwrap_or(node));
        for (version, writers) in [[official, tandem], [tandem, official]].into_iter().enumerate() {
            for (name, client) in PROBES.into_iter().zip(writers.map(Node::client)) {
                client.send(&client.api().publish(name, &format!("{step}: {version}"))?).await?;
            }
            sleep(NOTICED).await;
        }
        self.compare(nodes, &step).await
    }

    async fn compare(&self, nodes: &[Node], step: &str) -> Result<()> {
        let found = verify(&[nodes.to_vec()], &self.options, self.progress).await?;
        let unread = found.unread().into_iter().map(|it| format!("not read: {}: {}", it.what, it.reason));
        let wrong = Vec::from_iter(found.differences.iter().map(|it| it.one_line()).chain(unread).take(NAMED_MAX));
        ensure!(found.outcome() == Outcome::Pass, "verify: {}", wrong.join("; "));
        self.progress.line(&format!("{step}: all nodes serve the same data. {}", found.notes().join(". ")));
        Ok(())
    }
}

/// Whether an application on another host can log in with the first user's default password, where it must log in.
async fn takes_default_password(node: &Node) -> Result<bool> {
    let Some(own) = node.access.user() else { return Ok(false) };
    let begun = Instant::now();
    while !logs_in(node, own).await? {
        ensure!(begun.elapsed() < USERS_KNOWN, "{} does not let the user {own} log in", node.address);
        sleep(NOTICED).await;
    }
    logs_in(node, "nacos").await
}

/// Tries the name of a user as its password.
async fn logs_in(node: &Node, user: &str) -> Result<bool> {
    let mut connection =
        Connection::to(&node.address, &node.access.anonymous().into(), 0)?.forwarding_for(APPLICATION.into());
    let login = Call::new(Method::POST, &node.context_path, "/v1/auth/login", &[], Expect::Answer)?;
    let reply = connection.send(&login.with_form(&[("username", user), ("password", user)]), CALL_LIMIT).await?;
    Ok(reply.json().is_some_and(|it| it["accessToken"].is_string()))
}
