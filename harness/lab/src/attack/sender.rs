//! Connections that send an attack's bytes, again and again until its time is over.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tandem_client::grpc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};

/// Number of threads of the attacker.
const THREADS: usize = 2;
/// The attacker gets processor time only when the node does not need it, as if it ran on another host.
const NICENESS: i32 = 15;
/// Pause after which an answer counts as complete. Most connections are closed before.
const SILENCE: Duration = Duration::from_millis(200);
/// Pause between two bytes of a slow sender.
const DRIP: Duration = Duration::from_millis(250);
/// Pause after a refused connection.
const REFUSED: Duration = Duration::from_millis(5);

/// An attack: a number of connections. Each connection sends the bytes of one turn after the other.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attack {
    /// Short, stable name for `--attack`.
    pub name: &'static str,
    /// Description of the bytes.
    pub does: &'static str,
    /// Reason for the attack: the damage that it did or could do.
    pub why: &'static str,
    /// Attacked port.
    pub port: Port,
    /// Host of the attacker.
    pub from: Host,
    /// Number of concurrent connections.
    pub connections: usize,
    /// Bytes of a turn.
    pub send: Send,
    /// Behaviour after the bytes of a turn.
    pub then: Then,
}

/// A port of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    /// HTTP port of clients and members.
    Http,
    /// Consensus port, 1000 below the HTTP port.
    Raft,
    /// Port for clients from 2.0 on, 1000 above the HTTP port.
    Grpc,
}

/// Host of the attacker. Tandem distinguishes hosts by their addresses, real Nacos does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Host {
    /// A host that is no member.
    Stranger,
    /// A program on a member's host.
    Member,
}

/// Addresses that an attack uses.
#[derive(Debug, Clone)]
pub(crate) struct Place {
    /// `ip:port` of the HTTP port.
    pub address: String,
    /// `ip:port` of the raft port.
    pub raft: String,
    /// UDP port of the attacker that receives packets and never acknowledges them.
    pub silent: SocketAddr,
}

/// The bytes of a turn.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Send {
    /// The same bytes in every turn, created once.
    Same(fn(&Place) -> Vec<u8>),
    /// Different bytes in every turn, created from its number.
    Each(fn(&Place, u64) -> Vec<u8>),
}

/// Behaviour after the bytes of a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Then {
    /// Read the answer, then open a new connection.
    Read,
    /// Send the next turn on the same connection, without reading any answer.
    ReadNothing,
    /// Reset the connection, then open a new one.
    Reset,
    /// Keep the connection open without sending anything.
    Hold,
    /// Send this byte again and again, slowly.
    Drip(u8),
}

impl Host {
    /// Source address of the attack. Tandem treats loopback addresses as its own host, so a stranger needs another
    /// address of this machine. Its packets still travel over loopback.
    ///
    /// # Errors
    /// When the machine has no such address.
    pub(crate) fn address(self) -> Result<IpAddr> {
        if self == Host::Member {
            return Ok(IpAddr::V4(Ipv4Addr::LOCALHOST));
        }
        // No packet is sent: the system only chooses the source address. The destination is a documentation address.
        let socket = std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).and_then(|()| socket.local_addr()).map(|own| own.ip()).context(
            "this machine has no address but loopback, so that an attacker cannot be told from the node's own host",
        )
    }
}

/// Runs an attack on separate threads for `duration`, then closes all its connections. Returns the number of turns.
///
/// # Errors
/// When the threads cannot be started, or no UDP port is free.
pub(crate) fn run(attack: Attack, address: &str, raft: &str, duration: Duration) -> Result<u64> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .thread_name("attacker")
        .on_thread_start(|| {
            // Without this privilege, the attack only takes more processor time from the node.
            let _ = rustix::process::setpriority_process(None, NICENESS);
        })
        .enable_all()
        .build()
        .context("the threads that attack")?;
    let turns = Arc::new(AtomicU64::new(0));
    runtime.block_on(async {
        let from = attack.from.address()?;
        let silent = UdpSocket::bind((from, 0)).await.context("a UDP port that says nothing")?;
        let place = Arc::new(Place {
            address: address.to_owned(),
            raft: raft.to_owned(),
            silent: silent.local_addr().context("a UDP port that says nothing")?,
        });
        let same = match attack.send {
            Send::Same(bytes) => bytes(&place),
            Send::Each(_) => Vec::new(),
        };
        let same = Arc::new(same);
        for _ in 0..attack.connections {
            let (place, same, turns) = (Arc::clone(&place), Arc::clone(&same), Arc::clone(&turns));
            runtime.spawn(async move {
                loop {
                    if connection(&attack, from, &place, &same, &turns).await.is_err() {
                        sleep(REFUSED).await;
                    }
                }
            });
        }
        sleep(duration).await;
        anyhow::Ok(())
    })?;
    runtime.shutdown_timeout(Duration::from_secs(1));
    Ok(turns.load(Ordering::Relaxed))
}

/// Runs a connection of the attack until it ends.
async fn connection(attack: &Attack, from: IpAddr, place: &Place, same: &[u8], turns: &AtomicU64) -> Result<()> {
    let address = match attack.port {
        Port::Http => &place.address,
        Port::Raft => &place.raft,
        Port::Grpc => &grpc::address_of(&place.address).context("no port for gRPC clients")?,
    };
    let mut stream = connect(from, address.parse()?).await?;
    if matches!(attack.then, Then::Drip(_)) {
        // A remote attacker keeps unsent bytes on its own host. Here, thousands of full send buffers would use up the TCP
        // memory of the node's kernel, which then drops packets of the normal client.
        rustix::net::sockopt::set_socket_send_buffer_size(&stream, 64 * 1024)?;
    }
    loop {
        let turn = turns.fetch_add(1, Ordering::Relaxed);
        match attack.send {
            Send::Same(_) => stream.write_all(same).await?,
            Send::Each(bytes) => stream.write_all(&bytes(place, turn)).await?,
        }
        match attack.then {
            Then::Read => {
                let mut answer = vec![0; 64 * 1024];
                while let Ok(Ok(1..)) = timeout(SILENCE, stream.read(&mut answer)).await {}
                return Ok(());
            }
            Then::ReadNothing => {}
            Then::Reset => return Ok(()),
            Then::Hold => {
                // The connection ends when the node closes it.
                while stream.read(&mut [0; 1024]).await? > 0 {}
                return Ok(());
            }
            Then::Drip(byte) => loop {
                sleep(DRIP).await;
                stream.write_all(&[byte]).await?;
            },
        }
    }
}

async fn connect(from: IpAddr, to: SocketAddr) -> Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(from, 0))?;
    let stream = socket.connect(to).await?;
    // The port is free at once after the end of the connection.
    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?;
    Ok(stream)
}
