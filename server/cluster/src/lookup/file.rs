//! Reads the member list from `conf/cluster.conf`: at start, at every change, and every few seconds in case a change
//! was not noticed.
//!
//! | list that is missing, empty, unreadable or malformed | |
//! |---|---|
//! | at the start | the node does not start: without a list it would found a cluster of its own |
//! | while the node runs | an error is logged, and the present list stays |
//!
//! A host name that does not resolve is a member that is down at the start, and rejects the list later.
//!
//! A change counts once the file has been stable for a moment, and for longer if members would be removed. Official
//! nodes and editors rewrite the file in place, and the first half of a list is a valid list, too
//! (compat/spec/membership.md §11 Q7).

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use notify::{RecommendedWatcher, RecursiveMode, Watcher};
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::Target;
use crate::conf_syntax::{self, ConfError, Entry};

/// How long the file must be stable.
const SETTLE: Duration = Duration::from_millis(40);
/// How long the file must be stable if members would be removed.
const SETTLE_LOSS: Duration = Duration::from_millis(300);
/// After this many checks, a file that changes all the time is read as it is.
const LOOKS_MAX: usize = 20;
/// Time between two checks without a notification.
const POLL: Duration = Duration::from_secs(3);
/// The same after a failed check, because a host name may resolve later.
const POLL_FAILED: Duration = Duration::from_secs(1);

/// The file, and the text that was last read from it.
#[derive(Debug)]
pub(super) struct FileLookup {
    target: Target,
    /// The value of `nacos.member.list`, which counts as long as the file does not exist.
    list: Option<String>,
    /// The last text that was applied or refused. A change is recognised by comparing with it. An operator may have
    /// edited the file since.
    seen: Text,
    complaint: Option<String>,
}

/// The result of reading the file.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Text {
    Missing,
    Unreadable(String),
    Is(String),
}

/// A running watch; the watcher ends when dropped.
#[derive(Debug)]
pub(super) struct Watch {
    changed: Arc<Notify>,
    _watcher: Option<RecommendedWatcher>,
}

impl FileLookup {
    pub(super) fn new(target: Target, list: Option<String>) -> Self {
        FileLookup { target, list, seen: Text::Missing, complaint: None }
    }

    /// Writes `NACOS_SERVERS` to the file, as the official image does at every start.
    pub(super) fn write_servers(&mut self, servers: &[String]) {
        if servers.is_empty() {
            return;
        }
        let text: String = servers.iter().map(|server| format!("{server}\n")).collect();
        let written =
            tandem_text::read_bytes(&self.target.path).ok().and_then(|bytes| conf_syntax::decode(&bytes).ok());
        let same = |written: String| conf_syntax::parse(&written).ok() == conf_syntax::parse(&text).ok();
        if written.is_some_and(same) {
            return;
        }
        if let Err(error) = super::write(&self.target.path, &text) {
            warn!(path = %self.target.path.display(), %error, "cannot write the members of NACOS_SERVERS to the \
                member list file; this node uses them anyway");
            self.list = Some(servers.join(","));
        }
    }

    /// Starts watching the directory, so that a file that is created later is noticed, too.
    pub(super) fn watch(&self) -> Watch {
        let changed = Arc::new(Notify::new());
        let directory = self.target.path.parent().unwrap_or(Path::new(".")).to_owned();
        let notify = Arc::clone(&changed);
        let names_it = |path: &std::path::PathBuf| {
            path.file_name().is_some_and(|name| name.to_string_lossy().contains("cluster.conf"))
        };
        let watcher = std::fs::create_dir_all(&directory).map_err(notify::Error::io).and_then(|()| {
            let mut watcher = notify::recommended_watcher(move |event: notify::Result<notify::Event>| {
                let relevant = event.is_ok_and(|event| {
                    (event.kind.is_create() || event.kind.is_modify() || event.kind.is_remove())
                        && event.paths.iter().any(names_it)
                });
                if relevant {
                    notify.notify_one();
                }
            })?;
            watcher.watch(&directory, RecursiveMode::NonRecursive)?;
            Ok(watcher)
        });
        let watcher = watcher
            .inspect_err(|error| {
                warn!(%error, directory = %directory.display(), "the member list file cannot be \
                watched, so this node polls it")
            })
            .ok();
        Watch { changed, _watcher: watcher }
    }

    /// Follows the file for ever.
    pub(super) async fn run(mut self, watch: Watch) {
        loop {
            let poll = if self.complaint.is_some() { POLL_FAILED } else { POLL };
            tokio::select! {
                () = watch.changed.notified() => {}
                () = sleep(poll) => {}
            }
            if self.text().await == self.seen && self.complaint.is_none() {
                continue;
            }
            self.settle().await;
            self.read().await;
        }
    }

    /// Reads the list that the node starts with. A host name that does not resolve yet is a member that is down, so
    /// that a node can start while another one is away.
    ///
    /// # Errors
    /// One sentence if there is no usable list. Without a list, the node would found a cluster of its own.
    pub(super) async fn begin(&mut self) -> anyhow::Result<()> {
        let text = self.text().await;
        let entries = self.entries(&text).map_err(anyhow::Error::msg)?;
        if let Some(unresolved) = conf_syntax::unresolved(&entries).await {
            let complaint = self.unresolved(&text, &unresolved);
            warn!("{complaint} The member counts as down while its name does not resolve");
        }
        self.target.replace(&entries).await;
        self.seen = text;
        Ok(())
    }

    /// Reads the file, and applies a changed list if it is valid.
    pub(super) async fn read(&mut self) {
        let text = self.text().await;
        let taken = match self.entries(&text) {
            Ok(entries) => self.target.take(&entries).await.map_err(|error| self.unresolved(&text, &error)),
            Err(error) => Err(error),
        };
        match taken {
            Ok(()) => {
                if self.complaint.take().is_some() {
                    info!(path = %self.target.path.display(), "the member list is valid again");
                }
            }
            Err(complaint) => {
                if self.complaint.as_ref() != Some(&complaint) {
                    error!("this node keeps its current member list: {complaint}");
                    self.complaint = Some(complaint);
                }
            }
        }
        self.seen = text;
    }

    async fn text(&self) -> Text {
        match tokio::fs::read(&self.target.path).await {
            Ok(bytes) => conf_syntax::decode(&bytes).map_or_else(|error| Text::Unreadable(error.to_string()), Text::Is),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Text::Missing,
            Err(error) => Text::Unreadable(error.to_string()),
        }
    }

    /// The members, at least one; or a sentence with file, line and reason.
    fn entries(&self, text: &Text) -> Result<Vec<Entry>, String> {
        let path = self.target.path.display();
        let entries = match (text, &self.list) {
            (Text::Is(text), _) => conf_syntax::parse(text).map_err(|error| format!("{path} {error}"))?,
            (Text::Unreadable(why), _) => return Err(format!("{path} cannot be read: {why}")),
            (Text::Missing, Some(list)) => {
                conf_syntax::parse_list(list).map_err(|error| format!("nacos.member.list is \"{list}\": {error}"))?
            }
            (Text::Missing, None) => return Err(format!("{path} does not exist")),
        };
        match entries.is_empty() {
            true => Err(format!("{path} lists no member: write one host:port per line, and include this node")),
            false => Ok(entries),
        }
    }

    fn unresolved(&self, text: &Text, error: &ConfError) -> String {
        let path = self.target.path.display();
        match (text, error) {
            (Text::Is(text), ConfError::Ipv4(host)) => match conf_syntax::line_of(text, host) {
                Some(line) => format!("{path} line {line}: {error}"),
                None => format!("{path}: {error}"),
            },
            _ => format!("nacos.member.list: {error}"),
        }
    }

    /// Waits until two checks find the same text.
    async fn settle(&self) {
        let mut before = self.text().await;
        for _ in 0..LOOKS_MAX {
            sleep(if self.loses_members(&before) { SETTLE_LOSS } else { SETTLE }).await;
            let now = self.text().await;
            if now == before {
                return;
            }
            before = now;
        }
    }

    fn loses_members(&self, text: &Text) -> bool {
        let entries = self.entries(text).unwrap_or_default();
        let named: Vec<_> = entries.iter().map(|entry| format!("{}:{}", entry.host, entry.port)).collect();
        self.target.members.peers().iter().any(|peer| !named.contains(&peer.address))
    }
}
