//! The stay of a conformance run at a running server: notes its state first, and puts it back at the end.
//!
//! The notes are a file in the harness' cache until the end, so that `tandem clean` can finish the visit of a killed run.
//! Only items that are new and that a case names are removed: others may use the server meanwhile. Items that a server fails to
//! delete are noted too, so that a later visit does not take them for the data of its users.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tandem_client::wire::{self, Limits, Request};
use tandem_client::{Call, call::Expect};
use tandem_targets::guest::{Guest, Item, Sort, Swept};
use tandem_targets::{Node, cache_dir};
use tokio::time::{Instant, sleep};

use super::case::Case;
use super::confined;
use super::record::replace;

/// Time in which a server must show its switches again. It looks at its status every 5 s.
const RESTORE_LIMIT: Duration = Duration::from_secs(12);

const SWITCHES: &str = "/v1/ns/operator/switches";

/// The state of a server before the cases, and the names that they use.
#[derive(Debug, Serialize, Deserialize)]
struct Notes {
    items: BTreeSet<Item>,
    /// `None` where the server does not show them.
    switches: Option<Map<String, Value>>,
    names: BTreeSet<String>,
    namespaces: BTreeSet<String>,
}

/// A visit that has begun.
#[derive(Debug)]
pub struct Visit {
    node: Node,
    notes: Notes,
    file: PathBuf,
}

impl Visit {
    /// Notes the state of a cluster that is about to get these cases.
    ///
    /// # Errors
    /// When the cluster cannot be read, or still holds the data of a killed run.
    pub async fn begin(nodes: &[Node], cases: &[Case]) -> Result<Self> {
        let (node, file) = place(nodes)?;
        let namespaces = cases.iter().flat_map(confined::namespaces).collect();
        let mut items = Guest::at(&node).await.everything(&namespaces).await?;
        if file.exists() && !items.is_empty() {
            bail!("an earlier run on {0} did not finish; run `tandem clean {0}` first", node.artifact);
        }
        let leftovers = read_leftovers(&file);
        items.retain(|item| !leftovers.contains(item));
        let names = cases.iter().flat_map(confined::names).collect();
        let notes = Notes { items, switches: switches(&node).await, names, namespaces };
        write_json(&file, &notes)?;
        Ok(Self { node, notes, file })
    }

    /// The visit that a killed run on this machine began at a cluster.
    ///
    /// # Errors
    /// When its file cannot be read.
    pub fn unfinished(nodes: &[Node]) -> Result<Option<Self>> {
        let (node, file) = place(nodes)?;
        if !file.exists() {
            return Ok(None);
        }
        let notes = std::fs::read(&file).map_err(anyhow::Error::from).and_then(|it| Ok(serde_json::from_slice(&it)?));
        Ok(Some(Self { node, notes: notes.with_context(|| format!("cannot read {}", file.display()))?, file }))
    }

    /// Number of the services, configurations and namespaces that the server had before.
    pub fn found(&self) -> usize {
        self.notes.items.len()
    }

    /// The ids of the cases that could harm the server's data, with the reasons.
    pub fn withheld(&self, cases: &[Case]) -> BTreeMap<String, &'static str> {
        let taken = self.notes.items.iter().filter(|it| it.sort != Sort::Namespace).map(|it| it.name.as_str());
        confined::withheld(cases, &taken.collect())
    }

    /// Puts the switches back, and removes what the cases made.
    ///
    /// # Errors
    /// When the server does not answer, or a switch stays changed. The notes then stay for another try.
    pub async fn end(self) -> Result<Swept> {
        let restored = self.restore_switches().await;
        let Notes { items, names, namespaces, .. } = &self.notes;
        let is_named = |it: &Item| match it.sort {
            Sort::Namespace => namespaces.contains(&it.namespace) || namespaces.contains(&it.name),
            _ => names.contains(it.name.trim()),
        };
        let guest = Guest::at(&self.node).await;
        let made = async || {
            let now = guest.everything(namespaces).await?;
            Ok(now.into_iter().filter(|it| is_named(it) && !items.contains(it)).collect())
        };
        let swept = guest.sweep(made).await?;
        write_leftovers(&self.file, &swept.left)?;
        restored?;
        std::fs::remove_file(&self.file).with_context(|| format!("cannot remove {}", self.file.display()))?;
        Ok(swept)
    }

    async fn restore_switches(&self) -> Result<()> {
        let Some(before) = &self.notes.switches else { return Ok(()) };
        let (began, all) = (Instant::now(), Value::Object(before.clone()).to_string());
        loop {
            let now = switches(&self.node).await.unwrap_or_default();
            let changed: Vec<&str> = before.iter().filter(|it| now.get(it.0) != Some(it.1)).map(|it| &**it.0).collect();
            if changed.is_empty() && is_up(&self.node).await {
                return Ok(());
            }
            if began.elapsed() > RESTORE_LIMIT {
                anyhow::ensure!(changed.is_empty(), "these switches could not be restored: {}", changed.join(", "));
                return Ok(());
            }
            if !changed.is_empty() {
                as_member(&self.node, "PUT", &[("entry", "batch"), ("value", &all)]).await;
            }
            sleep(Duration::from_millis(300)).await;
        }
    }
}

/// The node that is asked, and the file with the notes about its cluster. Neither depends on the order of the URLs.
fn place(nodes: &[Node]) -> Result<(Node, PathBuf)> {
    let node = nodes.iter().min_by_key(|it| &it.address).context("the cluster has no nodes")?;
    let name: String = node.address.chars().map(|it| if it.is_ascii_alphanumeric() { it } else { '-' }).collect();
    Ok((node.clone(), cache_dir()?.join("visits").join(format!("{name}.json"))))
}

/// The file with the items that earlier visits could not remove. `notes` is the file with the notes of a visit.
fn leftovers_file(notes: &Path) -> PathBuf {
    let cache = notes.ancestors().nth(2).unwrap_or(notes);
    cache.join("leftovers").join(notes.file_name().unwrap_or_default())
}

/// Without a readable file, every item counts as the data of a user.
fn read_leftovers(notes: &Path) -> BTreeSet<Item> {
    let bytes = std::fs::read(leftovers_file(notes)).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

fn write_leftovers(notes: &Path, items: &BTreeSet<Item>) -> Result<()> {
    let file = leftovers_file(notes);
    if items.is_empty() && !file.exists() { Ok(()) } else { write_json(&file, items) }
}

/// Replaces a file atomically.
fn write_json(file: &Path, value: &impl Serialize) -> Result<()> {
    if let Some(folder) = file.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("cannot write {}", file.display()))?;
    }
    replace(file, serde_json::to_vec(value)?)
}

async fn switches(node: &Node) -> Option<Map<String, Value>> {
    serde_json::from_slice(&as_member(node, "GET", &[]).await?).ok()
}

async fn is_up(node: &Node) -> bool {
    node.client().metrics().await.is_ok_and(|it| it.status == "UP")
}

/// The body of a successful request for the switches. The request has a member's user agent: a server with an
/// overridden status rejects all others (`compat/spec/naming-api.md` §14).
async fn as_member(node: &Node, method: &str, query: &[(&str, &str)]) -> Option<Vec<u8>> {
    let target =
        Call::new(http::Method::GET, &node.context_path, SWITCHES, query, Expect::Any).ok()?.name().into_bytes();
    let headers = vec![("User-Agent".to_owned(), "Nacos-Server:v1.4.1".to_owned())];
    let request = Request { method: method.to_owned(), target, headers, body: None };
    let answer = wire::exchange_by(&node.address, &node.access, request, &Limits::default()).await.ok()?;
    (answer.status == 200).then_some(answer.body)
}
