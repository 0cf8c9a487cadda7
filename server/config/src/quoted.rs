//! Contents as JSON strings. Each is written once for gRPC, `/v2` and `/v3`, and not for every reader.

use std::sync::Arc;

use serde_json::value::RawValue;
use tandem_java::jackson;

use super::Configs;
use super::releases::Release;

/// Memory for the strings that were last read.
pub(super) const QUOTED_BYTES_MAX: usize = 16 << 20;

impl Configs {
    /// The content of a release as a JSON string.
    pub fn quoted(&self, release: &Release, content: &[u8]) -> Arc<RawValue> {
        self.quoted.get(&release.md5).unwrap_or_else(|| {
            // The strict check is many times as fast as the lossy one.
            let text = str::from_utf8(content).map_or_else(|_| String::from_utf8_lossy(content), Into::into);
            // What was written as JSON can be read.
            let json: Box<RawValue> = serde_json::from_slice(&jackson::to_vec(&text)).unwrap_or_default();
            let bytes = json.get().len();
            self.quoted.keep(&release.md5, json.into(), bytes)
        })
    }
}
