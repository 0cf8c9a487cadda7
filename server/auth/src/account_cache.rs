//! The copy of the tables `users`, `roles` and `permissions` in memory.
//!
//! An [`Account`] is assembled when it is requested. So a change of a role updates one entry, however many users have the
//! role. This module does no I/O: the caller reads the rows, and passes them in.

use std::fmt;
use std::sync::Arc;

use tandem_database::DatabaseError;

use super::account::Account;
use super::passwords;
use super::role::Role;
use super::tables::{ByName, ChangedRows, Grants, Hashes, TableRows};

/// How long the deletion of a user is remembered. This is longer than any usual lifetime of a token.
const DELETION_MEMORY_S: i64 = 30 * 86_400;

/// A password hash, and the time at which it was set.
#[derive(Clone, PartialEq)]
pub(crate) struct StoredPassword {
    /// The BCrypt hash.
    pub(crate) hash: Arc<str>,
    /// When the password replaced another one, in seconds since the epoch. 0 if that is not known.
    pub(crate) changed_s: i64,
}

/// All users, roles and permissions, as this node has last read them.
#[derive(Default)]
pub(crate) struct AccountCache {
    passwords: ByName<StoredPassword>,
    grants: Grants,
    roles: ByName<Role>,
    /// The error of the last attempt to read the whole tables.
    pub(crate) read_error: Option<DatabaseError>,
    /// Whether that attempt failed for only some tables. The database then responds, and may return the rows of one user.
    pub(crate) is_partly_read: bool,
    /// When all entries were last known to be current, in seconds since the epoch.
    pub(crate) current_at_s: i64,
    /// When each user was deleted while this node ran, in seconds since the epoch.
    deleted_at_s: ByName<i64>,
}

impl fmt::Debug for AccountCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("AccountCache").field("users", &self.passwords.len()).finish_non_exhaustive()
    }
}

impl AccountCache {
    pub(crate) fn user_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.passwords.keys()
    }

    pub(crate) fn was_deleted(&self, name: &str) -> bool {
        self.deleted_at_s.contains_key(name)
    }

    pub(crate) fn account(&self, name: &str) -> Option<Account> {
        let password = self.passwords.get(name)?.clone();
        Some(Account::new(password, role_names(&self.grants, name), &self.roles))
    }

    /// Assembles an account from rows that were just read. The cache stands in for each table that could not be read.
    pub(crate) fn account_from_rows(&self, rows: &TableRows, name: &str) -> Option<Account> {
        let password = match &rows.hashes {
            Ok(hashes) => self.with_change_time(name, Arc::clone(hashes.get(name)?)),
            Err(_) => self.passwords.get(name)?.clone(),
        };
        let grants = rows.grants.as_ref().unwrap_or(&self.grants);
        let roles = rows.roles.as_ref().unwrap_or(&self.roles);
        Some(Account::new(password, role_names(grants, name), roles))
    }

    /// Replaces each table that could be read. Returns whether anything has changed.
    pub(crate) fn replace_tables(&mut self, rows: TableRows, now_s: i64) -> bool {
        self.read_error = rows.first_error();
        self.is_partly_read = self.read_error.is_some() && rows.has_any_table();
        let mut has_changed = false;
        if let Ok(hashes) = rows.hashes {
            has_changed |= self.update_passwords(&all_names(&self.passwords), hashes, now_s);
        }
        if let Ok(grants) = rows.grants {
            let queried = all_names(&self.grants);
            has_changed |= update(&mut self.grants, &queried, grants);
        }
        if let Ok(roles) = rows.roles {
            let queried = all_names(&self.roles);
            has_changed |= update(&mut self.roles, &queried, roles);
        }
        has_changed
    }

    /// Updates the users and roles that a write has changed. Returns whether anything has changed.
    pub(crate) fn apply_changes(&mut self, rows: ChangedRows, now_s: i64) -> bool {
        let mut has_changed = self.update_passwords(&rows.users, rows.hashes, now_s);
        has_changed |= update(&mut self.grants, &rows.users, rows.grants);
        has_changed |= update(&mut self.roles, &[], rows.roles);
        for (role, holders) in &rows.holders {
            for (user, roles_of_user) in &mut self.grants {
                if roles_of_user.contains(role) && !holders.contains(user) {
                    roles_of_user.retain(|name| name != role);
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    /// Forgets the deletions that are older than every valid token.
    pub(crate) fn forget_old_deletions(&mut self, now_s: i64) {
        self.deleted_at_s.retain(|_, deleted_s| now_s - *deleted_s < DELETION_MEMORY_S);
    }

    /// Stores the hashes that were read. A `queried` user without a hash has been deleted.
    fn update_passwords(&mut self, queried: &[Arc<str>], hashes: Hashes, now_s: i64) -> bool {
        let mut passwords = ByName::new();
        for (name, hash) in hashes {
            let password = self.with_change_time(&name, hash);
            self.deleted_at_s.remove(&name);
            passwords.insert(name, password);
        }
        for name in queried {
            if self.passwords.contains_key(name) && !passwords.contains_key(name) {
                self.deleted_at_s.insert(Arc::clone(name), now_s);
            }
        }
        update(&mut self.passwords, queried, passwords)
    }

    /// Finds out when a hash that was just read replaced the previous one.
    fn with_change_time(&self, name: &str, hash: Arc<str>) -> StoredPassword {
        // The hashes of Nacos store no time. Such a password has changed at the earliest when this node last saw the old one.
        let earliest_s = match self.passwords.get(name) {
            Some(cached) if cached.hash == hash => return cached.clone(),
            Some(_) => self.current_at_s,
            None => self.deleted_at_s.get(name).copied().unwrap_or_default(),
        };
        StoredPassword { changed_s: passwords::changed_s(&hash).unwrap_or(earliest_s), hash }
    }
}

fn role_names<'a>(grants: &'a Grants, user: &str) -> &'a [Arc<str>] {
    grants.get(user).map(Vec::as_slice).unwrap_or_default()
}

fn all_names<T>(entries: &ByName<T>) -> Vec<Arc<str>> {
    entries.keys().cloned().collect()
}

/// Stores the `found` entries, and removes the `queried` entries that were not found. Returns whether anything has changed.
///
/// An equal entry is not replaced, because roles are compared by their pointer first.
fn update<T: PartialEq>(entries: &mut ByName<T>, queried: &[Arc<str>], found: ByName<T>) -> bool {
    let mut has_changed = false;
    for name in queried {
        if !found.contains_key(name) {
            let removed = entries.remove(name);
            has_changed |= removed.is_some();
        }
    }
    for (name, value) in found {
        if entries.get(&name) != Some(&value) {
            entries.insert(name, value);
            has_changed = true;
        }
    }
    has_changed
}
