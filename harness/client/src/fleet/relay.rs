//! Sends the requests of a fleet that a pipe cannot send: those with gRPC, TLS, a login or a rate limit. Each request is a
//! task of the runtime, and the fleet's thread collects the results.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Plan;
use super::pipe::{End, Kind, Request};
use crate::grpc::ASK_LIMIT;
use crate::nacos::CALL_LIMIT;
use crate::{Access, Call, ClientError, Connection, NacosClient, Reply};

type Ended = (Request, Result<Reply, ClientError>);

/// The way to all nodes.
pub(super) struct Relay {
    runtime: Handle,
    access: Arc<Access>,
    /// A client of each node, and its limit of requests in flight.
    nodes: Vec<Arc<(NacosClient, Semaphore)>>,
    sender: Sender<Ended>,
    ended: Receiver<Ended>,
}

impl Relay {
    pub(super) fn new(plan: &Plan, access: &Arc<Access>, runtime: Handle) -> Self {
        let node = |it: &String| Arc::new((NacosClient::with(it, access.clone()), Semaphore::new(plan.connections)));
        let (sender, ended) = channel();
        Self { runtime, access: access.clone(), nodes: plan.nodes.iter().map(node).collect(), sender, ended }
    }

    /// Sends a request to a node, as soon as one of its connections is free.
    pub(super) fn send_to(&self, node: usize, request: Request, call: Result<Call, ClientError>) {
        let Some(node) = self.nodes.get(node).cloned() else { return };
        self.spawn(request, async move {
            let ((client, places), call) = (&*node, call?);
            let (address, waited) = (client.address(), CALL_LIMIT);
            let late = |_| ClientError::Timeout { address: address.to_owned(), target: call.name(), waited };
            let _place = timeout(waited, places.acquire()).await.map_err(late)?;
            client.send(&call).await
        });
    }

    /// Sends a request over a gRPC connection that holds instances. The nodes take these connections in turn. At each
    /// node they are numbered from 1, because reads use number 0.
    pub(super) fn send_over(&self, holder: usize, request: Request, call: Result<Call, ClientError>) {
        let Some(node) = self.nodes.get(holder % self.nodes.len()) else { return };
        let connection = Connection::to(node.0.address(), &self.access, 1 + holder / self.nodes.len());
        let limit = if request.kind == Kind::Beat { ASK_LIMIT } else { CALL_LIMIT };
        self.spawn(request, async move { connection?.send(&call?, limit).await });
    }

    /// Closes all but the first `count` gRPC connections that hold instances.
    pub(super) fn keep_holders(&self, count: usize) {
        self.access.holders.close(|address, number| {
            let node = self.nodes.iter().position(|it| it.0.address() == address);
            node.zip(number.checked_sub(1)).is_some_and(|(node, turn)| turn * self.nodes.len() + node >= count)
        });
    }

    fn spawn(&self, request: Request, work: impl Future<Output = Result<Reply, ClientError>> + Send + 'static) {
        let sender = self.sender.clone();
        // A fleet that is gone needs no result.
        self.runtime.spawn(async move { drop(sender.send((request, work.await))) });
    }

    /// Reports every request that ended.
    pub(super) fn collect(&self, mut ended: impl FnMut(Request, End<'_>)) {
        for (request, result) in self.ended.try_iter() {
            match result {
                Ok(reply) => ended(request, End::Answered(reply.status, &reply.body)),
                Err(ClientError::Refused { status, body, .. }) => {
                    ended(request, End::Answered(status, body.as_bytes()))
                }
                Err(error) => ended(request, End::Failed(&error.to_string())),
            }
        }
    }
}
