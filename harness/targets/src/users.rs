//! Tells whether somebody uses a running cluster. Ask before the harness connects by gRPC, or it finds itself.

use anyhow::Result;

use super::access::AccessOptions;
use super::inventory::{Forbidden, Inventory, Search};
use super::{Node, TargetSpec, remote};

/// Requests per second that a cluster in use gets from the harness.
pub const GENTLE_RATE: u32 = 200;

/// What shows that a target is in use, as a sentence. `None` for an unused one, and for one that the harness starts.
///
/// # Errors
/// When a node does not answer.
pub async fn sign_of_use(target: &TargetSpec, options: &AccessOptions) -> Result<Option<String>> {
    let Some(urls) = target.urls() else { return Ok(None) };
    for node in remote::reach(urls, options).await? {
        if let Some(sign) = sign_at(node).await? {
            return Ok(Some(format!("{target} {sign}")));
        }
    }
    Ok(None)
}

async fn sign_at(node: Node) -> Result<Option<&'static str>> {
    let mut look = Look { inventory: &Inventory::connect(node).await, was_forbidden: false };
    let inventory = look.inventory;
    let metrics_path = inventory.path("/v1/ns/operator/metrics", "/v3/admin/ns/ops/metrics");
    let metrics = look.at(inventory.find(metrics_path, &[("onlyStatus", "false")]).await)?;
    if metrics["instanceCount"].as_u64() > Some(0) {
        return Ok(Some("has registered instances"));
    }
    if !look.at(inventory.client_connections().await)?.is_empty() {
        return Ok(Some("has connected clients"));
    }
    let namespaces = look.at(inventory.namespace_ids().await)?;
    let searches = namespaces.iter().map(|id| Search::Namespace(id));
    for search in searches.chain([Search::Namespace(""), Search::EVERYWHERE]) {
        if look.at(inventory.config_count(search).await)? > 0 {
            return Ok(Some("has configurations"));
        }
    }
    Ok(look.was_forbidden.then_some("may be in use (this user is not allowed to check)"))
}

/// Reads that may find nothing, and whether that was for lack of rights.
struct Look<'a> {
    inventory: &'a Inventory,
    was_forbidden: bool,
}

impl Look<'_> {
    fn at<T: Default>(&mut self, read: Result<T>) -> Result<T> {
        self.was_forbidden |= read.as_ref().is_err_and(|error| error.is::<Forbidden>());
        self.inventory.or_nothing(read)
    }
}
