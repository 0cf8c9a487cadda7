//! `GET /v1/core/ops/status`, `/clients` and `/tandem/identity`: the state of a node, for the commands of `tandem-server`.
//! Official nodes have no such endpoints.

use std::collections::BTreeSet;

use tandem_cluster::member::Member;
use tandem_common::tasks;
use tandem_config::releases::md5;
use tandem_node::Node;
use tandem_node::command_api::{Client, Identity, ListedMember, Report};
use tandem_node::home::{self, last_start};
use tandem_persistent::member::RaftHost;

use crate::failure::Outcome;
use crate::render::Data;
use crate::services::NodeCall;

pub(crate) async fn identity(call: NodeCall<'_>) -> Outcome<Data<Identity>> {
    let data_id = home::cluster_id(&call.services.settings.home).map(|id| md5(id.as_bytes()));
    Ok(Data(Identity { run_id: last_start::run_id().to_owned(), data_id }))
}

pub(crate) async fn status(call: NodeCall<'_>) -> Outcome<Data<Report>> {
    let node = call.services;
    let listed = |member: Member| ListedMember {
        is_tandem: member.address == node.members.self_address() || member.is_tandem(),
        responds_as: member.responds_as().map(|version| version.to_string()),
        state: member.state,
        address: member.address,
    };
    let has_password = match node.auth() {
        Ok(auth) if !node.lacks_database() => auth.is_set_up().await.unwrap_or_default(),
        _ => false,
    };
    Ok(Data(Report {
        address: node.settings.address(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
        responds_as: node.compat().version().to_string(),
        is_ready: node.is_ready(),
        authentication: node.login_scope().to_owned(),
        has_password,
        storage: node.settings.storage.kind().to_owned(),
        leader: node.raft().and_then(RaftHost::leader),
        members: node.members.all().into_iter().map(listed).collect(),
        alarms: node.alarms().into_iter().map(|(alarm, why)| (alarm.name().to_owned(), why)).collect(),
    }))
}

pub(crate) async fn clients(call: NodeCall<'_>) -> Outcome<Data<BTreeSet<Client>>> {
    Ok(Data(tasks::wait(|| all_clients(call.services))))
}

fn all_clients(node: &Node) -> BTreeSet<Client> {
    let by_http = |address: String, deed: &str| Client { address, about: format!("{deed} by HTTP"), user: None };
    let mut clients = BTreeSet::new();
    for (connection, user) in node.connections.get().iter().flat_map(|connections| connections.logins()) {
        let about = format!("{} ({})", connection.app, connection.version);
        clients.insert(Client { address: connection.peer.ip().to_canonical().to_string(), about, user });
    }
    for service in node.naming.read().services() {
        let state = service.read();
        let beating = state.all().filter(|instance| instance.ephemeral && instance.connection().is_none());
        clients.extend(beating.map(|instance| by_http(instance.ip.to_string(), "sends heartbeats")));
    }
    let subscribers = node.subscribers.all().into_iter().filter(|subscriber| subscriber.connection.is_none());
    clients.extend(subscribers.map(|it| by_http(it.address.ip().to_canonical().to_string(), "subscribes")));
    let listeners = node.configs.get().into_iter().flat_map(|configs| configs.polls.http_clients());
    clients.extend(listeners.map(|address| by_http(address, "waits for configurations")));
    clients
}
