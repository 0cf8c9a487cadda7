//! A live view of a cluster: its members, their agreement, and now and then the latency of a change. On a terminal the
//! view is redrawn in place; elsewhere each change is printed as a line.
//!
//! The terminal stays in its normal mode, so only the drawn lines must be removed at the end.

use std::collections::VecDeque;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use indicatif::{ProgressBar, ProgressStyle};
use tandem_bench::visibility::{Wanted, seen_everywhere};
use tandem_client::{Instance, NacosClient};
use tandem_report::format;
use tandem_targets::inventory::Inventory;
use tandem_targets::{Cluster, Node, NodeKind};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Between two looks.
const LOOK_PERIOD: Duration = Duration::from_secs(2);
/// Number of polls between two sampled changes. One change every ten seconds disturbs no cluster.
const LOOKS_PER_SAMPLE: u64 = 5;
/// Samples the shown latency is made of.
const SAMPLES_KEPT: usize = 30;
/// Where there is no terminal, the latency is worth a line this often.
const PLAIN_LATENCY_PERIOD: Duration = Duration::from_secs(60);
/// The service of sampled changes.
const SAMPLE_SERVICE: &str = "tandem-up-sample";

/// The state of a node at one poll.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Look {
    /// Status it reports, or nothing when it does not answer.
    status: Option<String>,
    /// How many members it sees up, of how many; nothing where it does not say.
    members: Option<(usize, usize)>,
    /// Number of services and of instances; nothing where the node does not count them.
    services: Option<u64>,
    instances: Option<u64>,
}

/// Everything that is shown.
#[derive(Debug)]
struct State {
    target: String,
    began: Instant,
    addresses: Vec<String>,
    looks: Vec<Look>,
    latencies: VecDeque<Duration>,
    /// Changes that did not show in time.
    missed: u64,
    /// Why no changes are sampled, where they are not.
    unsampled: Option<&'static str>,
}

/// Shows the cluster until it is dropped; never ends by itself.
pub(super) async fn watch(cluster: &Cluster, sample: bool) {
    let clients: Vec<_> = cluster.nodes.iter().map(|it| Arc::new(it.client())).collect();
    let foreign = cluster.nodes.iter().any(|it| it.kind == NodeKind::Url);
    let mut state = State {
        target: cluster.target.clone(),
        began: Instant::now(),
        addresses: cluster.nodes.iter().map(|it| it.address.clone()).collect(),
        looks: vec![Look::default(); clients.len()],
        latencies: VecDeque::new(),
        missed: 0,
        unsampled: match (sample, foreign, clients.len()) {
            (false, ..) => Some("is not measured (--no-sampling)"),
            (_, true, _) => Some("is not measured, because the harness did not start these servers"),
            (_, _, 0 | 1) => Some("is not measured, because there is only one node"),
            _ => None,
        },
    };
    let mut screen = Screen::new();
    for number in 0_u64.. {
        state.looks = join_all(clients.iter().zip(&cluster.nodes).map(|(client, node)| look(client, node))).await;
        if state.unsampled.is_none() && number % LOOKS_PER_SAMPLE == 1 {
            let writer = usize::try_from(number / LOOKS_PER_SAMPLE).unwrap_or(0) % clients.len();
            state.sampled(sample_change(&clients, writer, number).await);
        }
        screen.show(&state);
        tokio::time::sleep(LOOK_PERIOD).await;
    }
}

async fn look(client: &NacosClient, node: &Node) -> Look {
    // An inventory gives up a node that was away, so each look has a new one.
    let inventory = Inventory::connect(node.clone()).await;
    let (metrics, members) = tokio::join!(client.metrics(), inventory.member_list());
    let members = members.ok().map(|all| (all.iter().filter(|member| member.state == "UP").count(), all.len()));
    match metrics {
        Ok(it) => Look { status: Some(it.status), members, services: it.service_count, instances: it.instance_count },
        Err(_) => Look::default(),
    }
}

/// Registers an instance at one node, waits until every node shows it, and takes it away again. The time counts from
/// the acknowledgement; nothing when some node did not show it in time.
async fn sample_change(clients: &[Arc<NacosClient>], writer: usize, number: u64) -> Option<Duration> {
    let port = 1 + u16::try_from(number % 60_000).unwrap_or(0);
    let instance = Instance::kept(SAMPLE_SERVICE, "127.0.0.1".to_owned(), port, Duration::from_secs(60));
    let client = clients.get(writer)?;
    let stop = CancellationToken::new();
    client.register(&instance).await.ok()?;
    let seen = seen_everywhere(clients, &stop, &instance, Wanted::Present, Instant::now()).await;
    // Also where it was not seen: it must not stay among the user's instances.
    if client.deregister(&instance).await.is_ok() {
        seen_everywhere(clients, &stop, &instance, Wanted::Absent, Instant::now()).await;
    }
    seen.into_iter().collect::<Option<Vec<_>>>()?.into_iter().max()
}

impl State {
    fn sampled(&mut self, latency: Option<Duration>) {
        let Some(latency) = latency else {
            self.missed += 1;
            return;
        };
        if self.latencies.len() == SAMPLES_KEPT {
            self.latencies.pop_front();
        }
        self.latencies.push_back(latency);
    }

    /// Whether all nodes hold as many instances.
    fn agreement(&self) -> String {
        let silent = self.looks.iter().filter(|it| it.status.is_none()).count();
        if silent == self.looks.len() {
            return "no node responds".to_owned();
        }
        let counts: Vec<u64> = self.looks.iter().filter_map(|it| it.instances).collect();
        let silence = match silent {
            0 => String::new(),
            1 => "; one node does not respond".to_owned(),
            many => format!("; {many} nodes do not respond"),
        };
        let (Some(least), Some(most)) = (counts.iter().min(), counts.iter().max()) else {
            return format!("the nodes do not report instance counts{silence}");
        };
        if least == most {
            format!("{least} instances on every responding node{silence}")
        } else {
            format!("the nodes disagree: they have {least} to {most} instances{silence}")
        }
    }

    fn latency(&self) -> String {
        if let Some(reason) = self.unsampled {
            return format!("sync latency {reason}");
        }
        let mut sorted: Vec<Duration> = self.latencies.iter().copied().collect();
        sorted.sort_unstable();
        let missed = if self.missed == 0 { String::new() } else { format!("; {} samples timed out", self.missed) };
        match (sorted.get(sorted.len() / 2), sorted.last()) {
            (Some(median), Some(worst)) => format!(
                "sync latency {} (median of {} samples, worst {}){missed}",
                milliseconds(*median),
                sorted.len(),
                milliseconds(*worst)
            ),
            _ => format!("sync latency has no sample yet{missed}"),
        }
    }

    /// The view of a terminal, some lines.
    fn screen(&self) -> String {
        let up = self.began.elapsed().as_secs();
        let mut lines = vec![format!("{}   {} min {:02} s   Press Ctrl-C to stop", self.target, up / 60, up % 60)];
        let width = self.addresses.iter().map(String::len).max().unwrap_or(0);
        for (address, look) in self.addresses.iter().zip(&self.looks) {
            lines.push(format!("  {address:<width$}  {}", look.words()));
        }
        lines.push(format!("  {}", self.agreement()));
        lines.push(format!("  {}", self.latency()));
        lines.join("\n")
    }

    /// The changes that are printed where the view cannot be redrawn.
    fn line(&self) -> String {
        let up = self.looks.iter().filter(|it| it.status.as_deref() == Some("UP")).count();
        format!("{up} of {} nodes UP; {}", self.looks.len(), self.agreement())
    }
}

impl Look {
    fn words(&self) -> String {
        let Some(status) = &self.status else { return "does not respond".to_owned() };
        let members = self.members.map(|(up, all)| format!("   sees {up} of {all} members up")).unwrap_or_default();
        let count = |number: Option<u64>, what: &str| number.map(|it| format!("   {it:>6} {what}")).unwrap_or_default();
        let (services, instances) = (count(self.services, "services"), count(self.instances, "instances"));
        format!("{status:<8}{members}{services}{instances}")
    }
}

fn milliseconds(duration: Duration) -> String {
    format::value(duration.as_secs_f64() * 1000.0, "ms")
}

/// Where it is shown.
enum Screen {
    Terminal(ProgressBar),
    Plain { said: String, latency_said: Option<Instant> },
}

impl Screen {
    fn new() -> Self {
        if !std::io::stderr().is_terminal() {
            return Screen::Plain { said: String::new(), latency_said: None };
        }
        let bar = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{msg}") {
            bar.set_style(style);
        }
        Screen::Terminal(bar)
    }

    fn show(&mut self, state: &State) {
        match self {
            Screen::Terminal(bar) => {
                bar.set_message(state.screen());
                bar.tick();
            }
            Screen::Plain { said, latency_said } => {
                let line = state.line();
                if line != *said {
                    eprintln!("{line}");
                    *said = line;
                }
                let due = latency_said.is_none_or(|at| at.elapsed() >= PLAIN_LATENCY_PERIOD);
                if due && !state.latencies.is_empty() {
                    eprintln!("{}", state.latency());
                    *latency_said = Some(Instant::now());
                }
            }
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        if let Screen::Terminal(bar) = self {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(looks: &[(Option<&str>, u64)]) -> State {
        State {
            target: "3xtandem".into(),
            began: Instant::now(),
            addresses: (0..looks.len()).map(|it| format!("127.0.0.1:{it}")).collect(),
            looks: looks
                .iter()
                .map(|(status, instances)| Look {
                    status: status.map(str::to_owned),
                    members: Some((3, 3)),
                    services: Some(1),
                    instances: status.map(|_| *instances),
                })
                .collect(),
            latencies: VecDeque::new(),
            missed: 0,
            unsampled: None,
        }
    }

    #[test]
    fn agreement_speaks_only_of_nodes_that_answer() {
        let up = Some("UP");
        assert_eq!(state(&[(up, 6), (up, 6)]).agreement(), "6 instances on every responding node");
        assert_eq!(state(&[(up, 6), (up, 5)]).agreement(), "the nodes disagree: they have 5 to 6 instances");
        let silent = state(&[(up, 6), (None, 0)]);
        assert_eq!(silent.agreement(), "6 instances on every responding node; one node does not respond");
        assert_eq!(silent.line().split(';').next(), Some("1 of 2 nodes UP"));
        assert!(silent.screen().contains("127.0.0.1:1  does not respond"));
        assert_eq!(state(&[(None, 0)]).agreement(), "no node responds");
        let mut uncounted = state(&[(up, 0)]);
        uncounted.looks[0].instances = None;
        assert_eq!(uncounted.agreement(), "the nodes do not report instance counts");
    }

    #[test]
    fn latency_is_of_the_last_samples_and_tells_what_it_missed() {
        let mut state = state(&[(Some("UP"), 1)]);
        assert_eq!(state.latency(), "sync latency has no sample yet");
        for ms in 0..100 {
            state.sampled(Some(Duration::from_millis(ms)));
        }
        state.sampled(None);
        assert_eq!(state.latencies.len(), SAMPLES_KEPT);
        let words = "sync latency 85 ms (median of 30 samples, worst 99 ms); 1 samples timed out";
        assert_eq!(state.latency(), words);
    }
}
