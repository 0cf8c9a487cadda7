//! The [locks](tandem_persistent::locks) of clients, in the group of Nacos 3.x (compat/spec/members-2.md §5).
//!
//! An official member decides by its own clock whether a lock has expired, whenever it applies an entry. So the log does not say
//! what an official leader has granted. Each of its acquisitions therefore counts as granted, and never shortens its lock. A lock may
//! last longer here than at the leader that granted it, and never shorter. A snapshot of an official member may differ from the
//! entries before it, so replicas are not compared.
//!
//! A Tandem leader decides before the log, and adds the lease to each acquisition. Official members ignore that.

use anyhow::{Context as _, Result, bail};
use futures::{StreamExt as _, stream};
use tandem_common::clock::now_ms;
use tandem_naming::error::NamingError;
use tandem_persistent::locks::{Grant, Holder, LOCK_TYPE, Lease, LockOperation, LockTable};
use tandem_persistent::member::is_tandem;
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;
use tandem_raft::core::message::Role;

use super::Groups;
use super::machine::{PreparedWrite, Records, Shown, map_in};
use super::writes::ENTRIES_MAX;
use crate::hessian::{self, Value};

/// Keys in the `extend_info`: of a request from a Tandem node, its [`LockOperation`]; of an entry of a Tandem leader, the [`Lease`].
const OPERATION: &str = "tandemOperation";
const LEASE: &str = "tandemLease";
const ACQUIRE: &str = "ACQUIRE";
const RELEASE: &str = "RELEASE";
/// Expired locks that the leader removes at a time.
const REMOVED_MAX: usize = 10_000;

/// The records are those of [`Shown::locks`].
#[derive(Default)]
pub(crate) struct Locks;

pub(crate) struct LockWrite {
    key: String,
    /// `None` for a release.
    grant: Option<Grant>,
}

fn bean<'a>(class: &str, fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::object(&format!("com.alibaba.nacos.lock.{class}"), fields)
}

fn lock_key(key: &str) -> Value {
    bean("model.LockKey", [("lockType", LOCK_TYPE.into()), ("key", key.into())])
}

/// The key in a `LockKey`. `None` for a lock that official members do not have.
fn key_in(lock_key: &Value) -> Option<String> {
    lock_key.get("key").text().filter(|_| lock_key.get("lockType").text() == Some(LOCK_TYPE)).map(str::to_owned)
}

/// The official request that leaves this grant.
fn official(key: &str, grant: Option<&Grant>) -> WriteRequest {
    let expiry = grant.map_or(Value::Null, |grant| Value::Long(grant.expiry_ms));
    let info = bean("model.LockInfo", [("key", lock_key(key)), ("endTime", expiry), ("params", Value::Null)]);
    WriteRequest {
        group: Locks::GROUP.to_owned(),
        operation: if grant.is_some() { ACQUIRE } else { RELEASE }.to_owned(),
        data: hessian::encode(&bean("raft.request.MutexLockRequest", [("lockInfo", info)])),
        ..WriteRequest::default()
    }
}

/// The request to the leader.
pub(super) fn request(key: &str, operation: &LockOperation) -> WriteRequest {
    let mut request = official(key, operation.grant().as_ref());
    request.extend_info.extend(serde_json::to_string(operation).map(|json| (OPERATION.to_owned(), json)));
    request
}

/// The data of the response.
pub(super) fn outcome(is_done: bool) -> Vec<u8> {
    hessian::encode(&Value::Bool(is_done))
}

/// As the leader, returns the entry for a request. `None` if the lock does not admit it.
pub(super) fn decide(key: &str, request: &WriteRequest, shown: &Shown) -> Result<Option<WriteRequest>> {
    let stated = request.extend_info.get(OPERATION).map(|json| serde_json::from_str(json)).transpose()?;
    // An official member does not say who asks.
    let lease = |grant: Grant| Lease { holder: Holder::default(), ms: grant.expiry_ms.saturating_sub(now_ms()) };
    let asked = Locks::parse(request)?.and_then(|write| write.grant).map(lease);
    let is_named = stated.is_some();
    let operation = stated.unwrap_or(asked.map_or(LockOperation::ReleaseAny, LockOperation::Acquire));
    if !shown.locks.lock().admits(key, &operation)? {
        return Ok(None);
    }
    let grant = operation.grant();
    let mut entry = official(key, grant.as_ref());
    if let Some(lease) = grant.and_then(|grant| grant.lease).filter(|_| is_named) {
        entry.extend_info.insert(LEASE.to_owned(), serde_json::to_string(&lease)?);
    }
    Ok(Some(entry))
}

impl Records for Locks {
    const GROUP: &str = "lock_acquire_service_v2";
    const ARCHIVE: &str = "nacos_lock.zip";
    /// Naming and configurations must not wait for locks.
    const IS_OPTIONAL: bool = true;
    /// `None` for an entry without a key or of another type. Official members log it, and then refuse it.
    type Write = Option<LockWrite>;

    fn parse(request: &WriteRequest) -> Result<Self::Write> {
        let data = hessian::decode(&request.data)?;
        let info = data.get("lockInfo");
        let expiry_ms = match request.operation.as_str() {
            ACQUIRE => Some(info.get("endTime").long().context("no end time")?),
            RELEASE => None,
            _ => bail!("an unknown operation"),
        };
        let lease = request.extend_info.get(LEASE).and_then(|json| serde_json::from_str(json).ok());
        let grant = expiry_ms.map(|expiry_ms| Grant { lease, ..Grant::until(expiry_ms) });
        Ok(key_in(info.get("key")).map(|key| LockWrite { key, grant }))
    }

    fn prepare(request: &mut WriteRequest, _: &Shown) -> Result<PreparedWrite> {
        let write = Self::parse(request)?.with_context(|| format!("a lock needs a key and the type {LOCK_TYPE}"))?;
        Ok(PreparedWrite::Lock(write.key))
    }

    fn outcome(write: &Self::Write) -> Vec<u8> {
        outcome(write.is_some())
    }

    fn apply(&mut self, write: Self::Write, shown: &Shown) {
        let Some(LockWrite { key, grant }) = write else { return };
        let mut table = shown.locks.lock();
        let is_shorter = |grant: &Grant| table.get(&key).is_some_and(|former| former.expiry_ms > grant.expiry_ms);
        if !grant.as_ref().is_some_and(|grant| grant.lease.is_none() && is_shorter(grant)) {
            table.set(&key, grant);
        }
    }

    fn hash(&self) -> u64 {
        0
    }

    fn save(&self, shown: &Shown) -> Option<(String, Vec<u8>)> {
        let record = |(key, grant): (&str, &Grant)| {
            let held = Value::object("java.util.concurrent.atomic.AtomicInteger", [("value", Value::Int(1))]);
            let fields = [("expiredTimestamp", Value::Long(grant.expiry_ms)), ("key", key.into()), ("state", held)];
            (lock_key(key), bean("core.reentrant.mutex.MutexAtomicLock", fields))
        };
        let map = Value::map(shown.locks.lock().all().map(record));
        Some(("lock".to_owned(), hessian::encode(&map)))
    }

    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()> {
        let held = |(key, lock): &(Value, Value)| {
            let is_free = lock.get("state").get("value").int() == Some(0);
            key_in(key).zip(lock.get("expiredTimestamp").long()).filter(|_| !is_free)
        };
        let mut table = LockTable::default();
        for (key, expiry_ms) in map_in(files)?.pairs().iter().filter_map(held) {
            table.set(&key, Some(Grant::until(expiry_ms)));
        }
        *shown.locks.lock() = table;
        Ok(())
    }
}

impl Groups {
    /// Looks at the locks as this node has applied them.
    pub fn look_at_locks(&self, look: &mut dyn FnMut(&LockTable)) {
        look(&self.common.shown.locks.lock());
    }

    /// As the leader, removes locks that have expired.
    pub async fn remove_expired_locks(&self) {
        if self.locks.as_ref().is_some_and(|group| group.raft.status().role == Role::Leader) {
            let keys = self.common.shown.locks.lock().expired(REMOVED_MAX);
            let remove = |key: String| async move { self.lock(&key, &LockOperation::Remove).await };
            stream::iter(keys).map(remove).buffer_unordered(ENTRIES_MAX).all(async |removed| removed.is_ok()).await;
        }
    }

    /// Carries out an operation on a lock. Returns false if its state does not admit that.
    ///
    /// # Errors
    /// Before Nacos 3.0, without room, and if the group does not confirm the operation.
    pub async fn lock(&self, key: &str, operation: &LockOperation) -> Result<bool, NamingError> {
        let group = self.locks.as_ref().ok_or_else(|| NamingError::illegal("a cluster of Nacos 2.x has no locks"))?;
        let is_official = |leader| !is_tandem(&self.common.members, &leader);
        let outcome = match operation {
            // An official leader would refuse a renewal. Its grant stands.
            LockOperation::Renew(_) if group.raft.status().leader.is_some_and(is_official) => return Ok(true),
            // It would take a removal for a release, so that goes to no other node.
            LockOperation::Remove => group.on_write(request(key, operation)).await.data,
            _ => group.send(request(key, operation)).await?,
        };
        let outcome = hessian::decode(&outcome).ok().and_then(|value| value.flag());
        outcome.ok_or_else(|| {
            NamingError::Nacos(500, "the leader has not confirmed whether the lock has changed".to_owned())
        })
    }
}
