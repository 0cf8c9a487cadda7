//! Reads what one node holds, in the API of its version.
//!
//! - `pages`: lists that come in pages
//! - `configs`: namespaces and configurations; `services`: services and their instances
//! - `watch`: tells a node that hangs from one that is slow

mod configs;
mod pages;
mod services;
mod watch;

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc;

pub use self::configs::Search;
pub(crate) use self::pages::Listed;
use self::watch::Watch;
use crate::{Node, remote};
use tandem_client::text::excerpt;
use tandem_client::{Call, ClientError, NacosClient, Reply};

/// The field by which a Tandem node tells its version.
const TANDEM: &str = "tandem";
/// Its route for releases by labels.
pub const GRAY: &str = "/v3/admin/cs/config/gray";
/// The fields in which a node states its mode, in Nacos 1.4 and in 3.x.
const MODE_FIELDS: [&str; 2] = ["standalone_mode", "startup_mode"];
/// Timeout of a request. A page of large configurations takes seconds.
pub const CALL_LIMIT: Duration = Duration::from_secs(30);
/// A node counts as lost after this many requests in a row without a response.
const FAILURES_MAX: usize = 32;

/// The API for operators that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// That of Nacos 1.x and 2.x.
    V1,
    /// That of Nacos 3.
    V3,
    /// The part of `/v1` that r-nacos has. Such a node states no version.
    Basic,
}

/// The name of a configuration or a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Id of the namespace; empty for the default one.
    pub namespace: String,
    /// The group.
    pub group: String,
    /// The data id, or the name of the service without its group.
    pub name: String,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", shown_namespace(&self.namespace), self.group, self.name)
    }
}

/// An entry of a member list.
#[derive(Debug, Clone)]
pub struct Member {
    /// `host:port`.
    pub address: String,
    /// `UP`, `SUSPICIOUS` or `DOWN`.
    pub state: String,
}

/// Marks the failure to read something that the server hides by design, with the reason.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Hidden(&'static str);

/// The node does not let this user read a path.
#[derive(Debug, thiserror::Error)]
#[error("{path} is forbidden: {remedy}")]
pub(crate) struct Forbidden {
    path: String,
    remedy: String,
}

/// The reader of one node.
#[derive(Debug)]
pub struct Inventory {
    /// The node, with the version that it states.
    pub node: Node,
    /// Its API for operators.
    pub dialect: Dialect,
    /// Whether it is a Tandem node, whichever version it responds as.
    pub is_tandem: bool,
    /// Whether the node says that it runs in standalone mode.
    pub reports_standalone_mode: bool,
    /// Whether the node says that nobody has to log in.
    is_open: bool,
    client: NacosClient,
    failures: AtomicUsize,
    lost: Mutex<Option<String>>,
    watch: Option<Watch>,
}

/// The id of a namespace, which is empty for the default one.
pub fn namespace_id(id: &str) -> String {
    if id == "public" { String::new() } else { id.to_owned() }
}

/// The id by which people and the naming module know a namespace.
pub fn shown_namespace(id: &str) -> &str {
    if id.is_empty() { "public" } else { id }
}

/// The first of these fields that an object has, as a text.
pub fn text(object: &Value, names: &[&str]) -> String {
    match names.iter().map(|name| &object[name]).find(|value| !value.is_null()) {
        Some(Value::String(text)) => text.clone(),
        other => other.map(Value::to_string).unwrap_or_default(),
    }
}

/// The entries of an array, or the values of an object.
pub fn entries(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten().chain(value.as_object().into_iter().flat_map(|it| it.values()))
}

async fn unless_hanging<T>(watch: Option<&Watch>, exchange: impl Future<Output = Result<T>>) -> Result<T> {
    let Some(watch) = watch else { return exchange.await };
    tokio::select! {
        outcome = exchange => outcome.inspect(|_| watch.note_reply()),
        reason = watch.until_hang() => Err(anyhow!(reason)),
    }
}

impl Inventory {
    /// Logs in, and finds out what the node is. One that fails is lost from the beginning.
    pub async fn connect(node: Node) -> Self {
        Self::connect_with(node, None).await
    }

    /// As [`Self::connect`], and probes the node from now on. A node that hangs is lost within 15 s, which ends its requests. A sentence
    /// about it goes to `notices` at once.
    pub async fn connect_and_watch(node: Node, notices: mpsc::Sender<String>) -> Self {
        let watch = Watch::begin(&node, notices);
        Self::connect_with(node, Some(watch)).await
    }

    async fn connect_with(mut node: Node, watch: Option<Watch>) -> Self {
        let (state, lost) = match unless_hanging(watch.as_ref(), remote::greet(&mut node)).await {
            Ok(state) => (state, None),
            Err(error) => (Value::Null, Some(format!("{error:#}"))),
        };
        let dialect = match text(&state, &["version"]).split('.').next() {
            Some("") | None => Dialect::Basic,
            Some("1" | "2") => Dialect::V1,
            Some(_) => Dialect::V3,
        };
        let mut inventory = Self {
            client: node.client(),
            node,
            dialect,
            is_tandem: state.get(TANDEM).is_some(),
            reports_standalone_mode: MODE_FIELDS.iter().any(|field| state[field] == "standalone"),
            is_open: dialect == Dialect::V1 && state["auth_enabled"] == "false",
            failures: AtomicUsize::new(0),
            watch: if lost.is_none() { watch } else { None },
            lost: Mutex::new(lost),
        };
        // As Nacos 1.4, Tandem does not tell its name. But official nodes of that version have no `/v3`.
        if inventory.node.version.starts_with("1.") {
            inventory.is_tandem = !inventory.find(GRAY, &[]).await.is_ok_and(|answer| answer.is_null());
        }
        inventory
    }

    /// Takes a read that the node has responded to without the data for an empty one. A server may lack an API, or hide it
    /// from this user.
    ///
    /// # Errors
    /// When the node has not responded.
    pub(crate) fn or_nothing<T: Default>(&self, read: Result<T>) -> Result<T> {
        match read {
            Err(error) if self.lost().is_none() && !error.is::<ClientError>() => Ok(T::default()),
            read => read,
        }
    }

    /// Why the node is asked no more.
    pub fn lost(&self) -> Option<String> {
        self.lost.lock().clone().or_else(|| self.watch.as_ref()?.hang())
    }

    /// Runs an exchange with the node, and counts its failure. Every request goes through here, also one on a connection of its own.
    ///
    /// # Errors
    /// When the exchange fails, or the node is lost before its end.
    pub async fn unless_lost<T>(&self, exchange: impl Future<Output = Result<T>>) -> Result<T> {
        self.lost().map_or(Ok(()), |reason| Err(anyhow!(reason)))?;
        let outcome = unless_hanging(self.watch.as_ref(), exchange).await;
        match &outcome {
            Ok(_) => self.failures.store(0, Relaxed),
            Err(error) => {
                let is_denied = matches!(error.downcast_ref(), Some(ClientError::Denied { .. }));
                if is_denied || self.failures.fetch_add(1, Relaxed) >= FAILURES_MAX {
                    self.lost.lock().get_or_insert_with(|| error.to_string());
                }
            }
        }
        outcome
    }

    /// Whether the node states a version from this one on.
    pub fn is_from(&self, major: u32, minor: u32) -> bool {
        let numbers = self.node.version.split('.').take(2).map_while(|it| it.parse::<u32>().ok());
        numbers.ge([major, minor])
    }

    /// Nacos has no `/v1` from 3.2 on.
    pub fn has_v1(&self) -> bool {
        !self.is_from(3, 2)
    }

    /// The one of two paths that the node has.
    pub fn path(&self, v1: &'static str, v3: &'static str) -> &'static str {
        if self.dialect == Dialect::V3 { v3 } else { v1 }
    }

    /// Sends a call. Every status is a response, but a refusal of the user is an error.
    pub async fn send(&self, call: Call) -> Result<Reply> {
        let call = call.with_any_status();
        let reply = self.unless_lost(async { Ok(self.client.send_within(&call, CALL_LIMIT).await?) }).await?;
        if matches!(reply.status, 401 | 403) {
            let (name, user) = (call.name(), self.node.access.user());
            let remedy = user.map_or("specify a user with --user".to_owned(), |it| {
                format!("the user {it:?} is not allowed to read it")
            });
            let path = name.split('?').next().unwrap_or_default().to_owned();
            let error = anyhow!(Forbidden { path, remedy });
            let is_hidden = self.is_tandem && self.is_open && name.contains("/v1/auth/");
            return Err(if is_hidden {
                error.context(Hidden("without authentication, Tandem shows them only to requests from its own host"))
            } else {
                error
            });
        }
        Ok(reply)
    }

    /// A request that reads this path.
    pub fn call(&self, path: &str, query: &[(&str, &str)]) -> Result<Call> {
        Ok(Call::get(&self.node.context_path, path, query)?)
    }

    /// Reads JSON, without the envelope that it may have. `null` if the node does not have the thing.
    pub async fn find(&self, path: &str, query: &[(&str, &str)]) -> Result<Value> {
        let reply = self.send(self.call(path, query)?).await?;
        let body = || String::from_utf8_lossy(&reply.body);
        // Nacos reports a missing service with status 400 or 500.
        let is_missing = || reply.status == 404 || ["not found", "not exist"].iter().any(|it| body().contains(it));
        if if reply.status == 200 { reply.body.is_empty() } else { is_missing() } {
            return Ok(Value::Null);
        }
        ensure!(reply.status == 200, "{path} responds with {}: {}", reply.status, excerpt(&body()));
        // The body is left out, because it may be a content.
        let mut json = reply.json().with_context(|| format!("{path} does not respond with JSON"))?;
        match json["code"].as_i64() {
            None => Ok(json),
            Some(0 | 200) => Ok(json["data"].take()),
            Some(code) => bail!("{path} responds with the code {code}: {}", excerpt(&text(&json, &["message"]))),
        }
    }

    /// As [`Self::find`], for something that every node has.
    pub async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Value> {
        match self.find(path, query).await? {
            Value::Null => bail!("the node does not serve {path}"),
            found => Ok(found),
        }
    }

    /// Fails for a part that r-nacos does not show.
    pub fn shows_administration(&self) -> Result<()> {
        // A node that has never responded has no version either, but it may be any product.
        if let Some(reason) = self.lost() {
            bail!(reason);
        }
        let reason = "a server that reports no version, such as r-nacos, has no API for them";
        ensure!(self.dialect != Dialect::Basic, Hidden(reason));
        Ok(())
    }

    /// What the node says of itself as a member.
    pub async fn own_report(&self) -> Result<Value> {
        self.shows_administration()?;
        self.get(self.path("/v1/core/cluster/self", "/v3/admin/core/cluster/node/self"), &[]).await
    }

    /// The members that the node lists.
    pub async fn member_list(&self) -> Result<Vec<Member>> {
        self.shows_administration()?;
        let members = self.get(self.path("/v1/core/cluster/nodes", "/v3/admin/core/cluster/node/list"), &[]).await?;
        let member = |entry| Member { address: text(entry, &["address"]), state: text(entry, &["state"]) };
        Ok(entries(&members).map(member).collect())
    }

    /// The descriptions of the gRPC connections of clients, without those of members.
    pub async fn client_connections(&self) -> Result<Vec<Value>> {
        let connections = self.get(self.path("/v2/core/loader/current", "/v3/admin/core/loader/current"), &[]).await?;
        let descriptions = entries(&connections).map(|connection| &connection["metaInfo"]);
        Ok(descriptions.filter(|description| description["labels"]["source"] == "sdk").cloned().collect())
    }
}
