//! The [locks](tandem_persistent::locks) of clients, in the group of Nacos 3.x (compat/spec/members-2.md §5).
//!
//! An official member decides by its own clock whether a lock has expired, whenever it applies an entry. So the log does not say
//! what an official leader has granted. Every acquisition in the log therefore counts as granted, and never shortens its lock. A lock may
//! last longer here than at the leader that granted it, and never shorter. A snapshot of an official member may differ from the
//! entries before it, so replicas are not compared.
//!
//! A Tandem leader adds its time to each entry, which official members ignore. That time decides the response.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use tandem_common::clock::now_ms;
use tandem_naming::error::NamingError;
use tandem_persistent::locks::{LOCK_TYPE, LOCKS_MAX, LockOperation, too_many};
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;

use super::Groups;
use super::machine::{PreparedWrite, Records, Shown, map_in};
use crate::hessian::{self, Value};

/// Key in the `extend_info` of an entry: the time of its leader, ms since the epoch.
const LEADER_TIME: &str = "tandemTime";
const ACQUIRE: &str = "ACQUIRE";
const RELEASE: &str = "RELEASE";

/// The expiry of each lock by its key, ms since the epoch.
pub(crate) type LockTable = BTreeMap<String, i64>;

/// The records are those of [`Shown::locks`].
#[derive(Default)]
pub(crate) struct Locks;

pub(crate) struct LockWrite {
    key: String,
    operation: LockOperation,
    leader_ms: Option<i64>,
}

impl LockWrite {
    fn succeeds(&self, table: &LockTable) -> bool {
        self.leader_ms.is_none_or(|now_ms| self.operation.succeeds(table.get(&self.key).copied(), now_ms))
    }

    fn needs_room(&self, table: &LockTable) -> bool {
        self.operation != LockOperation::Release && table.len() >= LOCKS_MAX && !table.contains_key(&self.key)
    }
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

impl Locks {
    pub(super) fn request(key: &str, operation: LockOperation) -> WriteRequest {
        let expiry = operation.expiry_ms().map_or(Value::Null, Value::Long);
        let info = bean("model.LockInfo", [("key", lock_key(key)), ("endTime", expiry), ("params", Value::Null)]);
        WriteRequest {
            group: Self::GROUP.to_owned(),
            operation: if operation == LockOperation::Release { RELEASE } else { ACQUIRE }.to_owned(),
            data: hessian::encode(&bean("raft.request.MutexLockRequest", [("lockInfo", info)])),
            ..WriteRequest::default()
        }
    }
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
        let operation = match request.operation.as_str() {
            ACQUIRE => LockOperation::Acquire(info.get("endTime").long().context("no end time")?),
            RELEASE => LockOperation::Release,
            _ => bail!("an unknown operation"),
        };
        let leader_ms = request.extend_info.get(LEADER_TIME).and_then(|time| time.parse().ok());
        Ok(key_in(info.get("key")).map(|key| LockWrite { key, operation, leader_ms }))
    }

    /// A lock that is held gets no entry, which would prolong it.
    fn prepare(request: &mut WriteRequest, shown: &Shown) -> Result<PreparedWrite> {
        let now_ms = now_ms();
        request.extend_info.insert(LEADER_TIME.to_owned(), now_ms.to_string());
        let write = Self::parse(request)?.with_context(|| format!("a lock needs a key and the type {LOCK_TYPE}"))?;
        let table = shown.locks.lock();
        if write.needs_room(&table) && table.values().filter(|expiry_ms| **expiry_ms > now_ms).count() >= LOCKS_MAX {
            bail!(too_many());
        }
        let is_held = write.operation != LockOperation::Release && !write.succeeds(&table);
        Ok(if is_held { PreparedWrite::Response(hessian::encode(&Value::Bool(false))) } else { PreparedWrite::Entry })
    }

    fn outcome(write: &Self::Write, shown: &Shown) -> Vec<u8> {
        hessian::encode(&Value::Bool(write.as_ref().is_some_and(|write| write.succeeds(&shown.locks.lock()))))
    }

    fn apply(&mut self, write: Self::Write, shown: &Shown) {
        let mut table = shown.locks.lock();
        let Some(write) = write else { return };
        if let Some(now_ms) = write.leader_ms.filter(|_| write.needs_room(&table)) {
            table.retain(|_, expiry_ms| *expiry_ms > now_ms);
        }
        let former = table.remove(&write.key);
        if let Some(expiry_ms) = write.operation.expiry_ms() {
            table.insert(write.key, former.map_or(expiry_ms, |former| former.max(expiry_ms)));
        }
    }

    fn hash(&self) -> u64 {
        0
    }

    fn save(&self, shown: &Shown) -> Option<(String, Vec<u8>)> {
        let record = |(key, expiry_ms): (&String, &i64)| {
            let held = Value::object("java.util.concurrent.atomic.AtomicInteger", [("value", Value::Int(1))]);
            let fields = [("expiredTimestamp", Value::Long(*expiry_ms)), ("key", key.as_str().into()), ("state", held)];
            (lock_key(key), bean("core.reentrant.mutex.MutexAtomicLock", fields))
        };
        let map = Value::map(shown.locks.lock().iter().map(record));
        Some(("lock".to_owned(), hessian::encode(&map)))
    }

    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()> {
        let held = |(key, lock): &(Value, Value)| {
            let is_free = lock.get("state").get("value").int() == Some(0);
            key_in(key).zip(lock.get("expiredTimestamp").long()).filter(|_| !is_free)
        };
        *shown.locks.lock() = map_in(files)?.pairs().iter().filter_map(held).collect();
        Ok(())
    }
}

impl Groups {
    /// Acquires or releases a lock. Returns false if it is held, or was not.
    ///
    /// # Errors
    /// Before Nacos 3.0, at [`LOCKS_MAX`], and if the group does not confirm the operation.
    pub async fn lock(&self, key: &str, operation: LockOperation) -> Result<bool, NamingError> {
        let group = self.locks.as_ref().ok_or_else(|| NamingError::illegal("a cluster of Nacos 2.x has no locks"))?;
        let outcome = group.send(Locks::request(key, operation)).await?;
        let outcome = hessian::decode(&outcome).ok().and_then(|value| value.flag());
        outcome
            .ok_or_else(|| NamingError::Nacos(500, "the leader has not said whether the lock has changed".to_owned()))
    }
}
