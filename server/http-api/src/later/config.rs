//! One configuration at a time.

use serde::Serialize;
use serde_json::value::RawValue;
use tandem_auth::resource::{self, Action};
use tandem_common::compat::Behaviour;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::notices::Kind;
use tandem_config::permitted::Permitted;
use tandem_config::publish::Publication;
use tandem_config::releases::{self, Reader};
use tandem_config::store::search::Detail;
use tandem_config::store::write::{Formal, Source, Special};
use tandem_config::{Served, file_type, validate};
use tandem_database::layout::{GrayRule, PUBLIC};
use tandem_http_server::response::{JSON, Response};
use tandem_naming::model::validate::illegal_characters;

use super::call::Call;
use super::envelope::{Failure, NOT_FOUND, Outcome, PARAMETER_MISSING, SERVER_ERROR, enveloped, ok};
use crate::api::config::{NOT_CACHED, present_md5, refuse_gray_rule, source};
use crate::guard::Resource;
use crate::routes::Route;

pub(super) const OF_V2: Resource = Resource::NamedConfig("group");
pub(super) const OF_V3: Resource = Resource::NamedConfig("groupName");

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V2 "GET" "/v2/cs/config" => content).reads(OF_V2),
        route!(V2 "POST" "/v2/cs/config" => publish).writes(OF_V2),
        route!(V2 "DELETE" "/v2/cs/config" => remove).writes(OF_V2),
        route!(V3 "GET" "/v3/client/cs/config" => query).reads(OF_V3).for_sdks(),
        route!(V3 "GET" "/v3/admin/cs/config" => detail).reads(OF_V3),
        route!(V3 "POST" "/v3/admin/cs/config" => publish).writes(OF_V3),
        route!(V3 "DELETE" "/v3/admin/cs/config" => remove).writes(OF_V3),
        route!(V3 "PUT" "/v3/admin/cs/config/metadata" => describe).writes(OF_V3),
        route!(V3 "GET" "/v3/admin/cs/config/beta" => beta).reads(OF_V3),
        route!(V3 "DELETE" "/v3/admin/cs/config/beta" => stop_beta).writes(OF_V3),
    ]
}

impl<'a> Call<'a> {
    /// The namespace as the tables name it.
    pub(super) fn tenant(self) -> &'a str {
        resource::namespace(self.text("namespaceId"))
    }

    /// The configuration service for the user.
    pub(super) fn configs(self) -> Result<Permitted<'a>, Failure> {
        Ok(self.request.configs(self.node)?)
    }

    fn group_parameter(self) -> &'static str {
        if self.is_v2() { "group" } else { "groupName" }
    }

    /// The configuration of a request.
    pub(super) fn config(self) -> Result<ConfigKey, Failure> {
        let (data_id, group) = (self.required("dataId", "String")?, self.required(self.group_parameter(), "String")?);
        if let Some(parameter) = validate::misspelled(data_id, group, self.tenant()) {
            return Err(Failure::Parameter(illegal_characters(parameter)));
        }
        validate::tenant(self.tenant())?;
        validate::names(data_id, group)?;
        Ok(ConfigKey::new(data_id, group, self.tenant()))
    }

    /// The origin of a change. `srcUser` counts only where nobody has logged in.
    pub(super) fn source(self) -> Result<Source, Failure> {
        let source = source(self.request);
        validate::note("srcUser", self.given("srcUser"), 128)?;
        Ok(Source { user: source.user.or(self.given("srcUser").map(str::to_owned)), ..source })
    }

    async fn served(self) -> Result<Option<Served>, Failure> {
        let (key, address, tag) = (self.config()?, self.request.client_address(), self.text("tag"));
        validate::tag(tag)?;
        let reader = Reader { address: &address, tag, preferred_tag: self.request.header("vipserver-tag") };
        Ok(self.configs()?.read(&key, reader, &Labels::default()).await?)
    }
}

/// The fields with which every record of v3 begins.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Basic {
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

impl Basic {
    pub(super) fn of(id: i64, key: &ConfigKey) -> Self {
        let [data_id, group_name, tenant] = key.parts();
        let namespace_id = if tenant.is_empty() { PUBLIC.to_owned() } else { tenant };
        Basic { id: id.to_string(), namespace_id, group_name, data_id, ..Basic::default() }
    }
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    #[serde(flatten)]
    basic: Basic,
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

async fn content(call: Call<'_>) -> Outcome {
    let Some(Served { file_type, version: Some((kind, release, content)) }) = call.served().await? else {
        return Err(NOT_FOUND.with_status(404, "config data not exist"));
    };
    let quoted = call.node.configs()?.quoted(&release, &content);
    let mut headers = vec![("Config-Type", file_type.to_string()), ("Content-MD5", release.md5.to_string())];
    headers.extend((kind == Kind::Beta).then(|| ("isBeta", "true".to_owned())));
    headers.extend(release.data_key.map(|key| ("Encrypted-Data-Key", key.replace(['\r', '\n'], ""))));
    headers.extend(NOT_CACHED.map(|(name, value)| (name, value.to_owned())));
    Ok(Response { content_type: Some(JSON.into()), headers, ..ok(&*quoted)? })
}

/// The fields of the gRPC response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Queried<'a> {
    result_code: u16,
    error_code: u16,
    message: (),
    request_id: (),
    content: &'a RawValue,
    encrypted_data_key: Option<&'a str>,
    content_type: &'a str,
    md5: &'a str,
    last_modified: i64,
    tag: Option<&'a str>,
    beta: bool,
    success: bool,
}

async fn query(call: Call<'_>) -> Outcome {
    let Some(Served { file_type, version: Some((kind, release, content)) }) = call.served().await? else {
        return enveloped(NOT_FOUND.0, NOT_FOUND.1, ());
    };
    ok(Queried {
        result_code: 200,
        error_code: 0,
        message: (),
        request_id: (),
        content: &call.node.configs()?.quoted(&release, &content),
        encrypted_data_key: release.data_key.as_deref().or((kind == Kind::Formal).then_some("")),
        content_type: &file_type,
        md5: &release.md5,
        last_modified: release.modified_ms,
        tag: if let Kind::Tag(tag) = &kind { Some(tag) } else { None },
        beta: kind == Kind::Beta,
        success: true,
    })
}

pub(super) async fn detail(call: Call<'_>) -> Outcome {
    let key = call.config()?;
    let found = call.configs()?.detail(&key).await?;
    let found = found.ok_or_else(|| NOT_FOUND.with_status(404, "Config not exist, please publish Config first."))?;
    let Detail { md5, file_type, create_time, modify_time, content, desc, create_user, create_ip, config_tags, .. } =
        found;
    let (id, app_name) = (found.id.parse().unwrap_or(0), found.app_name.unwrap_or_default());
    let basic = Basic { md5, file_type, app_name, create_time, modify_time, ..Basic::of(id, &key) };
    let encrypted_data_key = Some(found.encrypted_data_key);
    let schema = call.node.compat().has(Behaviour::Schemas).then_some(found.schema);
    ok(Record {
        basic,
        content,
        desc,
        encrypted_data_key,
        create_user,
        create_ip,
        config_tags,
        schema,
        ..Record::default()
    })
}

async fn publish(call: Call<'_>) -> Outcome {
    refuse_gray_rule(&call.request.params)?;
    let publication = publication(call)?;
    call.configs()?.publish(&publication, &call.source()?).await?;
    ok(true)
}

pub(super) fn publication(call: Call<'_>) -> Result<Publication, Failure> {
    call.field("dataId", "String")?;
    call.field(call.group_parameter(), "String")?;
    call.field("content", "String")?;
    let [data_id, group, tenant] = call.config()?.parts();
    let given = |name| call.request.params.get_joined(name).map(str::to_owned);
    Ok(Publication {
        data_id,
        group,
        tenant,
        tag: call.text("tag").to_owned(),
        beta_ips: call.request.header("betaips").to_owned(),
        replaces: present_md5(call.request),
        formal: Formal {
            content: call.request.params.get_joined("content").unwrap_or_default().into(),
            app_name: given("appName"),
            config_tags: given("configTags"),
            desc: given("desc"),
            usage: given("use"),
            effect: given("effect"),
            file_type: call.request.params.get("type").map(file_type::published),
            schema: given("schema"),
            data_key: call.given("encryptedDataKey").map(str::to_owned),
        },
    })
}

/// Changes description and tags. The content is published again, unless somebody else has changed it meanwhile.
async fn describe(call: Call<'_>) -> Outcome {
    let (key, configs) = (call.config()?, call.configs()?);
    configs.check(&key, Action::Write)?;
    let [data_id, group, tenant] = key.parts();
    let unknown = || SERVER_ERROR.with_status(404, format!("config is not found for dataId={data_id}, group={group}"));
    let known = call.node.configs()?.store.detail(&key).await?.ok_or_else(unknown)?;
    let given = |name| call.request.params.get_joined(name).map(str::to_owned);
    if given("desc").or(given("configTags")).is_none() {
        return Err(PARAMETER_MISSING.because("Required parameter 'desc' or 'configTags' is not present"));
    }
    let Detail { content, md5, create_user, encrypted_data_key, .. } = known;
    let formal = Formal {
        content: content.into(),
        config_tags: given("configTags"),
        desc: given("desc"),
        data_key: Some(encrypted_data_key).filter(|key| !key.is_empty()),
        ..Formal::default()
    };
    let source = call.source()?;
    let source = Source { user: source.user.or(create_user), ..source };
    let replaces = present_md5(call.request).or(md5);
    configs
        .publish(&Publication { data_id, group, tenant, replaces, formal, ..Publication::default() }, &source)
        .await?;
    ok(true)
}

async fn remove(call: Call<'_>) -> Outcome {
    let (key, configs) = (call.config()?, call.configs()?);
    validate::tag(call.text("tag"))?;
    match call.given("tag") {
        Some(tag) => configs.remove_special(&key, &Special::Tag(tag.to_owned())).await?,
        None => configs.remove(&key, &call.source()?).await?,
    }
    ok(true)
}

async fn beta(call: Call<'_>) -> Outcome {
    beta_of_type(call, None).await
}

pub(super) async fn beta_of_type(call: Call<'_>, file_type: Option<String>) -> Outcome {
    let (key, configs) = (call.config()?, call.node.configs()?);
    let found =
        call.configs()?.beta(&key).await?.ok_or_else(|| NOT_FOUND.with_status(404, "Config is not in beta."))?;
    let rule = GrayRule::beta(&found.beta_ips.unwrap_or_default());
    let basic = Basic {
        md5: Some(releases::md5(found.content.as_bytes())),
        file_type,
        app_name: found.app_name.unwrap_or_default(),
        modify_time: configs.cache.get(&key).and_then(|item| Some(item.beta.as_ref()?.0.modified_ms)).unwrap_or(0),
        ..Basic::of(found.id.parse().unwrap_or(0), &key)
    };
    ok(Record {
        basic,
        content: found.content,
        encrypted_data_key: Some(found.encrypted_data_key).filter(|key| !key.is_empty()),
        gray_name: Some(rule.name()),
        gray_rule: Some(rule.json()),
        ..Record::default()
    })
}

async fn stop_beta(call: Call<'_>) -> Outcome {
    call.configs()?.remove_special(&call.config()?, &Special::Beta(String::new())).await?;
    ok(true)
}
