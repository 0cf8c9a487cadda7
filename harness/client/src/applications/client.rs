//! One connection of the fleet. Like an SDK, it moves to the next node when a request fails, and sets everything up again there.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Fleet;
use super::application::Application;
use crate::grpc::{Message, Stream};
use crate::{Call, ClientError, Connection, text};

/// The SDKs check a connection that has been idle for this time.
const IDLE: Duration = Duration::from_secs(5);
/// Time limit of a request. That of the SDKs, with their two repetitions.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(9);
/// Pause before the next node is tried.
const RECONNECT: Duration = Duration::from_millis(100);

/// What a connection is for.
pub(super) enum Role {
    /// The instance and the subscriptions of an application.
    Naming(Arc<Application>),
    /// Its listener.
    Config(Arc<Application>),
    /// The instance of the shared or the quiet service with this port, which registers no sooner than at this time.
    Provider(u16, Instant),
}

/// Keeps a connection until dropped.
pub(super) async fn run(fleet: Arc<Fleet>, role: Role) {
    let port = match &role {
        Role::Naming(application) | Role::Config(application) => application.port,
        Role::Provider(port, _) => *port,
    };
    // The last instance registers while the last node is killed, so it begins at the first one.
    let first = if port == fleet.plan.last_port() { 0 } else { usize::from(port) % fleet.addresses.len().max(1) };
    for address in fleet.addresses.iter().cycle().skip(first) {
        let reason = match serve(&fleet, &role, address).await {
            Ok(()) => format!("{address} closed the connection"),
            Err(error) => error.to_string(),
        };
        fleet.present.lock().tally.reconnects.add(reason);
        if let Role::Config(application) = &role {
            application.stop_listening();
        }
        sleep(RECONNECT).await;
    }
}

async fn serve(fleet: &Fleet, role: &Role, address: &str) -> Result<(), ClientError> {
    let turn = fleet.connecting.acquire().await;
    let (connection, stream) = Connection::with_stream(address, &fleet.access).await?;
    drop(turn);
    let config_changed = Notify::new();
    tokio::select! {
        () = read(fleet, role, stream, &config_changed) => Ok(()),
        Err(error) = ask(fleet, role, connection, &config_changed) => Err(error),
    }
}

async fn read(fleet: &Fleet, role: &Role, mut stream: Stream, config_changed: &Notify) {
    while let Some(message) = stream.next().await {
        match (message.kind.as_str(), role) {
            ("NotifySubscriberRequest", Role::Naming(application)) => application.take_list(fleet, &message.json),
            ("ConfigChangeNotifyRequest", _) => config_changed.notify_one(),
            ("ConnectResetRequest", _) => return,
            _ => continue,
        }
        fleet.pushed(message.json.len());
    }
}

async fn ask(
    fleet: &Fleet,
    role: &Role,
    mut connection: Connection,
    config_changed: &Notify,
) -> Result<Infallible, ClientError> {
    let (api, plan) = (fleet.access.api(), &fleet.plan);
    match role {
        Role::Naming(application) => {
            connection.send(&api.register(&plan.instance(application.port), 1)?, CALL_LIMIT).await?;
            for subscription in &application.subscriptions {
                let reply = connection.send(&api.subscribe(&subscription.name), CALL_LIMIT).await?;
                application.take_list(fleet, &reply.body);
            }
        }
        Role::Config(_) => config_changed.notify_one(),
        Role::Provider(port, due) => {
            sleep_until(*due).await;
            connection.send(&api.register(&plan.instance(*port), 1)?, CALL_LIMIT).await?;
        }
    }
    let check = Call::grpc(Message::new("HealthCheckRequest", json!({}).to_string()));
    loop {
        let (Ok(()), Role::Config(application)) = (timeout(IDLE, config_changed.notified()).await, role) else {
            connection.send(&check, CALL_LIMIT).await?;
            continue;
        };
        let (id, reply) = (plan.data_id(), connection.send(&api.read(&plan.data_id())?, CALL_LIMIT).await?);
        let content = api.content(&reply.body).unwrap_or_default();
        application.take_content(fleet, &content);
        // The response names the configuration if it has changed since it was read.
        let reply = connection.send(&api.listen(&id, &text::md5(content.as_bytes()))?, CALL_LIMIT).await?;
        if String::from_utf8_lossy(&reply.body).contains(&id) {
            config_changed.notify_one();
        }
    }
}
