//! Finds the users whom official nodes let in, and this node does not.

use tandem_common::limits::truncated;
use tandem_database::{Database, DatabaseError, sql};
use tandem_settings::exceptions::Allowance;

use super::{DEFAULT_USER, permission_regex, tables};

/// Maximum number of permissions that are named, and of the characters of each.
const NAMED_MAX: usize = 20;
const CHARS_MAX: usize = 128;

/// Whether the user `nacos` has the password that everybody knows. Blocks for the time of one hash.
///
/// # Errors
/// When the database does not answer.
pub async fn has_default_password(database: &Database) -> Result<bool, DatabaseError> {
    let rows = database.query(sql("SELECT password FROM users WHERE username = ?").bind(DEFAULT_USER)).await?;
    let hash = rows.first().map(|row| row.text("password")).transpose()?;
    Ok(hash.is_some_and(|hash| bcrypt::verify(DEFAULT_USER, &hash).unwrap_or(false)))
}

/// A sentence for each permission of a user that opens less here than at official nodes.
///
/// # Errors
/// When the database does not answer.
pub async fn narrowed_permissions(database: &Database, allowed: &[Allowance]) -> Result<Vec<String>, DatabaseError> {
    let is_held = tables::is_held(database);
    let in_use = format!("SELECT DISTINCT role, resource FROM permissions WHERE {is_held} ORDER BY role, resource");
    let mut sentences = Vec::new();
    for row in database.query(sql(in_use).of_any_size()).await? {
        let (role, resource) = (row.text("role")?, row.text("resource")?);
        let way_out = match permission_regex::is_meant(&resource).then(|| permission_regex::compile(&resource)) {
            Some(None) => "that this node cannot parse: replace it with permissions that use the wildcard *".to_owned(),
            Some(Some(_)) if !allowed.contains(&Allowance::RegexPermissions) => {
                format!(
                    "but only the wildcard * is supported: replace it, or add {}",
                    Allowance::RegexPermissions.line(allowed)
                )
            }
            _ => continue,
        };
        let resource = truncated(&resource, CHARS_MAX);
        sentences.push(format!("the permission {resource:?} of the role {role:?} is a regular expression, {way_out}"));
    }
    if sentences.len() > NAMED_MAX {
        let further = sentences.split_off(NAMED_MAX).len();
        sentences.push(format!("{further} further permissions are regular expressions"));
    }
    Ok(sentences)
}
