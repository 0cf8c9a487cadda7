//! Former versions of configurations (compat/spec/config-auth-console.md §2.9).

use serde::Serialize;
use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_config::store::Store;
use tandem_config::store::history::{Change, Entries};
use tandem_database::page::Page;
use tandem_http_server::response::Response;

use super::detail::BasicInfo;
use super::parameters::NO_PAGE;
use crate::api_error::ApiError;
use crate::failure::{Code, Outcome, PARAMETER_INVALID};
use crate::render::{Api, Data, Dialect, OptionalData, Render};
use crate::services::{ConfigCall, NamingCall};

/// Largest page of changes.
const PAGE_MAX: i32 = 500;

/// What later versions of Nacos demand of a request by `/v1`.
pub(crate) fn check_parameters(call: NamingCall<'_>) -> Result<(), ApiError> {
    if call.has(Behaviour::MoreRequiredParameters) {
        call.params().spring_required("dataId")?;
        call.params().spring_required("group")?;
    }
    Ok(())
}

/// A page of the changes of one configuration.
pub(crate) struct ChangePage(Page<Change>);

impl Render for ChangePage {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        Data(self.0.map(|change| ShownChange::of(dialect, change, None))).render(dialect)
    }
}

pub(crate) async fn list(call: ConfigCall<'_>) -> Outcome<ChangePage> {
    let key = call.config()?;
    let (page, size) = if call.api.is_v1() {
        let params = call.params();
        (params.spring_integer("pageNo")?.unwrap_or(1), params.spring_integer("pageSize")?.unwrap_or(100))
    } else {
        call.page()?
    };
    if page <= 0 || size <= 0 {
        return Err(ApiError::illegal(NO_PAGE).into());
    }
    Ok(ChangePage(call.permitted()?.changes(&key, entries(call), page, size.min(PAGE_MAX)).await?))
}

/// One change with its content, if it exists.
pub(crate) struct ChangeDetail {
    change: Option<Change>,
    /// The attributes of the configuration at that time. Only `/v3` shows them.
    attributes: Option<String>,
}

impl Render for ChangeDetail {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        OptionalData(self.change.map(|change| ShownChange::of(dialect, change, self.attributes))).render(dialect)
    }
}

/// The change with the id in `nid`.
pub(crate) async fn entry(call: ConfigCall<'_>) -> Outcome<ChangeDetail> {
    with_attributes(call, numbered_change(call).await?).await
}

/// The latest change of the configuration with the id in `id`.
pub(crate) async fn previous(call: ConfigCall<'_>) -> Outcome<ChangeDetail> {
    let id = id_in(call, "id")?;
    let latest = call.permitted()?.latest_change(id).await?;
    with_attributes(call, of_named_config(call, latest)?).await
}

async fn numbered_change(call: ConfigCall<'_>) -> Outcome<Option<Change>> {
    let id = id_in(call, "nid")?;
    of_named_config(call, call.permitted()?.change(id, entries(call)).await?)
}

/// Reads an id. `/v2` and `/v3` also name the configuration, and check the permission for it first.
fn id_in(call: ConfigCall<'_>, name: &str) -> Outcome<i64> {
    if call.api.is_v1() {
        let absent = || ApiError::internal(format!("Required Long parameter '{name}' is not present"));
        return Ok(call.params().spring_number(name, "java.lang.Long")?.ok_or_else(absent)?);
    }
    call.permitted()?.check(&call.config()?, Action::Read)?;
    call.required_number(name, "Long")
}

/// In `/v2` and `/v3`, a change that was found by an id must belong to the configuration in the parameters.
fn of_named_config(call: ConfigCall<'_>, change: Option<Change>) -> Outcome<Option<Change>> {
    match change {
        _ if call.api.is_v1() => Ok(change),
        Some(change) if change.key() != call.config()? => {
            Err(Code(10_001, "access denied").with_status(403, "Please check dataId, group or namespaceId."))
        }
        None if is_v3(call.api) => Err(PARAMETER_INVALID.because("Source must not be null")),
        change => Ok(change),
    }
}

async fn with_attributes(call: ConfigCall<'_>, change: Option<Change>) -> Outcome<ChangeDetail> {
    let attributes = match &change {
        Some(change) if is_v3(call.api) => call.services.configs()?.store.attributes_of(change).await?,
        _ => None,
    };
    Ok(ChangeDetail { change, attributes })
}

fn is_v3(api: Api) -> bool {
    !api.is_v1() && api != Api::V2
}

fn entries(call: ConfigCall<'_>) -> Entries {
    if is_v3(call.api) { Entries::All } else { Entries::of_earlier_apis(call.dialect().compat) }
}

#[derive(Serialize)]
#[serde(untagged)]
enum ShownChange {
    BeforeV3(Change),
    #[serde(rename_all = "camelCase")]
    V3 {
        #[serde(flatten)]
        basic: BasicInfo,
        src_ip: Option<String>,
        src_user: Option<String>,
        op_type: String,
        publish_type: &'static str,
        #[serde(flatten)]
        content: Option<ContentOfV3>,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ContentOfV3 {
    content: String,
    encrypted_data_key: String,
    gray_name: String,
    ext_info: Option<String>,
    /// The history keeps no schemas.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<()>,
}

impl ShownChange {
    fn of(dialect: Dialect<'_>, change: Change, attributes: Option<String>) -> Self {
        if dialect.api.is_v1() && !dialect.has(Behaviour::LaterV1) {
            return ShownChange::BeforeV3(change);
        }
        if !is_v3(dialect.api) {
            return ShownChange::BeforeV3(change.with_later_times());
        }
        let names = BasicInfo::of(change.id.parse().unwrap_or(0), &change.key());
        let publish_type = change.publish_type();
        let gray_name = change.gray_name().to_owned();
        let [create_time, modify_time] = change.times_ms;
        ShownChange::V3 {
            basic: BasicInfo { md5: change.md5, app_name: change.app_name, create_time, modify_time, ..names },
            src_ip: change.src_ip,
            src_user: change.src_user,
            op_type: change.op_type,
            publish_type,
            content: change.content.map(|content| ContentOfV3 {
                content,
                encrypted_data_key: change.encrypted_data_key,
                gray_name,
                ext_info: attributes,
                schema: dialect.has(Behaviour::Schemas).then_some(()),
            }),
        }
    }
}

/// The official `ConfigHistoryInfoDetail`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BeforeAndAfter {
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

/// The content on one side of a change. It is empty where the configuration did not exist.
#[derive(Default)]
struct ContentVersion {
    md5: String,
    content: String,
    data_key: String,
}

impl ContentVersion {
    fn kept_in(change: &Change) -> Self {
        ContentVersion {
            md5: change.md5.clone().unwrap_or_default(),
            content: change.content.clone().unwrap_or_default(),
            data_key: change.encrypted_data_key.clone(),
        }
    }

    /// What a change has changed, as it is now.
    async fn present(store: &Store, change: &Change) -> Outcome<Option<Self>> {
        let Some(entry) = &change.release else {
            return Ok(store.detail(&change.key()).await?.map(|detail| ContentVersion {
                md5: detail.md5.unwrap_or_default(),
                content: detail.content,
                data_key: detail.encrypted_data_key,
            }));
        };
        let item = store.item(&change.key()).await?;
        let release = entry.clients.as_ref().and_then(|clients| item.release_named_like(clients));
        Ok(release.map(|release| ContentVersion {
            md5: release.md5.to_string(),
            content: release.text().into_owned(),
            data_key: release.data_key.as_deref().unwrap_or_default().to_owned(),
        }))
    }
}

/// An entry has the content before its change. The content after an update is in the next entry, or is the present one.
pub(crate) async fn before_and_after(call: ConfigCall<'_>) -> Outcome<Data<Option<BeforeAndAfter>>> {
    let Some(change) = numbered_change(call).await? else { return Ok(Data(None)) };
    let op_type = change.op_type.trim().to_owned();
    let kept = ContentVersion::kept_in(&change);
    let (before, after) = match op_type.as_str() {
        "I" => (ContentVersion::default(), kept),
        "U" => {
            let store = &call.services.configs()?.store;
            // In this order, a change between the two reads is found as the next entry.
            let present = ContentVersion::present(store, &change).await?;
            let next = store.change_after(&change).await?;
            (kept, next.as_ref().map(ContentVersion::kept_in).or(present).unwrap_or_default())
        }
        _ => (kept, ContentVersion::default()),
    };
    let change = change.with_later_times();
    Ok(Data(Some(BeforeAndAfter {
        op_type,
        publish_type: change.publish_type(),
        gray_name: change.gray_name().to_owned(),
        id: change.id,
        last_id: change.last_id,
        data_id: change.data_id,
        group: change.group,
        tenant: change.tenant,
        app_name: change.app_name,
        src_ip: change.src_ip,
        src_user: change.src_user,
        original_md5: before.md5,
        original_content: before.content,
        original_encrypted_data_key: before.data_key,
        updated_md5: after.md5,
        updated_content: after.content,
        updated_encrypted_data_key: after.data_key,
        created_time: change.created_time,
        last_modified_time: change.last_modified_time,
    })))
}
