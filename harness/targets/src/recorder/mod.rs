//! Records the messages between the members of a cluster without changing them.
//!
//! The harness gives every member a public address, and the member listens on another address with the same port
//! ([`Wire`]). Bytes that arrive at the public address are forwarded to the member, and a copy is parsed for requests,
//! answers, times and senders. Real Nacos binds the consensus port (1000 lower) to all addresses, so members reach it
//! without the recorder. For a member that binds this port to one address, the bytes are forwarded without being
//! parsed.
//!
//! - `reader`: reads HTTP/1.1 from a copy of the bytes
//! - `relay`: forwards a connection
//! - `sender`: finds the process that opened a connection
//! - `passage`: forwards the consensus port
//! - [`Exchange`]: a request with its answer

mod log;
mod passage;
mod reader;
mod relay;
mod sender;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use log::Log;
pub use log::{Exchange, Sender};
use parking_lot::Mutex;
pub use reader::Requests;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::{JoinHandle, JoinSet};

pub use tandem_client::wire::Message;

/// Polling interval for a member that does not listen.
const LOOK: Duration = Duration::from_millis(20);

/// The two addresses of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wire {
    /// The public address, which other members use. The harness listens there.
    pub known_as: SocketAddr,
    /// The address on which the member listens.
    pub listens_on: SocketAddr,
}

/// Records the messages between the members of a cluster until dropped.
#[derive(Debug)]
pub struct Recorder {
    log: Arc<Log>,
    /// Process id of each running member.
    pids: Arc<Mutex<Vec<Option<u32>>>>,
    /// Notifies a member's task that the process of the member has ended.
    gone: Vec<Arc<Notify>>,
    tasks: Vec<JoinHandle<()>>,
}

impl Recorder {
    /// Starts to record. A public address accepts connections only while its member listens.
    pub(crate) fn start(wires: &[Wire]) -> Self {
        let log = Arc::new(Log::default());
        let pids = Arc::new(Mutex::new(vec![None; wires.len()]));
        let gone: Vec<_> = wires.iter().map(|_| Arc::new(Notify::new())).collect();
        let tasks = wires.iter().zip(&gone).enumerate().map(|(index, (wire, gone))| {
            let member = Member { index, wire: *wire, log: log.clone(), pids: pids.clone(), gone: gone.clone() };
            tokio::spawn(member.run())
        });
        let tasks = tasks.chain(wires.iter().map(|wire| tokio::spawn(passage::run(*wire)))).collect();
        Self { log, pids, gone, tasks }
    }

    /// Sets the current process of a member. Without one, its address refuses connections at once, like a closed port.
    pub(crate) fn set_process(&self, index: usize, pid: Option<u32>) {
        if let Some(known) = self.pids.lock().get_mut(index) {
            *known = pid;
        }
        if pid.is_none()
            && let Some(gone) = self.gone.get(index)
        {
            gone.notify_one();
        }
    }

    /// Number of the next request, as a mark for [`Self::since`].
    pub fn mark(&self) -> u64 {
        self.log.next()
    }

    /// All exchanges since a mark. An exchange is recorded before its answer reaches the caller.
    pub fn since(&self, mark: u64) -> Vec<Exchange> {
        self.log.since(mark)
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// The task behind a member's public address.
struct Member {
    index: usize,
    wire: Wire,
    log: Arc<Log>,
    pids: Arc<Mutex<Vec<Option<u32>>>>,
    gone: Arc<Notify>,
}

impl Member {
    async fn run(self) {
        loop {
            while TcpStream::connect(self.wire.listens_on).await.is_err() {
                tokio::time::sleep(LOOK).await;
            }
            match TcpListener::bind(self.wire.known_as).await {
                Ok(listener) => self.serve(listener).await,
                Err(error) => {
                    tracing::warn!(address = %self.wire.known_as, %error, "cannot listen for a recorded member");
                    tokio::time::sleep(LOOK).await;
                }
            }
        }
    }

    /// Forwards connections until the process of the member ends. Its connections end as well.
    async fn serve(&self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = self.gone.notified() => return,
                // Remove finished connections from the set.
                Some(_) = connections.join_next(), if !connections.is_empty() => continue,
            };
            let Ok((client, from)) = accepted else { continue };
            match TcpStream::connect(self.wire.listens_on).await {
                Ok(server) => {
                    let sender = self.look_up(from);
                    connections.spawn(relay::relay(client, server, self.log.clone(), sender, self.index));
                }
                Err(_) => {
                    // The member went down before the recorder noticed, so the kernel has already accepted the
                    // connection.
                    let _ = client.set_zero_linger();
                    return;
                }
            }
        }
    }

    /// Looks up the sender in parallel to the first request, so that the request is not delayed.
    fn look_up(&self, from: SocketAddr) -> Arc<OnceLock<Sender>> {
        let sender = Arc::new(OnceLock::new());
        let (found, to, members) = (sender.clone(), self.wire.known_as, self.pids.lock().clone());
        tokio::task::spawn_blocking(move || {
            let own = std::process::id();
            let pids: Vec<u32> = members.iter().copied().flatten().chain([own]).collect();
            let Some(pid) = sender::owner(from, to, &pids) else { return };
            let member = members.iter().position(|known| *known == Some(pid));
            let _ = found.set(member.map_or(Sender::Harness, Sender::Member));
        });
        sender
    }
}
