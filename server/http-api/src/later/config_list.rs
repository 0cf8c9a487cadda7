//! Many configurations at a time: lists, archives, clones and listeners.

use serde_json::json;
use tandem_config::archive::Layout;
use tandem_config::store::search::{Search, Summary};
use tandem_config::validate;
use tandem_naming::model::validate::illegal_characters;

use super::call::Call;
use super::config::{Basic, OF_V3};
use super::envelope::{Failure, Outcome, enveloped, ok};
use crate::api::config::{namespace_of_ids, source};
use crate::api::config_listener::{listened_by, listeners_of};
use crate::api::config_transfer::{self, Rejection, Transferred};
use crate::guard::Resource;
use crate::response::ApiError;
use crate::routes::{Caller, Route};

/// The path at which archives arrive.
pub(crate) const IMPORT: &str = "/v3/admin/cs/config/import";

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V3 "GET" "/v3/admin/cs/config/list" => list).reads(OF_V3),
        route!(V3 "DELETE" "/v3/admin/cs/config/batch" => remove).writes(Resource::FoundConfigs),
        route!(V3 "GET" "/v3/admin/cs/config/export" => export).reads(Resource::FoundConfigs),
        route!(V3 "POST" IMPORT => import).writes(Resource::Configs),
        route!(V3 "POST" "/v3/admin/cs/config/clone" => clone).writes(Resource::Configs),
        route!(V3 "GET" "/v3/admin/cs/config/listener" => listeners).reads(OF_V3),
        route!(V3 "GET" "/v3/admin/cs/listener" => listened).reads(Resource::FoundConfigs),
        route!(V3 "POST" "/v3/admin/cs/ops/localCache" => reload).meant_for(Caller::Operator).writes(super::ADMIN),
    ]
}

/// Only a search that `is_blur` allows patterns in names.
fn search(call: Call<'_>, is_blur: bool) -> Result<Search<'_>, Failure> {
    let (data_id, group) = (call.text("dataId"), call.text("groupName"));
    if let Some(parameter) = validate::misspelled(data_id, group, call.tenant()).filter(|_| !is_blur) {
        return Err(Failure::Parameter(illegal_characters(parameter)));
    }
    Ok(Search {
        data_id,
        group,
        tenant: call.tenant(),
        app_name: call.text("appName"),
        config_tags: call.text("configTags"),
        is_blur,
        content: call.text("configDetail"),
        types: call.text("type"),
        ..Search::default()
    })
}

pub(super) fn basic(Summary { id, key, md5, file_type, app_name, modified_ms }: Summary) -> Basic {
    Basic { md5, file_type, app_name, modify_time: modified_ms, ..Basic::of(id, &key) }
}

async fn list(call: Call<'_>) -> Outcome {
    page(call, call.text("search") == "blur").await
}

pub(super) async fn page(call: Call<'_>, is_blur: bool) -> Outcome {
    let (page, size) = call.page()?;
    let found = call.configs()?.summaries(search(call, is_blur)?, page, size).await?;
    // Nacos 3.1 leaves the times out of this list.
    ok(found.map(|config| Basic { modify_time: 0, ..basic(config) }))
}

fn ids(call: Call<'_>) -> Result<Vec<i64>, ApiError> {
    Ok(call.request.params.spring_numbers("ids")?.unwrap_or_default())
}

async fn remove(call: Call<'_>) -> Outcome {
    call.argument("ids", "List")?;
    let namespace = namespace_of_ids(call.node, call.request.params.get_joined("namespaceId"));
    call.configs()?.remove_ids(&ids(call)?, namespace, &source(call.request)).await?;
    ok(true)
}

async fn export(call: Call<'_>) -> Outcome {
    let (data_id, group, app_name) = (call.text("dataId"), call.text("groupName"), call.text("appName"));
    let is_blur = data_id.contains('*') || group.contains('*');
    let search = Search { data_id, group, tenant: call.tenant(), app_name, is_blur, ..Search::default() };
    Ok(config_transfer::archive(call.node, call.request, &ids(call)?, search, Layout::V2).await?)
}

pub(super) fn transferred(Transferred { rejection, data }: Transferred) -> Outcome {
    let Some(rejection) = rejection else { return ok(data) };
    let (code, message) = rejection.in_v1();
    let (code, message) = match rejection {
        Rejection::NoNamespace => (22_001, "namespace not exist"),
        // For Nacos 3.1, an archive without entries has metadata that lists nothing.
        Rejection::BadMeta | Rejection::NoEntry => (100_002, "Imported metadata is invalid"),
        Rejection::BadName => (code, "No valid data was read"),
        Rejection::NoData => (code, "Imported file data is empty"),
        Rejection::NothingChosen => (code, "No configuration selected"),
        Rejection::LargeContent | Rejection::LargeArchive => (code, &*message),
    };
    enveloped(code, message, data)
}

async fn import(call: Call<'_>) -> Outcome {
    transferred(config_transfer::import_into(call.node, call.request, "namespaceId").await?)
}

async fn clone(call: Call<'_>) -> Outcome {
    let target = call.argument("namespaceId", "String")?;
    transferred(config_transfer::clone_into(call.node, call.request, "sourceNamespaceId", target).await?)
}

async fn listeners(call: Call<'_>) -> Outcome {
    ok(json!({"queryType": "config", "listenersStatus": listeners_of(call.node, call.request, &call.config()?).await?}))
}

async fn listened(call: Call<'_>) -> Outcome {
    call.argument("ip", "String")?;
    ok(json!({"queryType": "ip", "listenersStatus": listened_by(call.node, call.request, call.tenant()).await?}))
}

async fn reload(call: Call<'_>) -> Outcome {
    call.node.configs()?.reload().await?;
    ok("Local cache updated from store successfully!")
}
