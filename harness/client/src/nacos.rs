//! A convenient client of one node, with named calls, typed answers and a small connection pool.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::access::Access;
use super::api::Api;
use super::call::{Call, Expect, Instance};
use super::connection::{Connection, Reply};
use super::error::ClientError;
use super::grpc::Stream;
use super::text::excerpt;
use crate::Exchange;

/// Maximum number of idle connections. More connections may be open during parallel calls.
const IDLE_CONNECTIONS_MAX: usize = 64;

/// Timeout of a call. Real Nacos stops forwarding a write after two seconds, so a later answer is not to be expected.
pub const CALL_LIMIT: Duration = Duration::from_secs(5);

/// A client of a node.
#[derive(Debug)]
pub struct NacosClient {
    address: String,
    access: Arc<Access>,
    /// Idle connections. The lock is short and never held over an await.
    idle: Mutex<Vec<Connection>>,
    /// Whether the server has no `instance/statuses` for this user.
    lacks_statuses: AtomicBool,
    /// The local address of [`Self::connect`].
    from: Option<IpAddr>,
}

/// Answer of `GET /v1/ns/instance/list`, reduced to the fields that the harness needs.
#[derive(Debug, Clone, Deserialize)]
pub struct Listing {
    /// Name of the service with its group: `GROUP@@NAME`.
    #[serde(default)]
    pub name: String,
    /// The instances in their original order.
    pub hosts: Vec<ListedHost>,
}

/// An instance of a [`Listing`].
#[derive(Debug, Clone, Deserialize)]
pub struct ListedHost {
    /// Address.
    pub ip: String,
    /// Port.
    pub port: u16,
    /// Whether the server reports the instance as healthy.
    pub healthy: bool,
}

impl Listing {
    /// Whether the listing contains `instance`, healthy or not.
    pub fn shows(&self, instance: &Instance) -> bool {
        self.hosts.iter().any(|it| it.port == instance.port && it.ip == instance.ip)
    }
}

/// Answer of `GET /v1/ns/instance/statuses`.
#[derive(Debug, Clone, Deserialize)]
pub struct Statuses {
    /// Address and health of each instance, e.g. `127.0.0.1:80_true`.
    pub ips: Vec<String>,
}

/// Answer of `GET /v1/ns/operator/metrics`, reduced to the fields that the harness needs.
#[derive(Debug, Clone, Deserialize)]
pub struct Metrics {
    /// `UP` when the node accepts requests.
    pub status: String,
    /// Number of services on the node; `None` when the server does not count them.
    #[serde(rename = "serviceCount")]
    pub service_count: Option<u64>,
    /// Number of instances on the node, over all services and namespaces; `None` when the server does not count them.
    #[serde(rename = "instanceCount")]
    pub instance_count: Option<u64>,
}

impl NacosClient {
    /// Prepares a client for the node at `host:port` with this context path, normally `/nacos`. No connection is opened
    /// yet.
    #[must_use]
    pub fn new(address: &str, context: &str) -> Self {
        Self::with(address, Arc::new(Access::new(Api { context: context.to_owned(), ..Api::default() })))
    }

    /// Prepares a client for a node of a cluster. No connection is opened yet.
    #[must_use]
    pub fn with(address: &str, access: Arc<Access>) -> Self {
        Self {
            address: address.to_owned(),
            access,
            idle: Mutex::default(),
            lacks_statuses: AtomicBool::new(false),
            from: None,
        }
    }

    /// The requests of this client's protocol.
    pub fn api(&self) -> &Api {
        self.access.api()
    }

    /// Opens a gRPC connection as one official client does: see [`Connection::with_stream`].
    ///
    /// # Errors
    /// When the connection fails.
    pub fn connect(&self) -> Exchange<'_, (Connection, Stream)> {
        Connection::with_stream(&self.address, &self.access, self.from)
    }

    /// A client of the same node that opens these connections from another local address.
    #[must_use]
    pub fn coming_from(&self, address: IpAddr) -> Self {
        Self { from: Some(address), ..Self::with(&self.address, self.access.clone()) }
    }

    /// Address of the node: `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Context path, normally `/nacos`.
    pub fn context(&self) -> &str {
        &self.api().context
    }

    /// Sends a call over a pooled connection.
    ///
    /// # Errors
    /// Like [`Connection::send`].
    pub fn send<'a>(&'a self, call: &'a Call) -> Exchange<'a, Reply> {
        self.send_within(call, CALL_LIMIT)
    }

    /// Like [`Self::send`], with another timeout.
    ///
    /// # Errors
    /// Like [`Connection::send`].
    pub fn send_within<'a>(&'a self, call: &'a Call, limit: Duration) -> Exchange<'a, Reply> {
        Box::pin(async move {
            let kept = self.idle.lock().pop();
            let mut connection = match kept {
                Some(connection) => connection,
                None => Connection::to(&self.address, &self.access, 0)?,
            };
            let result = connection.send(call, limit).await;
            let mut idle = self.idle.lock();
            if idle.len() < IDLE_CONNECTIONS_MAX {
                idle.push(connection);
            }
            result
        })
    }

    async fn read<T: DeserializeOwned>(&self, call: &Call) -> Result<T, ClientError> {
        self.read_by(call, |body| serde_json::from_slice(body)).await
    }

    async fn read_by<T>(&self, call: &Call, parse: impl Fn(&[u8]) -> serde_json::Result<T>) -> Result<T, ClientError> {
        let Reply { status, body, .. } = self.send(call).await?;
        let refused = |body| ClientError::Refused { address: self.address.clone(), target: call.name(), status, body };
        if status != 200 {
            return Err(refused(String::new()));
        }
        parse(&body).map_err(|error| refused(excerpt(&format!("unreadable: {error}"))))
    }

    /// Registers an ephemeral instance.
    pub async fn register(&self, instance: &Instance) -> Result<(), ClientError> {
        self.send(&self.api().register(instance, 1)?).await.map(drop)
    }

    /// Deregisters an ephemeral instance.
    pub async fn deregister(&self, instance: &Instance) -> Result<(), ClientError> {
        self.send(&self.api().deregister(instance)?).await.map(drop)
    }

    /// Sends the light heartbeat. Fails when the server does not know the instance.
    pub async fn beat_light(&self, instance: &Instance) -> Result<(), ClientError> {
        self.send(&self.api().heartbeat(instance)?).await.map(drop)
    }

    /// Sends the full heartbeat, which registers an unknown instance.
    pub async fn beat_full(&self, instance: &Instance) -> Result<(), ClientError> {
        self.send(&self.api().scoped(Call::beat_full(self.context(), instance)?)?).await.map(drop)
    }

    /// The instances of a service on this node.
    ///
    /// # Errors
    /// Like [`Connection::send`], and when the answer cannot be parsed.
    pub fn list<'a>(&'a self, service: &'a str) -> Exchange<'a, Listing> {
        Box::pin(
            async move { self.read_by(&self.api().list(service, Expect::Any)?, |body| self.api().listing(body)).await },
        )
    }

    /// Health of a service's instances on this node. Real Nacos fails when the node does not know the service. Servers
    /// that lack `instance/statuses`, or keep it from this user, are asked for the list of all instances instead.
    pub async fn statuses(&self, service: &str) -> Result<Statuses, ClientError> {
        let api = self.api();
        if !self.lacks_statuses.load(Ordering::Relaxed) {
            match self.read(&api.statuses(service)?.with_any_status()).await {
                Err(ClientError::Refused { status: 403 | 404 | 410, .. }) => {
                    self.lacks_statuses.store(true, Ordering::Relaxed);
                }
                answer => return answer,
            }
        }
        let query = [("serviceName", service), ("healthyOnly", "false")];
        let listing: Listing =
            self.read(&api.scoped(Call::get(&api.context, "/v1/ns/instance/list", &query)?)?).await?;
        let status = |it: &ListedHost| format!("{}:{}_{}", it.ip, it.port, it.healthy);
        Ok(Statuses { ips: listing.hosts.iter().map(status).collect() })
    }

    /// Metrics of this node. They are optional, so a 403 does not end the run.
    pub async fn metrics(&self) -> Result<Metrics, ClientError> {
        self.read(&Call::metrics(self.context())?.with_any_status()).await
    }

    /// The content of a configuration on this node.
    ///
    /// # Errors
    /// Like [`Connection::send`], also when the configuration does not exist.
    pub async fn config(&self, data_id: &str) -> Result<Option<String>, ClientError> {
        Ok(self.api().content(&self.send(&self.api().read(data_id)?).await?.body))
    }
}
