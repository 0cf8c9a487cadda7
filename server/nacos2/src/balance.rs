//! The calls by which members spread gRPC clients evenly (compat/spec/members-2.md §1).

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::link::CALL_MAX;
use crate::port::Rejection;
use crate::{MemberProtocol, Membership};

pub(crate) const LOAD_REQUEST: &str = "ServerLoaderInfoRequest";
pub(crate) const RELOAD_REQUEST: &str = "ServerReloadRequest";

/// The load of a member. All its figures are texts.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LoadMetrics {
    /// Its gRPC clients.
    pub sdk_con_count: String,
    /// All its connections.
    pub con_count: String,
    /// The load average of its host.
    pub load: String,
    /// The share of that host's CPU in use.
    pub cpu: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LoadResponse {
    loader_metrics: LoadMetrics,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reload {
    reload_count: usize,
    reload_server: Option<String>,
}

/// The gRPC clients of this node.
pub trait Balancer: Send + Sync {
    /// The load of this node.
    fn metrics(&self) -> LoadMetrics;
    /// Asks all clients but `count` to move, to this HTTP address if one is given.
    fn shed(&self, count: usize, to: Option<&str>);
}

impl Membership {
    /// Answers the calls of members from now on. Only the first call counts.
    pub fn balance_by(&self, balancer: Box<dyn Balancer>) {
        self.protocol.balancer.get_or_init(|| balancer);
    }

    /// The load of another member, if it responds.
    pub async fn load_of(&self, member: &str) -> Option<LoadMetrics> {
        let response = self.protocol.links.call::<LoadResponse>(member, LOAD_REQUEST, &json!({}), CALL_MAX).await;
        response.ok().map(|it| it.loader_metrics)
    }

    /// Has another member send its clients above `count` to a member. An official one sends a tenth of its clients at most.
    ///
    /// # Errors
    /// If it does not respond.
    pub async fn shed_at(&self, member: &str, count: usize, to: &str) -> anyhow::Result<()> {
        let reload = Reload { reload_count: count, reload_server: Some(to.to_owned()) };
        Ok(self.protocol.links.call::<IgnoredAny>(member, RELOAD_REQUEST, &reload, CALL_MAX).await.map(drop)?)
    }
}

impl MemberProtocol {
    pub(crate) fn receive_balance(&self, kind: &str, json: &[u8]) -> Result<Value, Rejection> {
        let balancer =
            self.balancer.get().ok_or_else(|| Rejection(500, "this node serves no gRPC clients".to_owned()))?;
        if kind == LOAD_REQUEST {
            return Ok(json!(LoadResponse { loader_metrics: balancer.metrics() }));
        }
        let Reload { reload_count, reload_server } = serde_json::from_slice(json)?;
        balancer.shed(reload_count, reload_server.as_deref());
        Ok(json!({}))
    }
}
