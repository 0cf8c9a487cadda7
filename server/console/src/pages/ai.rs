//! What the pages of all AI registries share. They handle documents as JSON, so a field that no page knows is kept.

use std::collections::BTreeMap;

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tandem_ai::json::{self, Object};
use tandem_ai::{Listing, Registries};
use tandem_auth::resource::{self, Action, Kind};
use tandem_database::page::Page;

use super::question::{Subject, ask_first};
use super::{Outcome, Reply};
use crate::basis;
use crate::failure::Failure;
use crate::render::shortened;
use crate::visit::{ROWS, Visit, encode};

/// Maximum entries of each table of a version, and maximum characters of each text.
const ENTRIES_MAX: usize = 500;
const TEXT_CHARS_MAX: usize = 2_000;
const VERSION_CHARS_MAX: usize = 64;

pub(super) fn registries<'a>(visit: &'a Visit<'_>) -> Result<Registries<'a>, Failure> {
    let (host, namespace) = (visit.host, visit.need_namespace()?);
    Ok(Registries::new(
        host.configs()?,
        host.naming_service(),
        host.ai_state()?,
        visit.checked_user().into(),
        namespace,
    )?)
}

pub(super) fn listing<'a>(visit: &Visit<'a>) -> Result<Listing<'a>, Failure> {
    Ok(Listing::of_part_in_any_case(visit.search("q")?, visit.page() as i32, ROWS as i32))
}

pub(super) fn list(visit: &Visit<'_>, template: &'static str, page: Page<Value>) -> Outcome {
    let may_create = visit.may_some(Kind::Ai, visit.namespace(), Action::Write);
    Ok(Reply::Page(template, context! { list => visit.list(page.page_items, page.total_count as usize), may_create }))
}

pub(super) fn may_write(visit: &Visit<'_>, name: &str) -> bool {
    visit.may(&resource::of_ai(visit.namespace(), name), Action::Write)
}

/// A document by its official keys, with its texts and lists cut.
pub(super) fn shown(document: &impl Serialize) -> Value {
    fn cut(value: &mut serde_json::Value) {
        match value {
            serde_json::Value::String(text) => *text = shortened(text, TEXT_CHARS_MAX),
            serde_json::Value::Array(items) => {
                items.truncate(ENTRIES_MAX);
                items.iter_mut().for_each(cut);
            }
            serde_json::Value::Object(fields) => fields.values_mut().for_each(cut),
            _ => {}
        }
    }
    let mut value = json::without_nulls(document);
    cut(&mut value);
    Value::from(Serde(value))
}

/// Goes to a version of an entry, with the notice that it is saved.
pub(super) fn saved(visit: &Visit<'_>, page: &str, entry: &str, version: &str) -> Outcome {
    let [namespace, entry, version] = [visit.namespace(), entry, version].map(encode);
    Ok(Reply::Go(format!("{page}?ns={namespace}&entry={entry}&version={version}&done=saved")))
}

/// The version that a button names. The registries take an empty one for the last or for all.
pub(super) fn named_version<'a>(visit: &Visit<'a>) -> Result<&'a str, Failure> {
    Some(visit.raw("number")).filter(|number| !number.is_empty()).ok_or_else(Failure::unknown_action)
}

/// The deletion of a version, or of a whole entry.
pub(super) struct Deletion<'a> {
    /// Empty for all.
    pub(super) version: &'a str,
    ends_entry: bool,
    subject: Subject,
}

impl<'a> Deletion<'a> {
    pub(super) fn of(visit: &Visit<'a>, name: &str, versions: &[&str], latest: Option<&str>) -> Result<Self, Failure> {
        visit.need(&resource::of_ai(visit.namespace(), name), Action::Write)?;
        let version = if visit.raw("do") == "delete-entry" { "" } else { named_version(visit)? };
        let ends_entry = version.is_empty() || versions == [version];
        let mut subject = Subject::named(format!("{name} {version}"));
        if ends_entry {
            let all = shortened(&versions.join(", "), TEXT_CHARS_MAX);
            subject.note(format!("All its versions are deleted: {all}."), format!("将删除它的所有版本：{all}。"));
        } else if latest == Some(version) {
            subject.note(
                "It is the latest version. None is the latest until you choose another one.",
                "这是最新版本。在您指定其他版本之前，将没有最新版本。",
            );
        }
        Ok(Deletion { version, ends_entry, subject })
    }

    pub(super) fn question(&self, visit: &Visit<'_>) -> Option<Reply> {
        let english = "Delete this? Clients no longer find it, and its fixed addresses go with it.";
        ask_first(
            visit,
            english,
            "确认删除？客户端将无法再发现它，其固定地址也会一并删除。",
            std::slice::from_ref(&self.subject),
        )
    }

    /// Goes to the page of the entry, or to the list if the entry is gone.
    pub(super) fn done(&self, visit: &Visit<'_>, list: &str) -> Outcome {
        Ok(Reply::Go(match self.ends_entry {
            true => format!("{list}?ns={}&done=deleted", encode(visit.namespace())),
            false => format!("{}done=deleted", visit.url_without(&["version"])),
        }))
    }
}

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

/// The texts of an editor, by the names of its fields.
#[derive(Default)]
pub(super) struct Fields(BTreeMap<&'static str, String>);

impl Fields {
    /// What the form has sent for the fields of a stored or blank one.
    pub(super) fn typed(&self, visit: &Visit<'_>) -> Fields {
        Fields(self.0.keys().map(|name| (*name, visit.text(name).replace("\r\n", "\n"))).collect())
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Sets a field to a text, or to an object as JSON. Anything else leaves it empty.
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<serde_json::Value>) {
        let text = match value.into() {
            serde_json::Value::String(text) => text,
            serde_json::Value::Object(fields) if !fields.is_empty() => format!("{:#}", serde_json::Value::from(fields)),
            _ => String::new(),
        };
        self.0.insert(name, text);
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

    fn state(&self) -> String {
        self.0.iter().map(|(name, text)| format!("{name}: {text}\n")).collect()
    }

    /// Checks the version and the basis of an input. `versions` are those that the entry has.
    pub(super) fn check(&self, visit: &Visit<'_>, stored: &Fields, versions: &[&str]) -> Result<(), Failure> {
        let (number, is_legal) = (self.get("number"), |it: char| it.is_ascii_alphanumeric() || "._-".contains(it));
        match Purpose::of(visit) {
            Purpose::Change => basis::check(visit, &stored.state(), &self.state()),
            _ if !(1..=VERSION_CHARS_MAX).contains(&number.len()) || !number.chars().all(is_legal) => {
                Err(Failure::invalid(
                    "A version has 1 to 64 ASCII letters, digits and the signs . _ - in all.",
                    "版本号为 1 到 64 个英文字母、数字或 . _ -。",
                ))
            }
            _ if versions.contains(&number) => {
                Err(Failure::invalid("This version exists already.", "该版本已存在。").about(number))
            }
            _ => Ok(()),
        }
    }

    /// The editor with these stored or blank fields, or with the input that was refused.
    pub(super) fn page(mut self, visit: &Visit<'_>, template: &'static str) -> Outcome {
        let (purpose, name) = (Purpose::of(visit), self.get("name"));
        match purpose {
            Purpose::Entry => visit.need_some(Kind::Ai, visit.need_namespace()?, Action::Write)?,
            _ => visit.need(&resource::of_ai(visit.namespace(), name), Action::Write)?,
        }
        let present = basis::fingerprint(&self.state());
        if purpose == Purpose::Version {
            self.set("number", "");
        }
        let fields = if visit.request.is_post { self.typed(visit) } else { self };
        Ok(Reply::Page(template, context! { fields => Serde(&fields.0), purpose => Serde(purpose), present }))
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
