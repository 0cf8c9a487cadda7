//! Clients as Nacos 2.x counts them (compat/spec/http-v2-v3.md §6): a gRPC connection, or an address that registers or
//! subscribes by HTTP. They are derived from the instances of all members and from the subscribers of this node.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use indexmap::IndexMap;
use serde_json::{Value, json};
use tandem_auth::resource::Action::Read;
use tandem_common::clock::now_ms;
use tandem_java as java;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Instance, InstanceKey, Service, ServiceId};
use tandem_naming::push::subscribers::Subscriber;
use tandem_node::connections::Connection;

use crate::failure::{NOT_FOUND, Outcome};
use crate::render::{Api, Data};
use crate::services::{NamingCall, NamingServices};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Kind {
    #[default]
    Connection,
    Ephemeral,
    Persistent,
}

#[derive(Debug, Default)]
pub(crate) struct Client {
    pub(crate) kind: Kind,
    /// `None` for a connection to another member.
    pub(crate) connection: Option<Connection>,
    pub(crate) published: Vec<(ServiceId, InstanceKey)>,
    pub(crate) subscribed: Vec<Arc<Subscriber>>,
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
pub(crate) fn census(services: NamingServices<'_>, among: &[Arc<Service>]) -> IndexMap<String, Client> {
    let (mut clients, mut by_peer) = (IndexMap::<String, Client>::new(), HashMap::new());
    for connection in services.connections() {
        by_peer.insert(connection.peer, connection.id.clone());
        let (id, last_heard_ms) = (connection.id.clone(), connection.last_heard_ms);
        clients.insert(id, Client { connection: Some(connection), last_heard_ms, ..Client::default() });
    }
    for service in among {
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
    services.subscribers().forget_silent(now_ms(), services.switches().default_push_cache_millis);
    for subscriber in services.subscribers().all() {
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

pub(crate) async fn list(call: NamingCall<'_>) -> Outcome<Data<Vec<String>>> {
    Ok(Data(census(call.services, &call.naming().read().services()).into_keys().collect()))
}

fn asked(call: NamingCall<'_>) -> Outcome<(&str, Client)> {
    let id = call.argument("clientId", "String")?;
    let client = census(call.services, &call.naming().read().services()).swap_remove(id);
    Ok((id, client.ok_or_else(|| NOT_FOUND.with_status(404, format!("clientId [ {id} ] not exist")))?))
}

pub(crate) async fn detail(call: NamingCall<'_>) -> Outcome<Data<Value>> {
    let (id, Client { kind, connection, last_heard_ms, .. }) = asked(call)?;
    let client_type = if kind == Kind::Connection { "connection" } else { "ipPort" };
    let mut shown = json!({
        "clientId": id, "ephemeral": kind != Kind::Persistent, "lastUpdatedTime": last_heard_ms, "clientType": client_type,
    });
    let port = |port: u16| if call.api == Api::V2 { json!(port.to_string()) } else { json!(port) };
    let more = match (connection, id.split('#').next().and_then(|address| address.rsplit_once(':'))) {
        (Some(it), _) => json!({
            "connectType": "GRPC", "appName": it.app, "version": it.version, "clientIp": it.address,
            "clientPort": port(it.peer.port()),
        }),
        (None, Some((ip, port))) if call.api == Api::V2 && kind != Kind::Connection => {
            json!({"clientIp": ip, "clientPort": port})
        }
        (None, _) if call.api == Api::V2 => json!({}),
        (None, _) => json!({"connectType": null, "appName": null, "version": null, "clientIp": null, "clientPort": 0}),
    };
    if let (Value::Object(shown), Value::Object(more)) = (&mut shown, more) {
        shown.extend(more);
    }
    Ok(Data(shown))
}

/// A service with one thing that a client does there.
fn in_service(
    call: NamingCall<'_>,
    id: &ServiceId,
    published: Option<&InstanceKey>,
    subscribed: Option<&Subscriber>,
) -> Value {
    let (namespace, group, name) = (&id.namespace, group_of(&id.name), name_of(&id.name));
    if call.api != Api::V2 {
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

pub(crate) async fn published(call: NamingCall<'_>) -> Outcome<Data<Vec<Value>>> {
    Ok(Data(asked(call)?.1.published.iter().map(|(id, key)| in_service(call, id, Some(key), None)).collect()))
}

pub(crate) async fn subscribed(call: NamingCall<'_>) -> Outcome<Data<Vec<Value>>> {
    Ok(Data(asked(call)?.1.subscribed.iter().map(|it| in_service(call, &it.service, None, Some(it))).collect()))
}

/// A test for the address in the parameters `ip` and `port`. Without them, v2 finds nothing and v3 everything.
fn address_filter(call: NamingCall<'_>) -> Outcome<impl Fn(&str, i32) -> bool> {
    let (ip, port) = (call.given("ip"), call.number::<i32>("port")?);
    Ok(move |other_ip: &str, other_port| match call.api == Api::V2 {
        true => (ip, port) == (Some(other_ip), Some(other_port)),
        false => ip.is_none_or(|ip| ip == other_ip) && port.is_none_or(|port| port == other_port),
    })
}

pub(crate) async fn publishers(call: NamingCall<'_>) -> Outcome<Data<Vec<Value>>> {
    let (service, is_meant) = (call.naming().read().get(&call.service_argument(Read)?), address_filter(call)?);
    let mut shown = Vec::new();
    for (id, client) in census(call.services, service.as_slice()) {
        let keys = client.published.iter().map(|(_, key)| key).filter(|key| is_meant(&key.ip, key.port));
        shown.extend(keys.map(|key| match call.api == Api::V2 {
            true => json!({"ip": key.ip, "port": key.port, "cluster": key.cluster, "clientId": id}),
            false => publisher(Some(&id), key),
        }));
    }
    Ok(Data(shown))
}

pub(crate) async fn subscribers(call: NamingCall<'_>) -> Outcome<Data<Vec<Value>>> {
    let (service, is_meant) = (call.service_argument(Read)?, address_filter(call)?);
    let mut shown = Vec::new();
    for (id, client) in census(call.services, &[]) {
        for found in client.subscribed.iter().filter(|it| it.service == service) {
            let (ip, port) = (java::host_address(found.address.ip()), found.address.port());
            if is_meant(&ip, port.into()) {
                let of_v2 = || json!({"clientId": id, "ip": ip, "port": port});
                shown.push(if call.api == Api::V2 { of_v2() } else { subscriber(Some(&id), found) });
            }
        }
    }
    Ok(Data(shown))
}

/// Nacos has an owner for each client, and Tandem for each service. This is the owner of the first service with the address.
pub(crate) async fn owner(call: NamingCall<'_>) -> Outcome<Data<Value>> {
    let id = format!("{}:{}#true", call.text_argument("ip")?, call.text_argument("port")?);
    let client = census(call.services, &call.naming().read().services()).swap_remove(&id).unwrap_or_default();
    let owner = client.published.first().and_then(|(service, _)| call.services.members().owner(&service.name));
    Ok(Data(json!({"responsibleServer": owner.unwrap_or_else(|| call.services.settings().address())})))
}
