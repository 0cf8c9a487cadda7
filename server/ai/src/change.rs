//! A change of an entry: one transaction, on the condition that the documents that it replaces are still those that it has read.
//! So it is whole or absent, and the replicas of an application can release one entry at the same moment, at several nodes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tandem_common::compat::Parameter;
use tandem_config::key::ConfigKey;
use tandem_config::store::together::Edit;
use tandem_config::store::write::{Formal, Source};

use crate::Registries;
use crate::documents::{Document, parsed};
use crate::error::{CONFLICT, Result};

/// Attempts at a change while others change the entry, and the longest pause between two.
const ATTEMPTS: usize = 100;
const PAUSE_MAX_MS: u64 = 50;

/// The attempts at one change. After a [`Change::commit`] that has lost against another change, it begins anew.
pub(crate) struct Change<'a> {
    registries: Registries<'a>,
    source: &'a Source,
    attempts: usize,
    /// Each document as this attempt has first read it, with its MD5.
    read: HashMap<ConfigKey, Option<(Bytes, Arc<str>)>>,
    edits: Vec<Edit>,
}

impl<'a> Change<'a> {
    pub(crate) fn new(registries: Registries<'a>, source: &'a Source) -> Self {
        Change { registries, source, attempts: 0, read: HashMap::new(), edits: Vec::new() }
    }

    async fn content(&mut self, key: &ConfigKey) -> Result<Option<(Bytes, Arc<str>)>> {
        if !self.read.contains_key(key) {
            self.registries.configs.look(key).await;
            self.read.insert(key.clone(), self.registries.content(key).await?);
        }
        Ok(self.read.get(key).cloned().flatten())
    }

    /// A document, with the writes of other nodes that this one has not heard of yet.
    pub(crate) async fn read<T: Document>(&mut self, data_id: &str) -> Result<Option<T>> {
        let key = self.registries.key::<T>(data_id);
        self.content(&key).await?.map(|(content, _)| parsed(&key, &content)).transpose()
    }

    /// Creates or replaces a document of the entry with this name.
    pub(crate) async fn put<T: Document>(&mut self, data_id: &str, name: &str, document: &T) -> Result<()> {
        self.put_json::<T>(data_id, name, document.to_json().into()).await
    }

    /// As [`Change::put`], with the result of [`Document::to_json`].
    pub(crate) async fn put_json<T: Document>(&mut self, data_id: &str, name: &str, content: Arc<str>) -> Result<()> {
        self.registries.naming.check_parameter(Parameter::DataId, data_id)?;
        let formal = Formal {
            content,
            app_name: Some(name.to_owned()),
            config_tags: Some(T::tags(name)),
            file_type: Some("json".to_owned()),
            ..Formal::default()
        };
        self.edit::<T>(data_id, Some(formal)).await
    }

    /// Makes it a condition that no other document of its kind has a tag of the one that was put last.
    pub(crate) fn claim(&mut self, tag: String) {
        if let Some(edit) = self.edits.last_mut() {
            edit.unique_tag = Some(tag);
        }
    }

    /// Removes a document, also a damaged one.
    pub(crate) async fn remove<T: Document>(&mut self, data_id: &str) -> Result<()> {
        self.edit::<T>(data_id, None).await
    }

    async fn edit<T: Document>(&mut self, data_id: &str, next: Option<Formal>) -> Result<()> {
        let key = self.registries.key::<T>(data_id);
        let was_read = self.read.contains_key(&key);
        let (present, present_md5) = self.content(&key).await?.unzip();
        if !was_read {
            // The deletion of an entry must not hold all its versions in memory.
            self.read.remove(&key);
        }
        let grows_from = if T::GROWS { present } else { None };
        if present_md5.is_some() || next.is_some() {
            self.edits.push(Edit { key, present_md5, next, unique_tag: None, grows_from });
        }
        Ok(())
    }

    /// Ends a change that finds nothing to do. This node may lag, so it reads again after a write that changes nothing.
    /// Returns false if the caller has to plan the change again.
    pub(crate) async fn confirm(&mut self) -> Result<bool> {
        let seen = std::mem::take(&mut self.read);
        let keys: Vec<_> = seen.keys().cloned().collect();
        self.registries.configs.store.catch_up(&keys).await?;
        for (key, content) in seen {
            if self.content(&key).await? != content {
                self.begin_again().await?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Stores the change. Returns false if the caller has to plan it again.
    pub(crate) async fn commit(&mut self) -> Result<bool> {
        let is_stored = self.registries.configs.edit_together(std::mem::take(&mut self.edits), self.source).await?;
        if !is_stored {
            self.begin_again().await?;
        }
        Ok(is_stored)
    }

    /// Forgets this attempt, and waits a moment.
    pub(crate) async fn begin_again(&mut self) -> Result<()> {
        self.read.clear();
        self.edits.clear();
        self.attempts += 1;
        if self.attempts >= ATTEMPTS {
            return Err(CONFLICT.because(
                "the entry was not changed, because other writers kept changing it at the same time: try again",
            ));
        }
        tokio::time::sleep(Duration::from_millis(rand::random_range(0..PAUSE_MAX_MS))).await;
        Ok(())
    }
}
