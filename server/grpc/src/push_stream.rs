//! The bidirectional stream of a client (compat/spec/grpc.md §3). The client begins it with a `ConnectionSetupRequest`. After
//! that, the node sends the pushes from the client's outbox, and the client acknowledges them.
//!
//! A client whose stream ends stays connected until its TCP connection ends, as in Nacos. The Python SDK depends on that: its
//! garbage collector can end the stream while the client goes on sending requests.

use std::future::poll_fn;
use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use tandem_grpc_wire::frame::{self, Code, Failure, PREFIX_BYTES};
use tandem_grpc_wire::payload;
use tracing::info;

use super::client::Client;

/// Maximum size of a message on this stream, bytes. Clients send their set-up and acknowledgements.
const MESSAGE_BYTES_MAX: usize = 256 * 1024;

/// Exchanges messages until one side ends the stream.
pub(crate) async fn run(
    client: Arc<Client>,
    mut incoming: RecvStream,
    mut respond: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let mut outgoing = respond.send_response(frame::head(), false)?;
    tokio::select! {
        received = receive(&client, &mut incoming) => if let Err(Failure(_, why)) = received {
            info!(client = %client.id, why, "the stream of a client was closed, because it cannot be read");
        },
        sent = send(&client, &mut outgoing) => sent?,
    }
    outgoing.send_trailers(frame::success())
}

/// Passes each message of the client to its [`Client`], until the stream ends.
async fn receive(client: &Client, incoming: &mut RecvStream) -> Result<(), Failure> {
    let mut unread = BytesMut::new();
    let mut share = client.node.budgets.bodies.open(client.asker);
    while let Some(Ok(data)) = incoming.data().await {
        // This fails only for more bytes than were received.
        let _ = incoming.flow_control().release_capacity(data.len());
        unread.extend_from_slice(&data);
        while let Some(message) = next_message(&mut unread)? {
            if let Some(received) = payload::read(message) {
                client.handle_stream_message(&received);
            }
        }
        if unread.is_empty() {
            // Idle connections keep no buffer.
            unread = BytesMut::new();
            share = client.node.budgets.bodies.open(client.asker);
        } else {
            // An incomplete message counts against the budget for bodies, except for its first few bytes.
            let counted_bytes = unread.len().saturating_sub(client.node.settings.limits.small_bytes);
            let has_memory = share.grow(counted_bytes.saturating_sub(share.amount()));
            if !has_memory {
                return Err(Failure(Code::ResourceExhausted, "too many messages at once".to_owned()));
            }
        }
        // A client that never pauses must not keep the thread.
        tokio::task::coop::consume_budget().await;
    }
    Ok(())
}

/// Removes the first message from the received bytes. Returns `None` if that message is not complete yet.
fn next_message(unread: &mut BytesMut) -> Result<Option<Bytes>, Failure> {
    let Some(prefix) = unread.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
    let length = frame::length(*prefix, MESSAGE_BYTES_MAX)?;
    if unread.len() < PREFIX_BYTES + length {
        return Ok(None);
    }
    unread.advance(PREFIX_BYTES);
    Ok(Some(unread.split_to(length).freeze()))
}

/// Sends messages only as fast as the client reads. The rest stays in the outbox, where later messages replace earlier ones.
async fn send(client: &Client, outgoing: &mut SendStream<Bytes>) -> Result<(), h2::Error> {
    loop {
        outgoing.reserve_capacity(1);
        if outgoing.capacity() == 0 {
            client.outbox.set_blocked(true);
            while outgoing.capacity() == 0 {
                poll_fn(|context| outgoing.poll_capacity(context)).await.ok_or(h2::Reason::STREAM_CLOSED)??;
            }
        }
        client.outbox.set_blocked(false);
        let Some(message) = client.outbox.next().await else { return Ok(()) };
        outgoing.send_data(message, false)?;
    }
}
