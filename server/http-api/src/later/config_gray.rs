//! Gray releases by labels (docs/gray-releases.md).

use serde::Serialize;
use tandem_config::key::ConfigKey;
use tandem_config::labels::LabelRule;
use tandem_config::releases::Release;
use tandem_database::label_rule::{TYPE, VERSIONS};
use tandem_database::layout::GrayRule;

use super::call::Call;
use super::config::{Basic, OF_V3, publication};
use super::envelope::{NOT_FOUND, Outcome, PARAMETER_INVALID, ok};
use crate::routes::Route;

pub(crate) const PATH: &str = "/v3/admin/cs/config/gray";

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V3 "POST" PATH => publish).writes(OF_V3),
        route!(V3 "GET" PATH => read).reads(OF_V3),
        route!(V3 "DELETE" PATH => stop).writes(OF_V3),
    ]
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Gray<'a> {
    #[serde(flatten)]
    basic: Basic,
    content: String,
    encrypted_data_key: Option<&'a str>,
    gray_name: &'a str,
    /// JSON, as in the official table.
    gray_rule: String,
}

impl<'a> Gray<'a> {
    fn of(key: &ConfigKey, (rule, release): (&'a LabelRule, &'a Release)) -> Self {
        Gray {
            basic: Basic { md5: Some(release.md5.to_string()), modify_time: release.modified_ms, ..Basic::of(0, key) },
            content: release.text().into_owned(),
            encrypted_data_key: release.data_key.as_deref(),
            gray_name: &rule.name,
            gray_rule: GrayRule::tag(&rule.tag()).json(),
        }
    }
}

async fn publish(call: Call<'_>) -> Outcome {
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
    call.configs()?.publish_by_labels(rule, &publication(call)?, &call.source()?).await?;
    ok(true)
}

/// The release with a name, or without one all of them, in the order in which they are tried.
async fn read(call: Call<'_>) -> Outcome {
    let key = call.config()?;
    let item = call.configs()?.releases(&key).await?;
    let Some(name) = call.given("grayName") else {
        return ok(item.by_labels.iter().map(|found| Gray::of(&key, found)).collect::<Vec<_>>());
    };
    let found = item.named(name);
    ok(Gray::of(&key, found.ok_or_else(|| NOT_FOUND.with_status(404, "Config gray version not found."))?))
}

async fn stop(call: Call<'_>) -> Outcome {
    call.configs()?.remove_by_labels(&call.config()?, call.field("grayName", "String")?).await?;
    ok(true)
}
