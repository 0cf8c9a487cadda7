//! The gRPC connections to a cluster, and the instances that each holds (`compat/spec/grpc.md` §4).
//!
//! An instance lives as long as its connection, and a connection holds one instance per service. So a request about an
//! instance goes over the connection that registered it. A new instance takes the caller's connection, or the next one
//! to the same node that has none of its service.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::access::Access;
use super::call::{GrpcRequest, Instance};
use super::connection::Reply;
use super::error::ClientError;
use super::grpc::GrpcClient;

/// A gRPC connection to a node, opened on first use and reopened after a close.
#[derive(Debug)]
pub(crate) struct Lane {
    address: String,
    number: usize,
    /// The connection, and the task that answers the server's requests on it.
    open: tokio::sync::Mutex<Option<(GrpcClient, AbortOnDropHandle<()>)>>,
}

impl Lane {
    pub(crate) async fn client(&self, access: &Access) -> Result<GrpcClient, ClientError> {
        let mut open = self.open.lock().await;
        if let Some((client, _)) = open.as_ref().filter(|(_, reader)| !reader.is_finished()) {
            return Ok(client.clone());
        }
        let (client, mut stream) = GrpcClient::connect_client(&self.address, access, None).await?;
        let reader = tokio::spawn(async move { while stream.next().await.is_some() {} });
        *open = Some((client.clone(), AbortOnDropHandle::new(reader)));
        Ok(client)
    }
}

/// An instance with its connection.
type Held = (Arc<Instance>, Arc<Lane>);

/// All gRPC connections to a cluster, closed when this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    /// By address and number.
    lanes: Mutex<HashMap<(String, usize), Arc<Lane>>>,
    /// By service.
    held: Mutex<HashMap<String, Vec<Held>>>,
}

impl Holders {
    /// The connection of this number to a node.
    pub(crate) fn lane(&self, address: &str, number: usize) -> Arc<Lane> {
        let new = || Arc::new(Lane { address: address.to_owned(), number, open: tokio::sync::Mutex::default() });
        self.lanes.lock().entry((address.to_owned(), number)).or_insert_with(new).clone()
    }

    /// Closes the connections that are chosen by address and number, as soon as no request uses them.
    pub(crate) fn close(&self, is_chosen: impl Fn(&str, usize) -> bool) {
        self.lanes.lock().retain(|(address, number), _| !is_chosen(address, *number));
        self.held.lock().retain(|_, held| {
            held.retain(|(_, lane)| !is_chosen(&lane.address, lane.number));
            !held.is_empty()
        });
    }

    /// Sends a request over `own`, unless it is about an instance that needs another connection.
    pub(crate) async fn send(
        &self,
        own: &Arc<Lane>,
        access: &Access,
        request: &GrpcRequest,
        token: Option<&str>,
        limit: Duration,
    ) -> Result<Reply, ClientError> {
        let lane = request.instance.as_ref().map_or_else(|| own.clone(), |it| self.holder(it, own));
        let reply = lane.client(access).await?.send(&lane.address, &request.message, token, limit).await?;
        if let Some(instance) = request.instance.as_ref().filter(|_| request.is_removal && reply.status == 200) {
            self.release(instance);
        }
        Ok(reply)
    }

    fn holder(&self, instance: &Arc<Instance>, own: &Arc<Lane>) -> Arc<Lane> {
        let mut all = self.held.lock();
        let held = all.entry(instance.service.clone()).or_default();
        if let Some((_, lane)) = held.iter().find(|(it, _)| is_same(it, instance)) {
            return lane.clone();
        }
        let mut is_taken = vec![false; held.len() + 1];
        for (_, lane) in held.iter().filter(|(_, it)| it.address == own.address) {
            if let Some(it) = lane.number.checked_sub(own.number).and_then(|it| is_taken.get_mut(it)) {
                *it = true;
            }
        }
        let lane = self.lane(&own.address, own.number + is_taken.iter().take_while(|it| **it).count());
        held.push((instance.clone(), lane.clone()));
        lane
    }

    fn release(&self, instance: &Instance) {
        let mut all = self.held.lock();
        let Some(held) = all.get_mut(&instance.service) else { return };
        held.retain(|(it, _)| !is_same(it, instance));
        if held.is_empty() {
            all.remove(&instance.service);
        }
    }
}

fn is_same(one: &Instance, other: &Instance) -> bool {
    one.port == other.port && one.ip == other.ip
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_holds_one_instance_of_a_service() {
        let holders = Holders::default();
        let instance = |service, port| Arc::new(Instance::kept(service, "127.0.0.1".to_owned(), port, Duration::ZERO));
        let holder = |service, port, node| {
            let lane = holders.holder(&instance(service, port), &holders.lane(node, 0));
            format!("{} {}", lane.address, lane.number)
        };
        assert_eq!([holder("s", 1, "a"), holder("s", 2, "a"), holder("t", 1, "a")], ["a 0", "a 1", "a 0"]);
        assert_eq!(holder("s", 2, "b"), "a 1", "a known instance stays with its connection");
        holders.release(&instance("s", 1));
        assert_eq!(holder("s", 3, "a"), "a 0");
        holders.close(|_, number| number == 1);
        assert_eq!(holder("s", 2, "b"), "b 0", "a closed connection holds nothing");
    }
}
