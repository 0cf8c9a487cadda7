//! Access to the raft port: only hosts of the member list and hosts of the voters may call it.
//!
//! Either list may be ahead of the other while members are added or removed, so both count. Members from DNS must
//! prove their secret instead, and are called where they proved it.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use tandem_cluster::members::Members;
use tandem_common::peers::connector::Connector;
use tandem_common::peers::tls::PeerTls;
use tandem_raft::core::PeerId;
use tandem_raft::transport::client::{CONNECT_TIMEOUT, Caller, Directory, RaftClient};
use tandem_raft::transport::server::{Admission, Handshake};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

use super::identity::Identity;
use super::{PORT_OFFSET, RaftHost, listed};

impl Admission for RaftHost {
    /// Callers behind an address translation are admitted here, unlike on the HTTP port: this port is published for
    /// members only.
    fn admits(&self, address: IpAddr) -> bool {
        if self.members.secret().is_some() {
            return self.callers.is_member(address);
        }
        let is_at_address = |voter: &PeerId| self.callers.is_host(voter.host(), address);
        let is_voter = || self.groups.iter().any(|group| group.raft.any_voter(is_at_address));
        let admitted = self.callers.is_known(address) || self.callers.is_translated(address) || is_voter();
        if !admitted {
            self.callers.log_stranger(address, "a call to the raft port");
        }
        admitted
    }

    fn admits_call(&self, address: IpAddr, proof: Option<&[u8]>) -> bool {
        let Some(secret) = self.members.secret() else { return self.admits(address) };
        let admitted = proof.is_some_and(|proof| secret.accepts(proof, address));
        if !admitted {
            self.callers.log_stranger(address, "a call to the raft port");
        }
        admitted
    }

    fn admits_cluster(&self, cluster: &[u8], replicates: bool) -> bool {
        self.identity.admits(cluster, replicates)
    }

    fn knows(&self, peer: &PeerId) -> bool {
        listed(&self.members).contains(peer)
    }
}

/// The client for the raft ports of these members.
pub(super) fn client(members: &Arc<Members>, identity: Option<Arc<Identity>>) -> RaftClient {
    RaftClient::new(members.secret().map(|_| Arc::new(Places(Arc::clone(members))) as _))
        .calling_as(Arc::new(ThisMember { identity, tls: members.tls().cloned() }))
}

/// Begins a connection to the raft port of a member with certificates.
pub(super) fn handshake(tls: Arc<PeerTls>, stream: TcpStream) -> Handshake {
    Box::pin(async move {
        stream.set_nodelay(true)?;
        Ok(Box::new(tls.accept(stream).await?) as _)
    })
}

#[derive(Debug)]
struct ThisMember {
    identity: Option<Arc<Identity>>,
    tls: Option<Arc<PeerTls>>,
}

impl Caller for ThisMember {
    fn cluster(&self) -> Option<String> {
        Some(self.identity.as_ref()?.id()?.to_string())
    }

    fn channel(&self, endpoint: Endpoint) -> Channel {
        match self.tls.clone() {
            Some(tls) => endpoint.connect_with_connector_lazy(Connector::new(CONNECT_TIMEOUT, Some(tls))),
            None => endpoint.connect_lazy(),
        }
    }
}

#[derive(Debug)]
struct Places(Arc<Members>);

impl Directory for Places {
    fn find(&self, endpoint: &str) -> Option<(String, String)> {
        let (host, port) = endpoint.rsplit_once(':')?;
        let port: u16 = port.parse().ok()?;
        let member = format!("{host}:{}", i32::from(port) + PORT_OFFSET);
        let place = match self.0.place(&member) {
            None if member == self.0.self_address() => endpoint.to_owned(),
            place => SocketAddr::new(place?.ip(), port).to_string(),
        };
        Some((place, self.0.secret()?.proof()))
    }
}
