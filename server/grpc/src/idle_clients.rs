//! Disconnects the clients that are gone although their connection looks open. It also repeats the pushes that a client has
//! not acknowledged, and sends the instance lists that were postponed for lack of memory.
//!
//! | with default settings, a client that | is |
//! |---|---|
//! | sends nothing for 20 s | sent a health check |
//! | sends nothing for 5 s after that | disconnected |
//! | has not read a push within 5 s, while the pushes to other clients wait for memory | disconnected |
//! | does not set up its connection within the idle timeout | disconnected |

use std::sync::Arc;
use std::time::Duration;

use tandem_common::clock;
use tandem_common::telemetry::logs::Seldom;
use tokio::time::Instant;
use tracing::warn;

use crate::client::Client;
use crate::connected_clients::ConnectedClients;
use crate::outbox::ACK_TIMEOUT;
use crate::requests;

/// The time between two checks of a client whose deadline is near.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

static MEMORY_WARNING_LIMIT: Seldom = Seldom::every(Duration::from_secs(10));

/// Checks the clients periodically, until the future is dropped.
pub(crate) async fn keep_checking(clients: &ConnectedClients) {
    loop {
        clock::next_tick(CHECK_PERIOD).await;
        let due = clients.due_for_check(earliest_deadline);
        for client in &due {
            requests::send_postponed_lists(client);
            for subject in client.outbox.take_overdue() {
                requests::repeat_push(client, subject);
            }
            check_liveness(client);
            // Thousands of clients may be due, and other tasks must run in between.
            tokio::task::coop::consume_budget().await;
        }
        if due.iter().any(|client| client.outbox.waits_for_memory()) {
            disconnect_stalled(&due);
        }
    }
}

/// Returns the time before which a client cannot miss a deadline, even if it gets a push right now.
fn earliest_deadline(client: &Client, now: Instant) -> Instant {
    if client.info().is_none() || client.outbox.has_pending_work() {
        return now;
    }
    let health_check_due = client.liveness().last_heard + client.node.settings.limits.silence;
    health_check_due.min(now + ACK_TIMEOUT)
}

fn check_liveness(client: &Client) {
    let limits = &client.node.settings.limits;
    let liveness = client.liveness();
    if client.info().is_none() {
        if liveness.last_heard.elapsed() >= limits.idle {
            client.disconnect("it has not set up its connection");
        }
        return;
    }
    match liveness.health_check_sent {
        Some(sent) if sent.elapsed() >= limits.sign_of_life => {
            client.disconnect("it does not respond to health checks")
        }
        None if liveness.last_heard.elapsed() >= limits.silence => client.send_health_check(),
        _ => {}
    }
}

/// Disconnects the clients whose unread pushes hold the memory that other clients wait for. They reconnect and subscribe again.
fn disconnect_stalled(clients: &[Arc<Client>]) {
    let mut dropped: usize = 0;
    for client in clients.iter().filter(|client| client.outbox.is_stalled()) {
        client.disconnect("it does not read its pushes, and other clients are waiting for that memory");
        dropped += 1;
    }
    if MEMORY_WARNING_LIMIT.is_due() {
        warn!(dropped, "pushes are waiting for memory; subscribers that have stopped reading are disconnected");
    }
}
