//! Lets a logout count at every Tandem member, also after restarts.
//!
//! A logout is a note in the Raft log where all members can store one. Otherwise it goes into a list in the data folder. Members
//! report a hash of that list, and merge their lists when the hashes differ.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tandem_auth::sessions::{LOGOUTS_MAX, Logouts};
use tandem_cluster::member::MemberState;
use tandem_common::clock::{self, now_ms};
use tandem_common::tasks;
use tandem_persistent::writer::Writer;

use super::Node;

/// The route at which members merge their lists.
pub const ROUTE: &str = "/v1/ns/distro/tandem/logouts";
/// `extendInfo` key with the hash of the list.
const REPORTED: &str = "tandemLogouts";
const FILE: &str = "data/logouts.json";
/// Time between two looks at the hashes, and the longest wait for a member.
const PERIOD: Duration = Duration::from_secs(1);
/// The beginning of the names of the notes. A note's value is the expiry of its token.
const NOTE: &str = "logout.";
/// Expired notes that one logout removes.
const REMOVED_MAX: usize = 4;
/// Maximum length of the id of a login. Those of this program have 32 characters.
const LOGIN_BYTES_MAX: usize = 64;

/// The expiry of each login that has ended, seconds since the epoch.
pub type LogoutList = BTreeMap<String, i64>;

/// The logouts that this node knows.
#[derive(Debug)]
pub struct SharedLogouts {
    node: Weak<Node>,
    file: PathBuf,
    list: Mutex<LogoutList>,
    /// The hash of the list, empty before the first merge. Locked after the list.
    hash: Mutex<String>,
}

impl SharedLogouts {
    pub(crate) fn new(node: Weak<Node>, home: &std::path::Path) -> Arc<Self> {
        Arc::new(SharedLogouts { node, file: home.join(FILE), list: Mutex::default(), hash: Mutex::default() })
    }

    /// Reads the list of the last run, and keeps it like those of the members from now on. Blocks.
    pub(crate) fn start(self: &Arc<Self>, node: &Node) {
        let stored = match std::fs::read(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(LogoutList::new()),
            json => json.and_then(|json| Ok(serde_json::from_slice(&json)?)),
        };
        let failed = |error: &_| tracing::warn!(%error, "the logouts in {} cannot be read", self.file.display());
        self.update(stored.inspect_err(failed).unwrap_or_default());
        let this = Arc::clone(self);
        node.tasks.keep("logouts", async move {
            loop {
                this.exchange().await;
                clock::next_tick(PERIOD).await;
            }
        });
    }

    /// As [`Self::update`], and returns the whole list.
    pub fn merge(&self, given: LogoutList) -> LogoutList {
        self.update(given);
        self.list.lock().clone()
    }

    /// Adds these logouts, and drops the expired ones. Blocks.
    fn update(&self, given: LogoutList) {
        let (mut list, now_s) = (self.list.lock(), now_ms() / 1000);
        let count = list.len();
        list.retain(|_, expires_s| *expires_s >= now_s);
        let mut has_changed = list.len() != count;
        let valid =
            given.into_iter().filter(|(login, expires_s)| login.len() <= LOGIN_BYTES_MAX && *expires_s >= now_s);
        for (login, expires_s) in valid.take(LOGOUTS_MAX) {
            has_changed |= list.insert(login, expires_s) != Some(expires_s);
        }
        while list.len() > LOGOUTS_MAX {
            list.pop_last();
        }
        if !has_changed && !self.hash.lock().is_empty() {
            return;
        }
        let json = serde_json::to_vec(&*list).unwrap_or_default();
        *self.hash.lock() = tandem_config::releases::md5(&json).to_string();
        if has_changed && let Err(error) = tasks::wait(|| tandem_raft::private::replace(&self.file, &json)) {
            tracing::warn!(%error, "{} cannot be written, so a restart may undo logouts", self.file.display());
        }
    }

    /// Merges lists with each member that reports another hash.
    async fn exchange(&self) {
        let Some(node) = self.node.upgrade().filter(|node| !node.settings.standalone) else { return };
        self.update(LogoutList::new());
        let hash = self.hash.lock().clone();
        if node.members.own().is_some_and(|own| own.extend_text(REPORTED) != Some(&hash)) {
            node.members.say(REPORTED, hash.as_str().into());
        }
        let mut peers = node.members.peers();
        peers.retain(|it| it.state == MemberState::Up && it.extend_text(REPORTED).is_some_and(|theirs| theirs != hash));
        let client = node.distro.client();
        let json = || serde_json::to_vec(&*self.list.lock()).unwrap_or_default();
        let calls = peers.iter().map(|it| tokio::time::timeout(PERIOD, client.clients(&it.address, ROUTE, json())));
        join_all(calls).await.into_iter().flatten().flatten().for_each(|theirs| self.update(theirs));
    }

    fn notes(&self) -> Option<Arc<Writer>> {
        Some(Arc::clone(&self.node.upgrade()?.persistent.get()?.writer))
    }
}

async fn add_note(writer: &Writer, login: &str, expires_s: i64) -> Option<()> {
    let (expired, valid): (Vec<_>, Vec<_>) = writer.notes(NOTE).into_iter().partition(|(_, expiry)| {
        str::from_utf8(expiry).ok().and_then(|it| it.parse().ok()).is_none_or(|it: i64| it < now_ms() / 1000)
    });
    (valid.len() < LOGOUTS_MAX).then_some(())?;
    writer.change_note(&[NOTE, login].concat(), Some(&expires_s.to_string())).await.ok()?;
    for (name, _) in expired.iter().take(REMOVED_MAX) {
        let _ = writer.change_note(name, None).await;
    }
    Some(())
}

impl Logouts for SharedLogouts {
    fn contains(&self, login: &str) -> bool {
        self.list.lock().contains_key(login) || self.notes().and_then(|it| it.note(&[NOTE, login].concat())).is_some()
    }

    fn add<'a>(&'a self, login: &'a str, expires_s: i64) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            if let Some(writer) = self.notes()
                && add_note(&writer, login, expires_s).await.is_some()
            {
                return Ok(());
            }
            if self.list.lock().len() >= LOGOUTS_MAX {
                return Err(format!("the limit of {LOGOUTS_MAX} logouts is reached"));
            }
            self.update([(login.to_owned(), expires_s)].into());
            self.exchange().await;
            Ok(())
        })
    }
}
