//! Latency of single changes: the time until every node shows a change that was made at one node.
//!
//! | experiment | change | when a node shows it |
//! |---|---|---|
//! | `sync-latency` | a fresh ephemeral instance is registered | a read lists the instance |
//! | `deregister-latency` | an instance that every node shows is deregistered | a read no longer lists it |
//! | `read-after-write` | a fresh persistent instance is registered | a read lists the instance |
//! | `push-latency` | a fresh ephemeral instance is registered | its subscriber has the push, by gRPC or UDP as the protocol has it |
//!
//! Changes are made one at a time, each to a service of its own, at a random node. A random pause before each keeps
//! samples from falling into step with the server's timers. The row without a variant is the slowest node of each
//! sample, the writer included. Two rows separate the written node from the others where a change reaches it in another
//! way. A mixed cluster also gets one row per direction, from the kind of the written node to the kind of each other
//! node (`directions`). These rows count from the acknowledgement. The headline is the row `from: request`, the slowest
//! node counted from sending the write, in which a server cannot gain by acknowledging late.

mod push;

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::{LocalBoxFuture, try_join_all};
use push::Subscriber;
use rand::RngExt as _;
use tandem_client::{Api, Call, Instance, NacosClient, Protocol};
use tandem_results::experiments::About;
use tandem_results::experiments::latency::{DEREGISTER, FROM_REQUEST, PUSH, READ_AFTER_WRITE, SYNC};
use tandem_results::stats::Round;
use tokio::time::{Instant, sleep};

use super::directions::Directions;
use super::persistent::fsync_note;
use super::visibility::{Wanted, seen_everywhere};
use super::{Done, Experiment, NotMeasured, Observation, Session, bulk, keep_first};

/// A kind of change, and how it is observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Registration, observed by reading.
    Register,
    /// Deregistration, observed by reading.
    Deregister,
    /// Registration of a persistent instance, observed by reading.
    Persist,
    /// Registration, observed by subscribers of the session's protocol.
    Push,
}

/// Measures so many changes of a kind in a round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Latency(pub Change, pub usize);

impl Experiment for Latency {
    fn about(&self) -> &'static About {
        match self.0 {
            Change::Register => &SYNC,
            Change::Deregister => &DEREGISTER,
            Change::Persist => &READ_AFTER_WRITE,
            Change::Push => &PUSH,
        }
    }

    fn times_single_changes(&self) -> bool {
        true
    }

    fn length(&self, has_timers: bool) -> Duration {
        let per_sample = Duration::from_millis(if has_timers { 1500 } else { 160 });
        per_sample * self.1 as u32
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            let mut left = Vec::new();
            let rows = self.measure(session, &mut left).await;
            let remove = |api: &Api, it: &Instance| match self.0 {
                Change::Persist => api.scoped(Call::forget_persistent(&api.context, it)?),
                _ => api.deregister(it),
            };
            Ok(bulk::remove_all(session, remove, &left, rows).await?.into())
        })
    }
}

impl Latency {
    /// Measures the planned changes, or as many as fit. `left` receives the instances that may still be registered.
    async fn measure(&self, session: &Session<'_>, left: &mut Vec<Instance>) -> Result<Vec<Observation>> {
        let Self(change, samples) = *self;
        let name = self.about().name;
        let is_synced = matches!(change, Change::Register | Change::Deregister);
        ensure!(session.clients.len() > 1 || !is_synced, NotMeasured::SingleNode);
        let instance = |it| session.instance(&format!("{}-{name}-{it}", session.tag), it);
        let instances: Vec<_> = (0..samples).map(instance).collect();
        let mut subscribers = Vec::new();
        match change {
            Change::Deregister => {
                // Registered together beforehand, so that a sample costs one change and not two.
                left.extend(instances.iter().cloned());
                bulk::place(session, &instances).await?;
            }
            Change::Push => {
                let is_grpc = session.api().protocol == Protocol::Grpc;
                subscribers = try_join_all(session.clients.iter().map(|it| Subscriber::open(it, is_grpc))).await?;
            }
            Change::Register | Change::Persist => {}
        }
        let mut random = session.random(name);
        let mut rows = Rows::of(session, name);
        for (done, instance) in instances.iter().enumerate() {
            if let Some(note) = session.cut_short(done, samples) {
                rows.whole.notes.push(note);
                break;
            }
            session.show(name, done, samples);
            // Both values are drawn before anything can fail, so that every target gets the same choices.
            let pause = Duration::from_millis(random.random_range(0..=change.pause_ms_max()));
            let writer = random.random_range(0..session.clients.len().max(1));
            let Some(client) = session.clients.get(writer) else { break };
            sleep(pause).await;
            if change != Change::Deregister {
                left.push(instance.clone());
            }
            match change.make(session, client, instance, &subscribers).await {
                Ok(sample) => {
                    rows.record(writer, instance, &sample);
                    left.retain(|it| change != Change::Deregister || it.service != instance.service);
                }
                Err(error) => {
                    rows.refused += 1;
                    keep_first(&mut rows.whole.notes, format!("round {}: {error:#}", session.round + 1));
                }
            }
        }
        Ok(rows.observations(session, change))
    }
}

impl Change {
    /// Longest pause before a sample, ms.
    fn pause_ms_max(self) -> u64 {
        if self == Self::Persist { 100 } else { 300 }
    }

    /// Makes the change at a node. Waits until every node shows it.
    async fn make(
        self,
        session: &Session<'_>,
        writer: &NacosClient,
        instance: &Instance,
        subscribers: &[Subscriber],
    ) -> Result<Sample> {
        let sent = Instant::now();
        match self {
            Self::Register => writer.register(instance).await?,
            Self::Deregister => writer.deregister(instance).await?,
            Self::Persist => {
                writer.send(&session.api().scoped(Call::persist(session.context(), instance, 1)?)?).await?;
            }
            Self::Push => return push::register(session, subscribers, writer, instance).await,
        }
        let wanted = if self == Self::Deregister { Wanted::Absent } else { Wanted::Present };
        let acknowledged = sent.elapsed();
        Ok(Sample { acknowledged, shown: seen_everywhere(session.clients, session.stop, instance, wanted, sent).await })
    }
}

/// The times of one change, from sending the write.
struct Sample {
    acknowledged: Duration,
    /// When each node showed the change; `None` if it did not in time.
    shown: Vec<Option<Duration>>,
}

impl Sample {
    /// The time of each node from the acknowledgement; zero if the change overtook it.
    fn after_acknowledgement(&self) -> Vec<Option<Duration>> {
        self.shown.iter().map(|it| it.map(|it| it.saturating_sub(self.acknowledged))).collect()
    }
}

/// The time of the slowest node; `None` if a node has none.
fn slowest(times: &[Option<Duration>]) -> Option<Duration> {
    times.iter().try_fold(Duration::ZERO, |slowest, it| Some(slowest.max((*it)?)))
}

/// The rows of one round.
struct Rows {
    /// The slowest node of each sample.
    whole: Observation,
    /// The same, from sending the write.
    from_request: Observation,
    /// The written node.
    own: Observation,
    others: Observation,
    directions: Directions,
    /// Changes that were not acknowledged.
    refused: u64,
}

impl Rows {
    fn of(session: &Session<'_>, name: &'static str) -> Self {
        let [whole, from_request, own, others] = [(); 4].map(|()| Observation::new(name, "ms", Round::new()));
        Self { whole, from_request, own, others, directions: Directions::of(session, name), refused: 0 }
    }

    /// Records a sample: when each node showed a change that was made at node `writer`.
    fn record(&mut self, writer: usize, instance: &Instance, sample: &Sample) {
        self.from_request.record(slowest(&sample.shown));
        let seen = &sample.after_acknowledgement();
        for (node, seen) in seen.iter().enumerate() {
            let row = if node == writer { &mut self.own } else { &mut self.others };
            row.record(*seen);
        }
        if seen.contains(&None) && self.whole.errors == 0 {
            keep_first(&mut self.whole.notes, "a node did not list an acknowledged change in time".to_owned());
        }
        self.whole.record(slowest(seen));
        self.directions.record(writer, instance, seen);
    }

    /// The rows that reports have for a kind of change.
    fn observations(self, session: &Session<'_>, change: Change) -> Vec<Observation> {
        let Self { mut whole, mut from_request, mut own, mut others, directions, refused } = self;
        from_request.errors += refused;
        from_request.notes.clone_from(&whole.notes);
        let mut rows = match change {
            Change::Register | Change::Deregister => vec![whole],
            Change::Push => {
                own = own.with("subscriber", "on the node written to");
                others = others.with("subscriber", "on another node");
                let split = [own, others].into_iter().filter(|it| !it.values.is_empty() || it.errors > 0);
                std::iter::once(whole).chain(split).collect()
            }
            Change::Persist => {
                whole.notes.push(fsync_note(&session.cluster.nodes).to_owned());
                others.notes.clone_from(&whole.notes);
                own.notes = whole.notes;
                let rows = [own.with("read at", "the node written to"), others.with("read at", "another node")];
                rows.into_iter().take(session.clients.len()).collect()
            }
        };
        if let Some(first) = rows.first_mut() {
            first.errors += refused;
        }
        rows.extend(directions.observations());
        rows.extend((change != Change::Persist).then(|| from_request.with(FROM_REQUEST.0, FROM_REQUEST.1)));
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_acknowledgement_does_not_shorten_the_time_from_the_request() {
        let ms = |it| Some(Duration::from_millis(it));
        let sample = Sample { acknowledged: Duration::from_millis(50), shown: vec![ms(40), ms(52), ms(45)] };
        assert_eq!(sample.after_acknowledgement(), [ms(0), ms(2), ms(0)]);
        assert_eq!(slowest(&sample.shown), ms(52));
        assert_eq!(slowest(&[ms(1), None]), None);
    }
}
