//! One connection of the fleet, and how it is counted.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Fleet;
use super::application::Application;
use crate::ClientError;
use crate::grpc::Message;
use crate::simulated::{self, Attempt, Listener, Notice, Request, Witness};

/// Time limit of a request. That of the SDKs, with their two repetitions.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(9);
/// Pause before a listener tries the next node.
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
    match role {
        Role::Naming(application) => keep_instance(&fleet, application.port, Instant::now(), Some(&application)).await,
        Role::Provider(port, due) => keep_instance(&fleet, port, due, None).await,
        Role::Config(application) => keep_listener(&fleet, &application).await,
    }
}

/// The last instance registers while the last node is killed, so it begins at the first one.
fn first_server(fleet: &Fleet, port: u16) -> usize {
    if port == fleet.plan.last_port() { 0 } else { usize::from(port) % fleet.servers.len().max(1) }
}

async fn keep_instance(fleet: &Fleet, port: u16, registers_at: Instant, subscriber: Option<&Application>) {
    let subscriptions = subscriber.iter().flat_map(|application| &application.subscriptions);
    let simulated = simulated::Application {
        servers: fleet.servers.clone(),
        first_server: first_server(fleet, port),
        instance: fleet.plan.instance(port),
        subscriptions: subscriptions.map(|subscription| subscription.name.clone()).collect(),
        registers_at,
        redo_period: None,
        obeys_resets: true,
        call_limit: CALL_LIMIT,
        connecting: Some(fleet.connecting.clone()),
    };
    simulated.run(&Counter { fleet, subscriber }).await;
}

/// Counts into the tally of the fleet.
struct Counter<'a> {
    fleet: &'a Fleet,
    subscriber: Option<&'a Application>,
}

impl Witness for Counter<'_> {
    fn attempted(&self, attempt: Attempt<'_>) {
        match (attempt.answer, attempt.request, self.subscriber) {
            (Ok(reply), Request::Subscribe(_), Some(subscriber)) => subscriber.take_list(self.fleet, &reply.body),
            (Ok(_), ..) | (Err(_), Request::HealthCheck, _) => {}
            (Err(error), ..) => self.fleet.reconnected(error.to_string()),
        }
    }

    fn pushed(&self, _server: usize, message: &Message) {
        if let Some(subscriber) = self.subscriber.filter(|_| message.kind == "NotifySubscriberRequest") {
            subscriber.take_list(self.fleet, &message.json);
            self.fleet.pushed(message.json.len());
        }
    }

    fn lost(&self, server: usize) {
        let address = self.fleet.servers.get(server).map_or("a node", |server| server.address());
        self.fleet.reconnected(format!("{address} closed the connection, or did not respond"));
    }
}

async fn keep_listener(fleet: &Fleet, application: &Application) {
    let data_id = fleet.plan.data_id();
    for server in fleet.servers.iter().cycle().skip(first_server(fleet, application.port)) {
        let follow = async {
            let turn = fleet.connecting.acquire().await;
            let mut listener = Listener::open(server.clone()).await?;
            drop(turn);
            loop {
                let content = listener.read(&data_id).await?;
                application.take_content(fleet, content.as_deref().unwrap_or_default());
                if let Notice::Pushed(bytes) = listener.changed(&data_id, content.as_deref()).await? {
                    fleet.pushed(bytes);
                }
            }
        };
        let Err(error): Result<std::convert::Infallible, ClientError> = follow.await;
        fleet.reconnected(error.to_string());
        application.stop_listening();
        sleep(RECONNECT).await;
    }
}
