//! `ServerLoaderController`: shows the connections of gRPC clients, and asks clients to move to other nodes.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tandem_cluster::conf_syntax::{self, Entry};
use tandem_common::peers::client::encode;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_nacos2::balance::LoadMetrics;
use tandem_node::{Node, host_load};

use crate::failure::{Outcome, PARAMETER_INVALID, SERVER_ERROR};
use crate::render::{Api, Bare, Data, Dialect, Render};
use crate::services::NodeCall;

/// The load of one member, for the others.
pub(crate) const OWN_LOAD: &str = "/v2/core/loader/tandem";
pub(crate) const RELOAD: &str = "/v2/core/loader/reloadCurrent";
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);
/// How far the connections of a member may differ from the average, as a share of it.
const FACTOR: f64 = 0.1;

/// Connections or their counts. In `/v2`, this controller has no envelope.
pub(crate) struct Figures(Value);

impl Render for Figures {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::V2 { Bare(self.0).render(dialect) } else { Data(self.0).render(dialect) }
    }
}

/// Clients were asked to move. `/v2` says so with this text.
pub(crate) struct Moved(&'static str);

impl Render for Moved {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::V2 { Ok(Response::text(self.0)) } else { Data(()).render(dialect) }
    }
}

pub(crate) async fn current(call: NodeCall<'_>) -> Outcome<Figures> {
    let connections = call.services.connected().into_iter().map(|it| {
        let meta = json!({
            "connectType": "GRPC", "clientIp": it.address, "remoteIp": java::host_address(it.peer.ip()),
            "remotePort": it.peer.port(), "localPort": u32::from(call.services.settings.port) + 1000, "version": it.version,
            "connectionId": it.id, "lastActiveTime": it.last_heard_ms, "appName": it.app,
            "labels": {"source": "sdk", "AppName": it.app},
        });
        (it.id, json!({"traced": false, "metaInfo": meta, "connected": true}))
    });
    Ok(Figures(connections.collect()))
}

fn redirection(call: NodeCall<'_>) -> Outcome<Option<Entry>> {
    let entry = call.given("redirectAddress").map(conf_syntax::parse_entry).transpose();
    entry.map_err(|error| PARAMETER_INVALID.because(format!("Param 'redirectAddress' is illegal: {error}")))
}

pub(crate) async fn reload_current(call: NodeCall<'_>) -> Outcome<Moved> {
    // Nacos takes a negative count for no limit.
    let count = usize::try_from(call.required_number::<i32>("count", "Integer")?).unwrap_or(usize::MAX);
    call.services.shed_connections(count, redirection(call)?.as_ref());
    Ok(Moved("success"))
}

pub(crate) async fn reload_client(call: NodeCall<'_>) -> Outcome<Moved> {
    call.services.reset_connection(call.argument("connectionId", "String")?, redirection(call)?.as_ref());
    Ok(Moved("success"))
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Load {
    address: String,
    sdk_con_count: usize,
    con_count: usize,
    load: String,
    cpu: String,
}

fn load_of(node: &Node) -> Load {
    let (count, load, cpu) = (node.connected().len(), host_load::load().to_string(), host_load::cpu().to_string());
    Load { address: node.settings.address(), sdk_con_count: count, con_count: count, load, cpu }
}

pub(crate) async fn own(call: NodeCall<'_>) -> Outcome<Bare<Load>> {
    Ok(Bare(load_of(call.services)))
}

/// The members that respond, the one with the fewest connections first, and their average.
async fn loads(node: &Node) -> (Vec<Load>, usize) {
    let ask = async |address: String| {
        if let Some(membership) = node.replication.balancing().filter(|_| !node.members.is_tandem(&address)) {
            let LoadMetrics { sdk_con_count, con_count, load, cpu, .. } = membership.load_of(&address).await?;
            return Some(Load {
                address,
                sdk_con_count: sdk_con_count.parse().ok()?,
                con_count: con_count.parse().ok()?,
                load,
                cpu,
            });
        }
        let body = node.distro.client().get(&address, OWN_LOAD, MEMBER_TIMEOUT).await.ok()?;
        serde_json::from_slice(&body).ok().map(|load| Load { address, ..load })
    };
    let others = join_all(node.members.peers().into_iter().map(|member| ask(member.address))).await;
    let mut all: Vec<_> = others.into_iter().flatten().chain([load_of(node)]).collect();
    all.sort_by_key(|load| load.sdk_con_count);
    let average = all.iter().map(|load| load.sdk_con_count).sum::<usize>() / all.len();
    (all, average)
}

pub(crate) async fn cluster(call: NodeCall<'_>) -> Outcome<Figures> {
    let ((all, average), members) = (loads(call.services).await, call.services.members.all().len());
    let counts = || all.iter().map(|load| load.sdk_con_count);
    let of_v2 = |it: &Load| {
        let (count, all) = (it.sdk_con_count.to_string(), it.con_count.to_string());
        json!({"address": it.address, "metric": {"sdkConCount": count, "conCount": all, "load": it.load, "cpu": it.cpu}})
    };
    let threshold = average as f64 * (1.0 + FACTOR);
    let (detail, threshold) = match call.api == Api::V2 {
        true => (all.iter().map(of_v2).collect(), json!(threshold)),
        false => (json!(all), json!(threshold.to_string())),
    };
    let shown = json!({
        "detail": detail, "memberCount": members, "metricsCount": all.len(), "completed": all.len() == members,
        "max": counts().max(), "min": counts().min(), "avg": average, "threshold": threshold, "total": counts().sum::<usize>(),
    });
    Ok(Figures(shown))
}

/// Pairs members far above the average with those far below it. Each of the former sends its excess to its partner.
pub(crate) async fn balance(call: NodeCall<'_>) -> Outcome<Moved> {
    let factor = call.given("loaderFactor").map(java::parse_double).transpose();
    let factor = factor.map_err(|error| PARAMETER_INVALID.because(error))?.unwrap_or(FACTOR).max(0.0);
    let (node, (all, average)) = (call.services, loads(call.services).await);
    let [least, most] = [1.0 - factor, 1.0 + factor].map(|share| (average as f64 * share) as usize);
    let full = all.iter().rev().filter(|load| load.sdk_con_count > most);
    for (from, to) in full.zip(all.iter().filter(|load| load.sdk_con_count < least)) {
        if from.address == node.settings.address() {
            node.shed_connections(most, conf_syntax::parse_entry(&to.address).ok().as_ref());
            continue;
        }
        let failed =
            |error: String| SERVER_ERROR.with_status(500, format!("the member {} failed: {error}", from.address));
        if let Some(membership) = node.replication.balancing().filter(|_| !node.members.is_tandem(&from.address)) {
            membership.shed_at(&from.address, most, &to.address).await.map_err(|error| failed(error.to_string()))?;
            continue;
        }
        let path = format!("{RELOAD}?count={most}&redirectAddress={}", encode(&to.address));
        node.distro
            .client()
            .get(&from.address, &path, MEMBER_TIMEOUT)
            .await
            .map_err(|error| failed(error.to_string()))?;
    }
    Ok(Moved("Ok"))
}
