//! One side of a migration: which API it has, its lists, and the writes.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use anyhow::{Context as _, bail};
use http::StatusCode;
use serde_json::Value;
use tandem_common::compat::Version;
use tandem_node::command_api::Identity;
use tokio::sync::Mutex;

use super::item::{Item, Kind};
use crate::failure::describe;
use crate::remote::{Call, Remote};

/// The pauses before a request is repeated that got no response, or that a node could not serve at the moment.
const PAUSES: [Duration; 3] = [Duration::from_millis(100), Duration::from_secs(1), Duration::from_secs(3)];
/// Entries of a page. The lists of 1.x and 2.x have the contents, so a page of large ones may need the second size.
const PAGE_SIZES: [usize; 2] = [200, 2];
/// Maximum entries of one list.
const LIST_MAX: usize = 5_000_000;

/// A response that concerns one item, and lets the migration go on.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Refused(pub(super) String);

/// A running server.
pub(super) struct Server {
    pub(super) remote: Remote,
    /// Whether it has the API for administrators of Nacos 3.
    pub(super) is_v3: bool,
    pub(super) is_tandem: bool,
    /// The version of Nacos that it responds as.
    pub(super) version: Option<Version>,
    /// `None` for official Nacos.
    pub(super) identity: Option<Identity>,
    /// Its namespaces by their ids, as they were at the beginning of this pass.
    pub(super) listed_namespaces: Mutex<Option<HashMap<String, Value>>>,
}

impl Server {
    /// Finds out which API a server has. Only that of 1.x and 2.x is written to.
    pub(super) async fn connect(remote: Remote, is_target: bool) -> anyhow::Result<Self> {
        let mut server = Server {
            remote,
            is_v3: false,
            is_tandem: false,
            version: None,
            identity: None,
            listed_namespaces: Mutex::default(),
        };
        let mut statuses = Vec::new();
        let paths = [("/v3/admin/core/namespace/list", true), ("/v1/console/namespaces", false)];
        for (path, is_v3) in paths.into_iter().skip(usize::from(is_target)) {
            let (status, body) = server.remote.ask(&Call { path, ..Call::default() }).await?;
            if serde_json::from_str::<Value>(&body).is_ok_and(|answer| answer["data"].is_array()) {
                server.is_v3 = is_v3;
                if let Some((version, is_tandem)) = server.read_version().await {
                    server.version = Some(version);
                    server.is_tandem = is_tandem;
                }
                if server.is_tandem {
                    server.identity = server.remote.identity().await?;
                }
                return Ok(server);
            }
            statuses.push((status, body));
        }
        if statuses.iter().any(|(status, _)| *status == StatusCode::FORBIDDEN) {
            return Err(server.remote.forbidden());
        }
        let ((status, body), base) = (statuses.pop().unwrap_or_default(), &server.remote.base);
        let kinds = if is_target { "Tandem, or Nacos 1.x or 2.x" } else { "Nacos or Tandem" };
        bail!(
            "{base} lists no namespaces ({}): specify the main port and context path of {kinds}",
            describe(status, &body)
        )
    }

    /// A name that stays the same while the server has the same data.
    pub(super) fn lasting_name(&self) -> &str {
        self.identity.as_ref().and_then(|identity| identity.data_id.as_deref()).unwrap_or(&self.remote.base)
    }

    /// Whether both are one process, whatever their URLs.
    pub(super) fn is_same_as(&self, other: &Server) -> bool {
        let identities = self.identity.as_ref().zip(other.identity.as_ref());
        identities.is_some_and(|(own, other)| own.run_id == other.run_id)
    }

    async fn ask(&self, call: &Call<'_>) -> anyhow::Result<(StatusCode, String)> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let answer = self.remote.ask(call).await;
            match (answer.as_ref().map(|(status, _)| status.as_u16()), pauses.next()) {
                (Ok(401 | 403), _) => return Err(self.remote.forbidden()),
                (Ok(429 | 502..=504) | Err(_), Some(pause)) => tokio::time::sleep(pause).await,
                (Ok(status @ (429 | 502..=504)), None) => bail!("{} keeps responding with {status}", self.remote.base),
                _ => return answer,
            }
        }
    }

    /// Reads something, without the envelope that it may have. `null` if it does not exist.
    pub(super) async fn get(&self, path: &str, params: &[(&str, &str)]) -> anyhow::Result<Value> {
        let (status, body) = self.ask(&Call { path, params, ..Call::default() }).await?;
        let refused = || Refused(format!("{}{path} responded with {}", self.remote.base, describe(status, &body)));
        // Nacos 1.x reports a missing service with status 500.
        if status == StatusCode::NOT_FOUND
            || !status.is_success() && body.contains("not found")
            || status.is_success() && body.is_empty()
        {
            return Ok(Value::Null);
        }
        let mut answer: Value = serde_json::from_str(&body).ok().filter(|_| status.is_success()).ok_or_else(refused)?;
        match answer["code"].as_i64() {
            None => Ok(answer),
            Some(0 | 200) => Ok(answer["data"].take()),
            Some(_) => Err(refused().into()),
        }
    }

    /// Reads a whole list by pages, and keeps what `pick` makes of each entry.
    pub(super) async fn list<T: Ord>(
        &self,
        path: &str,
        params: &[(&str, &str)],
        pick: impl Fn(&Value) -> T,
    ) -> anyhow::Result<Vec<T>> {
        match self.pages(path, params, PAGE_SIZES[0], &pick).await {
            Err(_) => self.pages(path, params, PAGE_SIZES[1], &pick).await,
            all => all,
        }
    }

    async fn pages<T: Ord>(
        &self,
        path: &str,
        params: &[(&str, &str)],
        size: usize,
        pick: &impl Fn(&Value) -> T,
    ) -> anyhow::Result<Vec<T>> {
        let mut all = BTreeSet::new();
        for number in 1.. {
            let (number, size) = (format!("{number}"), size.to_string());
            let page = self.get(path, &[params, &[("pageNo", &number), ("pageSize", &size)]].concat()).await?;
            let total = ["totalCount", "count"].iter().find_map(|name| page[name].as_u64());
            let total = total.with_context(|| format!("{}{path} did not return a list", self.remote.base))?;
            let entries = ["pageItems", "serviceList", "list"].iter().find_map(|name| page[name].as_array());
            let before = all.len();
            all.extend(entries.into_iter().flatten().map(pick));
            match all.len() {
                count if count as u64 >= total => break,
                count if count > before && count < LIST_MAX => {}
                count => bail!(
                    "{}{path} reports {total} entries, but lists {count}: run the command again",
                    self.remote.base
                ),
            }
        }
        Ok(all.into_iter().collect())
    }

    /// Writes an item. `exists` is whether the server has one of this name.
    pub(super) async fn write(&self, item: &Item, exists: bool) -> anyhow::Result<()> {
        let all = [&item.key, &item.fields, &item.unchecked].into_iter().flatten();
        let mut params: Vec<_> = all.map(|(name, value)| (*name, value.as_str())).collect();
        // An empty parameter clears its value, and a missing one keeps it.
        params.retain(|(name, value)| {
            !value.is_empty() || exists || matches!(*name, "appName" | "config_tags" | "namespaceDesc")
        });
        if item.kind == Kind::Namespace && !exists {
            params[0].0 = "customNamespaceId";
            params[1].0 = "namespaceName";
        }
        let (method, header) = (item.kind.method(exists), item.field("betaIps").map(|it| ("betaIps", it)));
        let mut refusals = Vec::new();
        for path in item.kind.paths() {
            let params = if path.starts_with("/v2") { with_own_group(&params) } else { params.clone() };
            let (status, body) = self.ask(&Call { method: method.clone(), path, params: &params, header }).await?;
            let is_done =
                matches!(&*body, "true" | "ok") || serde_json::from_str::<Value>(&body).is_ok_and(|it| it["code"] == 0);
            if status == StatusCode::OK && is_done {
                return Ok(());
            }
            refusals.push(format!("{} at {path}", describe(status, &body)));
        }
        Err(Refused(format!("the target responded with {}", refusals.join(", and "))).into())
    }
}

/// The parameters for `/v2`, where the group is no part of the name of a service.
fn with_own_group<'a>(params: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let apart = |&(name, value): &(&'a str, &'a str)| match value.split_once("@@").filter(|_| name == "serviceName") {
        Some((group, service)) => vec![("groupName", group), (name, service)],
        None => vec![(name, value)],
    };
    params.iter().flat_map(apart).collect()
}
