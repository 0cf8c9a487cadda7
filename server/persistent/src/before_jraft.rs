//! Watches official members that still use the consensus protocol before JRaft (compat/spec/raft-http.md §10).
//!
//! An official member switches to JRaft once every member has reported a version of at least 1.4.0. It does so on its
//! own schedule, and again after each restart. Entries that JRaft commits earlier are applied there but stay invisible
//! to its clients. Persistent writes therefore wait until all running official members have switched. With a member
//! older than 1.4.0 the switch never happens, and persistent writes are refused.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use parking_lot::Mutex;
use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_common::peers::PeerError;
use tandem_common::peers::client::PeerClient;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Time between two polls. A JVM takes longer to start, so no restart goes unnoticed.
const PERIOD: Duration = Duration::from_millis(500);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// A member with an open raft port but without HTTP is starting. After this time it counts as broken.
const STARTING_MAX: Duration = Duration::from_secs(60);
/// Error text of a member that has switched to JRaft.
const STOPPED: &str = "old raft protocol already stop";
/// Oldest version with JRaft.
const OLDEST: (u64, u64) = (1, 4);

/// Why persistent writes are not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Blocked {
    /// Lasts until the member is upgraded or removed.
    #[error(
        "persistent data requires Nacos 1.4.0 or later on every member, but {address} runs {version}. While that \
         node is a member, the Nacos nodes keep using the protocol that preceded JRaft, which Tandem does not support"
    )]
    TooOld {
        /// `ip:port` of the member.
        address: String,
        /// Its version.
        version: String,
    },
    /// Lasts some seconds. The text names the reason.
    #[error("{0} still uses the protocol that preceded JRaft, so its clients would not see new persistent data")]
    NotYet(String),
}

/// The result of the last poll of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Seen {
    Left,
    /// The member uses the old protocol; its version, if known.
    Old(Option<String>),
    /// The raft port answers, but HTTP does not, since this time.
    Starting(Instant),
    /// The member is down.
    Silent,
}

/// Polls the official members.
#[derive(Debug)]
pub struct BeforeJraft {
    members: Arc<Members>,
    client: Arc<PeerClient>,
    seen: Mutex<HashMap<String, Seen>>,
}

impl BeforeJraft {
    /// Creates the watcher; nothing is polled yet.
    pub fn new(members: Arc<Members>, client: Arc<PeerClient>) -> Self {
        BeforeJraft { members, client, seen: Mutex::default() }
    }

    /// The reason why persistent writes must wait or fail. A member of unknown kind counts as official.
    pub fn blocked(&self) -> Option<Blocked> {
        let seen = self.seen.lock();
        let of = |member: &Member| judge(&member.address, member.version(), seen.get(&member.address));
        let peers = self.members.peers();
        let blocked: Vec<Blocked> = peers.iter().filter(|peer| !peer.is_tandem()).filter_map(of).collect();
        let for_good = blocked.iter().find(|it| matches!(it, Blocked::TooOld { .. })).cloned();
        for_good.or_else(|| blocked.into_iter().next())
    }

    /// Polls until dropped, and logs changes.
    pub async fn watch(self: Arc<Self>) {
        let mut logged = None;
        let mut changes = self.members.subscribe();
        loop {
            self.ask_all().await;
            let blocked = self.blocked();
            if blocked != logged {
                match &blocked {
                    Some(why @ Blocked::TooOld { .. }) => tracing::error!("{why}; ephemeral data is served"),
                    Some(why) => tracing::info!(%why, "persistent writes wait"),
                    None => tracing::info!("persistent writes are accepted"),
                }
                logged = blocked;
            }
            let has_official = !self.members.all_are_tandem();
            tokio::select! {
                changed = changes.changed() => if changed.is_err() {
                    return;
                },
                () = tokio::time::sleep(PERIOD), if has_official => {}
            }
        }
    }

    async fn ask_all(&self) {
        let mut official = self.members.peers();
        official.retain(|peer| !peer.is_tandem());
        let answers = official.iter().map(|member| async {
            let before = self.seen.lock().get(&member.address).cloned();
            (member.address.clone(), self.ask(member, before).await)
        });
        let seen = join_all(answers).await.into_iter().collect();
        *self.seen.lock() = seen;
    }

    async fn ask(&self, member: &Member, before: Option<Seen>) -> Seen {
        match self.client.get(&member.address, "/v1/ns/raft/leader", ASK_TIMEOUT).await {
            Ok(_) => Seen::Old(self.version(&member.address).await),
            Err(PeerError::Status(_, text)) if text.contains(STOPPED) => Seen::Left,
            // This version has no old protocol.
            Err(PeerError::Status(404 | 501, _)) => Seen::Left,
            Err(PeerError::Refused) if has_raft_port(member).await => match before {
                Some(starting @ Seen::Starting(_)) => starting,
                _ => Seen::Starting(Instant::now()),
            },
            Err(PeerError::Refused) => Seen::Silent,
            // The member is frozen or busy, so its last result stays.
            Err(_) => before.unwrap_or(Seen::Silent),
        }
    }

    async fn version(&self, address: &str) -> Option<String> {
        let body = self.client.get(address, "/v1/console/server/state", ASK_TIMEOUT).await.ok()?;
        let state: HashMap<String, serde_json::Value> = serde_json::from_slice(&body).ok()?;
        state.get("version")?.as_str().map(str::to_owned)
    }
}

async fn has_raft_port(member: &Member) -> bool {
    let Some(peer) = super::member::peer_of_member(member) else { return false };
    matches!(timeout(ASK_TIMEOUT, TcpStream::connect(peer.endpoint())).await, Ok(Ok(_)))
}

fn judge(address: &str, reported: Option<&str>, seen: Option<&Seen>) -> Option<Blocked> {
    let asked = match seen {
        Some(Seen::Old(version)) => version.as_deref(),
        _ => None,
    };
    if let Some(version) = reported.or(asked).filter(|version| is_too_old(version)) {
        return Some(Blocked::TooOld { address: address.to_owned(), version: version.to_owned() });
    }
    let waits = match seen {
        Some(Seen::Left | Seen::Silent) => false,
        Some(Seen::Starting(since)) => since.elapsed() < STARTING_MAX,
        Some(Seen::Old(_)) | None => true,
    };
    waits.then(|| Blocked::NotYet(address.to_owned()))
}

fn is_too_old(version: &str) -> bool {
    let mut parts = version.split('.').map(|part| part.parse::<u64>().ok());
    match (parts.next().flatten(), parts.next().flatten()) {
        (Some(major), Some(minor)) => (major, minor) < OLDEST,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_for_the_switch_and_not_for_the_dead() {
        let too_old = |version: &str| Blocked::TooOld { address: "a:1".to_owned(), version: version.to_owned() };
        let not_yet = || Some(Blocked::NotYet("a:1".to_owned()));
        let old = |version: Option<&str>| Seen::Old(version.map(str::to_owned));
        for (told, seen, expected) in [
            (None, None, not_yet()),
            (Some("1.4.1"), Some(old(Some("1.4.1"))), not_yet()),
            (Some("1.4.1"), Some(Seen::Left), None),
            (None, Some(Seen::Silent), None),
            (None, Some(Seen::Starting(Instant::now())), not_yet()),
            (Some("1.3.2"), Some(Seen::Silent), Some(too_old("1.3.2"))),
            (None, Some(old(Some("1.3.0"))), Some(too_old("1.3.0"))),
            (None, Some(old(None)), not_yet()),
            (Some("2.0.0"), Some(Seen::Left), None),
            (Some("1.10.0"), Some(Seen::Left), None),
        ] {
            assert_eq!(judge("a:1", told, seen.as_ref()), expected, "{told:?} {seen:?}");
        }
        if let Some(long_ago) = Instant::now().checked_sub(STARTING_MAX) {
            assert_eq!(judge("a:1", None, Some(&Seen::Starting(long_ago))), None);
        }
    }
}
