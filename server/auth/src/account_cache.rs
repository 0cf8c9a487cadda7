//! The copy of the tables `users`, `roles` and `permissions` in memory. An account is put together when it is asked for,
//! so a changed role is one changed entry, however many users have it.

use std::fmt;
use std::sync::Arc;

use tandem_database::DatabaseError;

use super::account::Account;
use super::passwords;
use super::role::Role;
use super::tables::{ByName, ChangedRows, Grants, Hashes, TableRows};

/// Longer than tokens are valid by any usual setting.
const DELETED_KEPT_S: i64 = 30 * 86_400;

#[derive(Clone, PartialEq)]
pub(crate) struct StoredPassword {
    /// BCrypt hash.
    pub(crate) hash: Arc<str>,
    /// When it replaced another one, seconds since the epoch. 0 if that is not known.
    pub(crate) changed_s: i64,
}

#[derive(Default)]
pub(crate) struct AccountCache {
    passwords: ByName<StoredPassword>,
    grants: Grants,
    roles: ByName<Role>,
    /// Why the last complete read has failed.
    pub(crate) failure: Option<DatabaseError>,
    /// Whether that read got some of the tables. The database then responds, and may give the rows of a single user.
    pub(crate) is_partly_read: bool,
    /// When all entries were last known to be current, seconds since the epoch.
    pub(crate) current_s: i64,
    /// Users that were deleted while this node ran, with the time.
    deleted: ByName<i64>,
}

impl fmt::Debug for AccountCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Known").field("users", &self.passwords.len()).finish_non_exhaustive()
    }
}

impl AccountCache {
    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.passwords.keys()
    }

    pub(crate) fn was_deleted(&self, name: &str) -> bool {
        self.deleted.contains_key(name)
    }

    pub(crate) fn account(&self, name: &str) -> Option<Account> {
        Some(Account::new(self.passwords.get(name)?.clone(), self.grants.get(name), &self.roles))
    }

    /// An account by the tables that were just read. For a table that could not be read, the copy counts.
    pub(crate) fn account_in(&self, tables: &TableRows, name: &str) -> Option<Account> {
        let password = match &tables.hashes {
            Ok(hashes) => self.dated(name, Arc::clone(hashes.get(name)?)),
            Err(_) => self.passwords.get(name)?.clone(),
        };
        let held = tables.grants.as_ref().unwrap_or(&self.grants).get(name);
        Some(Account::new(password, held, tables.roles.as_ref().unwrap_or(&self.roles)))
    }

    /// Takes every table that could be read. Returns whether anything has changed.
    pub(crate) fn take_tables(&mut self, tables: TableRows, now_s: i64) -> bool {
        self.failure = tables.failure();
        self.is_partly_read = self.failure.is_some() && tables.has_any();
        let mut has_changed = false;
        if let Ok(hashes) = tables.hashes {
            has_changed |= self.take_hashes(&names(&self.passwords), hashes, now_s);
        }
        if let Ok(grants) = tables.grants {
            let covered = names(&self.grants);
            has_changed |= replace(&mut self.grants, &covered, grants);
        }
        if let Ok(roles) = tables.roles {
            let covered = names(&self.roles);
            has_changed |= replace(&mut self.roles, &covered, roles);
        }
        has_changed
    }

    /// Takes some users and roles. Returns whether anything has changed.
    pub(crate) fn take_parts(&mut self, parts: ChangedRows, now_s: i64) -> bool {
        let mut has_changed = self.take_hashes(&parts.users, parts.hashes, now_s);
        has_changed |= replace(&mut self.grants, &parts.users, parts.grants);
        has_changed |= replace(&mut self.roles, &[], parts.roles);
        for (role, holders) in &parts.holders {
            for (_, held) in self.grants.iter_mut().filter(|(user, _)| !holders.contains(*user)) {
                has_changed |= held.contains(role);
                held.retain(|name| name != role);
            }
        }
        has_changed
    }

    /// Forgets the deletions that no token can predate.
    pub(crate) fn forget_old_deletions(&mut self, now_s: i64) {
        self.deleted.retain(|_, deleted_s| now_s - *deleted_s < DELETED_KEPT_S);
    }

    fn take_hashes(&mut self, covered: &[Arc<str>], hashes: Hashes, now_s: i64) -> bool {
        let dated = |(name, hash): (Arc<str>, _)| (Arc::clone(&name), self.dated(&name, hash));
        let passwords: ByName<StoredPassword> = hashes.into_iter().map(dated).collect();
        let gone = covered.iter().filter(|name| self.passwords.contains_key(*name) && !passwords.contains_key(*name));
        self.deleted.extend(gone.map(|name| (Arc::clone(name), now_s)));
        for name in passwords.keys() {
            self.deleted.remove(name);
        }
        replace(&mut self.passwords, covered, passwords)
    }

    /// A hash that was just read, with the time at which it changed.
    fn dated(&self, name: &str, hash: Arc<str>) -> StoredPassword {
        // Official members note no time, so the change counts from the last look before it.
        let observed_s = match self.passwords.get(name) {
            Some(former) if former.hash == hash => return former.clone(),
            Some(_) => self.current_s,
            None => self.deleted.get(name).copied().unwrap_or_default(),
        };
        StoredPassword { changed_s: passwords::changed_s(&hash).unwrap_or(observed_s), hash }
    }
}

fn names<T>(entries: &ByName<T>) -> Vec<Arc<str>> {
    entries.keys().cloned().collect()
}

/// Takes the entries that were read, and removes the other `covered` ones. Returns whether anything has changed. An
/// unchanged role stays the same value, which its users compare at once.
fn replace<T: PartialEq>(entries: &mut ByName<T>, covered: &[Arc<str>], read: ByName<T>) -> bool {
    let mut has_changed = false;
    for name in covered.iter().filter(|name| !read.contains_key(*name)) {
        has_changed |= entries.remove(name).is_some();
    }
    for (name, value) in read {
        if entries.get(&name) != Some(&value) {
            entries.insert(name, value);
            has_changed = true;
        }
    }
    has_changed
}
