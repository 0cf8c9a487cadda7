//! Notices about changed configurations. The content is in the shared database (compat/spec/members-2.md §6).

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tandem_common::peers::client::ConfigChange;
use tandem_common::peers::transport::PeerError;
use tandem_config::Configs;
use tandem_config::key::ConfigKey;
use tandem_config::notices::Messenger;

use crate::link::{CALL_MAX, Links};
use crate::port::Rejection;

pub(crate) const REQUEST: &str = "ConfigChangeClusterSyncRequest";

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Notice {
    data_id: String,
    group: String,
    tenant: Option<String>,
    last_modified: i64,
    beta: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    tag: Option<String>,
    /// Nacos 2.5 and later read this instead of `beta` and `tag`.
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_name: Option<String>,
}

pub(crate) fn receive(configs: &OnceLock<Arc<Configs>>, json: &[u8]) -> Result<Value, Rejection> {
    let Notice { data_id, group, tenant, .. } = serde_json::from_slice(json)?;
    // Configurations are loaded before this port is served, unless the node runs without them.
    if let Some(configs) = configs.get() {
        configs.look_later(ConfigKey::new(&data_id, &group, &tenant.unwrap_or_default()));
    }
    Ok(json!({}))
}

impl Messenger for Links {
    fn tell<'a>(&'a self, member: &'a str, change: ConfigChange<'a>) -> BoxFuture<'a, Result<(), PeerError>> {
        let ConfigChange { data_id, group, tenant, tag, is_beta, modified_ms } = change;
        let tag = Some(tag.to_owned()).filter(|tag| !tag.is_empty());
        let notice = Notice {
            data_id: data_id.to_owned(),
            group: group.to_owned(),
            tenant: Some(tenant.to_owned()),
            last_modified: modified_ms,
            beta: is_beta,
            gray_name: if is_beta { Some("beta".to_owned()) } else { tag.as_ref().map(|tag| format!("tag_{tag}")) },
            tag,
        };
        Box::pin(async move {
            let told = self.call::<IgnoredAny>(member, REQUEST, &notice, CALL_MAX).await;
            told.map(drop).map_err(|error| PeerError::Transport(error.to_string()))
        })
    }
}
