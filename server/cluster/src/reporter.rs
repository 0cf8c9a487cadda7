//! Sends reports of this node to the other members, and derives their state from the outcome.
//!
//! | other members | report to each member | a silent member leaves the ring |
//! |---|---|---|
//! | only Tandem nodes | every second, with a short timeout; probes of members that are not `UP`, every 100 ms | after about 5 s |
//! | at least one official node | one report every 2 s, to one member after the other, with the official timeouts | after about 17 s |
//!
//! The second row is the official pace (compat/spec/membership.md §3.1). Next to official members a faster pace would
//! only make the rings differ for longer. A new member gets a greeting at once in both cases.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tandem_common::clock;
use tandem_common::peers::transport::{Call, PeerError, PeerHttp};
use tandem_common::tasks::Tasks;
use tandem_settings::Settings;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::member::{Member, MemberState, Outcome};
use super::members::Members;
use super::phase::Phase;
use super::{later_nacos, report};

/// Time between two reports of an official node.
const PERIOD: Duration = Duration::from_secs(2);
/// Time between two reports to the same member among Tandem nodes, and the timeout of such a report.
const TANDEM_PERIOD: Duration = Duration::from_secs(1);
/// Time between two probes of a member that is not `UP`. Until the end of a partition is noticed, the members disagree about
/// owners, and changes for it wait.
const PROBE_PERIOD: Duration = Duration::from_millis(100);
/// Timeout of a probe. The answer may come from far away.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);
/// First wait between greetings of a member that did not answer; doubled up to [`PERIOD`].
const GREETING_RETRY: Duration = Duration::from_millis(50);
/// A refused greeting does not count before this time, because nodes are often started together.
const GREETING_GRACE: Duration = Duration::from_secs(1);
/// After this time a new member gets ordinary reports only.
const GREETING_MAX: Duration = Duration::from_secs(10);

/// Sends the reports of one node.
#[derive(Debug, Clone)]
pub struct Reporter {
    members: Arc<Members>,
    http: PeerHttp,
    context_path: Arc<str>,
    tasks: Tasks,
}

impl Reporter {
    /// A reporter that sends nothing yet.
    pub fn new(members: Arc<Members>, settings: &Settings, tasks: Tasks) -> Self {
        let http = PeerHttp::new(settings.members.timeout, members.tls().cloned());
        Reporter { members, http, context_path: settings.context_path.as_str().into(), tasks }
    }

    /// Greets every member, also later ones, and keeps reporting to all of them.
    pub async fn run(self) {
        let mut changes = self.members.subscribe();
        let mut greeted = HashSet::new();
        let mut cursor = 0usize;
        let begun = Instant::now();
        let mut probe = begun;
        // It outlasts a turn of the loop, because a probe at the moment of a tick would skip the reports.
        let mut tick = None;
        loop {
            let peers = self.members.peers();
            let pace = Pace::of(&peers);
            let among_tandem = pace.timeout.is_some();
            // If there are official members, no probes are sent.
            let is_out = |peer: &&Member| among_tandem && peer.state != MemberState::Up;
            greeted.retain(|address| peers.iter().any(|peer| peer.address == *address));
            for peer in &peers {
                if greeted.insert(peer.address.clone()) {
                    self.tasks.spawn("greeting", self.clone().greet(peer.address.clone()));
                }
            }
            tokio::select! {
                biased;
                changed = changes.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = tokio::time::sleep_until(probe), if peers.iter().any(|peer| is_out(&peer)) => {
                    probe = Instant::now() + PROBE_PERIOD;
                    for peer in peers.iter().filter(is_out) {
                        self.tasks.spawn("probe", self.clone().probe(peer.address.clone()));
                    }
                }
                () = tick.get_or_insert_with(|| Box::pin(clock::next_tick(pace.period))) => {
                    tick = None;
                    // Before that, greetings tell enough.
                    if begun.elapsed() < PERIOD {
                        continue;
                    }
                    // Official nodes, too, begin with the second of the sorted list.
                    cursor = (cursor + 1) % peers.len().max(1);
                    let due = if among_tandem { &peers[..] } else { peers.get(cursor..=cursor).unwrap_or_default() };
                    for peer in due {
                        self.tasks.spawn("report", self.clone().report(peer.address.clone(), pace.timeout));
                    }
                }
            }
        }
    }

    /// Moves this node on to a later phase, and returns when the members that it concerns have been told.
    pub async fn enter(&self, phase: Phase) {
        self.members.enter(phase);
        let peers = self.members.peers().into_iter().filter(|peer| peer.state.is_healthy() && peer.phase().is_some());
        join_all(peers.map(async |peer| self.send(&peer.address, Some(TANDEM_PERIOD)).await)).await;
    }

    /// Exchanges one report with a Tandem member.
    pub async fn introduce(&self, address: &str) {
        self.send(address, Some(TANDEM_PERIOD)).await;
    }

    /// Learns what the members are that have not reported yet, within two seconds. It changes no state of a silent one.
    pub async fn survey(&self) {
        let peers = self.members.peers().into_iter().filter(|peer| !peer.has_reported());
        join_all(peers.map(async |peer| {
            let call = report::call(&self.members, &peer.address, &self.context_path);
            let Ok((status, body)) = self.ask(call, Some(TANDEM_PERIOD)).await else { return };
            let version = match report::replied(&self.members, &peer.address, status, &body) {
                Outcome::Accepted => later_nacos::in_reply(&body),
                _ => {
                    let questions = later_nacos::questions(&peer.address, &self.context_path);
                    let states = join_all(questions.map(|call| self.ask(call, Some(TANDEM_PERIOD)))).await;
                    states.into_iter().flatten().find_map(|(_, body)| later_nacos::in_state(&body))
                }
            };
            version.into_iter().for_each(|version| later_nacos::note(&self.members, peer.clone(), version));
        }))
        .await;
    }

    /// Sends reports at short intervals until the member has answered once.
    async fn greet(self, address: String) {
        let start = Instant::now();
        let mut wait = GREETING_RETRY;
        while start.elapsed() < GREETING_MAX && self.members.is_member(&address) {
            match self.send(&address, Some(TANDEM_PERIOD)).await {
                outcome @ (Outcome::Accepted | Outcome::Unsupported) => {
                    self.members.judge(&address, outcome);
                    return;
                }
                Outcome::Refused if start.elapsed() > GREETING_GRACE => {
                    self.members.judge(&address, Outcome::Refused);
                }
                // Failures count only for ordinary reports. Four greetings could fail within half a second.
                Outcome::Refused | Outcome::Failed => {}
            }
            sleep(wait).await;
            wait = (wait * 2).min(PERIOD);
        }
    }

    async fn report(self, address: String, timeout: Option<Duration>) {
        let was_up = self.members.is_up(&address);
        let outcome = self.send(&address, timeout).await;
        let has_returned = !was_up && self.members.is_up(&address);
        if outcome == Outcome::Failed && has_returned {
            // The call was lost before the member returned.
            return;
        }
        self.members.judge(&address, outcome);
    }

    /// Asks a member whether it is back. Failures do not count: there are many of them, and the call may have started before
    /// the member returned.
    async fn probe(self, address: String) {
        let outcome = self.send(&address, Some(PROBE_TIMEOUT)).await;
        if matches!(outcome, Outcome::Accepted | Outcome::Unsupported) {
            self.members.judge(&address, outcome);
        }
    }

    async fn send(&self, address: &str, timeout: Option<Duration>) -> Outcome {
        let place = self.members.last_place(address);
        let to = place.map_or_else(|| address.to_owned(), |place| place.to_string());
        let call = report::call(&self.members, &to, &self.context_path);
        // A broken connection proves little: when a process dies, kept connections break first. A new connection shows
        // at once whether the process still listens. Until that is known, the members disagree about owners.
        let answer = match self.ask(call.clone(), timeout).await {
            Err(PeerError::Transport(_)) => self.ask(call, timeout).await,
            answer => answer,
        };
        match answer {
            Ok((status, body)) => {
                let outcome = match place.map(|place| report::proved(&self.members, place, &body)) {
                    None => report::replied(&self.members, address, status, &body),
                    Some(Some((member, _))) if member == address => Outcome::Accepted,
                    // Another process has inherited the address.
                    Some(_) => return Outcome::Refused,
                };
                if outcome != Outcome::Accepted {
                    warn!(member = address, status, "report not accepted");
                }
                outcome
            }
            Err(PeerError::Refused) => {
                debug!(member = address, "report refused");
                Outcome::Refused
            }
            Err(error) => {
                debug!(member = address, %error, "report failed");
                Outcome::Failed
            }
        }
    }

    /// Sends one report. Returns status and body of the answer.
    async fn ask(&self, call: Call, timeout: Option<Duration>) -> Result<(u16, Bytes), PeerError> {
        match timeout {
            Some(timeout) => {
                tokio::time::timeout(timeout, self.http.ask(call)).await.map_err(|_| PeerError::Timeout)?
            }
            None => self.http.ask(call).await,
        }
    }
}

/// Time between two reports, and the timeout of one. `None` stands for the timeouts of the client, which are official.
#[derive(Debug, PartialEq, Eq)]
struct Pace {
    period: Duration,
    timeout: Option<Duration>,
}

impl Pace {
    fn of(peers: &[Member]) -> Self {
        if peers.is_empty() || !peers.iter().all(Member::is_tandem) {
            return Pace { period: PERIOD, timeout: None };
        }
        Pace { period: TANDEM_PERIOD, timeout: Some(TANDEM_PERIOD) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_member_that_dies_during_a_report_is_found_dead_at_once() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let settings = Settings { standalone: false, ..Settings::loopback("/nowhere", 9301) };
        let members = Arc::new(Members::new(&settings));
        let reporter = Reporter::new(members, &settings, Tasks::default());
        let dying = tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            stream.readable().await.unwrap();
            drop(listener);
            drop(stream);
        });
        assert_eq!(reporter.send(&address, Some(TANDEM_PERIOD)).await, Outcome::Refused);
        dying.await.unwrap();
    }

    #[test]
    fn one_official_member_sets_the_official_rhythm() {
        let (tandem, official) = (Member::own("127.0.0.1", 1), Member::listed("127.0.0.1", 2));
        let slow = Pace { period: PERIOD, timeout: None };
        assert_eq!(Pace::of(&[]), slow);
        assert_eq!(Pace::of(&[tandem.clone(), official]), slow);
        let fast = Pace::of(&[tandem.clone(), tandem]);
        assert_eq!((fast.period, fast.timeout), (Duration::from_secs(1), Some(TANDEM_PERIOD)));
    }
}
