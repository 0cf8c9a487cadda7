//! Tells whether somebody uses a running cluster. Ask before the harness connects by gRPC, or it finds itself.

use anyhow::Result;
use serde_json::Value;

use super::access::AccessOptions;
use super::guest::Guest;
use super::{Node, TargetSpec, remote};

/// Requests per second that a cluster in use gets from the harness.
pub(crate) const GENTLE_RATE: u32 = 200;

const METRICS: [&str; 2] = ["/v1/ns/operator/metrics", "/v3/admin/ns/ops/metrics"];
const CONNECTIONS: [&str; 2] = ["/v2/core/loader/current", "/v3/admin/core/loader/current"];

/// What shows that a target is in use, as a sentence. `None` for an unused one, and for one that the harness starts.
///
/// # Errors
/// When a node does not answer.
pub(crate) async fn sign_of_use(target: &TargetSpec, options: &AccessOptions) -> Result<Option<String>> {
    let Some(urls) = target.urls() else { return Ok(None) };
    for node in remote::reach(urls, options).await? {
        if let Some(sign) = sign_at(&node).await? {
            return Ok(Some(format!("{target} {sign}")));
        }
    }
    Ok(None)
}

async fn sign_at(node: &Node) -> Result<Option<&'static str>> {
    let guest = Guest::at(node);
    let (metrics_status, metrics) = guest.read(METRICS, &[("onlyStatus", "false")]).await?;
    if metrics["instanceCount"].as_u64() > Some(0) {
        return Ok(Some("holds instances"));
    }
    let (connections_status, connections) = guest.read(CONNECTIONS, &[]).await?;
    if connections.as_object().is_some_and(|all| all.values().any(is_of_a_client)) {
        return Ok(Some("has connected clients"));
    }
    let mut statuses = vec![metrics_status, connections_status];
    // In a search of Nacos, `*` matches every namespace.
    for namespace in guest.namespaces().await?.iter().map(String::as_str).chain(["*"]) {
        let (status, count) = guest.count_configs(namespace).await?;
        if count > 0 {
            return Ok(Some("holds configurations"));
        }
        statuses.push(status);
    }
    Ok(statuses.contains(&403).then_some("does not show this user whether it is in use"))
}

/// Members connect to each other, too.
fn is_of_a_client(connection: &Value) -> bool {
    connection["metaInfo"]["labels"]["source"] == "sdk"
}
