//! The configuration service for one user. Each permission is checked on the configuration that is read or written,
//! whatever a request calls it. Lists are filtered before they are counted and paged.
//!
//! Only administrators reach the configurations of prompts, skills and agent specifications (`requester`).

mod requester;

use std::collections::HashMap;
use std::sync::Arc;

use tandem_auth::resource::{Action, ResourceKind};
use tandem_auth::{Denied, User};
use tandem_common::clock::now_ms;
use tandem_database::DatabaseError;
use tandem_database::page::Page;

pub use self::requester::{LIBRARY_GROUPS, Requester, is_library_group};
use super::error::ConfigError;
use super::key::ConfigKey;
use super::labels::{self, LabelRule, Labels};
use super::publish::Publication;
use super::releases::{Item, Reader};
use super::store::history::{Change, Entries};
use super::store::names::Named;
use super::store::search::{Detail, Exported, Listed, Search, Summary};
use super::store::write::{Formal, Source, Special};
use super::transfer::{Outcome, Policy};
use super::{Configs, Served};

/// Why a request of a user was not served.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessError {
    /// The user lacks the permission.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// Any other cause.
    #[error(transparent)]
    Config(#[from] ConfigError),
}

impl From<DatabaseError> for AccessError {
    fn from(error: DatabaseError) -> Self {
        ConfigError::from(error).into()
    }
}

impl AccessError {
    /// The error of an adapter.
    pub fn convert<E: From<Denied> + From<ConfigError>>(self) -> E {
        match self {
            AccessError::Denied(denied) => denied.into(),
            AccessError::Config(error) => error.into(),
        }
    }
}

type Result<T> = std::result::Result<T, AccessError>;

/// The service, limited to the permissions of a user. Every function fails without them, or with the database.
#[derive(Debug, Clone, Copy)]
pub struct Permitted<'a> {
    configs: &'a Arc<Configs>,
    requester: Requester<'a>,
    /// The user whose permissions are checked.
    user: Option<&'a User>,
}

impl Configs {
    /// The service for a user. Without one, everything is permitted.
    pub fn for_user<'a>(self: &'a Arc<Self>, user: Option<&'a User>) -> Permitted<'a> {
        self.for_requester(user.into())
    }

    /// The service for the sender of a request.
    pub fn for_requester<'a>(self: &'a Arc<Self>, requester: Requester<'a>) -> Permitted<'a> {
        Permitted { configs: self, requester, user: requester.checked_user() }
    }
}

fn ids(page: Page<&Named>) -> Page<i64> {
    page.map(|(id, _)| *id)
}

impl Permitted<'_> {
    /// Checks the permission for a configuration, or for all of a namespace if the data id is empty.
    pub fn check(self, key: &ConfigKey, action: Action) -> Result<()> {
        if self.requester.is_barred_from(key) {
            return Err(tandem_auth::not_allowed(&key.resource(), action).into());
        }
        Ok(self.user.map_or(Ok(()), |user| user.check(&key.resource(), action))?)
    }

    /// Checks that the user has this permission for some configurations of a namespace.
    pub fn check_some(self, tenant: &str, action: Action) -> Result<()> {
        Ok(self.user.map_or(Ok(()), |user| user.check_some(ResourceKind::Config, Some(tenant), action))?)
    }

    /// Whether a list may show a configuration.
    pub fn may_read(self, key: &ConfigKey) -> bool {
        !self.requester.is_barred_from(key) && self.user.is_none_or(|user| user.may(&key.resource(), Action::Read))
    }

    /// Whether a list may show all configurations of a namespace, except those that only administrators reach.
    pub fn may_read_all(self, tenant: &str) -> bool {
        self.user.is_none_or(|user| user.may_all(ResourceKind::Config, tenant, Action::Read))
    }

    /// As [`Configs::read`].
    pub async fn read(self, key: &ConfigKey, reader: Reader<'_>, labels: &Labels) -> Result<Option<Served>> {
        self.check(key, Action::Read)?;
        Ok(self.configs.read(key, reader, labels).await?)
    }

    /// All releases of a configuration, with their contents.
    pub async fn releases(self, key: &ConfigKey) -> Result<Item> {
        self.check(key, Action::Read)?;
        Ok(self.configs.store.item(key).await?)
    }

    /// All that is known of a configuration.
    pub async fn detail(self, key: &ConfigKey) -> Result<Option<Detail>> {
        self.check(key, Action::Read)?;
        Ok(self.configs.store.detail(key).await?)
    }

    /// The beta release of a configuration.
    pub async fn beta(self, key: &ConfigKey) -> Result<Option<Listed>> {
        self.check(key, Action::Read)?;
        Ok(self.configs.store.beta(key).await?)
    }

    /// A page of the changes of a configuration.
    pub async fn changes(self, key: &ConfigKey, entries: Entries, page: i32, size: i32) -> Result<Page<Change>> {
        self.check(key, Action::Read)?;
        let changes = self.configs.store.changes(key, entries, page, size).await?;
        // The collation of a database server may take another spelling of a group for the same.
        if let Some(barred) = changes.page_items.iter().map(Change::key).find(|it| self.requester.is_barred_from(it)) {
            self.check(&barred, Action::Read)?;
        }
        Ok(changes)
    }

    /// A change with its content, by the id of the change.
    pub async fn change(self, nid: i64, entries: Entries) -> Result<Option<Change>> {
        let found = self.configs.store.change_with_content(nid).await?;
        self.readable(found.filter(|change| entries.includes(change)))
    }

    /// The latest change of the configuration with this id.
    pub async fn latest_change(self, id: i64) -> Result<Option<Change>> {
        self.readable(self.configs.store.latest_change(id).await?)
    }

    fn readable(self, change: Option<Change>) -> Result<Option<Change>> {
        change.iter().try_for_each(|change| self.check(&change.key(), Action::Read)).map(|()| change)
    }

    /// The same search without the configurations that only administrators reach, unless the requester is one.
    fn narrowed(self, search: Search<'_>) -> Search<'_> {
        Search { hides_library: !self.requester.is_privileged(), ..search }
    }

    /// The readable configurations that a search finds. `None` if all are readable, and only the database can search.
    async fn found(self, search: Search<'_>, is_by_name: bool) -> Result<Option<Arc<[Named]>>> {
        if self.may_read_all(search.tenant) {
            return Ok(self.configs.store.find_in_memory(search, is_by_name).await?);
        }
        self.check_some(search.tenant, Action::Read)?;
        let found = self.configs.store.keys(search, is_by_name).await?;
        Ok(Some(found.iter().filter(|(_, key)| self.may_read(key)).cloned().collect()))
    }

    /// A page of the readable configurations that a search finds.
    pub async fn search(self, search: Search<'_>, page: i32, size: i32) -> Result<Page<Listed>> {
        let search = self.narrowed(search);
        let found = self.found(search, search.is_blur).await?;
        let named = found.as_ref().map(|found| Page::of(found.iter(), page, size));
        match named.clone().and_then(|named| self.configs.listed_from_cache(named, search)) {
            Some(listed) => Ok(listed),
            None => Ok(self.configs.store.search(search, named.map(ids), page, size).await?),
        }
    }

    /// The same without contents.
    pub async fn summaries(self, search: Search<'_>, page: i32, size: i32) -> Result<Page<Summary>> {
        let search = self.narrowed(search);
        let found = self.found(search, false).await?;
        let named = found.as_ref().map(|found| Page::of(found.iter(), page, size));
        match named.clone().and_then(|named| self.configs.summaries_from_cache(named)) {
            Some(summaries) => Ok(summaries),
            None => Ok(self.configs.store.summaries(search, named.map(ids), page, size).await?),
        }
    }

    /// The number of readable configurations in each namespace that has some.
    pub(crate) fn counts(self) -> HashMap<String, i64> {
        self.counts_of(|key| self.may_read(key))
    }

    /// The same for the configurations that are closed to the requester, whatever its permissions are.
    pub(crate) fn barred_counts(self) -> HashMap<String, i64> {
        if self.requester.is_privileged() {
            return HashMap::new();
        }
        self.counts_of(|key| self.requester.is_barred_from(key))
    }

    fn counts_of(self, is_counted: impl Fn(&ConfigKey) -> bool) -> HashMap<String, i64> {
        let mut counts = HashMap::new();
        for key in self.configs.cache.keys().iter().filter(|key| is_counted(key)) {
            let [.., tenant] = key.parts();
            *counts.entry(tenant).or_default() += 1;
        }
        counts
    }

    /// These ids, or without ids those of the readable configurations that a search finds, in parts for
    /// [`Permitted::export`].
    pub async fn export_parts(self, ids: &[i64], search: Search<'_>) -> Result<Vec<Vec<i64>>> {
        let search = self.narrowed(search);
        let readable = if ids.is_empty() { self.found(search, false).await? } else { None };
        let readable = readable.map(|found| found.iter().map(|(id, _)| *id).collect());
        Ok(self.configs.store.export_parts(ids, search, readable).await?)
    }

    /// The configurations with these ids. All of them must be readable.
    pub async fn export(self, ids: &[i64]) -> Result<Vec<Exported>> {
        let found = if ids.is_empty() { Vec::new() } else { self.configs.store.export(ids, Search::default()).await? };
        found.iter().try_for_each(|config| self.check(&config.key, Action::Read)).map(|()| found)
    }

    /// As [`Configs::publish`].
    pub async fn publish(self, publication: &Publication, source: &Source) -> Result<()> {
        self.check(&publication.key(), Action::Write)?;
        Ok(self.configs.publish(publication, source).await?)
    }

    /// Publishes a release for the clients that a rule matches, in place of the release with its name.
    pub async fn publish_by_labels(self, rule: LabelRule, publication: &Publication, source: &Source) -> Result<()> {
        self.check(&publication.key(), Action::Write)?;
        Ok(self.configs.publish_by_labels(rule, publication, source).await?)
    }

    /// Removes the release by labels with this name, if there is one.
    pub async fn remove_by_labels(self, key: &ConfigKey, name: &str) -> Result<()> {
        labels::check_name(name)?;
        self.remove_special(key, &Special::Labels(LabelRule::new(name, 0, ""))).await
    }

    /// As [`Configs::remove`].
    pub async fn remove(self, key: &ConfigKey, source: &Source) -> Result<()> {
        self.check(key, Action::Write)?;
        Ok(self.configs.remove(key, source).await?)
    }

    /// As [`Configs::remove_special`].
    pub async fn remove_special(self, key: &ConfigKey, special: &Special) -> Result<()> {
        self.check(key, Action::Write)?;
        let source = Source { address: String::new(), user: self.user.map(|user| user.name.clone()), now_ms: now_ms() };
        Ok(self.configs.remove_special(key, special, source).await?)
    }

    /// As [`Configs::remove_ids`], but only within `namespace` if the request names one. Nothing is removed unless all of
    /// these configurations are writable.
    pub async fn remove_ids(self, ids: &[i64], namespace: Option<&str>, source: &Source) -> Result<()> {
        // Only ids that exist are passed on. One that is not in use yet may belong to another configuration in a moment.
        let mut found = if ids.is_empty() { Vec::new() } else { self.configs.store.keys_of(ids).await? };
        found.retain(|(_, key)| namespace.is_none_or(|namespace| key.is_in(namespace)));
        found.iter().try_for_each(|(_, key)| self.check(key, Action::Write))?;
        let ids: Vec<i64> = found.into_iter().map(|(id, _)| id).collect();
        Ok(self.configs.remove_ids(&ids, source).await?)
    }

    /// As [`Configs::transfer`]. Nothing is written unless all of them are writable.
    pub async fn transfer(self, configs: Vec<(ConfigKey, Formal)>, policy: Policy, source: &Source) -> Result<Outcome> {
        configs.iter().try_for_each(|(key, _)| self.check(key, Action::Write))?;
        Ok(self.configs.transfer(&mut configs.into_iter().map(Ok), policy, source).await?)
    }
}
