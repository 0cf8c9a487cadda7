//! Finds the users who have access at Nacos, but would lose some of it at a Tandem node with the same database.
//!
//! `tandem-server check` reports them before a migration.

use tandem_common::limits::truncated;
use tandem_database::{Database, DatabaseError, sql};
use tandem_settings::exceptions::Allowance;

use super::{DEFAULT_USER, permission_regex, tables};

/// The maximum number of permissions that are reported one by one.
const REPORTED_MAX: usize = 20;
/// The maximum number of characters of a pattern in a report.
const PATTERN_CHARS_MAX: usize = 128;

/// Whether the user `nacos` still has the default password. This blocks for the time of one hash.
///
/// # Errors
/// When the database does not respond.
pub async fn has_default_password(database: &Database) -> Result<bool, DatabaseError> {
    let hash = tables::read_hash(database, DEFAULT_USER).await?;
    Ok(hash.is_some_and(|hash| bcrypt::verify(DEFAULT_USER, &hash).unwrap_or(false)))
}

/// Returns a sentence for each permission in use that allows less here than at Nacos, because it is a regular expression.
///
/// # Errors
/// When the database does not respond.
pub async fn narrowed_permissions(database: &Database, allowances: &[Allowance]) -> Result<Vec<String>, DatabaseError> {
    let is_granted = tables::role_is_granted(database);
    let in_use = format!("SELECT DISTINCT role, resource FROM permissions WHERE {is_granted} ORDER BY role, resource");
    let mut sentences = Vec::new();
    for row in database.query(sql(in_use).of_any_size()).await? {
        let role = row.text("role")?;
        let pattern = row.text("resource")?;
        let Some(problem) = problem_with(&pattern, allowances) else { continue };
        let pattern = truncated(&pattern, PATTERN_CHARS_MAX);
        sentences.push(format!("the permission {pattern:?} of the role {role:?} is a regular expression, {problem}"));
    }
    if sentences.len() > REPORTED_MAX {
        let further = sentences.len() - REPORTED_MAX;
        sentences.truncate(REPORTED_MAX);
        sentences.push(format!("{further} further permissions are regular expressions"));
    }
    Ok(sentences)
}

/// Says why this node does not read a pattern as Nacos does, and what to do. Returns `None` if there is no difference.
fn problem_with(pattern: &str, allowances: &[Allowance]) -> Option<String> {
    if !permission_regex::looks_like_regex(pattern) {
        return None;
    }
    if permission_regex::compile(pattern).is_none() {
        return Some("that this node cannot parse: replace it with permissions that use the wildcard *".to_owned());
    }
    if allowances.contains(&Allowance::RegexPermissions) {
        return None;
    }
    let setting = Allowance::RegexPermissions.line(allowances);
    Some(format!("but only the wildcard * is supported: replace it, or add {setting}"))
}
