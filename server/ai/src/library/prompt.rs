//! The template and the variables of a prompt. The variables stay the JSON that was sent, because a tree of their values would take
//! up to a hundred times its bytes.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::Content;
use crate::error::{INVALID, MISSING, Result};
use crate::json;

/// Maximum bytes of a template, and of the JSON with the variables.
const BYTES_MAX: usize = 1 << 20;
/// Maximum number of variables.
const VARIABLES_MAX: usize = 1_000;

/// The parts of a prompt that a request names. The others are those of the version that it is based on.
#[derive(Debug, Clone, Copy, Default)]
pub struct PromptFields<'a> {
    /// The version that it is based on. Without one, an update is based on the draft.
    pub based_on: Option<&'a str>,
    /// Its template.
    pub template: Option<&'a str>,
    /// Its variables as a JSON array. An empty text removes them.
    pub variables: Option<&'a str>,
}

impl PromptFields<'_> {
    /// Replaces these parts of a content.
    pub(super) fn applied_to(self, mut content: Content) -> Result<Content> {
        if let Some(template) = self.template {
            if template.len() > BYTES_MAX {
                return Err(INVALID.because(format!("a template has at most {} MiB", BYTES_MAX >> 20)));
            }
            template.clone_into(&mut content.text);
        }
        if content.text.trim().is_empty() {
            return Err(MISSING
                .because("the prompt has no text: specify a template, or the version that the prompt is based on"));
        }
        if let Some(variables) = self.variables {
            content.variables = checked_variables(variables)?;
        }
        Ok(content)
    }
}

fn checked_variables(json: &str) -> Result<Option<Box<RawValue>>> {
    if json.is_empty() || json == "null" {
        return Ok(None);
    }
    let too_large =
        || INVALID.because(format!("a prompt has at most {VARIABLES_MAX} variables in {} MiB", BYTES_MAX >> 20));
    if json.len() > BYTES_MAX {
        return Err(too_large());
    }
    let unreadable = |error| INVALID.because(format!("Can't be parsed: variables: {error}"));
    let items: Vec<&RawValue> = serde_json::from_str(json).map_err(unreadable)?;
    if items.len() > VARIABLES_MAX {
        return Err(too_large());
    }
    if !items.iter().all(|item| item.get().starts_with('{')) {
        return Err(INVALID.because("Can't be parsed: variables: each variable must be a JSON object"));
    }
    serde_json::from_str(json).map_err(unreadable)
}

/// The official fields of a variable.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Variable<Text = String> {
    name: Option<Text>,
    default_value: Option<Text>,
    description: Option<Text>,
}

impl Content {
    /// The variables of a prompt, one by one.
    pub fn variable_list(&self) -> Vec<Variable> {
        let json = self.variables.as_deref().map_or("[]", RawValue::get);
        let items: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
        let read = |item: &RawValue| {
            let raw: Variable<&RawValue> = serde_json::from_str(item.get()).ok()?;
            Some(Variable {
                name: raw.name.map(json::text_of_raw),
                default_value: raw.default_value.map(json::text_of_raw),
                description: raw.description.map(json::text_of_raw),
            })
        };
        items.into_iter().take(VARIABLES_MAX).filter_map(read).collect()
    }
}
