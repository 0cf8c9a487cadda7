//! Counts of services, instances, clients and pushes (compat/spec/naming-api.md §14, http-v2-v3.md §7).

use serde::Serialize;
use serde_json::{Value, json};
use tandem_common::tasks;
use tandem_http_server::response::Response;
use tandem_node::{Node, host_load};

use crate::failure::Outcome;
use crate::handlers::services::clients::{Kind, census};
use crate::render::{Api, Data, Dialect, Jackson, Render};
use crate::services::NodeCall;

/// The status of the node, with the counts that the API has.
pub(crate) enum Counts {
    None { status: &'static str },
    OfServices(ServiceCounts),
    OfClients(Value),
}

impl Render for Counts {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        match self {
            Counts::None { status } => Data(json!({"status": status})).render(dialect),
            Counts::OfServices(counts) => Jackson(counts).render(dialect),
            Counts::OfClients(counts) => Data(counts).render(dialect),
        }
    }
}

/// Nacos 2.x has added the parameter `onlyStatus`, and counts only when that is false.
pub(crate) async fn counts(call: NodeCall<'_>) -> Outcome<Counts> {
    let node = call.services;
    let parameter = call.params().get("onlyStatus");
    let only_status = match call.api {
        Api::Nacos14 => parameter.is_some_and(|text| text.eq_ignore_ascii_case("true")),
        Api::V1 => parameter != Some("false"),
        _ => call.flag("onlyStatus")? != Some(false),
    };
    if only_status {
        return Ok(Counts::None { status: node.status.current().as_str() });
    }
    if call.api.is_v1() {
        return Ok(Counts::OfServices(count_services(node)));
    }
    let _permit = node.reads_of_all.acquire().await;
    let mut counts = tasks::wait(|| count_clients(node));
    if call.api == Api::V2 {
        for (name, figure) in [("cpu", host_load::cpu()), ("load", host_load::load()), ("mem", host_load::memory())] {
            counts[name] = figure.into();
        }
    }
    Ok(Counts::OfClients(counts))
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceCounts {
    status: &'static str,
    service_count: usize,
    instance_count: usize,
    raft_notify_task_count: usize,
    responsible_service_count: usize,
    responsible_instance_count: usize,
    cpu: f64,
    load: f64,
    mem: f64,
}

fn count_services(node: &Node) -> ServiceCounts {
    let mut counts = ServiceCounts {
        status: node.status.current().as_str(),
        cpu: host_load::cpu(),
        load: host_load::load(),
        mem: host_load::memory(),
        ..ServiceCounts::default()
    };
    for service in node.naming.read().services() {
        let instances = service.read().count();
        counts.service_count += 1;
        counts.instance_count += instances;
        if node.distro.responsible(&service.id().name) {
            counts.responsible_service_count += 1;
            counts.responsible_instance_count += instances;
        }
    }
    counts
}

fn count_clients(node: &Node) -> Value {
    let clients = census(node.into(), &node.naming.read().services());
    let count = |kind| clients.values().filter(|client| client.kind == kind).count();
    let own = clients.values().filter(|client| match client.kind {
        Kind::Connection => client.connection.is_some(),
        _ => client.published.first().is_none_or(|(service, _)| node.naming.owns(&service.name)),
    });
    json!({
        "status": node.status.current().as_str(),
        "serviceCount": node.naming.read().count(),
        "instanceCount": clients.values().map(|client| client.published.len()).sum::<usize>(),
        "subscribeCount": clients.values().map(|client| client.subscribed.len()).sum::<usize>(),
        "clientCount": clients.len(),
        "connectionBasedClientCount": count(Kind::Connection),
        "ephemeralIpPortClientCount": count(Kind::Ephemeral),
        "persistentIpPortClientCount": count(Kind::Persistent),
        "responsibleClientCount": own.count(),
    })
}

#[derive(Serialize)]
pub(crate) struct PushState {
    succeed: usize,
    total: usize,
    ratio: PushRatio,
    /// The details in Nacos 1.4.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<[(); 0]>,
    reset: bool,
    /// The details in later versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<Value>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum PushRatio {
    /// Without any push, it is the integer 0.
    Whole(u8),
    Share(f32),
}

/// How many pushes have succeeded. With `reset`, the count begins again.
pub(crate) async fn pushes(call: NodeCall<'_>) -> Outcome<Jackson<PushState>> {
    let wants_detail = call.params().spring_bool("detail")?;
    let reset = call.params().spring_bool("reset")?;
    let (total, failed) = call.services.pushes.get();
    if reset {
        call.services.pushes.reset();
    }
    let succeed = total.saturating_sub(failed);
    Ok(Jackson(PushState {
        succeed,
        total,
        ratio: if total == 0 { PushRatio::Whole(0) } else { PushRatio::Share(succeed as f32 / total as f32) },
        data: (wants_detail && call.api == Api::Nacos14).then_some([]),
        reset,
        // Official nodes say -1 while they have no times of pushes. Those of this node are in its metrics.
        detail: (wants_detail && call.api == Api::V1).then(|| json!({"avgPushCost": -1, "maxPushCost": -1})),
    }))
}
