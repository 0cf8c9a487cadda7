//! What the editors of MCP servers and agents share.

use std::collections::BTreeMap;

use minijinja::context;
use minijinja::value::Serde;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tandem_ai::json::{self, Object};
use tandem_auth::resource::{self, Action, ResourceKind};

use super::{Outcome, Reply};
use crate::basis;
use crate::failure::Failure;
use crate::visit::Visit;

const VERSION_CHARS_MAX: usize = 64;

/// What an editor is opened for.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Purpose {
    /// A new entry.
    Entry,
    /// A new version that starts from a stored one.
    Version,
    /// A change of a stored version.
    Change,
}

impl Purpose {
    pub(super) fn of(visit: &Visit<'_>) -> Self {
        match (visit.given("entry"), visit.given("create")) {
            (None, _) => Purpose::Entry,
            (Some(_), Some(_)) => Purpose::Version,
            (Some(_), None) => Purpose::Change,
        }
    }
}

/// The fields of an editor, by their names.
#[derive(Default)]
pub(super) struct Fields {
    texts: BTreeMap<&'static str, String>,
    /// The stored values of the fields that the user has not edited. A text cannot tell an empty value from a missing one.
    unedited: BTreeMap<&'static str, serde_json::Value>,
}

impl Fields {
    /// What the form has sent for the fields of a stored or blank one.
    pub(super) fn typed(&self, visit: &Visit<'_>) -> Fields {
        let mut typed = Fields { texts: self.texts.clone(), unedited: self.unedited.clone() };
        for (name, shown) in &self.texts {
            if let Some(text) = visit.edited(name, shown) {
                typed.texts.insert(name, text);
                typed.unedited.remove(name);
            }
        }
        typed
    }

    pub(super) fn is_edited(&self, name: &str) -> bool {
        !self.unedited.contains_key(name)
    }

    /// The value of a field in the document: the stored one, the new text, or null if the user has emptied the field.
    pub(super) fn value(&self, name: &str) -> serde_json::Value {
        match (self.unedited.get(name), self.get(name)) {
            (Some(stored), _) => stored.clone(),
            (None, "") => serde_json::Value::Null,
            (None, text) => text.into(),
        }
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.texts.get(name).map_or("", String::as_str)
    }

    /// Sets a field to a text, or to an object as JSON. Anything else leaves it empty.
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<serde_json::Value>) {
        let value = value.into();
        let text = match &value {
            serde_json::Value::String(text) => text.clone(),
            serde_json::Value::Object(fields) if !fields.is_empty() => format!("{value:#}"),
            _ => String::new(),
        };
        self.texts.insert(name, text);
        self.unedited.insert(name, value);
    }

    /// The JSON object in a field. `label` names the field in English and Chinese.
    pub(super) fn object(&self, name: &str, [english, chinese]: [&str; 2]) -> Result<Object, Failure> {
        let text = Some(self.get(name)).filter(|text| !text.is_empty()).unwrap_or("{}");
        serde_json::from_str(text).map_err(|error| {
            let line = error.line();
            let english = format!("{english} must be a JSON object: see line {line}.");
            Failure::invalid(english, format!("{chinese}必须是 JSON 对象，请检查第 {line} 行。")).because(error)
        })
    }

    /// The JSON object with the further fields. `reserved` are the keys, or paths of keys, that it cannot set.
    pub(super) fn further<'k>(&self, reserved: impl IntoIterator<Item = &'k str>) -> Result<Object, Failure> {
        let further = self.object("rest", ["Further fields", "其他字段"])?;
        let whole = serde_json::Value::from(further.clone());
        if let Some(key) = reserved.into_iter().find(|key| whole.pointer(&format!("/{key}")).is_some()) {
            let english = "Remove this key from the additional fields. It has its own field, or the registry sets it.";
            return Err(
                Failure::invalid(english, "请从其他字段中删除此键：它有专门的输入框，或由注册中心设置。").about(key)
            );
        }
        Ok(further)
    }

    pub(super) fn state(&self) -> String {
        self.texts.iter().map(|(name, text)| format!("{name}: {text}\n")).collect()
    }

    /// Checks the version and the basis of an input. `versions` are those that the entry has.
    pub(super) fn check(&self, visit: &Visit<'_>, stored: &Fields, versions: &[&str]) -> Result<(), Failure> {
        let (number, is_legal) = (self.get("number"), |it: char| it.is_ascii_alphanumeric() || "._-".contains(it));
        match Purpose::of(visit) {
            Purpose::Change => basis::check(visit, &stored.state(), &self.state()),
            _ if !(1..=VERSION_CHARS_MAX).contains(&number.len()) || !number.chars().all(is_legal) => {
                Err(Failure::invalid(
                    "A version must have 1 to 64 ASCII letters, digits and the characters . _ -",
                    "版本号为 1 到 64 个英文字母、数字或 . _ -。",
                ))
            }
            _ if versions.contains(&number) => {
                Err(Failure::invalid("This version already exists.", "该版本已存在。").about(number))
            }
            _ => Ok(()),
        }
    }

    /// The editor with these stored or blank fields, or with the input that was refused.
    pub(super) fn page(mut self, visit: &Visit<'_>, template: &'static str) -> Outcome {
        let (purpose, name) = (Purpose::of(visit), self.get("name"));
        match purpose {
            Purpose::Entry => visit.need_some(ResourceKind::Ai, visit.need_namespace()?, Action::Write)?,
            _ => visit.need(&resource::of_ai(visit.namespace(), name), Action::Write)?,
        }
        let present = basis::fingerprint(&self.state());
        if purpose == Purpose::Version {
            self.set("number", "");
        }
        let fields = if visit.request.is_post { self.typed(visit) } else { self };
        Ok(Reply::Page(template, context! { fields => Serde(&fields.texts), purpose => Serde(purpose), present }))
    }
}

/// A document as a JSON object.
pub(super) fn object_of(document: &impl Serialize) -> Object {
    serde_json::from_value(json::without_nulls(document)).unwrap_or_default()
}

/// The document that an editor has put together.
pub(super) fn document<T: DeserializeOwned>(value: &serde_json::Value) -> Result<T, Failure> {
    json::parse(value.to_string().as_bytes()).map_err(|error| {
        Failure::invalid("A field of the JSON has the wrong type.", "JSON 中有字段的类型不正确。").because(error)
    })
}
