//! Asks a client of configurations for its own view of them (`ClientConfigMetricRequest`).

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tandem_config::key::ConfigKey;
use tokio::sync::oneshot;

use super::Client;
use crate::outbox::PushSubject;

const REQUEST: &str = "ClientConfigMetricRequest";
pub(super) const RESPONSE: &str = "ClientConfigMetricResponse";
/// The official time for the response.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The requests that wait for their response, by number.
pub(super) type PendingMetricsRequests = Vec<(u64, oneshot::Sender<Map<String, Value>>)>;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MetricsRequest<'a> {
    metrics_keys: Vec<MetricsKey<'a>>,
    module: &'a str,
}

#[derive(Serialize)]
struct MetricsKey<'a> {
    r#type: &'a str,
    key: &'a str,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MetricsResponse {
    request_id: String,
    metrics: Map<String, Value>,
}

impl Client {
    /// The client's report about these configurations. `None` if it does not respond in time.
    pub(crate) async fn metrics(&self, keys: &[ConfigKey]) -> Option<Map<String, Value>> {
        let metrics_keys = keys
            .iter()
            .flat_map(|key| ["cacheData", "snapshotData"].map(|r#type| MetricsKey { r#type, key: key.as_str() }));
        let (request, (sender, response)) =
            (MetricsRequest { metrics_keys: metrics_keys.collect(), module: "config" }, oneshot::channel());
        {
            let awaited = &mut self.state.lock().awaited_metrics;
            awaited.retain(|(_, sender)| !sender.is_closed());
            awaited.push((self.outbox.request(PushSubject::Connection(REQUEST), REQUEST, &request), sender));
        }
        tokio::time::timeout(TIMEOUT, response).await.ok()?.ok()
    }

    pub(super) fn handle_metrics_response(&self, json: &[u8]) {
        let Ok(MetricsResponse { request_id, metrics }) = serde_json::from_slice(json) else { return };
        let awaited = &mut self.state.lock().awaited_metrics;
        if let Some(at) = awaited.iter().position(|(number, _)| request_id.parse() == Ok(*number)) {
            // The operator may have given up.
            let _ = awaited.swap_remove(at).1.send(metrics);
        }
    }
}
