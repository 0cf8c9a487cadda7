//! Grants and revokes roles and permissions. Each change is recorded in the audit log, also when it fails.
//!
//! A role has no row of its own. It exists as long as at least one user has it.

use tandem_common::telemetry::audit;
use tandem_database::{DatabaseError, Statement, sql};

use super::{InvalidChange, UserChangeError, check_length, delete_permissions_if_unused, select_admins};
use crate::Auth;
use crate::account::ADMIN;
use crate::change_subject::ChangeSubject;

impl Auth {
    /// Grants a role to a user. It is no error if the user has the role already.
    ///
    /// # Errors
    /// When the user is unknown, or the role is that of administrators.
    pub async fn add_role(&self, role: &str, user: &str) -> Result<(), UserChangeError> {
        let outcome = self.try_add_role(role, user).await;
        audit::changed("role.grant", format_args!("{role} to {user}"), outcome)
    }

    async fn try_add_role(&self, role: &str, user: &str) -> Result<(), UserChangeError> {
        check_length(role)?;
        if !self.user_exists(user).await? {
            return Err(InvalidChange::NoUserForRole(user.to_owned()).into());
        }
        // MySQL ignores case and trailing spaces in names.
        if role.trim_end().eq_ignore_ascii_case(ADMIN) {
            return Err(InvalidChange::ReservedRole.into());
        }
        let insert = sql("INSERT INTO roles (role, username) VALUES (?, ?)").bind(role).bind(user);
        self.insert_if_missing(ChangeSubject::User(user.into()), insert).await
    }

    /// Revokes a role from one user, or from all users. A role that no user has afterwards loses its permissions.
    ///
    /// # Errors
    /// When no administrator would be left, or the database fails.
    pub async fn delete_role(&self, role: &str, user: Option<&str>) -> Result<(), UserChangeError> {
        let outcome = self.try_delete_role(role, user).await;
        audit::changed("role.revoke", format_args!("{role} from {}", user.unwrap_or("all users")), outcome)
    }

    async fn try_delete_role(&self, role: &str, user: Option<&str>) -> Result<(), UserChangeError> {
        let subject = match user {
            Some(user) => ChangeSubject::User(user.into()),
            None => ChangeSubject::Holders(role.into()),
        };
        let statements =
            vec![self.delete_grants_unless_last_admin(role, user), delete_permissions_if_unused(&self.database, role)];
        self.accounts.write(vec![subject, ChangeSubject::Permissions(role.into())], statements).await?;

        let mut remaining_admin = sql(format!("SELECT role FROM roles WHERE role = ? AND role = '{ADMIN}'")).bind(role);
        if let Some(user) = user {
            remaining_admin = remaining_admin.and(" AND username = ?").bind(user);
        }
        if self.finds_row(remaining_admin).await? {
            return Err(InvalidChange::LastAdmin.into());
        }
        Ok(())
    }

    /// The check for another administrator is part of the statement, so that two administrators cannot remove each other.
    fn delete_grants_unless_last_admin(&self, role: &str, user: Option<&str>) -> Statement {
        let Some(user) = user else {
            return sql(format!("DELETE FROM roles WHERE role = ? AND role <> '{ADMIN}'")).bind(role);
        };
        // MySQL cannot read the table from which it deletes, except through a derived table.
        let has_other_admin =
            format!("EXISTS (SELECT 1 FROM ({} AND u.username <> ?) admins)", select_admins(&self.database));
        let text =
            format!("DELETE FROM roles WHERE role = ? AND username = ? AND (role <> '{ADMIN}' OR {has_other_admin})");
        sql(text).bind(role).bind(user).bind(user)
    }

    /// Grants a permission to a role. It is no error if the role has the permission already.
    ///
    /// # Errors
    /// When no user has the role.
    pub async fn add_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), UserChangeError> {
        let outcome = self.try_add_permission(role, resource, action).await;
        audit::changed("permission.grant", format_args!("{resource} ({action}) to {role}"), outcome)
    }

    async fn try_add_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), UserChangeError> {
        check_length(resource)?;
        check_length(action)?;
        if !self.finds_row(sql("SELECT role FROM roles WHERE role = ? LIMIT 1").bind(role)).await? {
            return Err(InvalidChange::NoRole(role.to_owned()).into());
        }
        let insert = sql("INSERT INTO permissions (role, resource, action) VALUES (?, ?, ?)");
        let insert = insert.bind(role).bind(resource).bind(action);
        self.insert_if_missing(ChangeSubject::Permissions(role.into()), insert).await
    }

    /// Revokes a permission from a role.
    ///
    /// # Errors
    /// When the database fails.
    pub async fn delete_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), UserChangeError> {
        let delete = sql("DELETE FROM permissions WHERE role = ? AND resource = ? AND action = ?");
        let delete = delete.bind(role).bind(resource).bind(action);
        let outcome = self.write(ChangeSubject::Permissions(role.into()), vec![delete]).await;
        Ok(audit::changed("permission.revoke", format_args!("{resource} ({action}) from {role}"), outcome)?)
    }

    async fn insert_if_missing(&self, subject: ChangeSubject, insert: Statement) -> Result<(), UserChangeError> {
        match self.write(subject, vec![insert]).await {
            Ok(()) | Err(DatabaseError::Duplicate(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
