//! Forwards the Raft port of a member that listens on a single address. The port is opened on the member's public
//! address, and the bytes are not parsed.

use std::io::ErrorKind;
use std::net::SocketAddr;

use tandem_client::raft::PORT_OFFSET;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{LOOK, Wire};

/// Forwards connections until dropped. Returns at once when the member itself listens on every address.
pub(super) async fn run(wire: Wire) {
    let lower = |address: SocketAddr| Some(SocketAddr::new(address.ip(), address.port().checked_sub(PORT_OFFSET)?));
    let (Some(known_as), Some(listens_on)) = (lower(wire.known_as), lower(wire.listens_on)) else { return };
    if known_as == listens_on {
        return;
    }
    // Wait for the member. If this port were open first, the member could not bind to all addresses.
    while TcpStream::connect(listens_on).await.is_err() {
        tokio::time::sleep(LOOK).await;
    }
    let listener = match TcpListener::bind(known_as).await {
        Ok(listener) => listener,
        Err(error) if error.kind() == ErrorKind::AddrInUse => return,
        Err(error) => {
            tracing::warn!(address = %known_as, %error, "cannot open the Raft port of a recorded member");
            return;
        }
    };
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            // Remove finished connections from the set.
            Some(_) = connections.join_next(), if !connections.is_empty() => continue,
        };
        let Ok((mut client, _)) = accepted else { continue };
        connections.spawn(async move {
            let Ok(mut server) = TcpStream::connect(listens_on).await else {
                // The member does not listen. A reset is the closest equivalent of a refused connection.
                let _ = client.set_zero_linger();
                return;
            };
            let _ = (client.set_nodelay(true), server.set_nodelay(true));
            let _ = copy_bidirectional(&mut client, &mut server).await;
        });
    }
}
