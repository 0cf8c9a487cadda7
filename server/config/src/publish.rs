//! Publishing as clients do it: one version of one configuration (compat/spec/config-auth-console.md §2.1).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tandem_common::compat::{Behaviour, Parameter};
use tandem_common::telemetry::audit;
use tandem_java as java;

use super::change::{self, Change, DELETE, PUBLISH};
use super::error::ConfigError;
use super::key::ConfigKey;
use super::labels::{self, LabelRule};
use super::notices::Kind;
use super::store::together::Edit;
use super::store::write::{Formal, Source, Special};
use super::{Configs, aggregates, validate};

/// The official message for a publication whose `casMd5` is stale.
pub const STALE_MD5: &str = "Cas publish fail,server md5 may have changed.";

/// A configuration as a client publishes it.
#[derive(Debug, Clone, Default)]
pub struct Publication {
    /// Its data id.
    pub data_id: String,
    /// Its group.
    pub group: String,
    /// Its namespace.
    pub tenant: String,
    /// Clients with this tag get it and no others; blank for everybody.
    pub tag: String,
    /// Clients at these comma-separated addresses get it and no others; blank for everybody. Counts before the tag.
    pub beta_ips: String,
    /// The MD5 that the present content must have. `None` replaces any content.
    pub replaces: Option<String>,
    /// Content, and what is known about it.
    pub formal: Formal,
}

impl Publication {
    /// Validates names, content and notes.
    ///
    /// # Errors
    /// The official message.
    pub fn check(&self) -> Result<(), ConfigError> {
        let Formal { content, app_name, config_tags, desc, usage, effect, schema, data_key, .. } = &self.formal;
        validate::tenant(&self.tenant)?;
        validate::names(&self.data_id, &self.group)?;
        validate::content(content)?;
        validate::tag(&self.tag)?;
        validate::config_tags(config_tags.as_deref().unwrap_or_default())?;
        validate::note("desc", desc.as_deref(), 128)?;
        validate::note("use", usage.as_deref(), 32)?;
        validate::note("effect", effect.as_deref(), 32)?;
        validate::note("schema", schema.as_deref(), 32_768)?;
        validate::data_key(data_key.as_deref())?;
        // The official tables hold no more.
        validate::note("appName", app_name.as_deref(), 128)?;
        validate::note("betaIps", Some(&self.beta_ips), 1024)
    }

    /// The configuration. Blanks around a data id mean nothing: members drop them when they tell each other.
    pub(crate) fn key(&self) -> ConfigKey {
        ConfigKey::new(java::trim(&self.data_id), &self.group, java::trim(&self.tenant))
    }

    pub(crate) fn special(&self) -> Option<Special> {
        match (java::is_blank(&self.beta_ips), java::is_blank(&self.tag)) {
            (false, _) => Some(Special::Beta(self.beta_ips.clone())),
            (true, false) => Some(Special::Tag(java::trim(&self.tag).to_owned())),
            (true, true) => None,
        }
    }
}

impl Configs {
    /// Publishes one version. When it returns, the node serves it.
    ///
    /// # Errors
    /// The official message for what is not allowed, and those of the database.
    pub async fn publish(self: &Arc<Self>, publication: &Publication, source: &Source) -> Result<(), ConfigError> {
        self.publish_to(publication.special(), Ok(()), publication, source).await
    }

    /// Makes all edits in one transaction, or none if one of their conditions does not hold. Returns which.
    ///
    /// # Errors
    /// As [`Configs::publish`].
    pub async fn edit_together(self: &Arc<Self>, edits: Vec<Edit>, source: &Source) -> Result<bool, ConfigError> {
        let mut changes = Vec::new();
        for Edit { key, next, .. } in &edits {
            let [data_id, group, tenant] = key.parts();
            if let Some(formal) = next.clone() {
                self.check_publication(&Publication { data_id, group, tenant, formal, ..Publication::default() })?;
            }
            let (action, bytes) = next.as_ref().map_or((DELETE, 0), |formal| (PUBLISH, formal.content.len()));
            changes.push(Change { action, key: key.clone(), kind: Kind::Formal, bytes });
        }
        let (store, source) = (self.store.clone(), source.clone());
        let stale = || ConfigError::Refused(STALE_MD5.to_owned());
        let write = async move { store.write_together(&edits, &source).await?.then_some(()).ok_or_else(stale) };
        match self.change(changes, Box::pin(write)).await {
            Err(error) if error == stale() => Ok(false),
            written => written.map(|()| true),
        }
    }

    /// As [`Configs::publish`], for the clients that a rule matches, in place of the release with its name.
    pub(crate) async fn publish_by_labels(
        self: &Arc<Self>,
        rule: LabelRule,
        publication: &Publication,
        source: &Source,
    ) -> Result<(), ConfigError> {
        let checked = match publication.special() {
            Some(_) => Err(ConfigError::Illegal(
                "a gray release must have exactly one of a rule, a tag or a list of addresses".to_owned(),
            )),
            None => (self.compat.check_dots("grayName", &rule.name).map_err(ConfigError::Illegal))
                .and_then(|()| labels::check(&rule))
                .and_then(|()| self.check_labels()),
        };
        self.publish_to(Some(Special::Labels(rule)), checked, publication, source).await
    }

    /// Checks all that a publication must satisfy at this node, and writes nothing.
    ///
    /// # Errors
    /// The official message.
    pub fn check_publication(&self, publication: &Publication) -> Result<(), ConfigError> {
        let Publication { data_id, group, tenant, formal, .. } = publication;
        // Reads and removals are not checked, so that what is stored under such a name stays within reach.
        for (parameter, name) in
            [(Parameter::Namespace, tenant), (Parameter::DataId, data_id), (Parameter::Group, group)]
        {
            self.compat.check(parameter, name).map_err(ConfigError::Illegal)?;
        }
        publication.check()?;
        if !self.compat.has(Behaviour::NoAggregates) && aggregates::is_aggregate(&self.cache, data_id) {
            return Err(ConfigError::Refused(format!("dataId:{data_id} is aggr")));
        }
        self.store.check_characters(formal)
    }

    /// `checked` is the verdict on the clients of the release.
    async fn publish_to(
        self: &Arc<Self>,
        special: Option<Special>,
        checked: Result<(), ConfigError>,
        publication: &Publication,
        source: &Source,
    ) -> Result<(), ConfigError> {
        let (key, formal) = (self.store.normal(&publication.key()), &publication.formal);
        let kind = special.as_ref().map_or(Kind::Formal, Special::kind);
        if let refusal @ Err(_) = checked.and_then(|()| self.check_publication(publication)) {
            return audit::changed(PUBLISH, change::subject(&key, &kind), refusal);
        }
        let change = Change { action: PUBLISH, key: key.clone(), kind, bytes: formal.content.len() };
        let (store, formal, replaces, source) =
            (self.store.clone(), formal.clone(), publication.replaces.clone(), source.clone());
        let is_known = self.cache.get(&key).is_some_and(|item| item.formal.is_some());
        let write = async move {
            let is_written = match (&special, replaces.as_deref()) {
                (None, None) if is_known => store.republish(&key, &formal, &source).await.map(|()| true)?,
                (None, None) => store.publish(&key, &formal, &source).await.map(|()| true)?,
                (None, Some(md5)) => store.replace(&key, &formal, md5, &source).await?,
                (Some(special), md5) => store.publish_release(&key, special, &formal, md5, &source).await?,
            };
            if is_written { Ok(()) } else { Err(ConfigError::Refused(STALE_MD5.to_owned())) }
        };
        self.change(vec![change], Box::pin(write)).await?;
        self.calls[1].fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}
