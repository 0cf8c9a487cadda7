//! A configuration or its beta release with all attributes, as operators read it (compat/spec/config-auth-console.md §2.3, §2.6).

use serde::Serialize;
use tandem_common::compat::Behaviour;
use tandem_config::key::ConfigKey;
use tandem_config::releases;
use tandem_config::store::search::{Detail, Listed, Notes};
use tandem_database::layout::{GrayRule, PUBLIC};
use tandem_http_server::response::Response;

use crate::failure::{NOT_FOUND, Outcome};
use crate::render::{Api, Data, Dialect, OptionalData, Render, Wrapped, rest_result};
use crate::services::ConfigCall;

/// The fields with which every record of `/v3` begins.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BasicInfo {
    /// A text, because JavaScript would round the ids of official servers.
    pub(super) id: String,
    pub(super) namespace_id: String,
    pub(super) group_name: String,
    pub(super) data_id: String,
    pub(super) md5: Option<String>,
    #[serde(rename = "type")]
    pub(super) file_type: Option<String>,
    pub(super) app_name: String,
    pub(super) create_time: i64,
    pub(super) modify_time: i64,
}

impl BasicInfo {
    pub(super) fn of(id: i64, key: &ConfigKey) -> Self {
        let [data_id, group_name, tenant] = key.parts();
        let namespace_id = if tenant.is_empty() { PUBLIC.to_owned() } else { tenant };
        BasicInfo { id: id.to_string(), namespace_id, group_name, data_id, ..BasicInfo::default() }
    }
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct RecordOfV3 {
    #[serde(flatten)]
    basic: BasicInfo,
    content: String,
    desc: Option<String>,
    encrypted_data_key: Option<String>,
    create_user: Option<String>,
    create_ip: Option<String>,
    config_tags: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_rule: Option<String>,
}

/// The response of `/v3` for something that does not exist. The console gets `null`.
fn missing_in_v3(dialect: Dialect<'_>, cause: &str) -> Outcome<Response> {
    if dialect.api == Api::V3Console { Data(()).render(dialect) } else { Err(NOT_FOUND.with_status(404, cause)) }
}

/// The configuration with a key, if it exists.
pub(crate) struct ConfigDetail {
    key: ConfigKey,
    found: Option<Detail>,
}

pub(crate) async fn detail(call: ConfigCall<'_>) -> Outcome<ConfigDetail> {
    let key = call.config()?;
    let found = call.permitted()?.detail(&key).await?;
    Ok(ConfigDetail { key, found })
}

impl Render for ConfigDetail {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let ConfigDetail { key, mut found } = self;
        if dialect.api.is_v1() {
            // From Nacos 2.x on, the default namespace is called as the request has called it.
            if dialect.api == Api::V1
                && key.parts()[2] == PUBLIC
                && let Some(found) = &mut found
            {
                PUBLIC.clone_into(&mut found.tenant);
            }
            return OptionalData(found).render(dialect);
        }
        let Some(found) = found else {
            return missing_in_v3(dialect, "Config not exist, please publish Config first.");
        };
        let basic = BasicInfo {
            md5: found.md5,
            file_type: found.file_type,
            app_name: found.app_name.unwrap_or_default(),
            create_time: found.create_time,
            modify_time: found.modify_time,
            ..BasicInfo::of(found.id.parse().unwrap_or(0), &key)
        };
        let record = RecordOfV3 {
            basic,
            content: found.content,
            desc: found.desc,
            encrypted_data_key: Some(found.encrypted_data_key),
            create_user: found.create_user,
            create_ip: found.create_ip,
            config_tags: found.config_tags,
            schema: dialect.has(Behaviour::Schemas).then_some(found.schema),
            ..RecordOfV3::default()
        };
        Data(record).render(dialect)
    }
}

/// The attributes of a configuration, without its content.
pub(crate) async fn notes(call: ConfigCall<'_>) -> Outcome<Wrapped<Option<Notes>>> {
    Ok(Wrapped(detail(call).await?.found.map(Detail::notes)))
}

/// The beta release of a configuration, if it has one.
pub(crate) struct BetaDetail {
    key: ConfigKey,
    found: Option<Listed>,
    modified_ms: Option<i64>,
    /// The type of the ordinary release. The editor of the console needs it.
    file_type: Option<String>,
}

pub(crate) async fn beta(call: ConfigCall<'_>) -> Outcome<BetaDetail> {
    let key = call.config()?;
    let found = call.permitted()?.beta(&key).await?;
    let cached = call.services.configs()?.cache.get(&key);
    let modified_ms = cached.as_ref().and_then(|item| item.beta.as_ref()).map(|(release, _)| release.modified_ms);
    let file_type = cached.and_then(|item| item.file_type.as_deref().map(str::to_owned));
    Ok(BetaDetail { key, found, modified_ms, file_type })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BetaOfV1 {
    #[serde(flatten)]
    release: Listed,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_modified: Option<i64>,
}

impl Render for BetaDetail {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let BetaDetail { key, found, modified_ms, file_type } = self;
        match dialect.api {
            // Nacos 1.4 sends the message of another endpoint.
            Api::Nacos14 => return rest_result(200, "stop beta ok", found),
            Api::V1 => {
                let beta = found.map(|release| BetaOfV1 { release, last_modified: modified_ms });
                return rest_result(200, "query beta ok", beta);
            }
            _ => {}
        }
        let Some(found) = found else { return missing_in_v3(dialect, "Config is not in beta.") };
        let rule = GrayRule::beta(&found.beta_ips.unwrap_or_default());
        let basic = BasicInfo {
            md5: Some(releases::md5(found.content.as_bytes())),
            file_type: if dialect.api == Api::V3Console { file_type } else { None },
            app_name: found.app_name.unwrap_or_default(),
            modify_time: modified_ms.unwrap_or(0),
            ..BasicInfo::of(found.id.parse().unwrap_or(0), &key)
        };
        let record = RecordOfV3 {
            basic,
            content: found.content,
            encrypted_data_key: Some(found.encrypted_data_key).filter(|key| !key.is_empty()),
            gray_name: Some(rule.name()),
            gray_rule: Some(rule.json()),
            ..RecordOfV3::default()
        };
        Data(record).render(dialect)
    }
}
