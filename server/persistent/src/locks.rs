//! The locks of clients, as both kinds of cluster have them (docs/locks.md).
//!
//! No two clocks are compared. Each node counts the time of a lock from the moment at which it has applied the grant, on its
//! monotonic clock. A node that applies it late, or again after a restart, therefore errs on the safe side. The leader removes
//! expired locks through the log, so that no restart brings them back.
//!
//! An operation with an unknown outcome is not repeated here. Only a renewal can be repeated without harm.
//!
//! A lock without an owner belongs to a connection. Its holder may return over a new connection, and then looks like every other
//! process of its user and host. [`LockTable::former_self`] says when that is believed.

mod lapses;

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tandem_common::clock::now_ms;
use tandem_naming::error::NamingError;
use tokio::time::Instant;

use self::lapses::Lapses;

/// The only type of lock that official nodes have before 3.3.
pub const LOCK_TYPE: &str = "NACOS_LOCK";
/// Maximum number of locks. A user gets another one only while more are free than it has, so it has at most half of them.
pub const LOCKS_MAX: usize = 100_000;
/// Maximum length of a key.
pub const KEY_BYTES_MAX: usize = 512;
/// How often an owner can hold a lock at a time.
const DEPTH_MAX: u32 = 1_000_000;
/// The longest time that is counted, ms: ten years.
const LEFT_MAX_MS: i64 = 10 * 365 * 24 * 3_600_000;
/// A node may apply the removal of an expired lock this much before the lock ends by its own clock.
const CLOCK_LAG_MAX: Duration = Duration::from_secs(1);

/// A client that asks for a lock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The name of its user. Empty without authentication.
    pub user: String,
    /// Its address.
    pub address: String,
    /// The id of its connection.
    pub connection: String,
    /// The thread that asks, for the locks of clients from 3.3 on. With the user, it takes the place of the connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The address of the member that has its connection. Empty with an owner, and in grants of version 0.3.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub member: String,
    /// Whether another process of this user and address may release the lock late ([`LockTable::has_lookalike`]).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lookalike: bool,
}

impl Holder {
    /// Whether a node can tell two clients apart only by their connections.
    fn looks_like(&self, other: &Holder) -> bool {
        self.owner.is_none() && other.owner.is_none() && self.user == other.user && self.address == other.address
    }
}

/// Who has a lock, and for how long.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The client.
    pub holder: Holder,
    /// The time, ms.
    pub ms: i64,
}

/// What is done with a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockOperation {
    /// Takes a lock that is free.
    Acquire(Lease),
    /// Takes a lock that is free, or once more one that its owner holds.
    Enter(Lease),
    /// Begins the time of a lock anew, unless another client has it by now. An owner must still hold it.
    Renew(Lease),
    /// Undoes one acquisition, if this client holds the lock. See [`LockOperation::release`].
    Release(Holder, Duration),
    /// Frees a lock, whoever holds it.
    ReleaseAny,
    /// Removes a lock that has expired.
    Remove,
}

impl LockOperation {
    /// The release by exactly this connection or owner. A leader of version 0.3.0 would also accept another connection that is younger
    /// than the lock, so the operation states an age that no lock has.
    pub fn release(client: Holder) -> Self {
        LockOperation::Release(client, Duration::MAX)
    }

    /// What is stored after a success at a lock that is held at most once. `None` if the lock is free then.
    pub fn grant(&self) -> Option<Grant> {
        let (LockOperation::Acquire(lease) | LockOperation::Enter(lease) | LockOperation::Renew(lease)) = self else {
            return None;
        };
        Some(Grant::of(lease, 0))
    }
}

/// A lock as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// When it expires by the clock of the node that has granted it, ms since the epoch. This counts only without a lease.
    pub expiry_ms: i64,
    /// `None` in the formats of official nodes. Anybody may release such a lock.
    pub lease: Option<Lease>,
    /// How often its owner has acquired it again, and not released it yet.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub reentries: u32,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Grant {
    /// A lock in the formats of official nodes.
    pub fn until(expiry_ms: i64) -> Self {
        Grant { expiry_ms, lease: None, reentries: 0 }
    }

    fn of(lease: &Lease, reentries: u32) -> Self {
        Grant { expiry_ms: now_ms().saturating_add(lease.ms), lease: Some(lease.clone()), reentries }
    }

    fn holder(&self) -> Option<&Holder> {
        self.lease.as_ref().map(|lease| &lease.holder)
    }

    fn owner(&self) -> Option<&str> {
        self.holder()?.owner.as_deref()
    }

    fn user(&self) -> &str {
        self.lease.as_ref().map_or("", |lease| &lease.holder.user)
    }
}

#[derive(Debug)]
struct Lock {
    grant: Grant,
    applied: Instant,
    end: Instant,
}

impl Lock {
    /// Whether a client holds it.
    fn is_of(&self, client: &Holder) -> bool {
        let Some(holder) = self.grant.holder() else { return client.owner.is_none() };
        let is_same_connection = holder.connection == client.connection;
        holder.user == client.user && holder.owner == client.owner && (holder.owner.is_some() || is_same_connection)
    }
}

/// The locks as this node has applied them.
#[derive(Debug, Default)]
pub struct LockTable {
    locks: HashMap<String, Lock>,
    by_end: BTreeSet<(Instant, String)>,
    /// The number of locks of each user that has some.
    by_user: HashMap<String, usize>,
    lapses: Lapses,
}

impl LockTable {
    /// Whether an operation succeeds now.
    ///
    /// # Errors
    /// If there is no room for another lock of that user.
    pub fn admits(&self, key: &str, operation: &LockOperation) -> Result<bool, NamingError> {
        match (operation, self.held(key)) {
            (LockOperation::Renew(lease), None) if lease.holder.owner.is_some() => Ok(false),
            (LockOperation::Acquire(lease) | LockOperation::Enter(lease) | LockOperation::Renew(lease), None) => {
                self.check_room(&lease.holder.user).map(|()| true)
            }
            (LockOperation::Enter(lease), Some(lock)) => {
                Ok(lock.is_of(&lease.holder) && lock.grant.reentries + 1 < DEPTH_MAX)
            }
            (LockOperation::Renew(lease), Some(lock)) => Ok(lock.is_of(&lease.holder)),
            (LockOperation::Release(client, _), Some(lock)) => Ok(lock.is_of(client)),
            (LockOperation::ReleaseAny, Some(lock)) => Ok(lock.grant.owner().is_none()),
            (LockOperation::Remove, None) => Ok(self.locks.contains_key(key)),
            _ => Ok(false),
        }
    }

    /// What is stored after an operation that [succeeds](Self::admits). `None` if the lock is free then. Each grant begins the time anew.
    pub fn grant_after(&self, key: &str, operation: &LockOperation) -> Option<Grant> {
        let Some(Lock { grant, .. }) = self.locks.get(key) else { return operation.grant() };
        match operation {
            LockOperation::Enter(lease) if !self.is_free(key) => Some(Grant::of(lease, grant.reentries + 1)),
            LockOperation::Renew(lease) if lease.holder.owner.is_some() => Some(Grant::of(lease, grant.reentries)),
            LockOperation::Release(..) => Some(Grant::of(grant.lease.as_ref()?, grant.reentries.checked_sub(1)?)),
            _ => operation.grant(),
        }
    }

    fn held(&self, key: &str) -> Option<&Lock> {
        self.locks.get(key).filter(|lock| lock.end > Instant::now())
    }

    /// Whether another connection with the user and the address of this client has let the lock expire.
    pub fn has_lookalike(&self, key: &str, client: &Holder) -> bool {
        let is_lookalike = |holder: &Holder| holder.looks_like(client) && holder.connection != client.connection;
        // An expired lock is a lapse that is not noted yet.
        let has_just_lapsed = self.get(key).and_then(Grant::holder).is_some_and(is_lookalike);
        has_just_lapsed || self.lapses.has_other(key, client)
    }

    /// The holder of a lock, if this client may be the same process after a reconnect. It has been connected for this long.
    /// The caller must still make sure that the connection of that holder has ended.
    pub fn former_self(&self, key: &str, client: &Holder, connected: Duration) -> Option<Holder> {
        let lock = self.held(key)?;
        let holder = lock.grant.holder()?;
        let is_younger_than_lock = connected < lock.applied.elapsed();
        (holder.looks_like(client) && is_younger_than_lock && !holder.has_lookalike).then(|| holder.clone())
    }

    /// Whether nobody holds a lock.
    pub fn is_free(&self, key: &str) -> bool {
        self.held(key).is_none()
    }

    fn check_room(&self, user: &str) -> Result<(), NamingError> {
        let (own, all) = (self.by_user.get(user).copied().unwrap_or(0), self.locks.len());
        match own + all < LOCKS_MAX {
            true => Ok(()),
            false => Err(NamingError::illegal(format!("the limit of locks is reached: this user has {own} of {all}"))),
        }
    }

    /// Applies a grant, or with `None` the end of a lock. The same grant once more changes nothing.
    pub fn set(&mut self, key: &str, grant: Option<Grant>) {
        if self.get(key) == grant.as_ref() {
            return;
        }
        self.remove(key);
        let Some(grant) = grant else { return };
        let left_ms = grant.lease.as_ref().map_or_else(|| grant.expiry_ms.saturating_sub(now_ms()), |lease| lease.ms);
        let applied = Instant::now();
        let end = applied + Duration::from_millis(left_ms.clamp(0, LEFT_MAX_MS).unsigned_abs());
        *self.by_user.entry(grant.user().to_owned()).or_default() += 1;
        self.by_end.insert((end, key.to_owned()));
        self.locks.insert(key.to_owned(), Lock { grant, applied, end });
    }

    fn remove(&mut self, key: &str) {
        let Some((key, lock)) = self.locks.remove_entry(key) else { return };
        if let Some(holder) = lock.grant.holder()
            && holder.owner.is_none()
            && lock.end <= Instant::now() + CLOCK_LAG_MAX
        {
            self.lapses.note(&key, holder);
        }
        self.by_end.remove(&(lock.end, key));
        match self.by_user.get_mut(lock.grant.user()) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.by_user.remove(lock.grant.user())),
        }
    }

    /// The grant of a lock, also if it has expired.
    pub fn get(&self, key: &str) -> Option<&Grant> {
        self.locks.get(key).map(|lock| &lock.grant)
    }

    /// All locks by their keys.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Grant)> {
        self.locks.iter().map(|(key, lock)| (key.as_str(), &lock.grant))
    }

    /// The keys of some locks that have expired.
    pub fn expired(&self, count_max: usize) -> Vec<String> {
        let now = Instant::now();
        self.by_end.iter().take_while(|(end, _)| *end <= now).take(count_max).map(|(_, key)| key.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn holder(user: &str, address: &str, connection: &str) -> Holder {
        Holder {
            user: user.to_owned(),
            address: address.to_owned(),
            connection: connection.to_owned(),
            ..Holder::default()
        }
    }

    fn lease(user: &str) -> Lease {
        Lease { holder: holder(user, "10.0.0.1", "first"), ms: 3000 }
    }

    #[tokio::test(start_paused = true)]
    async fn the_clock_of_the_granting_node_does_not_count() {
        for expiry_ms in [0, i64::MAX] {
            let mut table = LockTable::default();
            table.set("a", Some(Grant { expiry_ms, ..Grant::of(&lease("ann"), 0) }));
            advance(2 * SECOND).await;
            assert_eq!(table.admits("a", &LockOperation::Acquire(lease("ann"))), Ok(false));
            assert_eq!((table.admits("a", &LockOperation::Remove), table.expired(9)), (Ok(false), vec![]));
            advance(SECOND).await;
            assert_eq!(table.admits("a", &LockOperation::Acquire(lease("bob"))), Ok(true));
            assert_eq!((table.admits("a", &LockOperation::Remove), table.expired(9)), (Ok(true), vec!["a".to_owned()]));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_younger_connection_of_the_same_user_and_address_may_be_the_holder() {
        let mut table = LockTable::default();
        table.set("a", LockOperation::Acquire(lease("ann")).grant());
        advance(2 * SECOND).await;
        for (client, connected_s, may_have_returned) in [
            (holder("ann", "10.0.0.1", "first"), 9, false),
            (holder("ann", "10.0.0.1", "new"), 1, true),
            (holder("ann", "10.0.0.1", "of a former holder"), 9, false),
            (holder("ann", "10.0.0.2", "new"), 1, false),
            (holder("bob", "10.0.0.1", "first"), 1, false),
        ] {
            let renewal = LockOperation::Renew(Lease { holder: client.clone(), ms: 1 });
            let holds = client == lease("ann").holder;
            assert_eq!(table.admits("a", &renewal), Ok(holds), "{client:?}");
            assert_eq!(table.admits("a", &LockOperation::release(client.clone())), Ok(holds), "{client:?}");
            assert_eq!(
                table.former_self("a", &client, connected_s * SECOND).is_some(),
                may_have_returned,
                "{client:?}"
            );
        }
        advance(SECOND).await;
        assert_eq!(table.admits("a", &LockOperation::release(lease("ann").holder)), Ok(false));
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lock_that_expired_leaves_a_lookalike() {
        let mut table = LockTable::default();
        let neighbour = holder("ann", "10.0.0.1", "second");
        for (held_s, has_lookalike) in [(1, false), (3, true)] {
            table.set("a", LockOperation::Acquire(lease("ann")).grant());
            advance(held_s * SECOND).await;
            table.set("a", None);
            assert_eq!(table.has_lookalike("a", &neighbour), has_lookalike);
        }
        assert!(!table.has_lookalike("a", &lease("ann").holder));
        assert!(!table.has_lookalike("a", &holder("ann", "10.0.0.2", "second")));
        assert!(!table.has_lookalike("b", &neighbour));
    }

    #[tokio::test(start_paused = true)]
    async fn an_owner_that_has_lost_its_lock_cannot_renew_or_release_it() {
        let (mut table, mut owned) = (LockTable::default(), lease("ann"));
        owned.holder.owner = Some("thread".to_owned());
        let (enter, renew) = (LockOperation::Enter(owned.clone()), LockOperation::Renew(owned.clone()));
        for (expiry_ms, operation) in (0..).zip([&enter, &enter, &renew]) {
            advance(2 * SECOND).await;
            assert_eq!(table.admits("a", operation), Ok(true));
            table.set("a", table.grant_after("a", operation).map(|grant| Grant { expiry_ms, ..grant }));
        }
        assert_eq!(table.get("a").unwrap().reentries, 1);
        assert_eq!(table.admits("a", &LockOperation::ReleaseAny), Ok(false));
        advance(3 * SECOND).await;
        assert_eq!(table.admits("a", &renew), Ok(false));
        assert_eq!(table.admits("a", &LockOperation::release(owned.holder)), Ok(false));
        assert_eq!(table.grant_after("a", &enter).unwrap().reentries, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn each_user_leaves_room_for_the_next() {
        let mut table = LockTable::default();
        let counts = ["ann", "bob"].map(|user| {
            let operation = LockOperation::Acquire(lease(user));
            let acquire = |number: &usize| {
                let key = format!("{user}{number}");
                table.admits(&key, &operation).map(|_| table.set(&key, operation.grant())).is_ok()
            };
            (0..).take_while(acquire).count()
        });
        assert_eq!(counts, [LOCKS_MAX / 2, LOCKS_MAX / 4]);
        table.set("bob0", None);
        assert_eq!(table.admits("new", &LockOperation::Acquire(lease("bob"))), Ok(true));
    }
}
