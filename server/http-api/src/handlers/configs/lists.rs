//! Lists of configurations (compat/spec/config-auth-console.md §2.4).

use serde_json::{Value, json};
use tandem_config::store::search::{Search, Summary};
use tandem_config::validate;
use tandem_database::page::Page;
use tandem_http_server::response::Response;
use tandem_naming::model::validate::illegal_characters;

use super::detail::BasicInfo;
use super::parameters::NO_PAGE;
use crate::api_error::ApiError;
use crate::failure::{Failure, Outcome};
use crate::render::{Api, Bare, Data, Dialect, Render};
use crate::services::ConfigCall;

/// Configurations that are read from the database at a time.
const PART: i32 = 5_000;

/// A page of configurations with their contents. It is rendered at once, because only a few such pages may be in memory at a time.
pub(crate) async fn search(call: ConfigCall<'_>) -> Outcome<Response> {
    let params = call.params();
    let search = Search {
        data_id: params.spring_required("dataId")?,
        group: params.spring_required("group")?,
        tenant: params.spring_optional("tenant", ""),
        app_name: params.spring_optional("appName", ""),
        config_tags: params.spring_optional("config_tags", ""),
        is_blur: params.get("search") == Some("blur"),
        content: params.spring_optional("config_detail", ""),
        types: params.spring_optional("types", ""),
        ..Search::default()
    };
    let (page, size) = call.page()?;
    if page <= 0 || size <= 0 {
        let outer = format!("serialize page error, dataId={}, group={}", search.data_id, search.group);
        return Err(ApiError { status: 500, causes: vec![outer, NO_PAGE.to_owned()] }.into());
    }
    let _permit = call.services.configs()?.lists.acquire().await;
    call.render(Data(call.permitted()?.search(search, page, size).await?))
}

/// A page of configurations without their contents.
pub(crate) struct SummaryPage(Page<Summary>);

impl Render for SummaryPage {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        // Nacos 3.1 leaves the times out of this list.
        Data(self.0.map(|summary| BasicInfo { modify_time: 0, ..basic_info(summary) })).render(dialect)
    }
}

/// For the console, a star in a name makes it a pattern.
pub(crate) async fn list(call: ConfigCall<'_>) -> Outcome<SummaryPage> {
    let allows_patterns = if call.api == Api::V3Console {
        ["dataId", "groupName"].iter().any(|name| call.text(name).contains('*'))
    } else {
        call.text("search") == "blur"
    };
    summaries(call, allows_patterns).await
}

pub(crate) async fn search_for_console(call: ConfigCall<'_>) -> Outcome<SummaryPage> {
    summaries(call, call.given("search").is_none_or(|search| search == "blur")).await
}

async fn summaries(call: ConfigCall<'_>, allows_patterns: bool) -> Outcome<SummaryPage> {
    let (page, size) = call.page()?;
    let search = Search {
        data_id: call.text("dataId"),
        group: call.text("groupName"),
        tenant: call.tenant(),
        app_name: call.text("appName"),
        config_tags: call.text("configTags"),
        is_blur: allows_patterns,
        content: call.text("configDetail"),
        types: call.text("type"),
        ..Search::default()
    };
    if !allows_patterns && let Some(parameter) = validate::misspelled(search.data_id, search.group, search.tenant) {
        return Err(Failure::Parameter(illegal_characters(parameter)));
    }
    Ok(SummaryPage(call.permitted()?.summaries(search, page, size).await?))
}

/// All configurations of a namespace that the user may read.
pub(crate) struct AllSummaries(Vec<Summary>);

impl Render for AllSummaries {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::V2 {
            return Data(self.as_in_v2()).render(dialect);
        }
        let shown = |summary| BasicInfo { id: "0".into(), md5: None, ..basic_info(summary) };
        Data(Vec::from_iter(self.0.into_iter().map(shown))).render(dialect)
    }
}

impl AllSummaries {
    async fn read(call: ConfigCall<'_>, tenant: &str) -> Outcome<Self> {
        let permitted = call.permitted()?;
        let _permit = call.services.configs()?.lists.acquire().await;
        let mut all = Vec::new();
        for page in 1.. {
            let part = permitted.summaries(Search { tenant, ..Search::default() }, page, PART).await?;
            all.extend(part.page_items);
            if i64::from(page) >= part.pages_available {
                break;
            }
        }
        Ok(AllSummaries(all))
    }

    fn as_in_v2(&self) -> Vec<Value> {
        let shown = |Summary { key, file_type, app_name, modified_ms, .. }: &Summary| {
            let [data_id, group, tenant] = key.parts();
            json!({
                "id": "0", "dataId": data_id, "group": group, "content": null, "md5": null, "encryptedDataKey": null,
                "tenant": tenant, "appName": app_name, "type": file_type, "lastModified": modified_ms,
            })
        };
        self.0.iter().map(shown).collect()
    }
}

pub(crate) async fn of_namespace(call: ConfigCall<'_>) -> Outcome<AllSummaries> {
    call.argument("namespaceId", "String")?;
    AllSummaries::read(call, call.tenant()).await
}

/// The same list at its path in `/v1`, where it has the entries of `/v2` without the envelope.
pub(crate) async fn of_tenant(call: ConfigCall<'_>) -> Outcome<Bare<Vec<Value>>> {
    Ok(Bare(AllSummaries::read(call, call.argument("tenant", "String")?).await?.as_in_v2()))
}

fn basic_info(Summary { id, key, md5, file_type, app_name, modified_ms }: Summary) -> BasicInfo {
    BasicInfo { md5, file_type, app_name, modify_time: modified_ms, ..BasicInfo::of(id, &key) }
}
