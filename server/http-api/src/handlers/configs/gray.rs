//! Gray releases by labels (docs/gray-releases.md).

use serde::Serialize;
use tandem_config::key::ConfigKey;
use tandem_config::labels::LabelRule;
use tandem_config::releases::Release;
use tandem_database::label_rule::{TYPE, VERSIONS};
use tandem_database::layout::GrayRule;
use tandem_http_server::response::Response;

use super::detail::BasicInfo;
use super::write::publication;
use crate::failure::{NOT_FOUND, Outcome, PARAMETER_INVALID};
use crate::render::Data;
use crate::services::ConfigCall;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Gray<'a> {
    #[serde(flatten)]
    basic: BasicInfo,
    content: String,
    encrypted_data_key: Option<&'a str>,
    gray_name: &'a str,
    /// JSON, as in the official table.
    gray_rule: String,
}

impl<'a> Gray<'a> {
    fn of(key: &ConfigKey, (rule, release): (&'a LabelRule, &'a Release)) -> Self {
        Gray {
            basic: BasicInfo {
                md5: Some(release.md5.to_string()),
                modify_time: release.modified_ms,
                ..BasicInfo::of(0, key)
            },
            content: release.text().into_owned(),
            encrypted_data_key: release.data_key.as_deref(),
            gray_name: &rule.name,
            gray_rule: GrayRule::tag(&rule.tag()).json(),
        }
    }
}

pub(crate) async fn publish(call: ConfigCall<'_>) -> Outcome<Data<bool>> {
    for (name, known) in [("grayType", &[TYPE][..]), ("grayVersion", &VERSIONS)] {
        if call.given(name).is_some_and(|given| !known.contains(&given)) {
            return Err(PARAMETER_INVALID.because(format!("{name} must be {}", known.join(" or "))));
        }
    }
    let priority = call.given("grayPriority").map_or(Ok(0), str::parse);
    let priority = priority.map_err(|_| PARAMETER_INVALID.because("grayPriority must be an integer of 32 bits"))?;
    let expression = match call.given("grayMatchRuleExp").or(call.given("grayRuleExp")) {
        Some(expression) => expression,
        None => call.field("grayMatchRuleExp", "String")?,
    };
    let rule = LabelRule::new(call.field("grayName", "String")?, priority, expression);
    call.permitted()?.publish_by_labels(rule, &publication(call)?, &call.source()?).await?;
    Ok(Data(true))
}

/// The release with a name, or without one all of them, in the order in which they are tried.
pub(crate) async fn read(call: ConfigCall<'_>) -> Outcome<Response> {
    let key = call.config()?;
    let item = call.permitted()?.releases(&key).await?;
    let Some(name) = call.given("grayName") else {
        return call.render(Data(item.by_labels.iter().map(|found| Gray::of(&key, found)).collect::<Vec<_>>()));
    };
    let found = item.named(name);
    call.render(Data(Gray::of(
        &key,
        found.ok_or_else(|| NOT_FOUND.with_status(404, "Config gray version not found."))?,
    )))
}

pub(crate) async fn stop(call: ConfigCall<'_>) -> Outcome<Data<bool>> {
    call.permitted()?.remove_by_labels(&call.config()?, call.field("grayName", "String")?).await?;
    Ok(Data(true))
}
