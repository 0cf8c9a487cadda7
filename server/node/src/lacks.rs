//! Tells the operator what clients ask for and this node lacks. Many clients hide such a refusal from their application.

use std::collections::HashSet;

use parking_lot::Mutex;
use tandem_common::limits::truncated;
use tandem_common::telemetry::logs::printable;
use tracing::warn;

/// Maximum number of warnings of one protocol, and bytes of each text in them. Clients can invent any number of requests.
const WARNINGS_MAX: usize = 200;
const TEXT_BYTES_MAX: usize = 200;

/// The refusals of one protocol that were logged.
#[derive(Debug, Default)]
pub struct Lacks(Mutex<HashSet<[String; 2]>>);

impl Lacks {
    /// Logs a request, once for each version of a client.
    pub fn note(&self, request: &str, client_version: &str) {
        let [request, client] = [request, client_version].map(|text| printable(truncated(text, TEXT_BYTES_MAX)));
        let mut logged = self.0.lock();
        if logged.len() < WARNINGS_MAX && logged.insert([request.to_string(), client.to_string()]) {
            warn!(%request, %client, "a client requested a feature that this node does not support");
        }
    }
}
