//! Clients as Nacos 2.x counts them (compat/spec/http-v2-v3.md §6): a gRPC connection, or an address that registers or
//! subscribes by HTTP. They are derived from the instances of all members and from the subscribers of this node.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;

use indexmap::IndexMap;
use serde_json::{Value, json};
use tandem_common::clock::now_ms;
use tandem_database::page::Page;
use tandem_java as java;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Instance, InstanceKey, Service, ServiceId};
use tandem_naming::push::subscribers::Subscriber;
use tandem_node::Node;
use tandem_node::connections::Connection;

use super::ADMIN;
use super::call::Call;
use super::envelope::{Failure, NOT_FOUND, Outcome, ok};
use crate::guard::Resource;
use crate::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    macro_rules! both {
        ($($path:literal => $handler:ident, $resource:expr;)*) => {
            vec![$(
                route!(V2 "GET" concat!("/v2/ns/client", $path) => $handler).reads($resource).reading_all(),
                route!(V3 "GET" concat!("/v3/admin/ns/client", $path) => $handler).reads($resource).reading_all(),
            )*]
        };
    }
    let mut routes = both! {
        "/list" => list, ADMIN;
        "" => detail, ADMIN;
        "/publish/list" => published, ADMIN;
        "/subscribe/list" => subscribed, ADMIN;
        "/service/publisher/list" => publishers, Resource::NamedService;
        "/service/subscriber/list" => subscribers, Resource::NamedService;
    };
    routes.extend([
        route!(V3 "GET" "/v3/admin/ns/client/distro" => responsible).reads(ADMIN).reading_all(),
        route!(V3 "GET" "/v3/admin/ns/service/subscribers" => of_all_members)
            .reads(Resource::NamedService)
            .reading_all(),
    ]);
    routes
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum Kind {
    #[default]
    Connection,
    Ephemeral,
    Persistent,
}

#[derive(Debug, Default)]
pub(super) struct Client {
    pub(super) kind: Kind,
    /// `None` for a connection to another member.
    pub(super) connection: Option<Connection>,
    pub(super) published: Vec<(ServiceId, InstanceKey)>,
    pub(super) subscribed: Vec<Arc<Subscriber>>,
    last_heard_ms: i64,
}

fn id_of(instance: &Instance) -> (Kind, String) {
    match instance.connection() {
        Some(connection) => (Kind::Connection, connection.to_string()),
        None if instance.ephemeral => (Kind::Ephemeral, format!("{}:{}#true", instance.ip, instance.port)),
        None => (Kind::Persistent, format!("{}:{}#false", instance.ip, instance.port)),
    }
}

fn address_text(address: SocketAddr) -> String {
    format!("{}:{}", java::host_address(address.ip()), address.port())
}

/// All clients by their ids, with what they publish in these services.
pub(super) fn census(node: &Node, services: &[Arc<Service>]) -> IndexMap<String, Client> {
    let (mut clients, mut by_peer) = (IndexMap::<String, Client>::new(), HashMap::new());
    for connection in node.connected() {
        by_peer.insert(connection.peer, connection.id.clone());
        let (id, last_heard_ms) = (connection.id.clone(), connection.last_heard_ms);
        clients.insert(id, Client { connection: Some(connection), last_heard_ms, ..Client::default() });
    }
    for service in services {
        for record in service.read().all() {
            for (kind, id) in record.registrations().map(id_of) {
                let client = clients.entry(id).or_insert_with(|| Client { kind, ..Client::default() });
                client.published.push((service.id().clone(), record.key()));
                // Only its own node knows when a connection last spoke.
                let is_elsewhere = record.connection().is_some() && client.connection.is_none();
                client.last_heard_ms = client.last_heard_ms.max(if is_elsewhere { now_ms() } else { record.last_beat });
            }
        }
    }
    node.subscribers.forget_silent(now_ms(), node.switches.get().default_push_cache_millis);
    for subscriber in node.subscribers.all() {
        let (id, last_heard_ms) = match by_peer.get(&subscriber.address).filter(|_| subscriber.connection.is_some()) {
            Some(id) => (id.clone(), 0),
            None => (format!("{}#true", address_text(subscriber.address)), subscriber.last_asked.min(now_ms())),
        };
        let client = clients.entry(id).or_insert_with(|| Client { kind: Kind::Ephemeral, ..Client::default() });
        client.last_heard_ms = client.last_heard_ms.max(last_heard_ms);
        client.subscribed.push(subscriber);
    }
    clients.sort_by(|one_id, one, other_id, other| (one.kind, one_id).cmp(&(other.kind, other_id)));
    clients
}

async fn list(call: Call<'_>) -> Outcome {
    ok(census(call.node, &call.node.naming.read().services()).keys().collect::<Vec<_>>())
}

fn asked(call: Call<'_>) -> Result<(&str, Client), Failure> {
    let id = call.argument("clientId", "String")?;
    let client = census(call.node, &call.node.naming.read().services()).swap_remove(id);
    Ok((id, client.ok_or_else(|| NOT_FOUND.with_status(404, format!("clientId [ {id} ] not exist")))?))
}

async fn detail(call: Call<'_>) -> Outcome {
    let (id, Client { kind, connection, last_heard_ms, .. }) = asked(call)?;
    let client_type = if kind == Kind::Connection { "connection" } else { "ipPort" };
    let mut shown = json!({
        "clientId": id, "ephemeral": kind != Kind::Persistent, "lastUpdatedTime": last_heard_ms, "clientType": client_type,
    });
    let port = |port: u16| if call.is_v2() { json!(port.to_string()) } else { json!(port) };
    let more = match (connection, id.split('#').next().and_then(|address| address.rsplit_once(':'))) {
        (Some(it), _) => json!({
            "connectType": "GRPC", "appName": it.app, "version": it.version, "clientIp": it.address,
            "clientPort": port(it.peer.port()),
        }),
        (None, Some((ip, port))) if call.is_v2() && kind != Kind::Connection => {
            json!({"clientIp": ip, "clientPort": port})
        }
        (None, _) if call.is_v2() => json!({}),
        (None, _) => json!({"connectType": null, "appName": null, "version": null, "clientIp": null, "clientPort": 0}),
    };
    if let (Value::Object(shown), Value::Object(more)) = (&mut shown, more) {
        shown.extend(more);
    }
    ok(shown)
}

/// A service with one thing that a client does there.
fn in_service(
    call: Call<'_>,
    id: &ServiceId,
    published: Option<&InstanceKey>,
    subscribed: Option<&Subscriber>,
) -> Value {
    let (namespace, group, name) = (&id.namespace, group_of(&id.name), name_of(&id.name));
    if !call.is_v2() {
        return json!({
            "namespaceId": namespace, "groupName": group, "serviceName": name,
            "publisherInfo": published.map(|key| publisher(None, key)),
            "subscriberInfo": subscribed.map(|it| subscriber(None, it)),
        });
    }
    let mut shown = json!({"namespace": namespace, "group": group, "serviceName": name});
    if let Some(InstanceKey { ip, port, cluster }) = published {
        shown["registeredInstance"] = json!({"ip": ip, "port": port, "cluster": cluster});
    }
    if let Some(Subscriber { app, agent, address, .. }) = subscribed {
        shown["subscriberInfo"] = json!({"app": app, "agent": agent, "addr": address_text(*address)});
    }
    shown
}

fn publisher(client: Option<&str>, InstanceKey { ip, port, cluster }: &InstanceKey) -> Value {
    json!({"clientId": client, "ip": ip, "port": port, "clusterName": cluster})
}

fn subscriber(client: Option<&str>, Subscriber { app, agent, address, .. }: &Subscriber) -> Value {
    json!({"clientId": client, "appName": app, "agent": agent, "address": address_text(*address)})
}

async fn published(call: Call<'_>) -> Outcome {
    ok(asked(call)?.1.published.iter().map(|(id, key)| in_service(call, id, Some(key), None)).collect::<Vec<_>>())
}

async fn subscribed(call: Call<'_>) -> Outcome {
    ok(asked(call)?.1.subscribed.iter().map(|it| in_service(call, &it.service, None, Some(it))).collect::<Vec<_>>())
}

/// A test for the address in the parameters `ip` and `port`. Without them, v2 finds nothing and v3 everything.
fn address_filter(call: Call<'_>) -> Result<impl Fn(&str, i32) -> bool, Failure> {
    let (ip, port) = (call.given("ip"), call.number::<i32>("port")?);
    Ok(move |other_ip: &str, other_port| match call.is_v2() {
        true => (ip, port) == (Some(other_ip), Some(other_port)),
        false => ip.is_none_or(|ip| ip == other_ip) && port.is_none_or(|port| port == other_port),
    })
}

async fn publishers(call: Call<'_>) -> Outcome {
    let (service, is_meant) = (call.node.naming.read().get(&call.asked_service()?), address_filter(call)?);
    let mut shown = Vec::new();
    for (id, client) in census(call.node, service.as_slice()) {
        let keys = client.published.iter().map(|(_, key)| key).filter(|key| is_meant(&key.ip, key.port));
        shown.extend(keys.map(|key| match call.is_v2() {
            true => json!({"ip": key.ip, "port": key.port, "cluster": key.cluster, "clientId": id}),
            false => publisher(Some(&id), key),
        }));
    }
    ok(shown)
}

async fn subscribers(call: Call<'_>) -> Outcome {
    let (service, is_meant) = (call.asked_service()?, address_filter(call)?);
    let mut shown = Vec::new();
    for (id, client) in census(call.node, &[]) {
        for found in client.subscribed.iter().filter(|it| it.service == service) {
            let (ip, port) = (java::host_address(found.address.ip()), found.address.port());
            if is_meant(&ip, port.into()) {
                let of_v2 = || json!({"clientId": id, "ip": ip, "port": port});
                shown.push(if call.is_v2() { of_v2() } else { subscriber(Some(&id), found) });
            }
        }
    }
    ok(shown)
}

/// The subscribers of a service, with `aggregation` also those of the other members.
async fn of_all_members(call: Call<'_>) -> Outcome {
    let (id, (page, size)) = (call.service()?, call.page()?);
    let own = call.node.subscribers.of(&id, now_ms(), call.node.switches.get().default_push_cache_millis);
    let mut all: Vec<_> = own.iter().map(|it| (address_text(it.address), it.agent.clone(), it.app.clone())).collect();
    if call.flag("aggregation")? != Some(false) {
        let others = call.node.distro.remote_subscribers(&id.namespace, &id.name).await.into_iter();
        all.extend(others.filter(|it| *it.service_name == *id.name).map(|it| (it.addr_str, it.agent, it.app)));
    }
    let mut seen = HashSet::new();
    all.retain(|one| seen.insert(one.clone()));
    ok(Page::of(all, page, size).map(|(address, agent, app)| {
        let (ip, port) = address.rsplit_once(':').unwrap_or_default();
        json!({
            "namespaceId": id.namespace, "groupName": group_of(&id.name), "serviceName": name_of(&id.name), "ip": ip,
            "port": port.parse::<u16>().unwrap_or(0), "agent": agent, "appName": app, "address": address,
        })
    }))
}

/// Nacos has an owner for each client, Tandem for each service. This is that of the first service with the address.
pub(super) fn owner_of_client(node: &Node, ip: &str, port: &str) -> Value {
    let client =
        census(node, &node.naming.read().services()).swap_remove(&format!("{ip}:{port}#true")).unwrap_or_default();
    let owner = client.published.first().and_then(|(service, _)| node.members.owner(&service.name));
    json!({"responsibleServer": owner.unwrap_or_else(|| node.settings.address())})
}

async fn responsible(call: Call<'_>) -> Outcome {
    ok(owner_of_client(call.node, call.argument("ip", "String")?, call.argument("port", "String")?))
}
