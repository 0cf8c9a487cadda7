//! Accepts connections, a limited number at a time, until the node stops. Both ports of the node use it.

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

/// Connections that wait to be accepted.
const WAITING_MAX: u32 = 1024;
/// Pause after a failed accept, for example when the process has too many open files.
const RETRY: Duration = Duration::from_millis(50);

/// Listens on an address, or on all addresses: with IPv6 and IPv4 in one socket, as Java does, or with IPv4 alone where
/// the system has no IPv6.
///
/// # Errors
/// Errors of the system.
pub fn listen(address: Option<IpAddr>, port: u16) -> io::Result<TcpListener> {
    match address {
        Some(address) => bind(SocketAddr::new(address, port)),
        None => match bind(SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))) {
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
                bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))
            }
            bound => bound,
        },
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        // By default, some systems accept IPv6 only.
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(WAITING_MAX)
}

/// Accepts at most `connections_max` connections at a time and runs `connection` for each, until `shutdown` completes.
/// Then cancels the tokens of the connections and lets open requests finish for at most `drain_max`. Returns false if
/// some did not finish.
pub async fn serve<C>(
    listener: TcpListener,
    connections_max: usize,
    drain_max: Duration,
    shutdown: impl Future<Output = ()>,
    connection: impl Fn(TcpStream, SocketAddr, CancellationToken) -> C,
) -> bool
where
    C: Future<Output = ()> + Send + 'static,
{
    let (connections, stop) = (TaskTracker::new(), CancellationToken::new());
    // Dropping this future ends the connections as well.
    let _guard = stop.clone().drop_guard();
    let places = Arc::new(Semaphore::new(connections_max));
    let mut shutdown = std::pin::pin!(shutdown);
    loop {
        let accepted = tokio::select! {
            () = &mut shutdown => break,
            permit = Arc::clone(&places).acquire_owned() => {
                let Ok(permit) = permit else { break };
                tokio::select! {
                    () = &mut shutdown => break,
                    accepted = listener.accept() => accepted.map(|(stream, peer)| (stream, plain(peer), permit)),
                }
            }
        };
        let (stream, peer, permit) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(%error, "cannot accept a connection");
                tokio::time::sleep(RETRY).await;
                continue;
            }
        };
        // Every connection gets a token of its own, because connections check theirs for each request.
        let connection = connection(stream, peer, stop.child_token());
        connections.spawn(async move {
            connection.await;
            drop(permit);
        });
    }
    drop(listener);
    stop.cancel();
    connections.close();
    tokio::time::timeout(drain_max, connections.wait()).await.is_ok()
}

/// Sends small messages at once, and ends the connection when the peer has not acknowledged a packet for this long.
pub fn tune(stream: &TcpStream, unacknowledged_max: Duration) {
    if let Err(error) = stream.set_nodelay(true) {
        debug!(%error, "cannot switch off Nagle's algorithm");
    }
    let unacknowledged_max = u32::try_from(unacknowledged_max.as_millis()).unwrap_or(u32::MAX);
    if let Err(error) = sockopt::set_tcp_user_timeout(stream, unacknowledged_max) {
        debug!(%error, "cannot set the TCP user timeout");
    }
}

/// Converts an IPv4 address that arrived through an IPv6 socket back to IPv4.
fn plain(peer: SocketAddr) -> SocketAddr {
    SocketAddr::new(peer.ip().to_canonical(), peer.port())
}

#[cfg(test)]
mod tests {
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test]
    async fn clients_of_both_families_are_served_and_ipv4_addresses_stay_what_they_are() {
        let listener = listen(None, 0).unwrap();
        let port = listener.local_addr().unwrap().port();
        let has_ipv6 = listener.local_addr().unwrap().is_ipv6();
        let ((stop, stopped), (seen, mut peers)) = (oneshot::channel::<()>(), mpsc::unbounded_channel());
        let serving = tokio::spawn(serve(
            listener,
            8,
            Duration::from_secs(5),
            async {
                let _ = stopped.await;
            },
            move |_, peer, stop| {
                let _ = seen.send(peer.ip());
                async move { stop.cancelled().await }
            },
        ));
        let mut addresses = vec![IpAddr::V4(Ipv4Addr::LOCALHOST)];
        if has_ipv6 {
            addresses.push(IpAddr::V6(Ipv6Addr::LOCALHOST));
        }
        for address in addresses {
            let _client = TcpStream::connect((address, port)).await.unwrap();
            assert_eq!(peers.recv().await, Some(address));
        }
        stop.send(()).unwrap();
        assert!(serving.await.unwrap(), "connections end when they are told to");
    }
}
