//! Imports configurations from an archive, and clones them into another namespace (compat/spec/config-auth-console.md §2.7, §2.8).

use std::collections::HashMap;
use std::io::{BufReader, Cursor, Read, Seek};
use std::sync::OnceLock;

use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_common::tasks;
use tandem_config::archive::{self, Findings, Imported, Refusal, Unpacker, Unusable};
use tandem_config::error::ConfigError;
use tandem_config::key::ConfigKey;
use tandem_config::store::search::Exported;
use tandem_config::store::write::Formal;
use tandem_config::transfer::{self, Policy};
use tandem_config::{namespaces, validate};
use tandem_console::host::Check;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::jackson::bean;

use super::parameters::{logged_in_source, plain_tenant};
use super::upload;
use crate::api_error::ApiError;
use crate::failure::{Code, Outcome};
use crate::render::{Api, Data, Dialect, Render, enveloped, rest_result};
use crate::request::Params;
use crate::services::ConfigCall;
use crate::{form, json_body};

/// How Spring names the method for clones when a request has no body.
const CLONE: &str = "public com.alibaba.nacos.common.model.RestResult<java.util.Map<java.lang.String, java.lang.Object>> \
    com.alibaba.nacos.config.server.controller.ConfigController.cloneConfig(javax.servlet.http.HttpServletRequest,\
    java.lang.String,java.lang.String,java.util.List<com.alibaba.nacos.config.server.controller.parameters.\
    SameNamespaceCloneConfigBean>,com.alibaba.nacos.config.server.model.SameConfigPolicy) \
    throws com.alibaba.nacos.api.exception.NacosException";

/// The result of an import or a clone. Its HTTP status is always 200.
#[derive(Debug)]
pub(crate) struct Transferred {
    outcome: Result<transfer::Outcome, Obstacle>,
    /// The entries of the archive that were not imported.
    findings: Findings,
    is_clone: bool,
}

/// Why an import or a clone does nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Obstacle {
    NoNamespace,
    BadMeta,
    BadName,
    NoFile,
    /// The archive has no usable entry, or no configuration has a chosen id.
    NoData,
    /// The archive has no entry, not even one to skip.
    NoEntry,
    NothingChosen,
    LargeContent,
    LargeArchive,
}

impl Obstacle {
    fn code_and_message(self, api: Api) -> (u32, String) {
        let (code, message) = match (self, api) {
            (Self::LargeContent, _) => return (100_003, validate::too_large()),
            (Self::LargeArchive, _) => return (100_003, archive::too_large()),

            (Self::NoNamespace, Api::Nacos14 | Api::V1) => (100_001, "目标 namespace 不存在"),
            (Self::BadMeta, Api::Nacos14 | Api::V1) => (100_002, "导入的元数据非法"),
            (Self::BadName, Api::Nacos14) => (100_003, "未读取到合法数据"),
            (Self::NothingChosen, Api::Nacos14) => (100_006, "没有选择任何配制"),
            (Self::NothingChosen, Api::V1) => (100_006, "没有选择任何配置"),
            (Self::BadName | Self::NoFile | Self::NoData | Self::NoEntry, Api::Nacos14 | Api::V1) => {
                (100_005, "导入的文件数据为空")
            }

            (Self::NoNamespace, _) => (22_001, "namespace not exist"),
            // For Nacos 3.1, an archive without entries has metadata that lists nothing.
            (Self::BadMeta | Self::NoEntry, _) => (100_002, "Imported metadata is invalid"),
            (Self::BadName, _) => (100_003, "No valid data was read"),
            (Self::NoFile | Self::NoData, _) => (100_005, "Imported file data is empty"),
            (Self::NothingChosen, _) => (100_006, "No configuration selected"),
        };
        (code, message.to_owned())
    }
}

impl Transferred {
    fn of_import(outcome: Result<transfer::Outcome, Obstacle>, findings: Findings) -> Self {
        Transferred { outcome, findings, is_clone: false }
    }

    /// The counts, and the entries that were not imported if there are any.
    fn data(&self) -> Value {
        let mut data = match &self.outcome {
            Ok(outcome) => json!(outcome),
            Err(Obstacle::NoFile) => json!({}),
            Err(_) => json!({"succCount": 0}),
        };
        if self.findings.count > 0 {
            data["unrecognizedCount"] = self.findings.count.into();
            data["unrecognizedData"] = json!(self.findings.named);
        }
        data
    }

    /// The data for the built-in console, with the code and the message of an obstacle.
    pub(crate) fn for_console(&self) -> Value {
        let mut data = self.data();
        if let Err(obstacle) = self.outcome {
            let (code, message) = obstacle.code_and_message(Api::Nacos14);
            data["code"] = code.into();
            data["message"] = message.into();
        }
        data
    }
}

impl Render for Transferred {
    fn render(mut self, dialect: Dialect<'_>) -> Outcome<Response> {
        // From Nacos 2.x on, `/v1` counts as skipped what an aborted transfer has not reached.
        if let Ok(outcome) = &mut self.outcome
            && dialect.api == Api::V1
            && !outcome.left.is_empty()
        {
            outcome.skipped = outcome.left.len();
        }
        let data = self.data();
        let obstacle = self.outcome.err().map(|obstacle| obstacle.code_and_message(dialect.api));
        match (obstacle, dialect.api.is_v1()) {
            (None, true) => {
                rest_result(200, if self.is_clone { "Clone Completed Successfully" } else { "导入成功" }, data)
            }
            (None, false) => Data(data).render(dialect),
            (Some((code, message)), true) => rest_result(code, &message, data),
            (Some((code, message)), false) => enveloped(Code(code, &message), data),
        }
    }
}

/// How an archive is imported.
#[derive(Clone, Copy)]
pub(crate) struct ImportRules<'a> {
    /// The parameter that names the namespace.
    pub(crate) namespace_parameter: &'a str,
    /// A further check that every configuration must pass.
    pub(crate) check: Check<'a>,
    /// The meaning of the policy `OVERWRITE` for an archive with attributes.
    pub(crate) overwriting: Policy,
}

pub(crate) async fn import(call: ConfigCall<'_>) -> Outcome<Transferred> {
    let namespace_parameter = if call.api.is_v1() { "namespace" } else { "namespaceId" };
    Ok(import_by(call, ImportRules { namespace_parameter, check: &|_, _| Ok(()), overwriting: Policy::Overwrite })
        .await?)
}

/// Imports the archive of a request.
pub(crate) async fn import_by(call: ConfigCall<'_>, rules: ImportRules<'_>) -> Result<Transferred, ApiError> {
    let request = call.request;
    let mut params = request.params.clone();
    let Some(pieces) = request.upload.as_ref().and_then(|upload| upload.take()) else {
        let file = form::file(request.header("content-type"), &request.body, "file");
        return import_file(call, &params, file.map(Cursor::new), rules).await;
    };
    let _permit = call.services.large_transfer()?;
    let file = upload::receive(call, pieces, &mut params, rules.namespace_parameter).await?;
    import_file(call, &params, file.map(BufReader::new), rules).await
}

async fn import_file(
    call: ConfigCall<'_>,
    params: &Params,
    file: Option<impl Read + Seek + Send>,
    rules: ImportRules<'_>,
) -> Result<Transferred, ApiError> {
    let policy = policy(params.spring_optional("policy", ""))?;
    let Some(file) = file else { return Ok(Transferred::of_import(Err(Obstacle::NoFile), Findings::default())) };
    let configs = call.services.configs()?;
    let permitted = call.services.permitted(call.request)?;
    let tenant = plain_tenant(params.spring_optional(rules.namespace_parameter, ""));
    permitted.check_some(tenant, Action::Write)?;
    if !namespaces::exists(call.services.database()?, tenant).await? {
        return Ok(Transferred::of_import(Err(Obstacle::NoNamespace), Findings::default()));
    }

    let _permit = configs.transfers.acquire().await;
    let stored = |config: Imported| (ConfigKey::new(&config.data_id, &config.group, tenant), Formal::from(config));
    // The whole archive is checked before any of it is written.
    let denied = OnceLock::new();
    let fits = |config| {
        let (key, formal) = stored(config);
        if denied.get().is_none() {
            permitted.check(&key, Action::Write).unwrap_or_else(|error| _ = denied.set(error));
        }
        (rules.check)(&key, &formal).map_err(ConfigError::Refused)?;
        configs.store.check_fit(&key, &formal)
    };
    let checked = tasks::wait(|| Unpacker::open(file, &fits));
    let mut unpacker = match (denied.into_inner(), checked) {
        (Some(denied), _) => return Err(denied.into()),
        (None, Ok(unpacker)) => unpacker,
        (None, Err(refusal)) => return Ok(refused_archive(refusal)),
    };

    let policy = if policy == Policy::Overwrite && unpacker.has_attributes { rules.overwriting } else { policy };
    let skipped = std::mem::take(&mut unpacker.skipped);
    let unreadable = |_| ConfigError::Refused("the archive cannot be read any more".to_owned());
    let mut imported = unpacker.map(|config| config.map(stored).map_err(unreadable));
    let outcome = configs.transfer(&mut imported, policy, &logged_in_source(call.request)).await?;
    Ok(Transferred::of_import(Ok(outcome), skipped))
}

fn refused_archive(refusal: Refusal) -> Transferred {
    let obstacle = match refusal.why {
        Unusable::Meta => Obstacle::BadMeta,
        Unusable::Name => Obstacle::BadName,
        Unusable::Empty if refusal.findings.count == 0 => Obstacle::NoEntry,
        Unusable::Empty => Obstacle::NoData,
        Unusable::LargeContent => Obstacle::LargeContent,
        Unusable::Large => Obstacle::LargeArchive,
    };
    Transferred::of_import(Err(obstacle), refusal.findings)
}

/// A configuration to clone, and its new name.
#[derive(Default)]
struct Chosen {
    id: i64,
    data_id: String,
    group: String,
}

bean!(Chosen = Chosen::default();
    "cfgId" => id, "dataId" => data_id, "group" => group,
    "configId" => id, "targetDataId" => data_id, "targetGroupName" => group);

/// Copies the configurations that the body of a request names into a namespace.
pub(crate) async fn clone(call: ConfigCall<'_>) -> Outcome<Transferred> {
    let (source_parameter, target_parameter) = match call.api {
        Api::Nacos14 | Api::V1 => ("sourceTenant", "tenant"),
        Api::V3Console => ("namespaceId", "targetNamespaceId"),
        _ => ("sourceNamespaceId", "namespaceId"),
    };
    let target = plain_tenant(call.text_argument(target_parameter)?);
    // The official consoles before 3.2 send this parameter without a value, whatever the source is.
    let named_source = call.params().get_joined(source_parameter).filter(|source| !java::is_blank(source));
    let source = named_source.map(plain_tenant).or(call.has(Behaviour::IdsOfOneNamespace).then_some(target));
    let outcome = clone_into(call, source, target).await?;
    Ok(Transferred { outcome, findings: Findings::default(), is_clone: true })
}

async fn clone_into(
    call: ConfigCall<'_>,
    source: Option<&str>,
    target: &str,
) -> Result<Result<transfer::Outcome, Obstacle>, ApiError> {
    let chosen: Vec<Chosen> = json_body::read(call.request, CLONE)?;
    let policy = policy(call.params().spring_optional("policy", ""))?;
    if chosen.is_empty() {
        return Ok(Err(Obstacle::NothingChosen));
    }
    let permitted = call.services.permitted(call.request)?;
    permitted.check_some(target, Action::Write)?;
    if !namespaces::exists(call.services.database()?, target).await? {
        return Ok(Err(Obstacle::NoNamespace));
    }

    let ids: Vec<_> = chosen.iter().map(|chosen| chosen.id).collect();
    let _permit = call.services.configs()?.transfers.acquire().await;
    let mut found = permitted.export(&ids).await?;
    found.retain(|config| source.is_none_or(|source| config.key.is_in(source)));
    if found.is_empty() {
        return Ok(Err(Obstacle::NoData));
    }
    let chosen: HashMap<_, _> = chosen.into_iter().rev().map(|chosen| (chosen.id, chosen)).collect();
    let clones = found.into_iter().map(|Exported { id, key, formal }| {
        let [data_id, group, _] = key.parts();
        let new_name = |name: fn(&Chosen) -> &String| chosen.get(&id).map(name).filter(|name| !java::is_blank(name));
        let data_id = new_name(|chosen| &chosen.data_id).unwrap_or(&data_id);
        let group = new_name(|chosen| &chosen.group).unwrap_or(&group);
        (ConfigKey::new(data_id, group, target), formal)
    });
    Ok(Ok(permitted.transfer(clones.collect(), policy, &logged_in_source(call.request)).await?))
}

/// How to treat configurations that already exist.
fn policy(name: &str) -> Result<Policy, ApiError> {
    const CLASS: &str = "com.alibaba.nacos.config.server.model.SameConfigPolicy";
    Policy::named(name).ok_or_else(|| {
        let inner = format!("No enum constant {CLASS}.{name}");
        let middle = format!(
            "Failed to convert from type [java.lang.String] to type [@org.springframework.web.bind.annotation.RequestParam \
             {CLASS}] for value '{name}'; nested exception is java.lang.IllegalArgumentException: {inner}"
        );
        let outer = format!(
            "Failed to convert value of type 'java.lang.String' to required type '{CLASS}'; nested exception is \
             org.springframework.core.convert.ConversionFailedException: {middle}"
        );
        ApiError { status: 500, causes: vec![outer, middle, inner] }
    })
}
