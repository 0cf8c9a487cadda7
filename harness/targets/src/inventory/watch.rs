//! Tells a node that hangs from one that is slow.
//!
//! A large list may take long, so the time of one request proves nothing. A node hangs when it has responded to nothing for
//! [`SILENCE_MAX`], not even to a probe of its liveness. The probe has its own connection, needs no login, and ignores the rate limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tandem_client::{Call, NacosClient};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::Node;

/// A node that responds to nothing for so long hangs.
const SILENCE_MAX: Duration = Duration::from_secs(12);
/// A node is probed after so long without a response.
const PROBE_AFTER: Duration = Duration::from_secs(1);
/// A node that completes no request for so long, but responds to probes, is reported as slow.
const SLOW_AFTER: Duration = Duration::from_secs(13);

/// Every status counts as a response, so a server without this route does as well.
const LIVENESS: &str = "/v1/console/health/liveness";

/// Probes a node for as long as this value lives.
#[derive(Debug)]
pub(super) struct Watch {
    state: Arc<State>,
    _probes: AbortOnDropHandle<()>,
}

#[derive(Debug)]
struct State {
    address: String,
    /// When the node last completed a request other than a probe.
    last_reply: Mutex<Instant>,
    has_hung: CancellationToken,
    was_reported_as_slow: AtomicBool,
    notices: mpsc::Sender<String>,
}

impl Watch {
    /// Begins to probe. A sentence goes to `notices` as soon as the node hangs or is slow.
    pub(super) fn begin(node: &Node, notices: mpsc::Sender<String>) -> Self {
        let state = Arc::new(State {
            address: node.address.clone(),
            last_reply: Mutex::new(Instant::now()),
            has_hung: CancellationToken::new(),
            was_reported_as_slow: AtomicBool::new(false),
            notices,
        });
        let client = NacosClient::with(&node.address, Arc::new(node.access.anonymous()));
        let probes = tokio::spawn(probe_until_silent(client, Arc::clone(&state)));
        Self { state, _probes: AbortOnDropHandle::new(probes) }
    }

    /// Notes that the node has completed a request.
    pub(super) fn note_reply(&self) {
        *self.state.last_reply.lock() = Instant::now();
    }

    /// Why the node counts as hanging, if it does.
    pub(super) fn hang(&self) -> Option<String> {
        self.state.has_hung.is_cancelled().then(|| self.state.hang())
    }

    /// Waits for as long as the node works, and returns why it counts as hanging. The caller runs this concurrently with a request.
    pub(super) async fn until_hang(&self) -> String {
        let state = &self.state;
        while state.has_hung.run_until_cancelled(sleep(SLOW_AFTER)).await.is_some() {
            let is_slow = state.last_reply.lock().elapsed() >= SLOW_AFTER;
            if is_slow && !state.was_reported_as_slow.swap(true, Relaxed) {
                let address = &state.address;
                let seconds = SLOW_AFTER.as_secs();
                state.notify(format!(
                    "{address} responds to probes, but has completed no request for {seconds} s. Waiting for it."
                ));
            }
        }
        state.hang()
    }
}

impl State {
    fn hang(&self) -> String {
        format!("{} hangs: it has not responded for {} s", self.address, SILENCE_MAX.as_secs())
    }

    fn notify(&self, notice: String) {
        // The result names the node too, so a notice may be dropped when the channel is full or closed.
        let _ = self.notices.try_send(notice);
    }
}

async fn probe_until_silent(client: NacosClient, state: Arc<State>) {
    let Ok(probe) = Call::get(client.context(), LIVENESS, &[]).map(Call::with_any_status) else { return };
    let mut last_response = Instant::now();
    loop {
        sleep_until(last_response + PROBE_AFTER).await;
        last_response = last_response.max(*state.last_reply.lock());
        let silence = last_response.elapsed();
        if silence >= SILENCE_MAX {
            state.notify(format!("{}. It is excluded from the comparison.", state.hang()));
            state.has_hung.cancel();
            return;
        }
        if silence < PROBE_AFTER {
            continue;
        }
        match client.send_within(&probe, SILENCE_MAX - silence).await {
            Ok(_) => last_response = Instant::now(),
            // A connection may fail at once, so the next probe must wait.
            Err(_) => sleep(PROBE_AFTER.min(SILENCE_MAX.saturating_sub(last_response.elapsed()))).await,
        }
    }
}
