//! Former versions of configurations.

use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_config::store::Store;
use tandem_config::store::history::{Change, Entries};
use tandem_config::store::search::{Search, Summary};

use super::call::Call;
use super::config::{Basic, OF_V2, OF_V3};
use super::config_list::basic;
use super::envelope::{Code, Failure, Outcome, PARAMETER_INVALID, bare, ok};
use crate::guard::Resource;
use crate::routes::Route;

/// Largest page of changes.
const PAGE_MAX: i32 = 500;
/// Configurations that are read from the database at a time.
const PART: i32 = 5_000;

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V2 "GET" "/v2/cs/history/list" => list).reads(OF_V2),
        route!(V2 "GET" "/v2/cs/history" => one).reads(OF_V2),
        route!(V2 "GET" "/v2/cs/history/detail" => before_and_after).reads(OF_V2),
        route!(V2 "GET" "/v2/cs/history/previous" => previous).reads(OF_V2),
        route!(V2 "GET" "/v2/cs/history/configs" => configs).reads(Resource::Configs),
        route!(V2 "GET" "/v1/cs/history/configs" => configs_of_tenant).reads(Resource::FoundConfigs),
        route!(V3 "GET" "/v3/admin/cs/history/list" => list).reads(OF_V3),
        route!(V3 "GET" "/v3/admin/cs/history" => one).reads(OF_V3),
        route!(V3 "GET" "/v3/admin/cs/history/previous" => previous).reads(OF_V3),
        route!(V3 "GET" "/v3/admin/cs/history/configs" => configs).reads(Resource::Configs),
    ]
}

#[derive(Serialize)]
#[serde(untagged)]
enum Shown {
    V2(Change),
    #[serde(rename_all = "camelCase")]
    V3 {
        #[serde(flatten)]
        basic: Basic,
        src_ip: Option<String>,
        src_user: Option<String>,
        op_type: String,
        publish_type: &'static str,
        #[serde(flatten)]
        content: Option<Content>,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Content {
    content: String,
    encrypted_data_key: String,
    gray_name: String,
    ext_info: Option<String>,
    /// The history keeps no schemas.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<()>,
}

/// `ConfigHistoryInfoDetail`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BeforeAndAfter {
    id: String,
    last_id: i64,
    data_id: String,
    group: String,
    tenant: String,
    op_type: String,
    publish_type: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    gray_name: String,
    app_name: String,
    src_ip: Option<String>,
    src_user: Option<String>,
    original_md5: String,
    original_content: String,
    original_encrypted_data_key: String,
    updated_md5: String,
    updated_content: String,
    updated_encrypted_data_key: String,
    created_time: String,
    last_modified_time: String,
}

fn shown(call: Call<'_>, change: Change, ext_info: Option<String>) -> Shown {
    if call.is_v2() {
        return Shown::V2(change.with_later_times());
    }
    let basic = Basic::of(change.id.parse().unwrap_or(0), &change.key());
    let publish_type = change.publish_type();
    let gray_name = change.gray_name().to_owned();
    let Change {
        md5,
        app_name,
        times_ms: [create_time, modify_time],
        src_ip,
        src_user,
        op_type,
        encrypted_data_key,
        ..
    } = change;
    let schema = call.node.compat().has(Behaviour::Schemas).then_some(());
    let content = change.content.map(|content| Content { content, encrypted_data_key, gray_name, ext_info, schema });
    let basic = Basic { md5, app_name, create_time, modify_time, ..basic };
    Shown::V3 { basic, src_ip, src_user, op_type, publish_type, content }
}

fn entries(call: Call<'_>) -> Entries {
    if call.is_v2() { Entries::of_earlier_apis(call.node.compat()) } else { Entries::All }
}

async fn list(call: Call<'_>) -> Outcome {
    let (key, (page, size)) = (call.config()?, call.page()?);
    let changes = call.configs()?.changes(&key, entries(call), page, size.min(PAGE_MAX)).await?;
    ok(changes.map(|change| shown(call, change, None)))
}

/// A change that was found by an id. It must be of the configuration in the parameters.
fn own(call: Call<'_>, change: Option<Change>) -> Result<Option<Change>, Failure> {
    match change {
        Some(change) if change.key() != call.config()? => {
            Err(Code(10_001, "access denied").with_status(403, "Please check dataId, group or namespaceId."))
        }
        None if !call.is_v2() => Err(PARAMETER_INVALID.because("Source must not be null")),
        change => Ok(change),
    }
}

/// The change with the id in `nid`.
async fn numbered(call: Call<'_>) -> Result<Option<Change>, Failure> {
    call.configs()?.check(&call.config()?, Action::Read)?;
    own(call, call.configs()?.change(call.required_number("nid", "Long")?, entries(call)).await?)
}

async fn one(call: Call<'_>) -> Outcome {
    in_full(call, numbered(call).await?).await
}

async fn in_full(call: Call<'_>, change: Option<Change>) -> Outcome {
    let Some(change) = change else { return ok(()) };
    let attributes = if call.is_v2() { None } else { call.node.configs()?.store.attributes_of(&change).await? };
    ok(shown(call, change, attributes))
}

/// MD5, content and data key of what a change has changed, as it is now.
async fn present_version(store: &Store, change: &Change) -> Result<Option<(String, String, String)>, Failure> {
    let Some(entry) = &change.release else {
        let detail = store.detail(&change.key()).await?;
        return Ok(detail.map(|it| (it.md5.unwrap_or_default(), it.content, it.encrypted_data_key)));
    };
    let item = store.item(&change.key()).await?;
    let release = entry.clients.as_ref().and_then(|clients| item.release_named_like(clients));
    Ok(release
        .map(|it| (it.md5.to_string(), it.text().into_owned(), it.data_key.as_deref().unwrap_or_default().to_owned())))
}

/// An entry has the content before its change. That after an update is in the next entry, or is the present one.
async fn before_and_after(call: Call<'_>) -> Outcome {
    let Some(change) = numbered(call).await? else { return ok(()) };
    let kept = |it: Change| (it.md5.unwrap_or_default(), it.content.unwrap_or_default(), it.encrypted_data_key);
    let (op_type, store) = (change.op_type.trim().to_owned(), &call.node.configs()?.store);
    let (before, after) = match op_type.as_str() {
        "I" => (Default::default(), kept(change.clone())),
        "U" => {
            // In this order, a change between the two reads is found as the next entry.
            let present = present_version(store, &change).await?;
            let next = store.change_after(&change).await?;
            (kept(change.clone()), next.map(kept).or(present).unwrap_or_default())
        }
        _ => (kept(change.clone()), Default::default()),
    };
    let publish_type = change.publish_type();
    let gray_name = change.gray_name().to_owned();
    let Change {
        id,
        last_id,
        data_id,
        group,
        tenant,
        app_name,
        src_ip,
        src_user,
        created_time,
        last_modified_time,
        ..
    } = change.with_later_times();
    ok(BeforeAndAfter {
        id,
        last_id,
        data_id,
        group,
        tenant,
        op_type,
        publish_type,
        gray_name,
        app_name,
        src_ip,
        src_user,
        original_md5: before.0,
        original_content: before.1,
        original_encrypted_data_key: before.2,
        updated_md5: after.0,
        updated_content: after.1,
        updated_encrypted_data_key: after.2,
        created_time,
        last_modified_time,
    })
}

async fn previous(call: Call<'_>) -> Outcome {
    call.configs()?.check(&call.config()?, Action::Read)?;
    let latest = call.configs()?.latest_change(call.required_number("id", "Long")?).await?;
    in_full(call, own(call, latest)?).await
}

/// All configurations of a namespace that the user may read.
async fn all(call: Call<'_>, tenant: &str) -> Result<Vec<Summary>, Failure> {
    let (configs, mut all) = (call.configs()?, Vec::new());
    let _turn = call.node.configs()?.lists.acquire().await;
    for page in 1.. {
        let part = configs.summaries(Search { tenant, ..Search::default() }, page, PART).await?;
        all.extend(part.page_items);
        if i64::from(page) >= part.pages_available {
            break;
        }
    }
    Ok(all)
}

fn of_v2(all: Vec<Summary>) -> Vec<Value> {
    let shown = |Summary { key, file_type, app_name, modified_ms, .. }| {
        let [data_id, group, tenant] = key.parts();
        json!({
            "id": "0", "dataId": data_id, "group": group, "content": null, "md5": null, "encryptedDataKey": null,
            "tenant": tenant, "appName": app_name, "type": file_type, "lastModified": modified_ms,
        })
    };
    all.into_iter().map(shown).collect()
}

async fn configs(call: Call<'_>) -> Outcome {
    call.argument("namespaceId", "String")?;
    let all = all(call, call.tenant()).await?;
    match call.is_v2() {
        true => ok(of_v2(all)),
        false => {
            ok(all.into_iter().map(|config| Basic { id: "0".into(), md5: None, ..basic(config) }).collect::<Vec<_>>())
        }
    }
}

async fn configs_of_tenant(call: Call<'_>) -> Outcome {
    bare(&of_v2(all(call, call.argument("tenant", "String")?).await?))
}
