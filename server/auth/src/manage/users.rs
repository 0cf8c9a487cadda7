//! Creates and deletes users, and changes their passwords. Each change is recorded in the audit log, also when it fails.

use std::sync::Arc;

use tandem_common::budget::Asker;
use tandem_common::telemetry::audit;
use tandem_database::statement::md5;
use tandem_database::{Statement, sql};
use tandem_settings::exceptions::Allowance;

use super::{InvalidChange, UserChangeError, check_length, delete_permissions_if_unused, select_admins};
use crate::account::ADMIN;
use crate::change_subject::ChangeSubject;
use crate::ldap::is_ldap_user;
use crate::passwords::{NewPassword, is_default_password};
use crate::{Auth, DEFAULT_USER, tables};

impl Auth {
    /// Creates a user without any role. Hashing the password counts against the rate limit of `caller`.
    ///
    /// # Errors
    /// When the name is taken, or nobody could log in with the password.
    pub async fn create_user(&self, name: &str, password: &str, caller: Asker) -> Result<(), UserChangeError> {
        audit::changed("user.create", name, self.try_create_user(name, password, caller).await)
    }

    async fn try_create_user(&self, name: &str, password: &str, caller: Asker) -> Result<(), UserChangeError> {
        check_length(name)?;
        if self.user_exists(name).await? {
            return Err(InvalidChange::UserExists(name.to_owned()).into());
        }
        self.check_new_password(name, password)?;
        let hash = self.passwords.hash(password, self.password_kind_of_new_user(name), caller).await?;
        let is_added = self.add_user(name, &hash, None).await?;
        if !is_added {
            return Err(InvalidChange::UserExists(name.to_owned()).into());
        }
        Ok(())
    }

    /// A new user with the name of a deleted user must not make the tokens of that user valid again.
    pub(crate) fn password_kind_of_new_user(&self, name: &str) -> NewPassword {
        if self.accounts.was_deleted(name) { NewPassword::Replacement } else { NewPassword::First }
    }

    /// Deletes a user with its roles. A role that no other user has loses its permissions. An unknown user is no error.
    ///
    /// For an LDAP user, this also deletes the local users whose names are other spellings of the same directory name.
    ///
    /// # Errors
    /// When the user is an administrator.
    pub async fn delete_user(&self, name: &str) -> Result<(), UserChangeError> {
        let other_spellings = self.other_spellings(name).await;
        audit::changed("user.delete", name, self.try_delete_user(name, &other_spellings).await)
    }

    async fn try_delete_user(&self, name: &str, other_spellings: &[Arc<str>]) -> Result<(), UserChangeError> {
        let mut subjects = Vec::new();
        let mut statements = Vec::new();
        for name in other_spellings.iter().map(|other| &**other).chain([name]) {
            // The database must compare the names, because MySQL ignores their case when it deletes.
            let as_admin = sql(select_admins(&self.database)).and(" AND u.username = ?").bind(name);
            if self.finds_row(as_admin).await? {
                return Err(InvalidChange::CannotDeleteAdmin(name.to_owned()).into());
            }
            subjects.push(ChangeSubject::User(name.into()));
            statements.push(sql("DELETE FROM users WHERE username = ?").bind(name));
            statements.push(sql("DELETE FROM roles WHERE username = ?").bind(name));
            for row in self.database.query(sql("SELECT role FROM roles WHERE username = ?").bind(name)).await? {
                let role = row.text("role")?;
                statements.push(delete_permissions_if_unused(&self.database, &role));
                subjects.push(ChangeSubject::Permissions(role));
            }
        }
        self.accounts.write(subjects, statements).await?;
        for other in other_spellings {
            audit::done("user.delete", other);
        }
        Ok(())
    }

    /// Gives a user another password, which revokes its tokens.
    ///
    /// # Errors
    /// When the user is unknown or belongs to the LDAP directory, or nobody could log in with the password.
    pub async fn change_password(&self, name: &str, password: &str, caller: Asker) -> Result<(), UserChangeError> {
        audit::changed("user.password", name, self.try_change_password(name, password, caller).await)
    }

    async fn try_change_password(&self, name: &str, password: &str, caller: Asker) -> Result<(), UserChangeError> {
        self.require_user(name).await?;
        if self.has_directory() && is_ldap_user(name) {
            return Err(InvalidChange::InDirectory(name.to_owned()).into());
        }
        self.check_new_password(name, password)?;
        let hash = self.passwords.hash(password, NewPassword::Replacement, caller).await?;
        Ok(self.write(ChangeSubject::User(name.into()), vec![update_hash(name, &hash)]).await?)
    }

    /// Returns a text that changes whenever the password of a user changes, and that reveals nothing about the password. The
    /// text is empty for an unknown user.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn password_version(&self, name: &str) -> Result<String, UserChangeError> {
        let salted_hash = tables::read_hash(&self.database, name).await?;
        Ok(salted_hash.map(|hash| md5(hash.as_bytes())).unwrap_or_default())
    }

    /// Stores the password hash that `tandem-server reset-password` has computed.
    ///
    /// If the database has no administrator, the user becomes one, and is created if it is missing.
    ///
    /// # Errors
    /// When the user is unknown and the database has an administrator, or the database does not respond.
    pub async fn reset_password(&self, name: &str, hash: &str) -> Result<(), UserChangeError> {
        let mut statements = vec![update_hash(name, hash)];
        let has_admin = self.finds_row(sql(select_admins(&self.database))).await?;
        if has_admin {
            self.require_user(name).await?;
        } else if self.user_exists(name).await? {
            statements.push(sql("INSERT INTO roles (username, role) VALUES (?, ?)").bind(name).bind(ADMIN));
        } else {
            let outcome = self.add_user(name, hash, Some(ADMIN)).await;
            audit::changed("user.password", name, outcome)?;
            return Ok(());
        }
        let outcome = self.write(ChangeSubject::User(name.into()), statements).await;
        Ok(audit::changed("user.password", name, outcome)?)
    }

    /// Rejects a new password with which every login would be refused.
    pub(crate) fn check_new_password(&self, name: &str, password: &str) -> Result<(), InvalidChange> {
        if password.is_empty() {
            return Err(InvalidChange::EmptyPassword);
        }
        if !is_default_password(password) {
            return Ok(());
        }
        // MySQL ignores case and trailing spaces in names.
        let is_default_user = name.trim_end().eq_ignore_ascii_case(DEFAULT_USER);
        if is_ldap_user(name) || (is_default_user && !self.allows(Allowance::DefaultPassword)) {
            return Err(InvalidChange::KnownPassword(Allowance::DefaultPassword.line(&self.allowances)));
        }
        Ok(())
    }

    async fn require_user(&self, name: &str) -> Result<(), UserChangeError> {
        if !self.user_exists(name).await? {
            return Err(InvalidChange::NoUser(name.to_owned()).into());
        }
        Ok(())
    }
}

fn update_hash(user: &str, hash: &str) -> Statement {
    sql("UPDATE users SET password = ? WHERE username = ?").bind(hash).bind(user)
}
