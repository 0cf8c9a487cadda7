//! Namespaces (compat/spec/http-v2-v3.md §5).

use tandem_config::namespaces::{self, Detail, ID_CHARS_MAX, Namespace};
use tandem_config::validate;
use tandem_database::layout::PUBLIC;

use super::call::Call;
use super::envelope::{Code, Failure, Outcome, PARAMETER_MISSING, ok};
use crate::api::namespaces::keep_readable;
use crate::guard::Resource;
use crate::routes::Route;

const NAMESPACES: Resource = Resource::Named("console/namespaces");
const ILLEGAL: Code = Code(22_000, "illegal namespace");

pub(super) fn routes() -> Vec<Route> {
    vec![
        // As in v1, everybody may see the list.
        route!(V2 "GET" "/v2/console/namespace/list" => list),
        route!(V2 "GET" "/v2/console/namespace" => detail).reads(NAMESPACES),
        route!(V2 "POST" "/v2/console/namespace" => create).writes(NAMESPACES),
        route!(V2 "PUT" "/v2/console/namespace" => rename).writes(NAMESPACES),
        route!(V2 "DELETE" "/v2/console/namespace" => remove).writes(NAMESPACES),
        route!(V3 "GET" "/v3/admin/core/namespace/list" => list).reads(Resource::FoundConfigs),
        route!(V3 "GET" "/v3/admin/core/namespace/check" => count).reads(Resource::FoundConfigs),
        route!(V3 "GET" "/v3/admin/core/namespace" => detail).reads(NAMESPACES),
        route!(V3 "POST" "/v3/admin/core/namespace" => create).writes(NAMESPACES),
        route!(V3 "PUT" "/v3/admin/core/namespace" => rename).writes(NAMESPACES),
        route!(V3 "DELETE" "/v3/admin/core/namespace" => remove).writes(NAMESPACES),
    ]
}

/// A namespace as this version shows it. `default_id` is what v3 calls the default one.
fn shown(call: Call<'_>, detail: Detail, default_id: &str) -> Detail {
    let Detail { mut namespace, namespace_desc } = detail;
    match (call.is_v2(), &namespace) {
        (true, _) => Detail { namespace, namespace_desc },
        (false, Namespace { kind: 0, .. }) => {
            (namespace.namespace, namespace.namespace_show_name) = (default_id.into(), PUBLIC.into());
            Detail { namespace, namespace_desc: Some("Default Namespace".into()) }
        }
        (false, _) => {
            namespace.kind = 1;
            Detail { namespace, namespace_desc }
        }
    }
}

async fn list(call: Call<'_>) -> Outcome {
    let mut all = namespaces::all_details(call.node.current_database()?).await?;
    keep_readable(call.node, call.request, &mut all).await;
    ok(all.into_iter().map(|detail| shown(call, detail, PUBLIC)).collect::<Vec<_>>())
}

/// The id in the table. The default namespace has none.
fn stored(id: &str) -> &str {
    if id == PUBLIC { "" } else { id }
}

async fn detail(call: Call<'_>) -> Outcome {
    let id = call.argument("namespaceId", "String")?;
    let unknown = || Code(22_001, "namespace not exist").with_status(404, format!("namespaceId [ {id} ] not exist"));
    ok(shown(call, namespaces::detail(call.node.current_database()?, stored(id)).await?.ok_or_else(unknown)?, id))
}

async fn count(call: Call<'_>) -> Outcome {
    let id = call.argument("namespaceId", "String")?;
    ok(u8::from(!id.is_empty() && namespaces::exists(call.node.current_database()?, stored(id)).await?))
}

pub(super) async fn exists(call: Call<'_>) -> Outcome {
    let id = call.argument("customNamespaceId", "String")?;
    ok(!id.is_empty() && namespaces::exists(call.node.current_database()?, stored(id)).await?)
}

fn missing(name: &str) -> Failure {
    PARAMETER_MISSING.because(format!("required parameter '{name}' is missing"))
}

/// The id in a form. It may be empty.
fn id(call: Call<'_>) -> Result<&str, Failure> {
    call.request.params.get("namespaceId").map(|_| call.text("namespaceId")).ok_or_else(|| missing("namespaceId"))
}

/// Name and description.
fn form(call: Call<'_>) -> Result<(&str, Option<&str>), Failure> {
    let name = call.given("namespaceName").ok_or_else(|| missing("namespaceName"))?;
    if name.contains(['@', '#', '$', '%', '^', '&', '*']) {
        return Err(ILLEGAL.because(format!("namespaceName [{name}] contains illegal char")));
    }
    let description = call.request.params.get_joined("namespaceDesc");
    // The official table holds no more.
    validate::note("namespaceName", Some(name), 128)?;
    validate::note("namespaceDesc", description, 256)?;
    Ok((name, description))
}

async fn create(call: Call<'_>) -> Outcome {
    create_as(call, id(call)?).await
}

pub(super) async fn create_by_custom_id(call: Call<'_>) -> Outcome {
    create_as(call, call.text("customNamespaceId")).await
}

async fn create_as(call: Call<'_>, id: &str) -> Outcome {
    let ((name, description), database) = (form(call)?, call.node.current_database()?);
    if id != PUBLIC && namespaces::create(database, id, name, description).await? {
        return ok(true);
    }
    Err(match namespaces::exists(database, stored(id)).await? {
        true if call.is_v2() => ILLEGAL.because(format!("the namespaceId is existed, namespaceId: {id}")),
        true => Code(22_002, "namespace already exist").because(format!("namespaceId [{id}] already exist.")),
        false if id.len() > ID_CHARS_MAX => ILLEGAL.because(format!("too long namespaceId, over {ID_CHARS_MAX}")),
        false => ILLEGAL.because(format!("namespaceId [{id}] mismatch the pattern")),
    })
}

async fn rename(call: Call<'_>) -> Outcome {
    let (id, (name, description)) = (id(call)?, form(call)?);
    namespaces::rename(call.node.current_database()?, id, name, description).await?;
    ok(true)
}

async fn remove(call: Call<'_>) -> Outcome {
    namespaces::remove(call.node.current_database()?, call.argument("namespaceId", "String")?).await?;
    ok(true)
}
