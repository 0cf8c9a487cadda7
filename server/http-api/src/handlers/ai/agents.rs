//! Agents and their cards.

use serde_json::value::to_raw_value;
use tandem_ai::agent::{BY_URL, Card};

use crate::failure::{Outcome, PARAMETER_MISSING};
use crate::render::{Data, Done, Render};
use crate::services::AiCall;

pub(crate) async fn list(call: AiCall<'_>) -> Outcome<impl Render> {
    Ok(Data(call.registries()?.agents(call.listing("agentName", "")?, |summary| to_raw_value(&summary).ok()).await?))
}

pub(crate) async fn versions(call: AiCall<'_>) -> Outcome<impl Render> {
    Ok(Data(call.registries()?.agent(name(call)?).await?.version_details))
}

pub(crate) async fn card(call: AiCall<'_>) -> Outcome<impl Render> {
    Ok(Data(call.registries()?.agent_card(name(call)?, call.text("version"), call.text("registrationType")).await?))
}

pub(crate) async fn register(call: AiCall<'_>) -> Outcome<Done> {
    let registration_type = call.given("registrationType").unwrap_or(BY_URL);
    call.registries()?.register_agent(sent_card(call)?, registration_type, &call.source()?).await?;
    Ok(Done)
}

pub(crate) async fn update(call: AiCall<'_>) -> Outcome<Done> {
    let is_latest = call.flag("setAsLatest")? == Some(true);
    call.registries()?
        .update_agent(sent_card(call)?, call.text("registrationType"), is_latest, &call.source()?)
        .await?;
    Ok(Done)
}

pub(crate) async fn delete(call: AiCall<'_>) -> Outcome<Done> {
    call.registries()?.delete_agent(name(call)?, call.deleted_version()?, &call.source()?).await?;
    Ok(Done)
}

fn name(call: AiCall<'_>) -> Outcome<&str> {
    call.given("agentName")
        .ok_or_else(|| PARAMETER_MISSING.because("Required parameter 'name' type String is not present"))
}

fn sent_card(call: AiCall<'_>) -> Outcome<Card> {
    let missing = || PARAMETER_MISSING.because("Request parameter `agentCard` should not be `null` or empty.");
    call.document("agentCard", "agentCard is invalid. Can't be parsed.")?.ok_or_else(missing)
}
