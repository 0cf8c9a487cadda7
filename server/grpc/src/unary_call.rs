//! Serves one unary call: reads the client's request, has it handled, and sends the response.
//!
//! Messages above a small size count against the node's memory budgets, which the HTTP port shares. A request counts until it
//! is handled, and a response until the client has read it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use h2::server::SendResponse;
use tandem_common::budget;
use tandem_grpc_wire::frame::{self, Code, Failure, PREFIX_BYTES};
use tandem_grpc_wire::payload;
use tokio::time::{Instant, timeout_at};

use crate::call_limits::CallPermit;
use crate::client::Client;
use crate::requests;

/// How long a large response waits for memory. Clients give up after 3 s.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(2);

/// Serves a call. The permit is held until the client has read the response.
pub(crate) async fn serve(
    client: Arc<Client>,
    permit: CallPermit,
    body: RecvStream,
    mut respond: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let outcome = tokio::select! {
        biased;
        // A cancelled call no longer counts against the connection's limit of streams, so its work must end.
        _ = poll_fn(|context| respond.poll_reset(context)) => return Ok(()),
        outcome = read_and_handle(&client, body) => outcome,
    };
    match outcome {
        Ok(message) => {
            let mut outgoing = respond.send_response(frame::head(), false)?;
            outgoing.send_data(budget::tie(message, permit), false)?;
            outgoing.send_trailers(frame::success())
        }
        Err(failure) => fail(&mut respond, &failure),
    }
}

/// Ends a call with a gRPC error status.
pub(crate) fn fail(respond: &mut SendResponse<Bytes>, failure: &Failure) -> Result<(), h2::Error> {
    respond.send_response(frame::failure(failure).map(drop), true)?;
    Ok(())
}

/// Reads a request, and returns the encoded response.
async fn read_and_handle(client: &Arc<Client>, body: RecvStream) -> Result<Bytes, Failure> {
    let message = read_message(client, body).await?;
    let received = payload::read(message).ok_or_else(|| Failure(Code::Internal, "not a payload".to_owned()))?;
    let mut share = client.node.budgets.answers.open(client.asker);
    let deadline = Instant::now() + MEMORY_WAIT_MAX;
    loop {
        let work = pin!(requests::handle(client, &received));
        let (kind, json) = client.node.large_requests.handle(received.json.len(), client.asker.is_member, work).await;
        let response = payload::write(kind, json);
        let counted_bytes = response.len().saturating_sub(client.node.settings.limits.small_bytes);
        let missing_bytes = counted_bytes.saturating_sub(share.amount());
        if share.grow(missing_bytes) {
            return Ok(share.hold(response));
        }
        // Only reads have large responses, and a read can be repeated. So the request waits without the response in memory,
        // and is then handled again.
        drop(response);
        let has_memory = share.grow_within(missing_bytes, deadline.saturating_duration_since(Instant::now())).await;
        if !has_memory {
            return Err(exhausted("too many responses are waiting to be read by their clients"));
        }
    }
}

/// Reads the message of a request. The client must send it at a minimum speed.
async fn read_message(client: &Client, mut body: RecvStream) -> Result<Bytes, Failure> {
    let limits = &client.node.settings.limits;
    let broken = |error: h2::Error| Failure(Code::Internal, error.to_string());
    let began = Instant::now();
    let mut share = client.node.budgets.bodies.open(client.asker);
    let mut bytes = BytesMut::new();
    loop {
        let deadline = began + limits.pace.time_for(bytes.len());
        let next = timeout_at(deadline, body.data()).await.map_err(|_| exhausted("the message took too long"))?;
        let Some(data) = next else { break };
        let data = data.map_err(broken)?;
        body.flow_control().release_capacity(data.len()).map_err(broken)?;
        let length = bytes.len() + data.len();
        if length > limits.message_bytes + PREFIX_BYTES {
            return Err(exhausted(&format!("the message is too large: {}", tandem_config::validate::too_large())));
        }
        let missing_bytes = length.saturating_sub(limits.small_bytes).saturating_sub(share.amount());
        let has_memory = share.grow_within(missing_bytes, limits.patience).await;
        if !has_memory {
            return Err(exhausted("too many messages at once"));
        }
        bytes.extend_from_slice(&data);
    }
    let message = frame::message(&bytes.freeze(), limits.message_bytes)?;
    Ok(share.hold(message))
}

fn exhausted(why: &str) -> Failure {
    Failure(Code::ResourceExhausted, why.to_owned())
}
