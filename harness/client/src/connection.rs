//! Sends calls of any protocol to a node, one at a time: waits for the rate limit, adds the token, and judges the answer.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::access::Access;
use super::api::Protocol;
use super::call::{Body, Call, Expect};
use super::error::ClientError;
use super::grpc::{GrpcClient, Stream};
use super::holders::Lane;
use super::http::Http;
use super::login::Token;
use crate::Exchange;

/// Status of a request without permission.
const FORBIDDEN: u16 = 403;

/// An answer.
#[derive(Debug, Clone, Default)]
pub struct Reply {
    /// Status code. The answer to a gRPC request has the status that means the same.
    pub status: u16,
    /// The headers of HTTP; none for gRPC.
    pub headers: http::HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

impl Reply {
    /// The body, if it is JSON.
    #[must_use]
    pub fn json(&self) -> Option<serde_json::Value> {
        serde_json::from_slice(&self.body).ok()
    }
}

/// A connection to a node, which is opened on first use.
#[derive(Debug)]
pub struct Connection {
    access: Arc<Access>,
    http: Http,
    grpc: Grpc,
}

/// The gRPC connection that a [`Connection`] sends over.
#[derive(Debug)]
enum Grpc {
    /// One of the cluster, which stays open after this value is dropped.
    Shared(Arc<Lane>),
    /// One that ends with this value and its [`Stream`].
    Own(GrpcClient),
}

impl Connection {
    /// Prepares a plain connection to `host:port`, without credentials.
    pub fn new(address: &str) -> Result<Self, ClientError> {
        Self::to(address, &Arc::default(), 0)
    }

    /// Prepares a connection to the node at `host:port`. Connections to a node with the same `number` send gRPC requests
    /// over the same socket.
    ///
    /// # Errors
    /// When the address cannot stand in a request.
    pub fn to(address: &str, access: &Arc<Access>, number: usize) -> Result<Self, ClientError> {
        let grpc = Grpc::Shared(access.holders.lane(address, number));
        Ok(Self { access: access.clone(), http: Http::new(address, access.tls.clone())?, grpc })
    }

    /// Opens a gRPC connection of its own, like one official client. The stream has the server's pushes, and must be read.
    /// `from` is its local address.
    ///
    /// # Errors
    /// When the connection fails.
    pub fn with_stream<'a>(
        address: &'a str,
        access: &'a Arc<Access>,
        from: Option<IpAddr>,
    ) -> Exchange<'a, (Self, Stream)> {
        Box::pin(async move {
            let (client, stream) = GrpcClient::connect_client(address, access, from).await?;
            Ok((Self { grpc: Grpc::Own(client), ..Self::to(address, access, 0)? }, stream))
        })
    }

    /// Sets the local IPv4 address of the connection. To the node, the client is then another host.
    #[must_use]
    pub fn coming_from(mut self, address: IpAddr) -> Self {
        self.http.from = Some(address);
        self
    }

    /// Names a client in the header `X-Forwarded-For` of HTTP requests, as a proxy does.
    #[must_use]
    pub fn forwarding_for(mut self, client: IpAddr) -> Self {
        self.http.forwarded_for = client.to_string().try_into().ok();
        self
    }

    /// Opens the connection now, so that the first request is not delayed.
    ///
    /// # Errors
    /// When the connection fails.
    pub fn open(&mut self) -> Exchange<'_, ()> {
        Box::pin(async move {
            match (&self.grpc, self.access.api.protocol) {
                (Grpc::Shared(lane), Protocol::Grpc) => lane.client(&self.access).await.map(drop),
                _ => self.http.connect().await,
            }
        })
    }

    /// Opens the HTTP connection now, whatever the protocol.
    ///
    /// # Errors
    /// When the connection fails.
    pub fn open_http(&mut self) -> Exchange<'_, ()> {
        Box::pin(self.http.connect())
    }

    /// Sends `call` and reads the whole answer.
    ///
    /// # Errors
    /// [`ClientError::Refused`] for an unexpected answer; see [`ClientError`] for the others.
    pub fn send<'a>(&'a mut self, call: &'a Call, limit: Duration) -> Exchange<'a, Reply> {
        Box::pin(self.send_within(call, limit))
    }

    async fn send_within(&mut self, call: &Call, limit: Duration) -> Result<Reply, ClientError> {
        self.access.await_turn().await;
        let mut token = self.access.token(&self.http.address).await?;
        let mut reply = self.attempt(call, token.as_deref(), limit).await?;
        if reply.status == FORBIDDEN
            && let Some(rejected) = &token
            // Optional requests may be forbidden again and again, and each login costs the server a slow hash.
            && (call.expect != Expect::Answer || rejected.is_due())
            && let Some(new) = Box::pin(self.access.replace(&self.http.address, rejected)).await?
        {
            reply = self.attempt(call, Some(&new), limit).await?;
            token = Some(new);
        }
        if call.expect.holds(reply.status, &reply.body) {
            return Ok(reply);
        }
        let (address, body) = (self.http.address.clone(), Token::excerpt(token.as_deref(), &reply.body));
        if reply.status == FORBIDDEN {
            self.access.deny(&address, call);
        }
        Err(ClientError::Refused { address, target: call.name(), status: reply.status, body })
    }

    async fn attempt(&mut self, call: &Call, token: Option<&Token>, limit: Duration) -> Result<Reply, ClientError> {
        let Body::Grpc(request) = &call.body else { return self.http.send(call, token, limit).await };
        let (access, token) = (&self.access, token.map(|it| it.value.as_str()));
        // Boxed, so that HTTP requests need no room for it.
        match &self.grpc {
            Grpc::Own(client) => Box::pin(client.send(&self.http.address, &request.message, token, limit)).await,
            Grpc::Shared(lane) => Box::pin(access.holders.send(lane, access, request, token, limit)).await,
        }
    }
}
