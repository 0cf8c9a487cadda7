//! Namespaces (compat/spec/config-auth-console.md §6, http-v2-v3.md §5).

use std::collections::BTreeSet;

use tandem_common::compat::Parameter;
use tandem_config::namespaces::{self, Detail, ID_CHARS_MAX, Namespace};
use tandem_config::validate;
use tandem_database::layout::PUBLIC;
use tandem_http_server::response::Response;
use tandem_java as java;

use crate::api_error::ApiError;
use crate::failure::{Code, Failure, Outcome, PARAMETER_MISSING};
use crate::render::{Api, Data, Dialect, Render, Wrapped};
use crate::services::{NamespaceCall, NamingCall};

const ILLEGAL: Code<'_> = Code(22_000, "illegal namespace");

/// The message of the JVM for a namespace that does not exist.
const ABSENT: &str = "Cannot invoke \"com.alibaba.nacos.config.server.model.TenantInfo.getTenantName()\" because \
                      \"tenantInfo\" is null";

/// All namespaces.
pub(crate) struct NamespaceList(Vec<Detail>);

impl Render for NamespaceList {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let all = self.0.into_iter();
        if dialect.api == Api::Nacos14 {
            // This list has no descriptions.
            return Wrapped(Vec::from_iter(all.map(|detail| detail.namespace))).render(dialect);
        }
        Wrapped(Vec::from_iter(all.map(|detail| as_shown(dialect.api, detail, PUBLIC)))).render(dialect)
    }
}

pub(crate) async fn list(call: NamespaceCall<'_>) -> Outcome<NamespaceList> {
    let mut all = namespaces::all_details(call.services.database()?).await?;
    keep_readable(call, &mut all).await;
    Ok(NamespaceList(all))
}

pub(crate) async fn detail(call: NamespaceCall<'_>) -> Outcome<Data<Detail>> {
    let id = call.text_argument("namespaceId")?;
    let found = namespaces::detail(call.services.database()?, stored_id(call.api, id)).await?;
    if !call.api.is_v1() {
        let unknown =
            || Code(22_001, "namespace not exist").with_status(404, format!("namespaceId [ {id} ] not exist"));
        return Ok(Data(as_shown(call.api, found.ok_or_else(unknown)?, id)));
    }
    // In `/v1`, everybody may call this.
    let mut found = found.ok_or_else(|| ApiError::internal(ABSENT))?;
    keep_readable(call, std::slice::from_mut(&mut found)).await;
    Ok(Data(found))
}

/// Whether a namespace exists.
pub(crate) struct Existence(bool);

impl Render for Existence {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        // `/v3/admin` counts the namespaces with the id.
        if dialect.api == Api::V3 { Data(u8::from(self.0)).render(dialect) } else { Data(self.0).render(dialect) }
    }
}

pub(crate) async fn exists(call: NamespaceCall<'_>) -> Outcome<Existence> {
    let id = call.text_argument(if call.api == Api::V3 { "namespaceId" } else { "customNamespaceId" })?;
    let database = call.services.database()?;
    Ok(Existence(!java::is_blank(id) && namespaces::exists(database, stored_id(call.api, id)).await?))
}

/// The ids of the namespaces with configurations or services.
pub(crate) async fn in_use(call: NamespaceCall<'_>) -> Outcome<Wrapped<BTreeSet<String>>> {
    let services = call.services.naming().read().services();
    let of_services = services.into_iter().map(|service| service.id().namespace.to_string());
    let of_configs = call.services.configs()?.cache.keys().into_iter().map(|key| key.parts()[2].clone());
    Ok(Wrapped(of_services.chain(of_configs).collect()))
}

/// What the filter of Nacos 2.x demands of a new namespace in `/v1`.
pub(crate) fn check_new_id(call: NamingCall<'_>) -> Result<(), ApiError> {
    Ok(call
        .naming()
        .check_parameter(Parameter::Namespace, call.params().get("customNamespaceId").unwrap_or_default())?)
}

/// `/v1` says only whether the namespace was created. Later APIs say why it was not.
pub(crate) async fn create(call: NamespaceCall<'_>) -> Outcome<Data<bool>> {
    let id = match call.api {
        Api::Nacos14 | Api::V1 => java::trim(call.params().spring_required("customNamespaceId")?),
        Api::V3Console => call.text("customNamespaceId"),
        _ => id_in_form(call)?,
    };
    let (name, description) = name_and_description(call, "namespaceName")?;
    let database = call.services.database()?;
    let is_allowed = call.api.is_v1() || id != PUBLIC;
    let is_created = is_allowed && namespaces::create(database, id, name, description).await?;
    if is_created || call.api.is_v1() {
        return Ok(Data(is_created));
    }
    let exists = namespaces::exists(database, stored_id(call.api, id)).await?;
    Err(if exists && call.api == Api::V2 {
        ILLEGAL.because(format!("the namespaceId is existed, namespaceId: {id}"))
    } else if exists {
        Code(22_002, "namespace already exist").because(format!("namespaceId [{id}] already exist."))
    } else if id.len() > ID_CHARS_MAX {
        ILLEGAL.because(format!("too long namespaceId, over {ID_CHARS_MAX}"))
    } else {
        ILLEGAL.because(format!("namespaceId [{id}] mismatch the pattern"))
    })
}

pub(crate) async fn rename(call: NamespaceCall<'_>) -> Outcome<Data<bool>> {
    let id = if call.api.is_v1() { call.params().spring_required("namespace")? } else { id_in_form(call)? };
    let (name, description) = name_and_description(call, "namespaceShowName")?;
    namespaces::rename(call.services.database()?, id, name, description).await?;
    Ok(Data(true))
}

pub(crate) async fn remove(call: NamespaceCall<'_>) -> Outcome<Data<bool>> {
    namespaces::remove(call.services.database()?, call.text_argument("namespaceId")?).await?;
    Ok(Data(true))
}

/// The id in the table, where the default namespace has none.
fn stored_id(api: Api, id: &str) -> &str {
    let is_default = if api.is_v1() { java::is_blank(id) } else { id == PUBLIC };
    if is_default { "" } else { id }
}

/// `/v3` has other names and kinds than the tables. `default_id` is what it calls the default namespace.
fn as_shown(api: Api, mut detail: Detail, default_id: &str) -> Detail {
    if api.is_v1() || api == Api::V2 {
        return detail;
    }
    if matches!(detail.namespace, Namespace { kind: 0, .. }) {
        detail.namespace.namespace = default_id.into();
        detail.namespace.namespace_show_name = PUBLIC.into();
        detail.namespace_desc = Some("Default Namespace".into());
    } else {
        detail.namespace.kind = 1;
    }
    detail
}

/// As at official nodes, everybody gets the names of namespaces. Their counts show only what the caller may read, and their
/// descriptions need a login.
async fn keep_readable(call: NamespaceCall<'_>, details: &mut [Detail]) {
    if call.services.needs_login() {
        let user = call.services.user_of(call.request).await;
        let permitted =
            call.services.loaded_configs().zip(user.as_ref()).map(|(configs, user)| configs.for_user(Some(user)));
        namespaces::count_for(details.iter_mut().map(|detail| &mut detail.namespace), permitted);
    }
    if !call.services.passes_login(call.request).await {
        details.iter_mut().for_each(|detail| detail.namespace_desc = None);
    }
}

fn missing(name: &str) -> Failure {
    PARAMETER_MISSING.because(format!("required parameter '{name}' is missing"))
}

/// The id in a form of `/v2` or `/v3`. It may be empty.
fn id_in_form(call: NamespaceCall<'_>) -> Outcome<&str> {
    call.params().get("namespaceId").map(|_| call.text("namespaceId")).ok_or_else(|| missing("namespaceId"))
}

/// `name_in_v1` is the parameter of the name in `/v1`, which differs between its endpoints.
fn name_and_description<'a>(call: NamespaceCall<'a>, name_in_v1: &str) -> Outcome<(&'a str, Option<&'a str>)> {
    let description = call.params().get_joined("namespaceDesc");
    if call.api.is_v1() {
        return Ok((call.params().spring_required(name_in_v1)?, description));
    }
    let name = call.given("namespaceName").ok_or_else(|| missing("namespaceName"))?;
    if name.contains(['@', '#', '$', '%', '^', '&', '*']) {
        return Err(ILLEGAL.because(format!("namespaceName [{name}] contains illegal char")));
    }
    // The official table holds no more.
    validate::note("namespaceName", Some(name), 128)?;
    validate::note("namespaceDesc", description, 256)?;
    Ok((name, description))
}
