//! Finds out which node responds at an address, and whether it is always the same one.
//!
//! A load balancer chooses a node for each connection or for each request, so every probe opens a new connection. Nacos and Tandem
//! report the address that they have as a member. r-nacos reports the number that it has in its Raft group.

use std::collections::BTreeSet;
use std::net::{SocketAddr, UdpSocket};

use serde_json::Value;
use tandem_client::Connection;
use tandem_targets::inventory::{CALL_LIMIT, Dialect, Inventory, entries};
use tokio::net::lookup_host;

/// The probes of one address. A balancer that chooses at random between two nodes escapes them once in eight million runs.
const PROBES: usize = 24;

/// Where a node describes itself: up to Nacos 2.x, from 3.0 on, and as r-nacos.
const V1: &str = "/v1/core/cluster/self";
const V3: &str = "/v3/admin/core/cluster/node/self";
const RNACOS: &str = "/v1/raft/metrics";

/// What a node calls itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    /// `host:port` in the member list.
    Address(String),
    /// The id of an r-nacos node.
    Number(u64),
}

/// One description of a node by itself.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Identity {
    pub(super) name: Name,
    /// The ids of all members, which only r-nacos reports here.
    pub(super) member_numbers: Vec<u64>,
    /// A time or a log index, which never decreases on one node. It tells nodes apart that have the same name, as containers may.
    progress: u64,
    /// The whole description.
    pub(super) report: Value,
}

impl Identity {
    fn of(mut response: Value) -> Option<Self> {
        if let Some(number) = response["id"].as_u64() {
            return Some(Self {
                name: Name::Number(number),
                member_numbers: entries(&response["membership_config"]["members"]).filter_map(Value::as_u64).collect(),
                progress: response["last_applied"].as_u64().unwrap_or_default(),
                report: response,
            });
        }
        let report = response.get_mut("data")?.take();
        Some(Self {
            name: Name::Address(report["address"].as_str()?.to_owned()),
            member_numbers: Vec::new(),
            progress: report["extendInfo"]["lastRefreshTime"].as_u64().unwrap_or_default(),
            report,
        })
    }

    /// The address that the node has as a member, if it reports one.
    pub(super) fn address(&self) -> Option<&str> {
        match &self.name {
            Name::Address(address) => Some(address),
            Name::Number(_) => None,
        }
    }
}

/// The result of probing an address.
#[derive(Debug)]
pub(super) enum Responder {
    /// No probe got a description.
    Unknown,
    /// All probes reached this node.
    One(Identity),
    /// Different nodes responded. These are the addresses that they have reported, which may be fewer.
    Several(BTreeSet<String>),
}

/// Probes the address of a node.
pub(super) async fn responder(node: &Inventory) -> Responder {
    // The version that the node has stated may be that of another node behind the same address, so all paths are tried.
    let paths = match node.dialect {
        Dialect::V1 => [V1, V3, RNACOS],
        Dialect::V3 => [V3, V1, RNACOS],
        Dialect::Basic => [RNACOS, V1, V3],
    };
    let mut identities = Vec::new();
    let mut has_mixed_responses = false;
    for path in paths {
        let responses = probe(node, path).await;
        let described = responses.iter().flatten().count();
        let is_complete = described > 0 && described == responses.len();
        has_mixed_responses |= described > 0 && !is_complete;
        identities.extend(responses.into_iter().flatten());
        if is_complete {
            break;
        }
    }
    let is_one_node = identities.is_sorted_by(|one, next| one.name == next.name && one.progress <= next.progress);
    if has_mixed_responses || !is_one_node {
        return Responder::Several(identities.iter().filter_map(Identity::address).map(str::to_owned).collect());
    }
    identities.pop().map_or(Responder::Unknown, Responder::One)
}

/// An entry for each response, which is `None` if it is no description. A failed request has no entry: a node that is
/// starting may fail, and respond a moment later.
async fn probe(node: &Inventory, path: &str) -> Vec<Option<Identity>> {
    let ask = async || {
        let mut connection = Connection::to(&node.node.address, &node.node.access, 0)?;
        Ok(connection.send(&node.call(path, &[])?.with_any_status(), CALL_LIMIT).await?)
    };
    let mut responses = Vec::new();
    for _ in 0..PROBES {
        if let Ok(reply) = node.unless_lost(ask()).await
            && reply.status < 500
        {
            responses.push(reply.json().filter(|_| reply.status == 200).and_then(Identity::of));
        }
    }
    responses
}

/// Whether an address leads straight to the node that calls itself `own`. That holds for another name of the same socket, and for the
/// same port on loopback if the node runs on this host.
pub(super) async fn is_same_socket(address: &str, own: &str) -> bool {
    if address == own {
        return true;
    }
    let resolve = async |name: &str| Vec::from_iter(lookup_host(name).await.into_iter().flatten());
    let (named, own) = (resolve(address).await, resolve(own).await);
    let is_on_this_host = |own: &SocketAddr| !own.ip().is_loopback() && UdpSocket::bind((own.ip(), 0)).is_ok();
    let leads_to = |named: &SocketAddr, own: &SocketAddr| {
        named == own || named.ip().is_loopback() && named.port() == own.port() && is_on_this_host(own)
    };
    // A name with the addresses of several hosts spreads its clients as a balancer does.
    let has_one_host = named.iter().filter(|it| it.is_ipv4()).collect::<BTreeSet<_>>().len() <= 1;
    has_one_host && named.iter().any(|named| own.iter().any(|own| leads_to(named, own)))
}
