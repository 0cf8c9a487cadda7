//! The requests to one node, in the API of its version.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use parking_lot::Mutex;
use serde_json::Value;

use super::item::{Hidden, Key};
use crate::client::text::{excerpt, md5};
use crate::client::{Call, ClientError, NacosClient, Reply};
use crate::cluster::{Node, remote};

/// The field by which a Tandem node tells its version.
const TANDEM: &str = "tandem";
/// Its route for releases by labels.
pub(super) const GRAY: &str = "/v3/admin/cs/config/gray";
/// Timeout of a request. A page of large configurations takes seconds.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(30);
/// A node counts as lost after this many requests in a row without a response.
const FAILURES_MAX: usize = 32;
/// Most entries of a list.
const LIST_MAX: usize = 5_000_000;
/// Characters of a content that are shown on request.
const SHOWN_MAX: usize = 2_000;

/// The API for operators that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// That of Nacos 1.x and 2.x.
    V1,
    V3,
    /// The part of `/v1` that r-nacos has. Such a node states no version.
    Basic,
}

pub(super) struct Reader {
    /// The position of its cluster on the command line.
    pub(super) cluster: usize,
    pub(super) node: Node,
    pub(super) dialect: Dialect,
    pub(super) is_tandem: bool,
    /// Whether the node says that nobody has to log in.
    is_open: bool,
    /// The hash of each content, as the node's list has it.
    pub(super) listed: Mutex<BTreeMap<Key, String>>,
    /// The configurations of the default namespace that Nacos before 3.0 has only under the tenant `public`.
    pub(super) under_public: Mutex<BTreeSet<Key>>,
    client: NacosClient,
    shows_contents: bool,
    failures: AtomicUsize,
    lost: Mutex<Option<String>>,
}

/// The first of these fields that an object has, as a text.
pub(super) fn text(object: &Value, names: &[&str]) -> String {
    match names.iter().map(|name| &object[name]).find(|value| !value.is_null()) {
        Some(Value::String(text)) => text.clone(),
        other => other.map(Value::to_string).unwrap_or_default(),
    }
}

/// The entries of an array, or the values of an object.
pub(super) fn entries(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten().chain(value.as_object().into_iter().flat_map(|it| it.values()))
}

impl Reader {
    /// Logs in, and finds out what the node is. One that fails is lost from the beginning.
    pub(super) async fn connect(cluster: usize, mut node: Node, shows_contents: bool) -> Self {
        let (state, lost) = match remote::greet(&mut node).await {
            Ok(state) => (state, None),
            Err(error) => (Value::Null, Some(format!("{error:#}"))),
        };
        let dialect = match text(&state, &["version"]).split('.').next() {
            Some("") | None => Dialect::Basic,
            Some("1" | "2") => Dialect::V1,
            Some(_) => Dialect::V3,
        };
        let (client, is_tandem) = (node.client(), state.get(TANDEM).is_some());
        let (listed, failures, lost) = (Mutex::default(), AtomicUsize::new(0), Mutex::new(lost));
        let mut reader = Reader {
            cluster,
            node,
            dialect,
            is_tandem,
            is_open: dialect == Dialect::V1 && state["auth_enabled"] == "false",
            listed,
            under_public: Mutex::default(),
            client,
            shows_contents,
            failures,
            lost,
        };
        // As Nacos 1.4, Tandem does not tell its name. But official nodes of that version have no `/v3`.
        if reader.node.version.starts_with("1.") {
            reader.is_tandem = !reader.find(GRAY, &[]).await.is_ok_and(|it| it.is_null());
        }
        reader
    }

    /// Why the node is asked no more.
    pub(super) fn lost(&self) -> Option<String> {
        self.lost.lock().clone()
    }

    /// Whether the node states a version from this one on.
    pub(super) fn is_from(&self, major: u32, minor: u32) -> bool {
        let numbers = self.node.version.split('.').take(2).map_while(|it| it.parse::<u32>().ok());
        numbers.ge([major, minor])
    }

    /// Nacos has no `/v1` from 3.2 on.
    pub(super) fn has_v1(&self) -> bool {
        !self.is_from(3, 2)
    }

    pub(super) fn path(&self, v1: &'static str, v3: &'static str) -> &'static str {
        if self.dialect == Dialect::V3 { v3 } else { v1 }
    }

    /// A text that may hold secrets, in words.
    pub(super) fn describe(&self, content: &[u8]) -> String {
        let shown =
            self.shows_contents.then(|| String::from_utf8_lossy(content).chars().take(SHOWN_MAX).collect::<String>());
        format!("MD5 {}{}", md5(content), shown.map(|it| format!(" {it:?}")).unwrap_or_default())
    }

    /// The same for an object, whatever the order of its fields. `None` if it has none.
    pub(super) fn describe_fields(&self, object: &Value) -> Option<String> {
        let fields = BTreeMap::from_iter(object.as_object()?.iter().filter(|(_, value)| !value.is_null()));
        Some(self.describe(&serde_json::to_vec(&fields).ok()?)).filter(|_| !fields.is_empty())
    }

    /// Sends a call. Every status is a response, but a refusal of the user is an error.
    pub(super) async fn send(&self, call: Call) -> Result<Reply> {
        self.lost().map_or(Ok(()), |reason| Err(anyhow!(reason)))?;
        let call = call.with_any_status();
        let reply = self.client.send_within(&call, CALL_LIMIT).await.inspect_err(|error| {
            if matches!(error, ClientError::Denied { .. }) || self.failures.fetch_add(1, Relaxed) >= FAILURES_MAX {
                *self.lost.lock() = Some(error.to_string());
            }
        })?;
        self.failures.store(0, Relaxed);
        if matches!(reply.status, 401 | 403) {
            let (name, user) = (call.name(), self.node.access.user());
            let remedy =
                user.map_or("name a user with --user".to_owned(), |it| format!("the user {it:?} may not read it"));
            let error = anyhow!("{} is forbidden: {remedy}", name.split('?').next().unwrap_or_default());
            let is_hidden = self.is_tandem && self.is_open && name.contains("/v1/auth/");
            return Err(if is_hidden {
                error.context(Hidden("without logins, Tandem shows them only to its own host"))
            } else {
                error
            });
        }
        Ok(reply)
    }

    pub(super) fn call(&self, path: &str, query: &[(&str, &str)]) -> Result<Call> {
        Ok(Call::get(&self.node.context_path, path, query)?)
    }

    /// Reads JSON, without the envelope that it may have. `null` if the node does not have the thing.
    pub(super) async fn find(&self, path: &str, query: &[(&str, &str)]) -> Result<Value> {
        let reply = self.send(self.call(path, query)?).await?;
        let body = || String::from_utf8_lossy(&reply.body);
        // Nacos reports a missing service with status 400 or 500.
        let is_missing = || reply.status == 404 || ["not found", "not exist"].iter().any(|it| body().contains(it));
        if if reply.status == 200 { reply.body.is_empty() } else { is_missing() } {
            return Ok(Value::Null);
        }
        ensure!(reply.status == 200, "{path} answers {}: {}", reply.status, excerpt(&body()));
        // The body is left out, because it may be a content.
        let mut json = reply.json().with_context(|| format!("{path} answers no JSON"))?;
        match json["code"].as_i64() {
            None => Ok(json),
            Some(0 | 200) => Ok(json["data"].take()),
            Some(code) => bail!("{path} answers with the code {code}: {}", excerpt(&text(&json, &["message"]))),
        }
    }

    /// As [`Self::find`], for something that every node has.
    pub(super) async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Value> {
        match self.find(path, query).await? {
            Value::Null => bail!("the node has no {path}"),
            found => Ok(found),
        }
    }

    /// Fails for a part that r-nacos does not show.
    pub(super) fn shows_administration(&self) -> Result<()> {
        ensure!(
            self.dialect != Dialect::Basic,
            Hidden("a server that states no version, such as r-nacos, has no API for them")
        );
        Ok(())
    }

    /// Reads a list by pages of this size, and keeps what `pick` makes of each entry. A list that changes meanwhile is read
    /// twice, because a removal moves an entry to a page that was read already. So is one whose pages overlap.
    pub(super) async fn list<T: Ord>(
        &self,
        (path, query): (&str, &[(&str, &str)]),
        size: usize,
        pick: impl Fn(&Value) -> T,
    ) -> Result<Vec<T>> {
        let (mut all, mut totals) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..2 {
            let mut count = 0;
            for number in 1.. {
                let (number, size) = (format!("{number}"), size.to_string());
                let page = self.get(path, &[query, &[("pageNo", &number), ("pageSize", &size)]].concat()).await?;
                let total = ["totalCount", "count"].iter().find_map(|name| page[name].as_u64());
                let total = total.with_context(|| format!("{path} answers no list"))? as usize;
                let listed = ["pageItems", "serviceList", "list"].iter().find_map(|name| page[name].as_array());
                let listed = listed.map_or(&[][..], Vec::as_slice);
                all.extend(listed.iter().map(&pick));
                totals.insert(total);
                count += listed.len();
                ensure!(count <= LIST_MAX, "{path} has more than {LIST_MAX} entries");
                if count >= total || listed.is_empty() {
                    break;
                }
            }
            if totals.len() == 1 && totals.first() <= Some(&all.len()) {
                break;
            }
        }
        let fewest = totals.first().copied().unwrap_or_default();
        ensure!(all.len() >= fewest, "{path} counts {fewest} entries, and lists {} distinct ones", all.len());
        Ok(all.into_iter().collect())
    }
}
