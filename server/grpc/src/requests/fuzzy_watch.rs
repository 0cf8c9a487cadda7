//! Fuzzy watches of Nacos 3 clients: which services or configurations exist under a pattern (compat/spec/grpc.md §7).

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_common::{clock, tasks};
use tandem_java::jackson::bean;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{BoundedList, ClientRequest, HandlerResult, INVALID_PARAM, RequestError, config, success};
use crate::client::Client;
use crate::outbox::PushSubject;
use crate::watch_patterns::{MATCHES_MAX, MatchedKeys, SharedSearch, WatchKind, WatchPattern};

pub(super) const SERVICES: &str = "NamingFuzzyWatchRequest";
pub(super) const CONFIGS: &str = "ConfigFuzzyWatchRequest";

/// The official codes for too many patterns, and for too many names of one.
const TOO_MANY_PATTERNS: u16 = 50_310;
const TOO_MANY_MATCHES: u16 = 50_311;
/// Maximum number of patterns of one connection.
const WATCHES_MAX: usize = 100;
/// Names in one message of a synchronisation.
const BATCH: usize = 100;
/// Messages that may be under way to the client. Further ones wait.
const PENDING_MAX: usize = 32;
/// Time between two searches while names keep changing. Watchers keep the same pace, so one search serves all.
const PACE: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
struct FuzzyWatchRequest {
    pattern: String,
    kind: String,
    received: BoundedList<String>,
    is_initializing: bool,
}

bean!(FuzzyWatchRequest = FuzzyWatchRequest::default();
    "groupKeyPattern" => pattern, "watchType" => kind, "receivedGroupKeys" => received,
    "initializing" => is_initializing, "isInitializing" => is_initializing);

/// The names that the two kinds of messages have for the same things.
struct MessageVocabulary {
    module: &'static str,
    synchronisation: &'static str,
    change: &'static str,
    key: &'static str,
    change_type: &'static str,
    /// Of a name in a synchronisation.
    added: &'static str,
    /// Of a name that comes later.
    created: &'static str,
    removed: &'static str,
    /// What the last message of a synchronisation has as its number, and as their total.
    last_batch: usize,
}

fn words(kind: WatchKind) -> &'static MessageVocabulary {
    match kind {
        WatchKind::Services => &MessageVocabulary {
            module: "naming",
            synchronisation: "NamingFuzzyWatchSyncRequest",
            change: "NamingFuzzyWatchChangeNotifyRequest",
            key: "serviceKey",
            change_type: "changedType",
            added: "ADD_SERVICE",
            created: "ADD_SERVICE",
            removed: "DELETE_SERVICE",
            last_batch: 1,
        },
        WatchKind::Configs => &MessageVocabulary {
            module: "config",
            synchronisation: "ConfigFuzzyWatchSyncRequest",
            change: "ConfigFuzzyWatchChangeNotifyRequest",
            key: "groupKey",
            change_type: "changeType",
            added: "ADD_CONFIG",
            created: "CONFIG_CHANGED",
            removed: "DELETE_CONFIG",
            last_batch: 0,
        },
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SyncMessage<'a> {
    module: &'a str,
    sync_type: &'a str,
    group_key_pattern: &'a str,
    contexts: Vec<Value>,
    total_batch: usize,
    current_batch: usize,
}

/// Begins or ends a watch. The client names the keys that it has, and is told the difference.
pub(super) async fn watch(request: ClientRequest<'_>, kind: WatchKind) -> HandlerResult {
    let (fields, client): (FuzzyWatchRequest, _) = (request.fields()?, request.client);
    let invalid = || {
        RequestError::regular(
            INVALID_PARAM,
            "a pattern must have the form namespace>>group>>name, and at most 2048 bytes",
        )
    };
    let pattern = WatchPattern::parse(kind, &fields.pattern).ok_or_else(invalid)?;
    match fields.kind.as_str() {
        "WATCH" => request.permit(&pattern.resource(), Action::Read).await?,
        "CANCEL_WATCH" => {
            client.watch(pattern, None);
            return Ok(success());
        }
        other => return Err(RequestError::regular(INVALID_PARAM, format!("Unsupported request type {other}"))),
    };
    let mut revision = match kind {
        WatchKind::Services => client.node.naming.read().names_revision(),
        WatchKind::Configs => config::configs(client)?.cache.names_revision(),
    };
    let matches = client.patterns.matches(&pattern).filter(|_| client.count_other_watches(&pattern) < WATCHES_MAX);
    let matches = matches.ok_or_else(|| RequestError::regular(TOO_MANY_PATTERNS, "fuzzy watch pattern over limit"))?;
    let keys = matches.now(&client.node, &mut revision);
    let is_cut = keys.len() == MATCHES_MAX;
    let watcher = FuzzyWatcher { client: Arc::downgrade(client), words: words(kind), matches, revision };
    client.watch(pattern, Some(AbortOnDropHandle::new(tasks::spawn(async { _ = watcher.run(fields, keys).await }))));
    match is_cut {
        true => Err(RequestError::regular(TOO_MANY_MATCHES, "fuzzy watch pattern matched count over limit")),
        false => Ok(success()),
    }
}

struct FuzzyWatcher {
    client: Weak<Client>,
    words: &'static MessageVocabulary,
    matches: Arc<SharedSearch>,
    revision: watch::Receiver<u64>,
}

impl FuzzyWatcher {
    /// Tells the client of all changes from the keys that it has, until it is gone.
    async fn run(mut self, asked: FuzzyWatchRequest, mut keys: Arc<MatchedKeys>) -> Option<()> {
        self.synchronise(asked, &keys).await?;
        loop {
            self.revision.changed().await.ok()?;
            let now = self.matches.now(&self.client.upgrade()?.node, &mut self.revision);
            for key in now.difference(&keys) {
                self.change(key, self.words.created).await?;
            }
            self.removals(&keys, &now).await?;
            keys = now;
            clock::next_tick(PACE).await;
        }
    }

    async fn synchronise(&self, asked: FuzzyWatchRequest, keys: &MatchedKeys) -> Option<()> {
        let MessageVocabulary { module, synchronisation, key, added, last_batch, .. } = *self.words;
        let received: MatchedKeys = asked.received.0.into_iter().map(Arc::from).collect();
        let new: Vec<_> = keys.difference(&received).collect();
        let message = |sync_type, current_batch, batch: &[&Arc<str>]| SyncMessage {
            module,
            sync_type,
            group_key_pattern: &asked.pattern,
            contexts: batch.iter().map(|name| json!({key: name, "changedType": added})).collect(),
            total_batch: new.len().div_ceil(BATCH),
            current_batch,
        };
        let sync_type = if asked.is_initializing { "FUZZY_WATCH_INIT_NOTIFY" } else { "FUZZY_WATCH_DIFF_SYNC_NOTIFY" };
        for (at, batch) in new.chunks(BATCH).enumerate() {
            self.send(synchronisation, &message(sync_type, at + 1, batch)).await?;
        }
        // The Java client takes every service in a synchronisation for an added one.
        self.removals(&received, keys).await?;
        if asked.is_initializing {
            let last = message("FINISH_FUZZY_WATCH_INIT_NOTIFY", last_batch, &[]);
            self.send(synchronisation, &SyncMessage { total_batch: last_batch, ..last }).await?;
        }
        Some(())
    }

    async fn removals(&self, before: &MatchedKeys, now: &MatchedKeys) -> Option<()> {
        // A key that is missing from a list that was cut may still exist.
        for key in before.difference(now).filter(|_| now.len() < MATCHES_MAX) {
            self.change(key, self.words.removed).await?;
        }
        Some(())
    }

    async fn change(&self, name: &str, what: &str) -> Option<()> {
        let MessageVocabulary { module, change, key, change_type, .. } = *self.words;
        let fields =
            json!({"module": module, "syncType": "FUZZY_WATCH_RESOURCE_CHANGED", key: name, change_type: what});
        self.send(change, &fields).await
    }

    async fn send(&self, kind: &'static str, fields: &impl Serialize) -> Option<()> {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        while self.client.upgrade()?.outbox.pending_count() >= PENDING_MAX {
            tokio::time::sleep(PACE / 25).await;
        }
        self.client.upgrade()?.outbox.request(PushSubject::Watch(NUMBER.fetch_add(1, Ordering::Relaxed)), kind, fields);
        Some(())
    }
}

/// Reads these bytes as a request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub(super) fn parse(json: &[u8]) {
    if let Ok(asked) = tandem_java::jackson::read_bytes::<FuzzyWatchRequest>(json) {
        let _ = WatchPattern::parse(WatchKind::Services, &asked.pattern).map(|pattern| pattern.resource());
    }
}
