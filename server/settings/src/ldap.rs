//! `nacos.core.auth.ldap.*` and `tandem.auth.ldap.*`: the directory of users (docs/ldap.md).

use std::fmt;
use std::time::Duration;

use rustls_pki_types::CertificateDer;
use tandem_common::SettingsError;
use tandem_common::key_files::KeyFile;
use tandem_text::spelling::is_same_key;
use url::Url;

use super::layers::Layers;
use super::read::number;

/// The beginning of the official keys.
pub const PREFIX: &str = "nacos.core.auth.ldap.";
/// The beginning of Tandem's own.
pub const OWN_PREFIX: &str = "tandem.auth.ldap.";
pub(crate) const TYPE: &str = "nacos.core.auth.system.type";
/// The key under which [`distinct`] keeps the pattern of Nacos 2.0.
pub(crate) const PATTERN: &str = "nacos.core.auth.ldap.userdn-pattern";

/// Maximum number of URLs and of groups. A login may ask each of them.
const URLS_MAX: usize = 8;
const GROUPS_MAX: usize = 100;
/// Maximum characters of a role, as in the official table.
const ROLE_CHARS_MAX: usize = 50;

/// How users are found in a directory.
#[derive(Clone)]
pub struct LdapSettings {
    /// `url`: the servers, in the order in which they are tried.
    pub urls: Vec<Url>,
    /// `basedc`: the entry below which users are searched.
    pub base: String,
    /// `userDn` and `password`: the account that searches. `None` for an anonymous search.
    pub searcher: Option<(String, String)>,
    /// `timeout`: how long a server has to accept a connection.
    pub timeout: Duration,
    /// `filter.prefix`: the attribute with the name of a user.
    pub attribute: String,
    /// `case.sensitive`: whether a name keeps its upper case.
    pub is_case_sensitive: bool,
    /// `starttls`: whether `ldap://` connections switch to TLS.
    pub starts_tls: bool,
    /// `ca`: the issuers of the servers' certificates. Empty for those of the system.
    pub issuers: Vec<CertificateDer<'static>>,
    /// `verify`: whether those certificates are verified.
    pub verifies: bool,
    /// `roles`: pairs of a role and the DN of a group whose members get it.
    pub groups: Vec<(String, String)>,
    /// `recheck-secs`: the pause between two checks that the directory still has the users.
    pub recheck_period: Duration,
}

impl fmt::Debug for LdapSettings {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("LdapSettings").field("base", &self.base).finish_non_exhaustive()
    }
}

/// The official file has `userDn` for the account that searches, and `userdn` for a pattern of Nacos 2.0. All other keys
/// ignore case, so the pattern gets a key of its own.
pub(crate) fn distinct<'a>(key: &'a str, value: &str) -> &'a str {
    if value.contains("{0}") && is_same_key(key, "nacos.core.auth.ldap.userDn") { PATTERN } else { key }
}

/// Whether users may come from a directory.
pub(crate) fn is_chosen(layers: &Layers) -> Result<bool, SettingsError> {
    layers.parsed(TYPE, false, "nacos or ldap, because Tandem supports neither OIDC nor plugins", |text| {
        ["nacos", "ldap"].iter().position(|kind| text.eq_ignore_ascii_case(kind)).map(|at| at == 1)
    })
}

/// Reads the settings, with the official defaults. `None` unless the type of authentication is `ldap`.
pub(crate) fn read(layers: &Layers) -> Result<Option<LdapSettings>, SettingsError> {
    if !is_chosen(layers)? {
        return Ok(None);
    }
    let (key, own) = (|name: &str| format!("{PREFIX}{name}"), |name: &str| format!("{OWN_PREFIX}{name}"));
    let searcher = match (layers.text(&key("userDn"))?, layers.text(&key("password"))?) {
        (None, None) => None,
        (name, Some(password)) => Some((name.unwrap_or_else(|| "cn=admin,dc=example,dc=org".to_owned()), password)),
        (Some(_), None) => return Err(SettingsError(format!("{PREFIX}userDn is set, but {PREFIX}password is not"))),
    };
    let right = format!("up to {URLS_MAX} URLs such as ldaps://host:636, without a path, separated by spaces");
    let urls = layers.parsed(&key("url"), urls("ldap://localhost:389").unwrap_or_default(), &right, urls)?;
    let timeout_ms = layers.parsed(&key("timeout"), 3_000, "a whole number of ms from 1 to 60000", |text| {
        text.parse().ok().filter(|ms| (1..=60_000).contains(ms))
    })?;
    let attribute = layers.parsed(&key("filter.prefix"), "uid".to_owned(), "the name of an attribute", |text| {
        text.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c)).then(|| text.to_owned())
    })?;
    let issuers = layers.text(&own("ca"))?.map(|path| KeyFile::at(&own("ca"), &path, String::new())?.certificates());
    let (issuers, starts_tls) = (issuers.transpose()?.unwrap_or_default(), layers.switch(&own("starttls"), false)?);
    if !issuers.is_empty() && !starts_tls && urls.iter().any(|url| url.scheme() == "ldap") {
        let said = format!(
            "{OWN_PREFIX}ca is set, but {PREFIX}url has no TLS: use ldaps://, or set {OWN_PREFIX}starttls=true"
        );
        return Err(SettingsError(said));
    }
    let right = format!("up to {GROUPS_MAX} pairs such as dev:cn=developers,dc=example,dc=org, separated by ;");
    Ok(Some(LdapSettings {
        urls,
        base: layers.text(&key("basedc"))?.unwrap_or_else(|| "dc=example,dc=org".to_owned()),
        searcher,
        timeout: Duration::from_millis(timeout_ms),
        attribute,
        is_case_sensitive: layers.switch(&key("case.sensitive"), true)?,
        starts_tls,
        issuers,
        verifies: layers.switch(&own("verify"), true)?,
        groups: layers.parsed(&own("roles"), Vec::new(), &right, groups)?,
        recheck_period: Duration::from_secs(number(layers, &own("recheck-secs"), 30, 1, 86_400)?),
    }))
}

fn urls(text: &str) -> Option<Vec<Url>> {
    let is_usable = |url: &Url| {
        let is_bare = url.username().is_empty() && url.password().is_none() && ["", "/"].contains(&url.path());
        ["ldap", "ldaps"].contains(&url.scheme()) && url.has_host() && is_bare
    };
    let all: Option<Vec<_>> = text.split_whitespace().map(|url| Url::parse(url).ok().filter(is_usable)).collect();
    all.filter(|all| all.len() <= URLS_MAX)
}

fn groups(text: &str) -> Option<Vec<(String, String)>> {
    let pair = |text: &str| {
        let (role, group) = text.split_once(':').map(|(role, group)| (role.trim(), group.trim()))?;
        let is_role = (1..=ROLE_CHARS_MAX).contains(&role.chars().count()) && !role.contains('=');
        (is_role && group.contains('=')).then(|| (role.to_owned(), group.to_owned()))
    };
    let all: Option<Vec<_>> = text.split(';').filter(|text| !text.trim().is_empty()).map(pair).collect();
    all.filter(|all| all.len() <= GROUPS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::Origin;

    fn read_with(lines: &str) -> Result<LdapSettings, SettingsError> {
        let mut layers = Layers::default();
        for (key, value) in lines.lines().filter_map(|line| line.split_once('=')).chain([(TYPE, "ldap")]) {
            layers.set(key, value, Origin::Default);
        }
        read(&layers).map(Option::unwrap)
    }

    #[test]
    fn the_lines_of_the_official_file_and_the_keys_of_3_3_name_the_same_account() {
        let official = "nacos.core.auth.ldap.basedc=dc=a\nnacos.core.auth.ldap.userDn=cn=admin,${nacos.core.auth.ldap.basedc}\n\
                        nacos.core.auth.ldap.password=p\nnacos.core.auth.ldap.userdn=cn={0},dc=a";
        let newer = "nacos.plugin.auth.ldap.base-dn=dc=a\nnacos.plugin.auth.ldap.user-dn=cn=admin,dc=a\n\
                     nacos.plugin.auth.ldap.password=p";
        for lines in [official, newer] {
            let LdapSettings { base, searcher, .. } = read_with(lines).unwrap();
            assert_eq!((&*base, searcher), ("dc=a", Some(("cn=admin,dc=a".to_owned(), "p".to_owned()))));
        }
    }

    #[test]
    fn a_slip_names_its_key() {
        for line in [
            "nacos.core.auth.ldap.url=host:389",
            "nacos.core.auth.ldap.url=ldap://host/dc=a",
            "nacos.core.auth.ldap.userDn=cn=admin",
            "nacos.core.auth.ldap.timeout=3s",
            "nacos.core.auth.ldap.filter.prefix=(uid=*)",
            "tandem.auth.ldap.roles=cn=developers,dc=a:dev",
            "tandem.auth.ldap.ca=/nowhere",
        ] {
            assert!(read_with(line).unwrap_err().0.starts_with(line.split('=').next().unwrap()), "{line}");
        }
    }
}
