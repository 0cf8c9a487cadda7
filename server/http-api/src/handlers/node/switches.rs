//! The settings of naming that operators change at run time (compat/spec/naming-api.md §14).

use std::sync::Arc;

use serde_json::{Map, Value};
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_naming::switch_entries;
use tandem_naming::switches::SwitchDomain;

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Api, Data, Dialect, Done, Render};
use crate::services::NodeCall;

pub(crate) struct PresentSwitches(Arc<SwitchDomain>);

pub(crate) async fn read(call: NodeCall<'_>) -> Outcome<PresentSwitches> {
    Ok(PresentSwitches(call.services.switches.get()))
}

impl Render for PresentSwitches {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let has_both_names = matches!(dialect.api, Api::V1 | Api::V2) && dialect.has(Behaviour::RenamedFields);
        if dialect.api != Api::V3 && !has_both_names {
            return Data(&*self.0).render(dialect);
        }
        let mut fields = Map::new();
        let mut renamed = Map::new();
        for (name, value) in serde_json::to_value(&*self.0)?.as_object().into_iter().flatten() {
            let value = with_short_floats(value);
            match new_name(name) {
                Some(new_name) if has_both_names => {
                    renamed.insert(new_name, value.clone());
                    fields.insert(name.clone(), value)
                }
                Some(new_name) => fields.insert(new_name, value),
                None => fields.insert(name.clone(), value),
            };
        }
        fields.extend(renamed);
        Data(fields).render(dialect)
    }
}

/// The name of a switch in Nacos 3.1, if that version has renamed it.
fn new_name(name: &str) -> Option<String> {
    let language = name.strip_prefix("push")?.strip_suffix("Version")?;
    Some(format!("pushVersionOf{}", language.replace("CSharp", "Csharp")))
}

/// The switches have floats of 32 bits, which a [`Value`] widens. This gives 0.85 its digits back.
fn with_short_floats(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields.iter().map(|(name, value)| (name.clone(), with_short_floats(value))).collect(),
        Value::Number(number) if number.is_f64() => {
            number.as_f64().and_then(|wide| (wide as f32).to_string().parse::<f64>().ok()).into()
        }
        other => other.clone(),
    }
}

/// With `debug` the change concerns this node only. Otherwise it concerns all members, and must be committed by the Raft group.
pub(crate) async fn set(call: NodeCall<'_>) -> Outcome<Done> {
    let is_local_in_v1 = call.api.is_v1() && call.params().spring_bool("debug")?;
    let entry = call.text_field("entry")?;
    let value = call.text_field("value")?;
    let is_local = is_local_in_v1 || call.flag("debug")? == Some(true);
    change(call, entry, value, is_local).await?;
    Ok(Done)
}

async fn change(call: NodeCall<'_>, entry: &str, value: &str, is_local: bool) -> Result<(), ApiError> {
    let node = call.services;
    // A change to a copy finds an invalid entry before anything is proposed.
    switch_entries::apply(&mut (*node.switches.get()).clone(), entry, value)?;
    if is_local {
        return Ok(node.switches.change_here(|switches| switch_entries::apply(switches, entry, value))?);
    }
    Ok(node.naming.switch(entry, value).await?)
}
