//! Quick edits of configurations. An editor creates one, and updates it at one node after the other, while a listener waits
//! at every node. It then records what each node and each listener has, and removes every third configuration.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use tandem_client::simulated::Listener;
use tandem_client::{ClientError, NacosClient};
use tandem_results::history::{ConfigRead, Event, NOTICE_LIMIT, Outcome};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

use super::configs::Configs;
use super::ring::Server;

/// Updates of each configuration.
const UPDATES: u32 = 5;

/// Longest pause between two of them, ms. Most then fall into one second, which is the resolution of a row's time.
const PAUSE_MAX: u64 = 150;

const RECHECK: Duration = Duration::from_millis(50);

/// What a listener has: `None` while it has no connection.
type Heard = Mutex<Option<Option<String>>>;

impl Configs {
    /// Edits until `over` is cancelled, at about the pace of the publishes at one node.
    pub(super) async fn edit(&self, mut random: StdRng, over: &CancellationToken) {
        let mut ticks = interval(self.pace * UPDATES);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for round in 0.. {
            if over.run_until_cancelled(ticks.tick()).await.is_none() || over.is_cancelled() {
                return;
            }
            let (config, heard) = (self.next(), Vec::from_iter(self.servers.iter().map(|_| Heard::default())));
            let id = self.data_id(config);
            let listen = async |((_, client), heard): (&Server, &Heard)| {
                // A node that is away has no listener in this round.
                let _ = listen(client, &id, heard).await;
                *heard.lock() = None;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                _ = join_all(self.servers.iter().zip(&heard).map(&listen)) => {}
                _ = self.edit_one(config, round, &heard, &mut random) => {}
            }
        }
    }

    /// Ends at the first write without an acknowledgement.
    async fn edit_one(&self, config: u32, round: usize, heard: &[Heard], random: &mut StdRng) -> Option<()> {
        let mut writers = self.servers.iter().cycle().skip(round % self.servers.len().max(1));
        let mut write = async |content: &str| {
            let server = writers.by_ref().take(self.servers.len()).find(|it| !self.spares(it.0))?;
            (self.publish(server, config, content.to_owned(), false).await == Outcome::Ok).then_some(())
        };
        let mut content = String::new();
        for version in 0..=UPDATES {
            sleep(Duration::from_millis(random.random_range(0..=PAUSE_MAX))).await;
            content = format!("value={config}.{version}");
            write(&content).await?;
        }
        self.record_when_known(config, Some(&content), heard).await;
        if round.is_multiple_of(3) {
            write("").await?;
            self.record_when_known(config, None, heard).await;
        }
        Some(())
    }

    /// Records the content at each node and listener, once it is the right one or the time for that is over.
    async fn record_when_known(&self, config: u32, right: Option<&str>, heard: &[Heard]) {
        let deadline = Instant::now() + Duration::from_micros(NOTICE_LIMIT);
        let at = async |(server, heard): (&Server, &Heard)| {
            for is_listener in [false, true] {
                loop {
                    let (is_late, now) = (Instant::now() > deadline, self.recorder.now());
                    let read = match is_listener {
                        false => self.read(server, config).await,
                        true => heard.lock().clone().map(|content| ConfigRead {
                            config,
                            node: server.0,
                            is_listener,
                            sent: now,
                            done: now,
                            content,
                        }),
                    };
                    let Some(read) = read else { break };
                    if is_late || read.content.as_deref() == right {
                        self.recorder.add(Event::ConfigRead(read));
                        break;
                    }
                    sleep(RECHECK).await;
                }
            }
        };
        join_all(self.servers.iter().zip(heard).map(&at)).await;
    }
}

async fn listen(client: &Arc<NacosClient>, data_id: &str, heard: &Heard) -> Result<(), ClientError> {
    let mut listener = Listener::open(client.clone()).await?;
    let mut content = None;
    loop {
        *heard.lock() = Some(content.clone());
        listener.changed(data_id, content.as_deref()).await?;
        content = listener.read(data_id).await?;
    }
}
