//! Asks a client which content it has cached for some configurations (`ClientConfigMetricRequest`). Operators use that to debug a
//! client that seems to miss a change.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tandem_config::key::ConfigKey;
use tokio::sync::oneshot;

use super::Client;
use crate::outbox::PushSubject;

const REQUEST: &str = "ClientConfigMetricRequest";
pub(super) const RESPONSE: &str = "ClientConfigMetricResponse";
/// How long the node waits for the response, as in Nacos.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The requests that wait for their response: the request id, and the channel for the metrics.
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
    /// Returns the client's report about these configurations, or `None` if it does not respond in time.
    pub(crate) async fn request_metrics(&self, keys: &[ConfigKey]) -> Option<Map<String, Value>> {
        let mut metrics_keys = Vec::new();
        for key in keys {
            metrics_keys.push(MetricsKey { r#type: "cacheData", key: key.as_str() });
            metrics_keys.push(MetricsKey { r#type: "snapshotData", key: key.as_str() });
        }
        let request = MetricsRequest { metrics_keys, module: "config" };
        let (sender, response) = oneshot::channel();
        {
            // The request is sent under the lock, so that its response cannot arrive before it is listed as pending.
            let pending = &mut self.state.lock().pending_metrics;
            pending.retain(|(_, sender)| !sender.is_closed());
            let request_id = self.outbox.push(PushSubject::Connection(REQUEST), REQUEST, &request);
            pending.push((request_id, sender));
        }
        tokio::time::timeout(TIMEOUT, response).await.ok()?.ok()
    }

    pub(super) fn handle_metrics_response(&self, json: &[u8]) {
        let Ok(response) = serde_json::from_slice::<MetricsResponse>(json) else { return };
        let Ok(request_id) = response.request_id.parse::<u64>() else { return };
        let pending = &mut self.state.lock().pending_metrics;
        if let Some(index) = pending.iter().position(|(id, _)| *id == request_id) {
            let (_, sender) = pending.swap_remove(index);
            // The operator may have given up.
            let _ = sender.send(response.metrics);
        }
    }
}
