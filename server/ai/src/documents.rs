//! The configurations of the registries. Reads come from the node's memory.
//!
//! The replicas of an application release the same entry at the same moment, at several nodes. A summary is therefore written by
//! compare-and-set, and no version gets lost.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tandem_common::compat::Parameter;
use tandem_config::error::ConfigError;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::publish::{Publication, STALE_MD5};
use tandem_config::releases::Reader;
use tandem_config::store::write::{Formal, Source};

use crate::error::{CONFLICT, Result, UNREADABLE};
use crate::{Registries, json};

/// Attempts at a change of a summary while others change it, and the longest pause between two.
const ATTEMPTS: usize = 50;
const PAUSE_MAX_MS: u64 = 50;

/// The content of a configuration of a registry.
pub(crate) trait Document: Serialize + DeserializeOwned {
    const GROUP: &'static str;

    /// The tags by which official nodes find the configuration of the entry with this name.
    fn tags(name: &str) -> String;
}

/// Reads a content.
pub(crate) fn parsed<T: DeserializeOwned>(key: &ConfigKey, content: &[u8]) -> Result<T> {
    let unreadable = |error| format!("the configuration {:?} is no entry of a registry: {error}", key.as_str());
    json::parse(content).map_err(|error| UNREADABLE.because(unreadable(error)))
}

impl Registries<'_> {
    pub(crate) fn key<T: Document>(self, data_id: &str) -> ConfigKey {
        ConfigKey::new(data_id, T::GROUP, self.tenant)
    }

    /// The published content of a configuration, with its MD5.
    pub(crate) async fn content(self, key: &ConfigKey) -> Result<Option<(Bytes, Arc<str>)>> {
        let served =
            self.configs.read(key, Reader { address: "", tag: "", preferred_tag: "" }, &Labels::default()).await?;
        Ok(served.and_then(|served| served.version).map(|(_, release, content)| (content, release.md5)))
    }

    pub(crate) async fn read<T: Document>(self, data_id: &str) -> Result<Option<T>> {
        let key = self.key::<T>(data_id);
        self.content(&key).await?.map(|(content, _)| parsed(&key, &content)).transpose()
    }

    /// As [`Self::read`], with the writes of other nodes that this one has not heard of yet.
    pub(crate) async fn read_latest<T: Document>(self, data_id: &str) -> Result<Option<T>> {
        self.configs.look(&self.key::<T>(data_id)).await;
        self.read(data_id).await
    }

    /// The validated publication of a document of the entry with this name.
    pub(crate) fn publication<T: Document>(self, data_id: &str, name: &str, document: &T) -> Result<Publication> {
        let formal = Formal {
            content: json::without_nulls(document).to_string().into(),
            app_name: Some(name.to_owned()),
            config_tags: Some(T::tags(name)),
            file_type: Some("json".to_owned()),
            ..Formal::default()
        };
        let (data_id, group, tenant) = (data_id.to_owned(), T::GROUP.to_owned(), self.tenant.to_owned());
        let publication = Publication { data_id, group, tenant, formal, ..Publication::default() };
        self.naming.check_parameter(Parameter::DataId, &publication.data_id)?;
        publication.check()?;
        Ok(publication)
    }

    /// Replaces a summary by what `change` makes of the present one: the name of the entry, and the new summary.
    pub(crate) async fn change<T: Document>(
        self,
        data_id: &str,
        source: &Source,
        change: impl Fn(Option<T>) -> Result<(String, T)>,
    ) -> Result<()> {
        let key = self.key::<T>(data_id);
        for _ in 0..ATTEMPTS {
            let publication = {
                self.configs.look(&key).await;
                let present = self.content(&key).await?;
                let (name, next) = change(present.as_ref().map(|(content, _)| parsed(&key, content)).transpose()?)?;
                // No content has an empty MD5, so this condition only creates.
                let replaces = Some(present.map(|(_, md5)| md5.to_string()).unwrap_or_default());
                Publication { replaces, ..self.publication(data_id, &name, &next)? }
            };
            match self.configs.publish(&publication, source).await {
                Err(ConfigError::Refused(why)) if why == STALE_MD5 => {}
                done => return Ok(done?),
            }
            tokio::time::sleep(Duration::from_millis(rand::random_range(0..PAUSE_MAX_MS))).await;
        }
        Err(CONFLICT.because("others change this entry all the time"))
    }

    pub(crate) async fn remove<T: Document>(self, data_id: &str, source: &Source) -> Result<()> {
        Ok(self.configs.remove(&self.key::<T>(data_id), source).await?)
    }
}
