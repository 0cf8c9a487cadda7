//! `ConfigController`: one configuration at a time (compat/spec/config-auth-console.md §2). Lists are in `config_list`,
//! archives and clones in `config_transfer`, listeners in `config_listener`.

use std::sync::Arc;

use http::Method;
use tandem_auth::resource;
use tandem_common::clock::{HTTP_DATE, format_utc, now_ms};
use tandem_common::compat::Behaviour;
use tandem_config::archive::Layout;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::notices::Kind;
use tandem_config::publish::Publication;
use tandem_config::releases::Reader;
use tandem_config::store::write::{Formal, Source, Special};
use tandem_config::{Served, file_type, validate};
use tandem_http_server::response::{JSON, Response};
use tandem_java as java;
use tandem_node::Node;

use super::{config_list, config_transfer};
use crate::guard::Resource;
use crate::request::{Params, Request};
use crate::response::ApiError;
use crate::rest_result::{success, with_status};
use crate::routes::{Answer, Route};

/// Headers that forbid proxies and clients to cache an answer.
pub(crate) const NOT_CACHED: [(&str, &str); 3] =
    [("Pragma", "no-cache"), ("Expires", "Thu, 01 Jan 1970 00:00:00 GMT"), ("Cache-Control", "no-cache,no-store")];

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/cs/configs", read).reads(Resource::Config),
        Route::local("POST", "/v1/cs/configs", publish).writes(Resource::Config),
        Route::local("DELETE", "/v1/cs/configs", remove).writes(Resource::Config),
    ]
}

/// The origin of a change.
pub(crate) fn source(request: &Request) -> Source {
    let user = request.user.as_ref().map(|user| user.name.clone());
    Source { address: request.client_address(), user, now_ms: now_ms() }
}

/// The MD5 that the present content must have, which Nacos 2.x has added as a header.
pub(crate) fn present_md5(request: &Request) -> Option<String> {
    let given = [request.header("casmd5"), request.params.get("casMd5").unwrap_or_default()];
    given.into_iter().map(java::trim).find(|md5| !md5.is_empty()).map(str::to_owned)
}

/// Rejects the rule of a gray release at the routes for ordinary contents, which all clients would get.
pub(crate) fn refuse_gray_rule(params: &Params) -> Result<(), ApiError> {
    match ["grayName", "grayRuleExp"].into_iter().find(|name| params.get(name).is_some_and(|it| !java::is_blank(it))) {
        Some(name) => Err(ApiError::illegal(format!("{name} is not supported here: use /v3/admin/cs/config/gray"))),
        None => Ok(()),
    }
}

/// Data id, group and namespace, checked. A missing namespace is the default one.
pub(crate) fn key(params: &Params) -> Result<ConfigKey, ApiError> {
    let (data_id, group) = (params.spring_required("dataId")?, params.spring_required("group")?);
    let tenant = params.spring_optional("tenant", "");
    validate::tenant(tenant)?;
    validate::names(data_id, group)?;
    Ok(ConfigKey::new(data_id, group, java::trim(tenant)))
}

/// The namespace to which a deletion by ids is limited, given the parameter that names it.
pub(crate) fn namespace_of_ids<'a>(node: &Node, parameter: Option<&'a str>) -> Option<&'a str> {
    let default = node.compat().has(Behaviour::IdsOfOneNamespace).then_some("");
    parameter.map(plain_tenant).or(default)
}

/// Some endpoints take `public` for the default namespace, which has no name.
pub(crate) fn plain_tenant(tenant: &str) -> &str {
    resource::namespace(java::trim(tenant))
}

fn publish<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    publish_from(node, request, source(request))
}

/// `POST configs`, with the origin that a single configuration gets.
pub(crate) fn publish_from<'a>(node: &'a Arc<Node>, request: &'a Request, source: Source) -> Answer<'a> {
    let params = &request.params;
    if params.get("import") == Some("true") {
        return config_transfer::import(node, request);
    }
    if params.get("clone") == Some("true") {
        return config_transfer::clone(node, request);
    }
    Box::pin(async move {
        refuse_gray_rule(params)?;
        let given = |name| params.get_joined(name).map(str::to_owned);
        let required = |name| params.spring_required(name).map(str::to_owned);
        let publication = Publication {
            data_id: required("dataId")?,
            group: required("group")?,
            tenant: given("tenant").unwrap_or_default(),
            tag: given("tag").unwrap_or_default(),
            beta_ips: request.header("betaips").to_owned(),
            replaces: present_md5(request),
            formal: Formal {
                content: params.spring_required("content")?.into(),
                app_name: given("appName"),
                config_tags: given("config_tags"),
                desc: given("desc"),
                usage: given("use"),
                effect: given("effect"),
                file_type: params.get("type").map(file_type::published),
                schema: given("schema"),
                data_key: given("encryptedDataKey").filter(|key| !java::is_blank(key)),
            },
        };
        request.configs(node)?.publish(&publication, &source).await?;
        Ok(Response::json_text("true"))
    })
}

fn remove<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        if params.get("delType") == Some("ids") {
            let absent = || ApiError::internal("Required List parameter 'ids' is not present");
            let ids = params.spring_numbers("ids")?.ok_or_else(absent)?;
            request
                .configs(node)?
                .remove_ids(&ids, namespace_of_ids(node, params.get("tenant")), &source(request))
                .await?;
            return success(true);
        }
        let key = key(params)?;
        if params.get("beta") == Some("true") {
            request.configs(node)?.remove_special(&key, &Special::Beta(String::new())).await?;
            return with_status(200, 200, "stop beta ok", Some(true));
        }
        let tag = params.spring_optional("tag", "");
        validate::tag(tag)?;
        match java::is_blank(tag) {
            true => request.configs(node)?.remove(&key, &source(request)).await?,
            false => {
                let tag = Special::Tag(java::trim(tag).to_owned());
                request.configs(node)?.remove_special(&key, &tag).await?;
            }
        }
        Ok(Response::json_text("true"))
    })
}

fn read<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    let params = &request.params;
    match (params.get("show"), params.get("search")) {
        (Some("all"), _) => return config_list::detail(node, request),
        (_, Some("accurate" | "blur")) => return config_list::search(node, request),
        _ if params.get("beta") == Some("true") => return config_list::beta(node, request),
        _ if params.get("export") == Some("true") => return config_transfer::export(node, request, Layout::V1),
        _ if params.get("exportV2") == Some("true") => return config_transfer::export(node, request, Layout::V2),
        _ => {}
    }
    Box::pin(async move {
        let (data_id, group) = (params.spring_required("dataId")?, params.spring_required("group")?);
        let tenant = params.spring_optional("tenant", "");
        let tag = params.spring_optional("tag", "");
        validate::tenant(tenant)?;
        validate::names(data_id, group)?;
        validate::tag(tag)?;
        let key = ConfigKey::new(data_id, group, plain_tenant(tenant));
        let (address, preferred_tag) = (request.client_address(), request.header("vipserver-tag"));
        let reader = Reader { address: &address, tag: java::trim(tag), preferred_tag };
        let configs = node.configs()?;
        let served = request.configs(node)?.read(&key, reader, &Labels::default()).await?;
        // As there: pieces when the content comes right from the embedded database, as a file otherwise.
        let is_direct = node.settings.standalone && !configs.is_shared() && request.method != Method::HEAD;
        Ok(answer(served, !tag.is_empty(), is_direct))
    })
}

/// The content with all that clients are told about it.
fn answer(served: Option<Served>, is_tag_wanted: bool, is_direct: bool) -> Response {
    let missing = Response {
        status: 404,
        content_type: Some(JSON.into()),
        body: "config data not exist\n".into(),
        is_fixed: true,
        ..Response::default()
    };
    let Some(Served { file_type, version }) = served else { return missing };
    let content_type = Some(format!("{};charset=UTF-8", file_type::media_type(&file_type)).into());
    let mut headers = vec![("Config-Type", file_type.to_string())];
    let Some((kind, release, body)) = version else { return Response { content_type, headers, ..missing } };
    match kind {
        Kind::Beta => headers.push(("isBeta", "true".to_owned())),
        Kind::Tag(tag) if !is_tag_wanted => headers.push(("Vipserver-Tag", java::url_encode(&tag))),
        Kind::Tag(_) | Kind::Labels(_) | Kind::Formal => {}
    }
    headers.push(("Content-MD5", release.md5.to_string()));
    headers.extend(release.data_key.as_ref().map(|key| ("Encrypted-Data-Key", key.replace(['\r', '\n'], ""))));
    headers.extend(NOT_CACHED.map(|(name, value)| (name, value.to_owned())));
    headers.push(("Last-Modified", format_utc(release.modified_ms, HTTP_DATE)));
    Response { status: 200, content_type, headers, body, chunked: is_direct, is_fixed: true, ..Response::default() }
}
