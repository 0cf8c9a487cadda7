//! The configurations of the registries. Reads come from the node's memory. Writes are a [`Change`](crate::change::Change).

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::releases::Reader;

use crate::error::{Result, UNREADABLE};
use crate::{Registries, json};

/// The content of a configuration of a registry.
pub(crate) trait Document: Serialize + DeserializeOwned {
    const GROUP: &'static str;
    /// Whether it grows at its end with most changes. The history then keeps only its latest former contents.
    const GROWS: bool = false;

    /// The tags by which official nodes find the configuration of the entry with this name.
    fn tags(name: &str) -> String;

    /// Reads a stored content.
    fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        json::parse(json)
    }

    /// The content to store.
    fn to_json(&self) -> String {
        json::without_nulls(self).to_string()
    }
}

/// Reads a content.
pub(crate) fn parsed<T: Document>(key: &ConfigKey, content: &[u8]) -> Result<T> {
    let unreadable = |error| format!("the configuration {:?} is not a valid registry entry: {error}", key.as_str());
    T::from_json(content).map_err(|error| UNREADABLE.because(unreadable(error)))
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

    /// A document that a summary lists. This node may have heard of the summary first.
    pub(crate) async fn read_listed<T: Document>(self, data_id: &str, is_listed: bool) -> Result<Option<T>> {
        match self.read(data_id).await? {
            None if is_listed => self.read_latest(data_id).await,
            found => Ok(found),
        }
    }
}
