//! Finds clients that are gone although their connection looks open, and repeats what they did not acknowledge.
//!
//! | a client that | is |
//! |---|---|
//! | says nothing for 20 s | asked for a sign of life |
//! | says nothing for 5 s more | dropped |
//! | does not set up its connection within the idle time of connections | dropped |

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::clock;
use tokio::time::Instant;
use tracing::debug;

use super::client::Client;
use super::outbox::ACK_TIMEOUT;
use super::requests;

/// Time between two looks at a client whose deadline is near.
const PERIOD: Duration = Duration::from_secs(1);
/// Time between two rounds of health checks. Official clients wait 3 s for the answer.
const ROUND: Duration = Duration::from_millis(200);
/// A check that arrives this soon after the start of a round belongs to it.
const ROUND_LASTS: Duration = Duration::from_millis(20);

/// All connected clients, by id.
#[derive(Debug, Default)]
pub(super) struct Clients(Mutex<HashMap<String, Watched>>);

#[derive(Debug)]
struct Watched {
    client: Arc<Client>,
    next_look: Instant,
}

impl Clients {
    pub(super) fn insert(&self, client: &Arc<Client>) {
        self.0.lock().insert(client.id.clone(), Watched { client: Arc::clone(client), next_look: Instant::now() });
    }

    pub(super) fn remove(&self, client: &Client) {
        self.0.lock().remove(&client.id);
    }

    /// Delays a health check until the next round, if the node has many clients (compat/DIFFERENCES.md, G9).
    ///
    /// Waking the node costs more than a check. Clients send their next check 5 s after the answer, so checks that are
    /// answered together also arrive together the next time.
    pub(super) async fn wait_for_round(&self, client: &Client) {
        let has_many = self.0.lock().len() > client.node.settings.limits.clients_checked_at_once;
        if has_many && clock::since_tick(ROUND) > ROUND_LASTS {
            clock::next_tick(ROUND).await;
        }
    }

    /// Looks at the clients whose deadlines may have passed, for ever.
    pub(super) async fn watch(&self) {
        loop {
            clock::next_tick(PERIOD).await;
            self.due().iter().for_each(look);
        }
    }

    fn due(&self) -> Vec<Arc<Client>> {
        let (now, mut due) = (Instant::now(), Vec::new());
        for watched in self.0.lock().values_mut().filter(|watched| watched.next_look <= now) {
            watched.next_look = earliest_deadline(&watched.client, now);
            if watched.next_look <= now {
                due.push(Arc::clone(&watched.client));
            }
        }
        due
    }
}

/// The time before which the client cannot become overdue, even if it gets a message right now.
fn earliest_deadline(client: &Client, now: Instant) -> Instant {
    if client.about().is_none() || client.outbox.has_unacknowledged() {
        return now;
    }
    let (last_heard, _) = client.silence();
    (last_heard + client.node.settings.limits.silence).min(now + ACK_TIMEOUT)
}

fn look(client: &Arc<Client>) {
    for subject in client.outbox.overdue() {
        requests::repeat(client, subject);
    }
    let limits = &client.node.settings.limits;
    let (last_heard, asked) = client.silence();
    if client.about().is_none() {
        if last_heard.elapsed() >= limits.idle {
            client.hang_up();
        }
        return;
    }
    match asked {
        Some(asked) if asked.elapsed() >= limits.sign_of_life => {
            debug!(client = client.id, "a silent client is dropped");
            client.hang_up();
        }
        None if last_heard.elapsed() >= limits.silence => client.detect(),
        _ => {}
    }
}
