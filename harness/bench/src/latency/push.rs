//! Subscribers of every node, which behave like official clients of either generation. A push counts when it was decoded
//! and lists the instance.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::future::{join_all, try_join_all};
use tandem_client::grpc::Stream;
use tandem_client::nacos::{CALL_LIMIT, Listing};
use tandem_client::simulated::{PushSocket, PushedList};
use tandem_client::{Connection, Instance, NacosClient};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::Sample;
use crate::Session;

/// A push that has not arrived after this time is an error. An official node resends an unacknowledged packet after ten
/// seconds. The limit is shorter, so that a resent packet is not counted as a latency.
const PUSH_LIMIT: Duration = Duration::from_secs(9);

/// A subscriber of a node.
pub(super) enum Subscriber {
    /// Listens for UDP pushes.
    Udp(PushSocket),
    /// Is told over its connection.
    Grpc(Box<Mutex<(Connection, Stream)>>),
}

impl Subscriber {
    pub(super) async fn open(node: &NacosClient, is_grpc: bool) -> Result<Self> {
        Ok(match is_grpc {
            true => Self::Grpc(Box::new(Mutex::new(node.connect().await?))),
            false => Self::Udp(PushSocket::open(node.address()).await?),
        })
    }

    async fn subscribe(&self, node: &NacosClient, service: &str) -> Result<()> {
        match self {
            Self::Udp(socket) => socket.subscribe(node, service).await,
            Self::Grpc(client) => {
                client.lock().await.0.send(&node.api().subscribe(service), CALL_LIMIT).await.context("subscribing")?;
                Ok(())
            }
        }
    }

    /// When the next list arrived, and the list.
    async fn next(&self, limit: Duration) -> Option<(Instant, Listing)> {
        match self {
            Self::Udp(socket) => socket.next(limit).await.map(|it| (it.at, it.listing)),
            Self::Grpc(client) => {
                let told = timeout(limit, async { client.lock().await.1.next().await }).await.ok()??;
                let at = Instant::now();
                // Other messages have no list.
                let hosts = PushedList::in_message(&told.json).map(|list| list.hosts).unwrap_or_default();
                Some((at, Listing { name: String::new(), hosts }))
            }
        }
    }
}

/// Registers an instance of a service that every subscriber has just queried, and waits for their pushes.
pub(super) async fn register(
    session: &Session<'_>,
    subscribers: &[Subscriber],
    writer: &NacosClient,
    instance: &Instance,
) -> Result<Sample> {
    let pairs = || subscribers.iter().zip(session.clients);
    try_join_all(pairs().map(|(it, client)| it.subscribe(client, &instance.service))).await?;
    // The subscribers must listen during the write: a push may arrive before the answer.
    let begun = Instant::now();
    let (answer, received) = tokio::join!(
        async { (writer.register(instance).await, begun.elapsed()) },
        join_all(subscribers.iter().map(|it| held(it, instance, begun)))
    );
    let (answer, acknowledged) = answer;
    answer?;
    Ok(Sample { acknowledged, shown: received.into_iter().map(|it| it.map(|at| at - begun)).collect() })
}

/// When the subscriber received a packet that lists the instance.
async fn held(subscriber: &Subscriber, instance: &Instance, since: Instant) -> Option<Instant> {
    loop {
        let left = PUSH_LIMIT.checked_sub(since.elapsed())?;
        let (at, listing) = subscriber.next(left).await?;
        if listing.shows(instance) {
            return Some(at);
        }
    }
}
