//! The port for members (compat/spec/members-2.md §1). Like the Raft port, it admits callers by their address. From
//! Nacos 3 on, they must send the identity as well.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use serde_json::{Value, json};
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_common::listener;
use tandem_grpc_wire::frame;
use tandem_grpc_wire::payload::{self, Received};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::link::{CALL_MAX, Messages, STREAM, WINDOW_BYTES};
use crate::protocol::{MemberProtocol, with_codes};

/// A member has one connection, and another for a moment when it replaces that.
const CONNECTIONS_MAX: usize = 256;
const STREAMS_MAX: u32 = 256;
/// A member calls at least every 5 s.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// An error code and its message.
pub(crate) struct Rejection(pub(crate) i32, pub(crate) String);

impl<E: std::error::Error> From<E> for Rejection {
    fn from(error: E) -> Self {
        Rejection(400, error.to_string())
    }
}

/// Serves until dropped.
pub(crate) async fn serve(protocol: Arc<MemberProtocol>, listener: TcpListener) {
    let connection = |stream, peer, stop: CancellationToken| {
        let protocol = Arc::clone(&protocol);
        async move {
            if let Some(Err(error)) = stop.run_until_cancelled(connection(&protocol, stream, peer)).await {
                tracing::debug!(%peer, "a connection of a member ended: {error:#}");
            }
        }
    };
    listener::serve(listener, CONNECTIONS_MAX, Duration::ZERO, std::future::pending(), connection).await;
}

async fn connection(protocol: &Arc<MemberProtocol>, stream: TcpStream, peer: SocketAddr) -> anyhow::Result<()> {
    let callers = &protocol.parts.callers;
    let is_admitted = || callers.is_known(peer.ip()) || callers.is_translated(peer.ip());
    if !is_admitted() {
        callers.log_stranger(peer.ip(), "a call to the port for members");
        return Ok(());
    }
    listener::tune(&stream, SILENCE_MAX);
    let mut http2 = tandem_grpc_wire::http2::server();
    http2.max_concurrent_streams(STREAMS_MAX).initial_connection_window_size(WINDOW_BYTES);
    let mut connection = timeout(CALL_MAX, http2.initial_window_size(WINDOW_BYTES).handshake(stream)).await??;
    let mut calls = JoinSet::new();
    while let Some(call) = timeout(SILENCE_MAX, connection.accept()).await?.filter(|_| is_admitted()) {
        let (request, respond) = call?;
        calls.spawn(self::call(Arc::clone(protocol), request, respond, peer));
        while calls.try_join_next().is_some() {}
    }
    Ok(())
}

async fn call(
    protocol: Arc<MemberProtocol>,
    request: http::Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    peer: SocketAddr,
) -> anyhow::Result<()> {
    let is_stream = request.uri().path() == STREAM;
    let mut messages = Messages::new(request.into_body());
    if is_stream {
        // Nothing is pushed to members, but they take the end of the stream for that of the connection.
        let _open = respond.send_response(frame::head(), false)?;
        if let Some(setup) = messages.next().await? {
            protocol.note_setup(&setup.json);
        }
        while messages.next().await?.is_some() {}
        return Ok(());
    }
    let received = timeout(SILENCE_MAX, messages.only()).await??;
    let answer = answer(&protocol, &received, peer);
    let kind = response_type(&received.kind, answer.as_ref().err().map_or(0, |rejection| rejection.0));
    let json = with_codes(answer);
    let mut response = respond.send_response(frame::head(), false)?;
    response.send_data(payload::write(&kind, serde_json::to_vec(&json)?), false)?;
    Ok(response.send_trailers(frame::success())?)
}

/// An official member repeats a client after a failed verification, but takes an `ErrorResponse` for a failed call.
fn response_type(request: &str, error_code: i32) -> String {
    match (request, error_code) {
        (_, 0) | (crate::distro::REQUEST, 500) => request.replace("Request", "Response"),
        _ => "ErrorResponse".to_owned(),
    }
}

fn answer(protocol: &MemberProtocol, received: &Received, peer: SocketAddr) -> Result<Value, Rejection> {
    let Received { kind, headers, json, .. } = received;
    let lacks_identity = || {
        let is_sent = |(name, value): &(String, String)| {
            headers.iter().any(|sent| sent.0.eq_ignore_ascii_case(name) && *sent.1 == *value)
        };
        let is_needed = protocol.links.version.has(Behaviour::MembersSendIdentity);
        is_needed && !protocol.links.identity.read().as_ref().is_none_or(is_sent)
    };
    match kind.as_str() {
        "ServerCheckRequest" => {
            let id = format!("{}_{}_{}", now_ms(), peer.ip(), peer.port());
            Ok(json!({"connectionId": id, "supportAbilityNegotiation": false}))
        }
        "HealthCheckRequest" => Ok(json!({})),
        _ if lacks_identity() => Err(Rejection(403, "Invalid server identity key or value".to_owned())),
        _ => protocol.answer(kind, json),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_failed_verification_has_the_type_that_makes_official_members_repeat_the_client() {
        assert_eq!(super::response_type("DistroDataRequest", 500), "DistroDataResponse");
        assert_eq!(super::response_type("DistroDataRequest", 403), "ErrorResponse");
    }
}
