//! The LDAP client. To check a password, it searches for the user's entry with a search account, and then binds as that entry.
//!
//! Every login has a connection of its own. Errors are sentences for the operator, and name the setting to check.
//!
//! Referrals are not followed, because a password must reach only the configured servers. Active Directory returns
//! referrals beside the entries of every search from the root of a domain.

use std::sync::Arc;
use std::time::Duration;

use ldap3::asn1::StructureTag;
use ldap3::{
    Ldap, LdapConnAsync, LdapConnSettings, LdapError, ResultEntry, Scope, SearchOptions, SearchResult, ldap_escape,
};
use tandem_settings::ldap::{LdapSettings, OWN_PREFIX, PREFIX};
use tokio::time::timeout;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_util::task::AbortOnDropHandle;
use unicode_normalization::UnicodeNormalization as _;
use url::Url;

/// The time limit for the requests of one login, in addition to the timeout for connecting.
const REQUESTS_MAX: Duration = Duration::from_secs(10);

// The result codes of LDAP (RFC 4511, appendix A).
const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const REFERRAL: u32 = 10;
const NO_SUCH_OBJECT: u32 = 32;
const INVALID_CREDENTIALS: u32 = 49;

/// The attribute list of a search that wants no attributes (RFC 4511, section 4.5.1.8).
const NO_ATTRIBUTES: [&str; 1] = ["1.1"];

/// The result of checking a name and a password.
pub(crate) enum BindResult {
    Accepted(DirectoryUser),
    /// The name or the password is wrong. The text gives the details for the log.
    Rejected(String),
    /// The password was not checked, because the entry has had too many wrong passwords.
    Throttled,
}

/// A user whose password the directory has accepted.
pub(crate) struct DirectoryUser {
    /// The distinguished name of the entry.
    pub(crate) dn: String,
    /// The spelling of the login name under which this cluster knows the user.
    pub(crate) name: String,
    /// The roles that the settings assign to the user's groups.
    pub(crate) roles: Vec<String>,
}

/// What the LDAP client needs from the node during a login.
pub(crate) trait LoginContext: Sync {
    /// Waits until another password may be tried for this entry. Returns false if the wait would be too long.
    fn wait_for_throttle(&self, dn: &str) -> impl Future<Output = bool> + Send;

    /// Returns the login names of this cluster's LDAP users that are spellings of one of these names. Exact matches come
    /// first, in the order of `names`.
    fn existing_spellings(&self, names: &[String]) -> Vec<String>;
}

/// Checks a name and a password. It tries the servers in order, until one of them gives a result.
pub(crate) async fn verify(
    settings: &LdapSettings,
    name: &str,
    password: &str,
    login: &impl LoginContext,
) -> Result<BindResult, String> {
    // A bind without a password is anonymous, and succeeds. Some servers end a password at a zero byte.
    if name.trim().is_empty() || password.is_empty() || password.contains('\0') {
        return Ok(BindResult::Rejected("the name or the password is empty".to_owned()));
    }
    let mut failures = Vec::new();
    for url in &settings.urls {
        let attempt = async {
            let connection = DirectoryConnection::open(settings, url).await?;
            connection.verify(name, password, login).await
        };
        match with_time_limit(settings, attempt).await {
            Ok(result) => return Ok(result),
            Err(why) => failures.push(format!("{url}: {why}")),
        }
    }
    Err(failures.join("; "))
}

/// Looks users up without their passwords, at the first server that responds for all of them.
///
/// Returns one element for each name: the roles of that user's groups, or `None` if the directory does not have the user.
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
    let mut connection = with_time_limit(settings, DirectoryConnection::open(settings, url)).await?;
    let mut found = Vec::new();
    for name in names {
        found.push(with_time_limit(settings, connection.look_up(name)).await?);
    }
    // The result is valid even if the server has closed the connection.
    let _ = timeout(REQUESTS_MAX, connection.ldap.unbind()).await;
    Ok(found)
}

/// Checks that logins through one server can work: the search account must find a user, and every configured group.
///
/// # Errors
/// The cause, and the setting to check.
pub async fn examine(settings: &LdapSettings, url: &Url) -> Result<(), String> {
    let LdapSettings { base, attribute, .. } = settings;
    let attempt = async {
        let mut connection = DirectoryConnection::open(settings, url).await?;
        if connection.search_users(&format!("({attribute}=*)")).await?.is_empty() {
            return Err(format!(
                "the search account finds no entry with the attribute {attribute} below {base:?}: check \
                 {PREFIX}filter.prefix (sAMAccountName for Active Directory) and the permissions of {PREFIX}userDn"
            ));
        }
        for (_role, group) in &settings.groups {
            if !connection.entry_matches(group, "(objectClass=*)").await? {
                return Err(format!("the search account cannot find the group {group:?}: check {OWN_PREFIX}roles"));
            }
        }
        Ok(())
    };
    with_time_limit(settings, attempt).await
}

async fn with_time_limit<T>(
    settings: &LdapSettings,
    work: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    let limit = settings.timeout + REQUESTS_MAX;
    timeout(limit, work).await.unwrap_or_else(|_| Err(format!("no response within {} s", limit.as_secs())))
}

fn connection_options(settings: &LdapSettings, url: &Url) -> LdapConnSettings {
    let uses_start_tls = settings.starts_tls && url.scheme() == "ldap";
    let options = LdapConnSettings::new().set_conn_timeout(settings.timeout).set_starttls(uses_start_tls);
    if !settings.verifies {
        return options.set_no_tls_verify(true);
    }
    // The library then trusts the certificate authorities of the system.
    if settings.issuers.is_empty() {
        return options;
    }
    let mut issuers = RootCertStore::empty();
    issuers.add_parsable_certificates(settings.issuers.iter().cloned());
    options.set_config(Arc::new(ClientConfig::builder().with_root_certificates(issuers).with_no_client_auth()))
}

/// The entry of a user, as a search returns it.
struct DirectoryEntry {
    dn: String,
    /// The sorted values of the attribute that users log in with. Empty if the search account may not read that attribute.
    names: Vec<String>,
}

impl DirectoryEntry {
    /// Returns `None` for a malformed entry, at which the library's own parser would panic.
    fn parse(entry: ResultEntry) -> Option<Self> {
        let mut fields = entry.0.expect_constructed()?.into_iter();
        let dn = text_of(fields.next()?)?;
        let attributes = fields.next().and_then(StructureTag::expect_constructed).unwrap_or_default();
        let mut names: Vec<String> =
            attributes.into_iter().filter_map(values_of).flatten().filter_map(text_of).collect();
        names.sort_unstable();
        Some(DirectoryEntry { dn, names })
    }
}

/// An attribute is a sequence of its type and the set of its values.
fn values_of(attribute: StructureTag) -> Option<Vec<StructureTag>> {
    attribute.expect_constructed()?.pop()?.expect_constructed()
}

fn text_of(tag: StructureTag) -> Option<String> {
    String::from_utf8(tag.expect_primitive()?).ok().filter(|text| !text.is_empty())
}

/// A connection to one server, which is bound as the search account.
struct DirectoryConnection<'a> {
    settings: &'a LdapSettings,
    ldap: Ldap,
    /// The task that does the I/O of the connection.
    _driver: AbortOnDropHandle<()>,
}

impl<'a> DirectoryConnection<'a> {
    async fn open(settings: &'a LdapSettings, url: &Url) -> Result<Self, String> {
        let connected = LdapConnAsync::from_url_with_settings(connection_options(settings, url), url).await;
        let (driver, mut ldap) = connected.map_err(|error| explain_connect_error(&error))?;
        let _driver = AbortOnDropHandle::new(tokio::spawn(async { drop(driver.drive().await) }));
        if let Some((name, password)) = &settings.searcher {
            let bound = ldap.simple_bind(name, password).await.map_err(|error| format!("no bind: {error}"))?;
            match bound.rc {
                SUCCESS => {}
                INVALID_CREDENTIALS => {
                    return Err(format!(
                        "the directory rejected the account {name:?}: check {PREFIX}userDn and {PREFIX}password \
                         ({bound})"
                    ));
                }
                _ => return Err(format!("{name:?} cannot bind: {bound}")),
            }
        }
        Ok(DirectoryConnection { settings, ldap, _driver })
    }

    /// Returns at most two entries below the base that match a filter. Two are enough to tell that a name is ambiguous.
    async fn search_users(&mut self, filter: &str) -> Result<Vec<DirectoryEntry>, String> {
        let base = &self.settings.base;
        let ldap = self.ldap.with_search_options(SearchOptions::new().sizelimit(2));
        let SearchResult(entries, result) =
            ldap.search(base, Scope::Subtree, filter, [&self.settings.attribute]).await.map_err(failed_search)?;
        match result.rc {
            SUCCESS | SIZE_LIMIT_EXCEEDED => Ok(entries.into_iter().filter_map(DirectoryEntry::parse).collect()),
            NO_SUCH_OBJECT => Err(format!(
                "the search account cannot find the entry {base:?}: check {PREFIX}basedc and {PREFIX}userDn"
            )),
            REFERRAL => {
                Err(format!("{base:?} is stored on another server, {:?}: set {PREFIX}url to that server", result.refs))
            }
            _ => Err(format!("the search below {base:?} failed: {result}")),
        }
    }

    /// Whether the entry with this distinguished name exists and matches a filter.
    async fn entry_matches(&mut self, dn: &str, filter: &str) -> Result<bool, String> {
        let SearchResult(entries, result) =
            self.ldap.search(dn, Scope::Base, filter, NO_ATTRIBUTES).await.map_err(failed_search)?;
        match result.rc {
            SUCCESS | NO_SUCH_OBJECT => Ok(!entries.is_empty()),
            _ => Err(format!("the search for {dn:?} failed: {result}")),
        }
    }

    /// Returns the filter for the entries with this login name.
    fn name_filter(&self, name: &str) -> String {
        format!("({}={})", self.settings.attribute, ldap_escape(name))
    }

    /// Chooses the spelling under which this cluster knows a user.
    ///
    /// A spelling that the cluster has already is preferred, because it may have roles. It counts only if the directory
    /// accepts it for this entry.
    async fn choose_name(
        &mut self,
        entry: &DirectoryEntry,
        typed_name: &str,
        login: &impl LoginContext,
    ) -> Result<String, String> {
        let mut valid_names = vec![typed_name.to_owned()];
        valid_names.extend_from_slice(&entry.names);
        for existing in login.existing_spellings(&valid_names) {
            let filter = self.name_filter(&existing);
            if valid_names.contains(&existing) || self.entry_matches(&entry.dn, &filter).await? {
                return Ok(existing);
            }
        }
        Ok(entry.names.first().cloned().unwrap_or_else(|| normalise_name(typed_name)))
    }

    /// Returns the roles of the groups that list an entry as a member. `name` is used if the entry has no readable names.
    async fn group_roles(&mut self, entry: &DirectoryEntry, name: &str) -> Result<Vec<String>, String> {
        let names = if entry.names.is_empty() { &[name.to_owned()][..] } else { &entry.names };
        let by_name: String = names.iter().map(|name| format!("(memberUid={})", ldap_escape(name))).collect();
        let dn = ldap_escape(&entry.dn);
        let has_member = format!("(|(member={dn})(uniqueMember={dn}){by_name})");
        let mut roles = Vec::new();
        for (role, group) in &self.settings.groups {
            if self.entry_matches(group, &has_member).await? {
                roles.push(role.clone());
            }
        }
        Ok(roles)
    }

    /// Returns the roles of a user's groups. Returns `None` unless exactly one entry has the name, as a login requires.
    async fn look_up(&mut self, name: &str) -> Result<Option<Vec<String>>, String> {
        if name.trim().is_empty() {
            return Ok(None);
        }
        let filter = self.name_filter(name);
        let entries = self.search_users(&filter).await?;
        let [entry] = &entries[..] else { return Ok(None) };
        Ok(Some(self.group_roles(entry, name).await?))
    }

    async fn verify(
        mut self,
        typed_name: &str,
        password: &str,
        login: &impl LoginContext,
    ) -> Result<BindResult, String> {
        let filter = self.name_filter(typed_name);
        let entries = self.search_users(&filter).await?;
        let entry = match &entries[..] {
            [] => return Ok(BindResult::Rejected("no entry has this name".to_owned())),
            [entry] => entry,
            [.., first, second] => {
                return Ok(BindResult::Rejected(format!(
                    "several entries have this name: {:?}",
                    [&first.dn, &second.dn]
                )));
            }
        };
        let may_try = login.wait_for_throttle(&entry.dn).await;
        if !may_try {
            return Ok(BindResult::Throttled);
        }
        // These searches come before the bind, because the user may have no right to read entries and groups.
        let name = self.choose_name(entry, typed_name, login).await?;
        let roles = self.group_roles(entry, &name).await?;
        let bound = self.ldap.simple_bind(&entry.dn, password).await.map_err(|error| format!("no bind: {error}"))?;
        // The result is valid even if the server has closed the connection.
        let _ = self.ldap.unbind().await;
        if bound.rc != SUCCESS {
            return Ok(BindResult::Rejected(format!("{:?} cannot bind: {bound}", entry.dn)));
        }
        Ok(BindResult::Accepted(DirectoryUser { dn: entry.dn.clone(), name, roles }))
    }
}

/// Removes from a name what directories ignore (RFC 4518): case, extra spaces, and the Unicode form of each character.
pub(crate) fn normalise_name(name: &str) -> String {
    let lower_case = name.nfkc().collect::<String>().to_lowercase();
    lower_case.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn explain_connect_error(error: &LdapError) -> String {
    let LdapError::Io { source } = error else { return format!("no connection: {error}") };
    let tls_error = source.get_ref().and_then(|inner| inner.downcast_ref());
    if matches!(tls_error, Some(tokio_rustls::rustls::Error::InvalidCertificate(_))) {
        return format!(
            "{error}: set {OWN_PREFIX}ca to the certificate's issuer, and use the certificate's host name in the URL"
        );
    }
    format!("no connection: {error}")
}

fn failed_search(error: LdapError) -> String {
    format!("the search fails: {error}")
}
