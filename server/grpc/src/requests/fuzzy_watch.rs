//! The handler for fuzzy watches, by which a client of Nacos 3 learns which services or configurations exist under a pattern
//! (compat/spec/grpc.md §7).
//!
//! The client sends the keys that it has. A task first *synchronises* it, by sending the missing keys in batches. After that, the
//! task sends one message for each key that is added or removed.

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

/// The error code of Nacos for too many patterns.
const TOO_MANY_PATTERNS: u16 = 50_310;
/// The error code of Nacos for a pattern that matches too many names.
const TOO_MANY_MATCHES: u16 = 50_311;
/// Maximum number of patterns of one connection.
const WATCHES_MAX: usize = 100;
/// Names in one message of a synchronisation.
const BATCH_SIZE: usize = 100;
/// A watch sends nothing while this many pushes to the client are unacknowledged.
const PENDING_MAX: usize = 32;
/// How often a watch checks whether it may send again.
const PENDING_POLL_PERIOD: Duration = Duration::from_millis(20);
/// The time between two searches while names keep changing. All watches wake at the same moment, so one search serves them all.
const SEARCH_PERIOD: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
struct FuzzyWatchRequest {
    pattern: String,
    operation: String,
    received: BoundedList<String>,
    is_initializing: bool,
}

bean!(FuzzyWatchRequest = FuzzyWatchRequest::default();
    "groupKeyPattern" => pattern, "watchType" => operation, "receivedGroupKeys" => received,
    "initializing" => is_initializing, "isInitializing" => is_initializing);

/// The request types, field names and values that differ between the watches of services and of configurations.
struct MessageVocabulary {
    module: &'static str,
    /// The request type of a batch.
    synchronisation: &'static str,
    /// The request type of a single change.
    change: &'static str,
    /// The name of the field with the key.
    key_field: &'static str,
    /// The name of the field with the type of a single change.
    change_type_field: &'static str,
    /// The type of change for a key in a batch.
    added_in_batch: &'static str,
    /// The type of change for a key that is added after the synchronisation.
    added_later: &'static str,
    removed: &'static str,
    /// The value of both `currentBatch` and `totalBatch` in the message that ends a synchronisation.
    finish_batch_number: usize,
}

fn vocabulary_of(kind: WatchKind) -> &'static MessageVocabulary {
    match kind {
        WatchKind::Services => &MessageVocabulary {
            module: "naming",
            synchronisation: "NamingFuzzyWatchSyncRequest",
            change: "NamingFuzzyWatchChangeNotifyRequest",
            key_field: "serviceKey",
            change_type_field: "changedType",
            added_in_batch: "ADD_SERVICE",
            added_later: "ADD_SERVICE",
            removed: "DELETE_SERVICE",
            finish_batch_number: 1,
        },
        WatchKind::Configs => &MessageVocabulary {
            module: "config",
            synchronisation: "ConfigFuzzyWatchSyncRequest",
            change: "ConfigFuzzyWatchChangeNotifyRequest",
            key_field: "groupKey",
            change_type_field: "changeType",
            added_in_batch: "ADD_CONFIG",
            added_later: "CONFIG_CHANGED",
            removed: "DELETE_CONFIG",
            finish_batch_number: 0,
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

/// Handles a request that begins or ends a watch.
pub(super) async fn watch(request: ClientRequest<'_>, kind: WatchKind) -> HandlerResult {
    let fields: FuzzyWatchRequest = request.fields()?;
    let client = request.client;
    let Some(pattern) = WatchPattern::parse(kind, &fields.pattern) else {
        let why = "a pattern must have the form namespace>>group>>name, and at most 2048 bytes";
        return Err(RequestError::in_regular_response(INVALID_PARAM, why));
    };
    if fields.operation == "CANCEL_WATCH" {
        client.remove_watch(&pattern);
        return Ok(success());
    }
    if fields.operation != "WATCH" {
        return Err(RequestError::in_regular_response(
            INVALID_PARAM,
            format!("Unsupported request type {}", fields.operation),
        ));
    }
    request.check_permission(&pattern.resource(), Action::Read).await?;
    let mut revision = match kind {
        WatchKind::Services => client.node.naming.read().names_revision(),
        WatchKind::Configs => config::configs(client)?.cache.names_revision(),
    };
    let too_many_patterns = || RequestError::in_regular_response(TOO_MANY_PATTERNS, "fuzzy watch pattern over limit");
    if client.count_other_watches(&pattern) >= WATCHES_MAX {
        return Err(too_many_patterns());
    }
    let search = client.patterns.search_for(&pattern).ok_or_else(too_many_patterns)?;
    let keys = search.refresh_keys(&client.node, &mut revision);
    let is_truncated = keys.len() == MATCHES_MAX;
    let watcher = FuzzyWatcher { client: Arc::downgrade(client), words: vocabulary_of(kind), search, revision };
    let task = tasks::spawn(async {
        watcher.run(fields, keys).await;
    });
    client.add_watch(pattern, AbortOnDropHandle::new(task));
    // The watch runs in spite of this error, with the keys that fit.
    if is_truncated {
        return Err(RequestError::in_regular_response(
            TOO_MANY_MATCHES,
            "fuzzy watch pattern matched count over limit",
        ));
    }
    Ok(success())
}

/// The task of one watch. Its methods return `None` when the client is gone.
struct FuzzyWatcher {
    client: Weak<Client>,
    words: &'static MessageVocabulary,
    search: Arc<SharedSearch>,
    /// Changes whenever the node adds or removes a name.
    revision: watch::Receiver<u64>,
}

impl FuzzyWatcher {
    /// Synchronises the client with `keys`, and then sends it every later change.
    async fn run(mut self, request: FuzzyWatchRequest, mut keys: Arc<MatchedKeys>) -> Option<()> {
        self.synchronise(request, &keys).await?;
        loop {
            self.revision.changed().await.ok()?;
            let now = self.search.refresh_keys(&self.client.upgrade()?.node, &mut self.revision);
            for key in now.difference(&keys) {
                self.send_change(key, self.words.added_later).await?;
            }
            self.send_removals(&keys, &now).await?;
            keys = now;
            clock::next_tick(SEARCH_PERIOD).await;
        }
    }

    async fn synchronise(&self, request: FuzzyWatchRequest, keys: &MatchedKeys) -> Option<()> {
        let MessageVocabulary { module, synchronisation, key_field, added_in_batch, finish_batch_number, .. } =
            *self.words;
        let received: MatchedKeys = request.received.0.into_iter().map(Arc::from).collect();
        let new: Vec<_> = keys.difference(&received).collect();
        let message = |sync_type, current_batch, batch: &[&Arc<str>]| SyncMessage {
            module,
            sync_type,
            group_key_pattern: &request.pattern,
            // In a batch, both kinds of watches call this field `changedType`.
            contexts: batch.iter().map(|name| json!({key_field: name, "changedType": added_in_batch})).collect(),
            total_batch: new.len().div_ceil(BATCH_SIZE),
            current_batch,
        };
        let sync_type =
            if request.is_initializing { "FUZZY_WATCH_INIT_NOTIFY" } else { "FUZZY_WATCH_DIFF_SYNC_NOTIFY" };
        for (at, batch) in new.chunks(BATCH_SIZE).enumerate() {
            self.send(synchronisation, &message(sync_type, at + 1, batch)).await?;
        }
        // Removals are sent one by one, because the Java client treats every service in a batch as added.
        self.send_removals(&received, keys).await?;
        if request.is_initializing {
            let last = message("FINISH_FUZZY_WATCH_INIT_NOTIFY", finish_batch_number, &[]);
            self.send(synchronisation, &SyncMessage { total_batch: finish_batch_number, ..last }).await?;
        }
        Some(())
    }

    async fn send_removals(&self, before: &MatchedKeys, now: &MatchedKeys) -> Option<()> {
        // A key that is missing from a truncated result may still exist.
        if now.len() >= MATCHES_MAX {
            return Some(());
        }
        for key in before.difference(now) {
            self.send_change(key, self.words.removed).await?;
        }
        Some(())
    }

    async fn send_change(&self, name: &str, what: &str) -> Option<()> {
        let MessageVocabulary { module, change, key_field, change_type_field, .. } = *self.words;
        let fields = json!({"module": module, "syncType": "FUZZY_WATCH_RESOURCE_CHANGED", key_field: name, change_type_field: what});
        self.send(change, &fields).await
    }

    async fn send(&self, request_type: &'static str, fields: &impl Serialize) -> Option<()> {
        // Each message gets a subject of its own, so that the outbox does not replace one message by the next.
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        while self.client.upgrade()?.outbox.pending_count() >= PENDING_MAX {
            tokio::time::sleep(PENDING_POLL_PERIOD).await;
        }
        self.client.upgrade()?.outbox.push(
            PushSubject::Watch(NUMBER.fetch_add(1, Ordering::Relaxed)),
            request_type,
            fields,
        );
        Some(())
    }
}

/// The fuzz target: parses these bytes as a request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub(super) fn parse(json: &[u8]) {
    if let Ok(request) = tandem_java::jackson::read_bytes::<FuzzyWatchRequest>(json) {
        let _ = WatchPattern::parse(WatchKind::Services, &request.pattern).map(|pattern| pattern.resource());
    }
}
