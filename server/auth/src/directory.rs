//! Asks an LDAP directory: searches the entry of a user, and binds as it. Every login has a connection of its own.
//!
//! Referrals are not followed, because a password must reach only the servers of the settings. Active Directory sends
//! them beside the entries of every search from the root of a domain.

use std::sync::Arc;
use std::time::Duration;

use ldap3::asn1::StructureTag;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, ResultEntry, Scope, SearchOptions, ldap_escape};
use tandem_settings::ldap::{LdapSettings, OWN_PREFIX, PREFIX};
use tokio::time::timeout;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_util::task::AbortOnDropHandle;
use unicode_normalization::UnicodeNormalization as _;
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
pub(crate) enum BindResult {
    Right(DirectoryUser),
    /// Why not, for the log.
    Wrong(String),
    /// The entry has had too many wrong passwords.
    NotAsked,
}

/// The entry of a user.
pub(crate) struct DirectoryUser {
    pub(crate) dn: String,
    /// The name under which the person is known here.
    pub(crate) name: String,
    /// The roles of the groups that list the person.
    pub(crate) roles: Vec<String>,
}

/// What a login needs from the node.
pub(crate) trait LoginContext: Sync {
    /// Waits until this entry may be tried with another password. Returns false if that would take too long.
    fn take_turn(&self, dn: &str) -> impl Future<Output = bool> + Send;

    /// The names of local users that resemble one of these names, the most fitting first.
    fn known_like(&self, names: &[String]) -> Vec<String>;
}

struct DirectoryEntry {
    dn: String,
    /// The values of the attribute that users log in with, sorted.
    names: Vec<String>,
}

/// A connection, bound as the account that searches. Errors are sentences for the operator.
struct DirectoryConnection<'a> {
    settings: &'a LdapSettings,
    ldap: Ldap,
    _driver: AbortOnDropHandle<()>,
}

/// Asks the servers in turn until one gives a verdict.
pub(crate) async fn verify(
    settings: &LdapSettings,
    name: &str,
    password: &str,
    login: &impl LoginContext,
) -> Result<BindResult, String> {
    // A bind without a password is anonymous, and succeeds. Some servers end a password at a zero byte.
    if name.trim().is_empty() || password.is_empty() || password.contains('\0') {
        return Ok(BindResult::Wrong("the name or the password is empty".to_owned()));
    }
    let mut failures = Vec::new();
    for url in &settings.urls {
        match in_time(settings, async {
            DirectoryConnection::open(settings, url).await?.verify(name, password, login).await
        })
        .await
        {
            Ok(verdict) => return Ok(verdict),
            Err(why) => failures.push(format!("{url}: {why}")),
        }
    }
    Err(failures.join("; "))
}

/// Looks users up without their passwords, at the first server that responds for all of them. Returns the roles that the
/// groups give to each user, or `None` for a user without an entry.
pub(crate) async fn look_up(settings: &LdapSettings, names: &[&str]) -> Result<Vec<Option<Vec<String>>>, String> {
    let mut failures = Vec::new();
    for url in &settings.urls {
        match look_up_at(settings, url, names).await {
            Ok(found) => return Ok(found),
            Err(why) => failures.push(format!("{url}: {why}")),
        }
    }
    Err(failures.join("; "))
}

async fn look_up_at(settings: &LdapSettings, url: &Url, names: &[&str]) -> Result<Vec<Option<Vec<String>>>, String> {
    let mut connection = in_time(settings, DirectoryConnection::open(settings, url)).await?;
    let mut found = Vec::new();
    for name in names {
        found.push(in_time(settings, connection.look_up(name)).await?);
    }
    // The result stands, even if the server has hung up.
    let _ = timeout(REQUESTS_MAX, connection.ldap.unbind()).await;
    Ok(found)
}

/// Tries a server as a login would, without a user.
///
/// # Errors
/// The cause, with the setting that it points to.
pub async fn examine(settings: &LdapSettings, url: &Url) -> Result<(), String> {
    let attempt = async {
        let (mut connection, LdapSettings { base, attribute, .. }) =
            (DirectoryConnection::open(settings, url).await?, settings);
        if connection.users(&format!("({attribute}=*)")).await?.is_empty() {
            return Err(format!(
                "the search account finds no entry with the attribute {attribute} below {base:?}: check \
                 {PREFIX}filter.prefix (sAMAccountName for Active Directory) and the permissions of {PREFIX}userDn"
            ));
        }
        for (_, group) in &settings.groups {
            if !connection.is_found(group, "(objectClass=*)").await? {
                return Err(format!("the search account cannot find the group {group:?}: check {OWN_PREFIX}roles"));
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

impl DirectoryEntry {
    /// The library's own parser panics at a malformed entry.
    fn read(entry: ResultEntry) -> Option<Self> {
        let text = |tag: StructureTag| String::from_utf8(tag.expect_primitive()?).ok().filter(|text| !text.is_empty());
        let mut parts = entry.0.expect_constructed()?.into_iter();
        let (dn, attributes) = (text(parts.next()?)?, parts.next().and_then(StructureTag::expect_constructed));
        let values = |attribute: StructureTag| attribute.expect_constructed()?.pop()?.expect_constructed();
        let mut names = Vec::from_iter(attributes.into_iter().flatten().filter_map(values).flatten().filter_map(text));
        names.sort_unstable();
        Some(DirectoryEntry { dn, names })
    }
}

impl<'a> DirectoryConnection<'a> {
    async fn open(settings: &'a LdapSettings, url: &Url) -> Result<Self, String> {
        let connected = LdapConnAsync::from_url_with_settings(options(settings, url), url).await;
        let (driver, mut ldap) = connected.map_err(|error| match error.to_string() {
            why if why.contains("certificate") => {
                format!(
                    "{why}: set {OWN_PREFIX}ca to the certificate's issuer, and use the certificate's host name in \
                     the URL"
                )
            }
            why => format!("no connection: {why}"),
        })?;
        let _driver = AbortOnDropHandle::new(tokio::spawn(async { drop(driver.drive().await) }));
        if let Some((name, password)) = &settings.searcher {
            match ldap.simple_bind(name, password).await.map_err(|error| format!("no bind: {error}"))? {
                bound if bound.rc == 0 => {}
                bound if bound.rc == INVALID_CREDENTIALS => {
                    return Err(format!(
                        "the directory rejected the account {name:?}: check {PREFIX}userDn and {PREFIX}password \
                         ({bound})"
                    ));
                }
                bound => return Err(format!("{name:?} cannot bind: {bound}")),
            }
        }
        Ok(DirectoryConnection { settings, ldap, _driver })
    }

    /// The first two entries below the base that a filter finds.
    async fn users(&mut self, filter: &str) -> Result<Vec<DirectoryEntry>, String> {
        let (base, ldap) = (&self.settings.base, self.ldap.with_search_options(SearchOptions::new().sizelimit(2)));
        let found =
            ldap.search(base, Scope::Subtree, filter, [&self.settings.attribute]).await.map_err(failed_search)?;
        match found.1.rc {
            0 | SIZE_LIMIT_EXCEEDED => Ok(found.0.into_iter().filter_map(DirectoryEntry::read).collect()),
            NO_SUCH_OBJECT => Err(format!(
                "the search account cannot find the entry {base:?}: check {PREFIX}basedc and {PREFIX}userDn"
            )),
            REFERRAL => {
                Err(format!("{base:?} is stored on another server, {:?}: set {PREFIX}url to that server", found.1.refs))
            }
            _ => Err(format!("the search below {base:?} failed: {}", found.1)),
        }
    }

    /// Whether the entry with this DN exists and matches a filter.
    async fn is_found(&mut self, name: &str, filter: &str) -> Result<bool, String> {
        let found = self.ldap.search(name, Scope::Base, filter, NO_ATTRIBUTES).await.map_err(failed_search)?;
        match found.1.rc {
            0 | NO_SUCH_OBJECT => Ok(!found.0.is_empty()),
            _ => Err(format!("the search for {name:?} failed: {}", found.1)),
        }
    }

    /// The name of a person. A local user that exists counts, with its roles, if the directory takes its name for the entry.
    async fn name_of(
        &mut self,
        entry: &DirectoryEntry,
        typed: &str,
        login: &impl LoginContext,
    ) -> Result<String, String> {
        let names = [&[typed.to_owned()], &entry.names[..]].concat();
        for known in login.known_like(&names) {
            let filter = format!("({}={})", self.settings.attribute, ldap_escape(&known));
            if names.contains(&known) || self.is_found(&entry.dn, &filter).await? {
                return Ok(known);
            }
        }
        // The account may search by an attribute that it cannot read.
        Ok(entry.names.first().cloned().unwrap_or_else(|| folded(typed)))
    }

    /// The first two entries with this name.
    async fn named(&mut self, name: &str) -> Result<Vec<DirectoryEntry>, String> {
        self.users(&format!("({}={})", self.settings.attribute, ldap_escape(name))).await
    }

    /// The roles of the groups that list an entry. `name` stands in for the names that the account may not read.
    async fn roles_of(&mut self, entry: &DirectoryEntry, name: &str) -> Result<Vec<String>, String> {
        let uids = if entry.names.is_empty() { &[name.to_owned()][..] } else { &entry.names };
        let uids: String = uids.iter().map(|uid| format!("(memberUid={})", ldap_escape(uid))).collect();
        let is_member = format!("(|(member={0})(uniqueMember={0}){uids})", ldap_escape(&entry.dn));
        let mut roles = Vec::new();
        for (role, group) in &self.settings.groups {
            if self.is_found(group, &is_member).await? {
                roles.push(role.clone());
            }
        }
        Ok(roles)
    }

    /// The roles of a user. `None` unless exactly one entry has its name, which a login needs too.
    async fn look_up(&mut self, name: &str) -> Result<Option<Vec<String>>, String> {
        if name.trim().is_empty() {
            return Ok(None);
        }
        match &self.named(name).await?[..] {
            [entry] => Ok(Some(self.roles_of(entry, name).await?)),
            _ => Ok(None),
        }
    }

    async fn verify(mut self, typed: &str, password: &str, login: &impl LoginContext) -> Result<BindResult, String> {
        let mut found = self.named(typed).await?;
        let entry = match (found.pop(), found.pop()) {
            (Some(entry), None) => entry,
            (Some(one), Some(other)) => {
                return Ok(BindResult::Wrong(format!("several entries have this name: {:?}", [other.dn, one.dn])));
            }
            (None, _) => return Ok(BindResult::Wrong("no entry has this name".to_owned())),
        };
        if !login.take_turn(&entry.dn).await {
            return Ok(BindResult::NotAsked);
        }
        // Before the bind, because users may have no right to read entries and groups.
        let name = self.name_of(&entry, typed, login).await?;
        let roles = self.roles_of(&entry, &name).await?;
        let bound = self.ldap.simple_bind(&entry.dn, password).await.map_err(|error| format!("no bind: {error}"))?;
        // The verdict stands, even if the server has hung up.
        let _ = self.ldap.unbind().await;
        Ok(match bound.rc {
            0 => BindResult::Right(DirectoryUser { dn: entry.dn, name, roles }),
            _ => BindResult::Wrong(format!("{:?} cannot bind: {bound}", entry.dn)),
        })
    }
}

/// A name without what directories ignore in it (RFC 4518): case, surplus blanks, and the form of a character.
pub(crate) fn folded(name: &str) -> String {
    name.nfkc().collect::<String>().to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn failed_search(error: LdapError) -> String {
    format!("the search fails: {error}")
}
