//! Measures the latency of single changes between nodes during the whole run. The probe registers an instance at the
//! first node, in a service that this node is responsible for, and reads every other node until it shows the instance.

use std::sync::Arc;
use std::time::Duration;

use tandem_client::Instance;
use tandem_results::history::addresses::loopback;
use tandem_results::history::{Change, Event, Recorder, Us};
use tandem_targets::KEEP;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::ring::Server;

/// Interval between two changes. A 99th percentile needs hundreds of changes, and phases last some 15 s.
const EVERY: Duration = Duration::from_millis(50);

/// Pause between two reads, short compared with the milliseconds that a change takes.
const LOOK: Duration = Duration::from_millis(1);

/// How long to wait until a node shows a change.
const SHOWN_LIMIT: Duration = Duration::from_secs(20);

/// Upper limit for pending changes. The interval and the time limit allow fewer.
const UNDER_WAY_MAX: usize = 1_000;

/// The probe of a run.
pub(crate) struct Probe {
    pub(crate) from: Server,
    pub(crate) to: Vec<Server>,
    /// A service that `from` is responsible for.
    pub(crate) service: String,
    pub(crate) recorder: Arc<Recorder>,
}

/// A change that a node must show.
struct Awaited {
    instance: Instance,
    until: Instant,
    /// Receives the time at which the node showed the change, or `None` if it did not in time.
    shown: oneshot::Sender<Option<Us>>,
}

/// A node that is read, and the channel for the changes that it must show.
type Looked = (usize, mpsc::UnboundedSender<Awaited>);

impl Probe {
    /// Makes changes and reads the nodes until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let (began, mut lookers, mut changes) = (Instant::now(), JoinSet::new(), JoinSet::new());
        let mut to: Vec<Looked> = Vec::new();
        for server in &self.to {
            let (give, awaited) = mpsc::unbounded_channel();
            to.push((server.0, give));
            lookers.spawn(self.clone().look(server.clone(), awaited));
        }
        for number in 0..u32::MAX {
            let due = began + EVERY * number;
            tokio::select! {
                () = sleep_until(due) => {}
                () = over.cancelled() => break,
            }
            while changes.try_join_next().is_some() {}
            if changes.len() >= UNDER_WAY_MAX {
                self.recorder.add(Event::Unsent { due: self.recorder.at(due) });
                continue;
            }
            changes.spawn(self.clone().change(number, to.clone()));
        }
        changes.shutdown().await;
    }

    /// Makes a change, and waits until every node shows it.
    async fn change(self: Arc<Self>, number: u32, to: Vec<Looked>) {
        let instance = Instance::kept(&self.service, loopback(number as usize), 9000, KEEP);
        let sent = self.recorder.now();
        let is_made = self.from.1.register(&instance).await.is_ok();
        let (done, until) = (self.recorder.now(), Instant::now() + SHOWN_LIMIT);
        let looks = to.iter().map(async |(node, give)| {
            let (shown, seen) = oneshot::channel();
            let is_given = is_made && give.send(Awaited { instance: instance.clone(), until, shown }).is_ok();
            let shown = if is_given { seen.await.ok().flatten() } else { None };
            self.recorder.add(Event::Change(Change { from: self.from.0, to: *node, sent, done, is_made, shown }));
        });
        futures::future::join_all(looks).await;
        // Keeps the service small. The result does not matter.
        let _ = self.from.1.deregister(&instance).await;
    }

    /// Reads a node repeatedly, and reports every change that appears.
    async fn look(self: Arc<Self>, (_, client): Server, mut awaited: mpsc::UnboundedReceiver<Awaited>) {
        let mut open: Vec<Awaited> = Vec::new();
        loop {
            if open.is_empty() {
                let Some(one) = awaited.recv().await else { return };
                open.push(one);
            }
            while let Ok(one) = awaited.try_recv() {
                open.push(one);
            }
            let list = client.list(&self.service).await.ok();
            let (seen_at, now) = (self.recorder.now(), Instant::now());
            for one in std::mem::take(&mut open) {
                if list.as_ref().is_some_and(|it| it.shows(&one.instance)) {
                    let _ = one.shown.send(Some(seen_at));
                } else if now > one.until {
                    let _ = one.shown.send(None);
                } else {
                    open.push(one);
                }
            }
            sleep(LOOK).await;
        }
    }
}
