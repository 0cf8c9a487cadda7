//! Former versions of configurations.

use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_config::store::history::Change;
use tandem_config::store::search::{Search, Summary};

use super::call::Call;
use super::config::{Basic, OF_V2, OF_V3};
use super::config_list::basic;
use super::envelope::{Code, Failure, Outcome, PARAMETER_INVALID, bare, ok};
use crate::http::guard::Resource;
use crate::http::routes::Route;

/// Largest page of changes.
const PAGE_MAX: i32 = 500;
/// Configurations that are read from the database at a time.
const PART: i32 = 5_000;

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V2 "GET" "/v2/cs/history/list" => list).reads(OF_V2),
        route!(V2 "GET" "/v2/cs/history" => one).reads(OF_V2),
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
    gray_name: &'static str,
}

fn shown(call: Call<'_>, change: Change) -> Shown {
    if call.is_v2() {
        let zoned = |time: String| time.replace("+0000", "+00:00");
        let (created_time, last_modified_time) = (zoned(change.created_time), zoned(change.last_modified_time));
        return Shown::V2(Change { created_time, last_modified_time, ..change });
    }
    let basic = Basic::of(change.id.parse().unwrap_or(0), &change.key());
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
    let content = change.content.map(|content| Content { content, encrypted_data_key, gray_name: "" });
    let basic = Basic { md5, app_name, create_time, modify_time, ..basic };
    Shown::V3 { basic, src_ip, src_user, op_type, publish_type: "formal", content }
}

async fn list(call: Call<'_>) -> Outcome {
    let (key, (page, size)) = (call.config()?, call.page()?);
    ok(call.configs()?.changes(&key, page, size.min(PAGE_MAX)).await?.map(|change| shown(call, change)))
}

/// A change that was found by an id. It must be of the configuration in the parameters.
fn found(call: Call<'_>, change: Option<Change>) -> Outcome {
    match change {
        Some(change) if change.key() == call.config()? => ok(shown(call, change)),
        Some(_) => Err(Code(10_001, "access denied").with_status(403, "Please check dataId, group or namespaceId.")),
        None if call.is_v2() => ok(()),
        None => Err(PARAMETER_INVALID.because("Source must not be null")),
    }
}

async fn one(call: Call<'_>) -> Outcome {
    call.configs()?.check(&call.config()?, Action::Read)?;
    found(call, call.configs()?.change(call.required_number("nid", "Long")?).await?)
}

async fn previous(call: Call<'_>) -> Outcome {
    call.configs()?.check(&call.config()?, Action::Read)?;
    found(call, call.configs()?.latest_change(call.required_number("id", "Long")?).await?)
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
