//! Export, import and clone of configurations (compat/spec/config-auth-console.md §2.7, §2.8).

use std::collections::HashMap;
use std::io::{self, BufReader, Cursor, Read, Seek};
use std::sync::{Arc, OnceLock};

use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_common::tasks;
use tandem_config::archive::{self, Findings, Imported, Layout, Packer, Refusal, Unpacker, Unusable};
use tandem_config::error::ConfigError;
use tandem_config::key::ConfigKey;
use tandem_config::store::search::{Exported, Search};
use tandem_config::store::write::Formal;
use tandem_config::transfer::Policy;
use tandem_config::{namespaces, validate};
use tandem_console::host::Check;
use tandem_http_server::response::Response;
use tandem_http_server::streams::Download;
use tandem_java as java;
use tandem_java::jackson::bean;
use tandem_node::Node;
use tempfile::SpooledData;

use super::config::{plain_tenant, source};
use super::config_upload;
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::routes::Answer;
use crate::{form, rest_result};

/// How Spring names the method when there is no body.
const CLONE: &str = "public com.alibaba.nacos.common.model.RestResult<java.util.Map<java.lang.String, java.lang.Object>> \
    com.alibaba.nacos.config.server.controller.ConfigController.cloneConfig(javax.servlet.http.HttpServletRequest,\
    java.lang.String,java.lang.String,java.util.List<com.alibaba.nacos.config.server.controller.parameters.\
    SameNamespaceCloneConfigBean>,com.alibaba.nacos.config.server.model.SameConfigPolicy) \
    throws com.alibaba.nacos.api.exception.NacosException";

/// Why an import or a clone does nothing.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rejection {
    NoNamespace,
    BadMeta,
    BadName,
    /// There is no file, no usable entry in it, or no configuration with a chosen id.
    NoData,
    /// The archive has no entry, not even one to skip.
    NoEntry,
    NothingChosen,
    LargeContent,
    LargeArchive,
}

impl Rejection {
    /// The code and the message of `/v1`.
    pub(crate) fn in_v1(self) -> (u32, String) {
        match self {
            Self::NoNamespace => (100_001, "目标 namespace 不存在".into()),
            Self::BadMeta => (100_002, "导入的元数据非法".into()),
            Self::BadName => (100_003, "未读取到合法数据".into()),
            Self::NoData | Self::NoEntry => (100_005, "导入的文件数据为空".into()),
            Self::NothingChosen => (100_006, "没有选择任何配制".into()),
            Self::LargeContent => (100_003, validate::too_large()),
            Self::LargeArchive => (100_003, archive::too_large()),
        }
    }
}

/// The result of an import or a clone. Its status is always 200.
#[derive(Debug)]
pub(crate) struct Transferred {
    pub rejection: Option<Rejection>,
    pub data: Value,
}

impl Transferred {
    fn in_v1(self, success: &str) -> Result<Response, ApiError> {
        #[derive(Serialize)]
        struct Body {
            code: u32,
            message: String,
            data: Value,
        }
        let (code, message) = self.rejection.map_or_else(|| (200, success.to_owned()), Rejection::in_v1);
        Response::json(&Body { code, message, data: self.data })
    }
}

fn transferred(rejection: Option<Rejection>, data: impl Serialize) -> Result<Transferred, ApiError> {
    let data = serde_json::to_value(data).map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(Transferred { rejection, data })
}

fn refused(rejection: Rejection) -> Result<Transferred, ApiError> {
    transferred(Some(rejection), json!({"succCount": 0}))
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

/// `export=true` and `exportV2=true`
pub(super) fn export<'a>(node: &'a Arc<Node>, request: &'a Request, layout: Layout) -> Answer<'a> {
    Box::pin(async move {
        let params = &request.params;
        let absent = || {
            let what = "Cannot invoke \"java.util.List.removeAll(java.util.Collection)\" because \"ids\" is null";
            ApiError::internal(what)
        };
        let ids = params.spring_numbers("ids")?.or_else(|| (layout == Layout::V2).then(Vec::new)).ok_or_else(absent)?;
        let search = Search {
            data_id: params.spring_optional("dataId", ""),
            group: params.spring_optional("group", ""),
            tenant: plain_tenant(params.spring_optional("tenant", "")),
            app_name: params.spring_optional("appName", ""),
            ..Search::default()
        };
        archive(node, request, &ids, search, layout).await
    })
}

/// The archive of the configurations with these ids, or without ids of all that a search finds.
pub(crate) async fn archive(
    node: &Node,
    request: &Request,
    ids: &[i64],
    search: Search<'_>,
    layout: Layout,
) -> Result<Response, ApiError> {
    let configs = request.configs(node)?;
    let _turn = node.configs()?.lists.acquire().await;
    let in_memory = node.settings.limits.client_body_bytes;
    let mut packer = Packer::new(tempfile::spooled_tempfile_in(in_memory, node.settings.home.join("data")), layout);
    for ids in configs.export_parts(ids, search).await? {
        let mut found = configs.export(&ids).await?;
        found.retain(|it| !node.compat().has(Behaviour::ExportsOfOneNamespace) || it.key.is_in(search.tenant));
        tasks::wait(|| packer.add(&found)).map_err(unwritable)?;
    }
    let (body, download) = match packer.finish().map_err(unwritable)?.into_inner() {
        SpooledData::InMemory(archive) => (archive.into_inner(), None),
        SpooledData::OnDisk(mut file) => {
            let (turn, length) = (node.large_transfer()?, file.metadata().map_err(unwritable)?.len());
            let download = Download::of(Some(length), move |out| {
                let _turn = turn;
                file.rewind()?;
                Ok(io::copy(&mut file, out).map(drop)?)
            });
            (Vec::new(), Some(Box::new(download)))
        }
    };
    let time = jiff::Timestamp::now().strftime("%Y%m%d%H%M%S");
    let name = format!("attachment;filename=nacos_config_export_{time}.zip");
    Ok(Response {
        status: 200,
        content_type: Some("application/octet-stream;charset=UTF-8".into()),
        headers: vec![("Content-Disposition", name)],
        body: body.into(),
        download,
        is_fixed: true,
        ..Response::default()
    })
}

fn unwritable(error: impl std::fmt::Display) -> ApiError {
    ApiError::internal(format!("the archive cannot be written: {error}"))
}

/// `import=true`
pub(super) fn import<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { import_into(node, request, "namespace").await?.in_v1("导入成功") })
}

/// Imports the archive of a request into the namespace that this parameter names.
pub(crate) async fn import_into(node: &Node, request: &Request, namespace: &str) -> Result<Transferred, ApiError> {
    import_checked(node, request, namespace, &|_, _| Ok(()), Policy::Overwrite).await
}

/// The same, if every configuration passes a further check. `overwriting` is the meaning of the policy `OVERWRITE` for an
/// archive with attributes.
pub(crate) async fn import_checked(
    node: &Node,
    request: &Request,
    namespace: &str,
    check: Check<'_>,
    overwriting: Policy,
) -> Result<Transferred, ApiError> {
    let mut params = request.params.clone();
    match request.upload.as_ref().and_then(|upload| upload.take()) {
        Some(pieces) => {
            let _turn = node.large_transfer()?;
            let file = config_upload::receive(node, request, pieces, (&mut params, namespace)).await?;
            import_file(node, request, (&params, namespace), file.map(BufReader::new), check, overwriting).await
        }
        None => {
            let file = form::file(request.header("content-type"), &request.body, "file");
            import_file(node, request, (&params, namespace), file.map(Cursor::new), check, overwriting).await
        }
    }
}

async fn import_file(
    node: &Node,
    request: &Request,
    (params, namespace): (&Params, &str),
    file: Option<impl Read + Seek + Send>,
    check: Check<'_>,
    overwriting: Policy,
) -> Result<Transferred, ApiError> {
    let policy = policy(params.spring_optional("policy", ""))?;
    let Some(file) = file else { return transferred(Some(Rejection::NoData), json!({})) };
    let (configs, tenant) = (node.configs()?, plain_tenant(params.spring_optional(namespace, "")));
    let permitted = request.configs(node)?;
    permitted.check_some(tenant, Action::Write)?;
    if !namespaces::exists(node.database()?, tenant).await? {
        return refused(Rejection::NoNamespace);
    }
    let _turn = configs.transfers.acquire().await;
    let stored = |config: Imported| (ConfigKey::new(&config.data_id, &config.group, tenant), Formal::from(config));
    // The whole archive is checked before any of it is written.
    let denied = OnceLock::new();
    let fit = |config| {
        let (key, formal) = stored(config);
        if denied.get().is_none() {
            permitted.check(&key, Action::Write).unwrap_or_else(|error| _ = denied.set(error));
        }
        check(&key, &formal).map_err(ConfigError::Refused)?;
        configs.store.check_fit(&key, &formal)
    };
    let checked = tasks::wait(|| Unpacker::open(file, &fit));
    let mut unpacker = match (denied.into_inner(), checked) {
        (Some(denied), _) => return Err(denied.into()),
        (None, Ok(unpacker)) => unpacker,
        (None, Err(refusal)) => return refused_archive(&refusal),
    };
    let policy = if policy == Policy::Overwrite && unpacker.has_attributes { overwriting } else { policy };
    let skipped = std::mem::take(&mut unpacker.skipped);
    let unreadable = |_| ConfigError::Refused("the archive cannot be read any more".to_owned());
    let mut imported = unpacker.map(|config| config.map(stored).map_err(unreadable));
    let outcome = configs.transfer(&mut imported, policy, &source(request)).await?;
    transferred(None, Naming::these(outcome, &skipped))
}

/// The data of a response, with the entries that were not imported if there are any.
#[derive(Serialize)]
struct Naming<'a, T> {
    #[serde(flatten)]
    data: T,
    #[serde(flatten)]
    findings: Option<&'a Findings>,
}

impl<'a, T> Naming<'a, T> {
    fn these(data: T, findings: &'a Findings) -> Self {
        Naming { data, findings: Some(findings).filter(|it| it.count > 0) }
    }
}

fn refused_archive(refusal: &Refusal) -> Result<Transferred, ApiError> {
    let rejection = match refusal.why {
        Unusable::Meta => Rejection::BadMeta,
        Unusable::Name => Rejection::BadName,
        Unusable::Empty if refusal.findings.count == 0 => Rejection::NoEntry,
        Unusable::Empty => Rejection::NoData,
        Unusable::LargeContent => Rejection::LargeContent,
        Unusable::Large => Rejection::LargeArchive,
    };
    transferred(Some(rejection), Naming::these(json!({"succCount": 0}), &refusal.findings))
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

/// `clone=true`
pub(super) fn clone<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let cloned = clone_into(node, request, "sourceTenant", request.params.spring_required("tenant")?).await?;
        cloned.in_v1("Clone Completed Successfully")
    })
}

/// Copies the configurations that the body of a request names into a namespace. `source_parameter` is the parameter
/// that may name the namespace from which they come.
pub(crate) async fn clone_into(
    node: &Node,
    request: &Request,
    source_parameter: &str,
    namespace: &str,
) -> Result<Transferred, ApiError> {
    let tenant = plain_tenant(namespace);
    let chosen: Vec<Chosen> = rest_result::body(request, CLONE)?;
    let policy = policy(request.params.spring_optional("policy", ""))?;
    if chosen.is_empty() {
        return refused(Rejection::NothingChosen);
    }
    let configs = request.configs(node)?;
    configs.check_some(tenant, Action::Write)?;
    if !namespaces::exists(node.database()?, tenant).await? {
        return refused(Rejection::NoNamespace);
    }
    let ids: Vec<_> = chosen.iter().map(|chosen| chosen.id).collect();
    let _turn = node.configs()?.transfers.acquire().await;
    let mut found = configs.export(&ids).await?;
    // The official consoles before 3.2 send this parameter without a value, whatever the source is.
    let named_source = request.params.get_joined(source_parameter).filter(|source| !java::is_blank(source));
    let default_source = node.compat().has(Behaviour::IdsOfOneNamespace).then_some(tenant);
    if let Some(source) = named_source.map(plain_tenant).or(default_source) {
        found.retain(|config| config.key.is_in(source));
    }
    if found.is_empty() {
        return refused(Rejection::NoData);
    }
    let chosen: HashMap<_, _> = chosen.into_iter().rev().map(|chosen| (chosen.id, chosen)).collect();
    let clones = found.into_iter().map(|config| {
        let Exported { id, key, formal } = config;
        let [data_id, group, _] = key.parts();
        let renamed = |name: fn(&Chosen) -> &String, old: String| {
            chosen.get(&id).map(name).filter(|name| !java::is_blank(name)).cloned().unwrap_or(old)
        };
        let (data_id, group) = (renamed(|it| &it.data_id, data_id), renamed(|it| &it.group, group));
        (ConfigKey::new(&data_id, &group, tenant), formal)
    });
    let outcome = configs.transfer(clones.collect(), policy, &source(request)).await?;
    transferred(None, outcome)
}
