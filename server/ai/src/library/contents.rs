//! Reads the contents of versions. Large contents are handled one after the other, and not on the threads that serve heartbeats.
//! An archive is packed once for all its downloads.

use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use tandem_common::tasks::{self, LARGE_BYTES, apart_if_large};
use tandem_config::key::ConfigKey;
use tokio::sync::Mutex;

use super::model::content_md5;
use super::{Content, Entry, Version};
use crate::Registries;
use crate::documents::parsed;
use crate::error::Result;

/// Memory for the archives that were downloaded last, bytes, and their maximum number.
const ARCHIVES_BYTES_MAX: usize = 32 << 20;
const ARCHIVES_MAX: usize = 256;

/// The turns for work on large contents, and its results.
#[derive(Debug, Default)]
pub(crate) struct LargeContents {
    /// Held while a large content is read and rendered.
    read_turn: Mutex<()>,
    /// Held while an upload is unpacked and stored. A small archive can have a large content.
    pub(super) upload_turn: Mutex<()>,
    /// The least recently used archive comes first.
    archives: parking_lot::Mutex<IndexMap<ArchiveId, Bytes>>,
}

/// The content in an archive. A node may hear of an entry and of its content at different times, so both hashes count.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ArchiveId {
    key: ConfigKey,
    stored_md5: Arc<str>,
    listed_md5: String,
}

impl LargeContents {
    fn archive(&self, id: ArchiveId) -> Option<Bytes> {
        let mut archives = self.archives.lock();
        let archive = archives.shift_remove(&id)?;
        archives.insert(id, archive.clone());
        Some(archive)
    }

    fn keep_archive(&self, id: ArchiveId, archive: Bytes) {
        let mut archives = self.archives.lock();
        archives.insert(id, archive);
        while archives.len() > ARCHIVES_MAX || archives.values().map(Bytes::len).sum::<usize>() > ARCHIVES_BYTES_MAX {
            archives.shift_remove_index(0);
        }
    }
}

impl Registries<'_> {
    fn content_key(self, entry: &Entry, version: &Version) -> ConfigKey {
        self.key::<Content>(&entry.kind.content_id(&entry.name, &version.version))
    }

    /// The stored content of a version, with the MD5 of its configuration.
    async fn stored_content(self, entry: &Entry, version: &Version) -> Result<(Bytes, Arc<str>)> {
        let key = self.content_key(entry, version);
        if let Some((json, md5)) = self.content(&key).await?
            && apart_if_large(json.len(), || content_md5(&version.version, &json)) == version.md5
        {
            return Ok((json, md5));
        }
        // This node may have heard of the entry first, and still have the content of an earlier draft.
        self.configs.look(&key).await;
        self.content(&key).await?.ok_or_else(|| entry.unknown_version(&version.version))
    }

    /// Renders the content of any version of an entry that [`Self::entry`] has returned.
    ///
    /// # Errors
    /// If the content is gone or damaged.
    pub async fn with_content<R>(
        self,
        entry: &Entry,
        version: &Version,
        render: impl FnOnce(Content) -> R,
    ) -> Result<R> {
        let key = self.content_key(entry, version);
        let cached_bytes =
            self.configs.cache.get(&key).and_then(|it| Some(it.formal.as_ref()?.content.as_ref()?.len()));
        let _turn = match cached_bytes {
            Some(..=LARGE_BYTES) => None,
            _ => Some(self.large_contents.read_turn.lock().await),
        };
        let (json, _) = self.stored_content(entry, version).await?;
        apart_if_large(json.len(), || parsed(&key, &json).map(render))
    }

    /// The zip file of any version of an entry that [`Self::entry`] has returned.
    ///
    /// # Errors
    /// If the content is gone or damaged.
    pub async fn archive(self, entry: &Entry, version: &Version) -> Result<Bytes> {
        let key = self.content_key(entry, version);
        let id = |stored_md5| ArchiveId { key: key.clone(), stored_md5, listed_md5: version.md5.clone() };
        let kept = || {
            let stored_md5 = Arc::clone(&self.configs.cache.get(&key)?.formal.as_ref()?.md5);
            self.large_contents.archive(id(stored_md5))
        };
        if let Some(archive) = kept() {
            return Ok(archive);
        }
        let _turn = self.large_contents.read_turn.lock().await;
        // The download before this one may have packed it.
        if let Some(archive) = kept() {
            return Ok(archive);
        }
        let (json, stored_md5) = self.stored_content(entry, version).await?;
        let archive = Bytes::from(tasks::wait(|| parsed::<Content>(&key, &json)?.pack(entry))?.into_boxed_slice());
        self.large_contents.keep_archive(id(stored_md5), archive.clone());
        Ok(archive)
    }
}
