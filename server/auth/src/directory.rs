//! Asks an LDAP directory: searches the entry of a user, and binds as it. Every login has a connection of its own.
//!
//! Referrals are not followed, because a password must reach only the servers of the settings. Active Directory sends
//! them beside the entries of every search from the root of a domain.

use std::sync::Arc;
use std::time::Duration;

use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, ResultEntry, Scope, SearchOptions, ldap_escape};
use tandem_common::settings::ldap::{LdapSettings, OWN_PREFIX, PREFIX};
use tokio::time::timeout;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_util::task::AbortOnDropHandle;
use url::Url;

/// Time for the requests of one login, after the connection is made.
const REQUESTS_MAX: Duration = Duration::from_secs(10);
/// Result codes (RFC 4511, appendix A).
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const REFERRAL: u32 = 10;
const NO_SUCH_OBJECT: u32 = 32;
const INVALID_CREDENTIALS: u32 = 49;
/// The attribute that asks for none.
const NO_ATTRIBUTES: [&str; 1] = ["1.1"];

/// The verdict on a name and a password.
pub(crate) enum Verdict {
    /// The password is right, and the user is in the groups of these roles.
    Right(Vec<String>),
    /// Why not, for the log.
    Wrong(String),
}

/// A connection, bound as the account that searches. Errors are sentences for the operator.
struct Connection<'a> {
    settings: &'a LdapSettings,
    ldap: Ldap,
    _driver: AbortOnDropHandle<()>,
}

/// Asks the servers in turn until one gives a verdict.
pub(crate) async fn verify(settings: &LdapSettings, name: &str, password: &str) -> Result<Verdict, String> {
    // A bind without a password is anonymous, and succeeds. Some servers end a password at a zero byte.
    if name.trim().is_empty() || password.is_empty() || password.contains('\0') {
        return Ok(Verdict::Wrong("the name or the password is empty".to_owned()));
    }
    let mut failures = Vec::new();
    for url in &settings.urls {
        match in_time(settings, async { Connection::open(settings, url).await?.verify(name, password).await }).await {
            Ok(verdict) => return Ok(verdict),
            Err(why) => failures.push(format!("{url}: {why}")),
        }
    }
    Err(failures.join("; "))
}

/// Tries a server as a login would, without a user.
///
/// # Errors
/// The cause, with the setting that it points to.
pub async fn examine(settings: &LdapSettings, url: &Url) -> Result<(), String> {
    let attempt = async {
        let (mut connection, LdapSettings { base, attribute, .. }) = (Connection::open(settings, url).await?, settings);
        if connection.users(&format!("({attribute}=*)")).await?.is_empty() {
            return Err(format!(
                "the account sees no entry with the attribute {attribute} below {base:?}: check {PREFIX}filter.prefix \
                 (sAMAccountName for Active Directory) and the rights of {PREFIX}userDn"
            ));
        }
        for (_, group) in &settings.groups {
            if !connection.is_found(group, "(objectClass=*)").await? {
                return Err(format!("the account sees no group {group:?}: check {OWN_PREFIX}roles"));
            }
        }
        Ok(())
    };
    in_time(settings, attempt).await
}

async fn in_time<T>(settings: &LdapSettings, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let limit = settings.timeout + REQUESTS_MAX;
    timeout(limit, work).await.unwrap_or_else(|_| Err(format!("no response within {} s", limit.as_secs())))
}

fn options(settings: &LdapSettings, url: &Url) -> LdapConnSettings {
    let options = LdapConnSettings::new().set_conn_timeout(settings.timeout);
    let options = options.set_starttls(settings.starts_tls && url.scheme() == "ldap");
    if !settings.verifies || settings.issuers.is_empty() {
        return options.set_no_tls_verify(!settings.verifies);
    }
    let mut issuers = RootCertStore::empty();
    issuers.add_parsable_certificates(settings.issuers.iter().cloned());
    options.set_config(Arc::new(ClientConfig::builder().with_root_certificates(issuers).with_no_client_auth()))
}

/// The DN of an entry. The library's own parser panics at a malformed one.
fn name_of(entry: ResultEntry) -> Option<String> {
    let name = entry.0.expect_constructed()?.into_iter().next()?.expect_primitive()?;
    String::from_utf8(name).ok().filter(|name| !name.is_empty())
}

impl<'a> Connection<'a> {
    async fn open(settings: &'a LdapSettings, url: &Url) -> Result<Self, String> {
        let connected = LdapConnAsync::from_url_with_settings(options(settings, url), url).await;
        let (driver, mut ldap) = connected.map_err(|error| match error.to_string() {
            why if why.contains("certificate") => {
                format!("{why}: name its issuer in {OWN_PREFIX}ca, and its host in the URL")
            }
            why => format!("no connection: {why}"),
        })?;
        let _driver = AbortOnDropHandle::new(tokio::spawn(async { drop(driver.drive().await) }));
        if let Some((name, password)) = &settings.searcher {
            match ldap.simple_bind(name, password).await.map_err(|error| format!("no bind: {error}"))? {
                bound if bound.rc == 0 => {}
                bound if bound.rc == INVALID_CREDENTIALS => {
                    return Err(format!("{name:?} is rejected: check {PREFIX}userDn and {PREFIX}password ({bound})"));
                }
                bound => return Err(format!("{name:?} cannot bind: {bound}")),
            }
        }
        Ok(Connection { settings, ldap, _driver })
    }

    /// The DNs of the first two entries below the base that a filter finds.
    async fn users(&mut self, filter: &str) -> Result<Vec<String>, String> {
        let (base, ldap) = (&self.settings.base, self.ldap.with_search_options(SearchOptions::new().sizelimit(2)));
        let found = ldap.search(base, Scope::Subtree, filter, NO_ATTRIBUTES).await.map_err(failed_search)?;
        match found.1.rc {
            0 | SIZE_LIMIT_EXCEEDED => Ok(found.0.into_iter().filter_map(name_of).collect()),
            NO_SUCH_OBJECT => {
                Err(format!("the account sees no entry {base:?}: check {PREFIX}basedc and {PREFIX}userDn"))
            }
            REFERRAL => Err(format!("{base:?} is at another server, {:?}: name that in {PREFIX}url", found.1.refs)),
            _ => Err(format!("the search below {base:?} fails: {}", found.1)),
        }
    }

    /// Whether the entry with this DN exists and matches a filter.
    async fn is_found(&mut self, name: &str, filter: &str) -> Result<bool, String> {
        let found = self.ldap.search(name, Scope::Base, filter, NO_ATTRIBUTES).await.map_err(failed_search)?;
        match found.1.rc {
            0 | NO_SUCH_OBJECT => Ok(!found.0.is_empty()),
            _ => Err(format!("the search of {name:?} fails: {}", found.1)),
        }
    }

    async fn verify(mut self, name: &str, password: &str) -> Result<Verdict, String> {
        let (settings, name) = (self.settings, ldap_escape(name));
        let entry = match <[String; 1]>::try_from(self.users(&format!("({}={name})", settings.attribute)).await?) {
            Ok([entry]) => entry,
            Err(found) if found.is_empty() => return Ok(Verdict::Wrong("no entry has this name".to_owned())),
            Err(found) => return Ok(Verdict::Wrong(format!("several entries have this name: {found:?}"))),
        };
        // Before the bind, because users may have no right to read groups.
        let is_member = format!("(|(member={0})(uniqueMember={0})(memberUid={name}))", ldap_escape(&entry));
        let mut roles = Vec::new();
        for (role, group) in &settings.groups {
            roles.extend(self.is_found(group, &is_member).await?.then(|| role.clone()));
        }
        let bound = self.ldap.simple_bind(&entry, password).await.map_err(|error| format!("no bind: {error}"))?;
        // The verdict stands, even if the server has hung up.
        let _ = self.ldap.unbind().await;
        Ok(if bound.rc == 0 {
            Verdict::Right(roles)
        } else {
            Verdict::Wrong(format!("{entry:?} cannot bind: {bound}"))
        })
    }
}

fn failed_search(error: LdapError) -> String {
    format!("the search fails: {error}")
}
