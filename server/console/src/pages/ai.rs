//! What the pages of all AI registries share. They handle documents as JSON, so a field that no page knows is kept.

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde::Serialize;
use tandem_ai::{Listing, Registries, json};
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_database::page::Page;

use super::question::{Subject, ask_first};
use super::{Outcome, Reply};
use crate::failure::Failure;
use crate::render::shortened;
use crate::visit::{ROWS, Visit, encode};

/// Maximum entries of each table of a version, and maximum characters of each text.
const ENTRIES_MAX: usize = 500;
const TEXT_CHARS_MAX: usize = 2_000;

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
    let may_create = visit.may_some(ResourceKind::Ai, visit.namespace(), Action::Write);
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

/// An entry as the question before a deletion describes it.
pub(super) struct Entry<'a> {
    pub(super) name: &'a str,
    pub(super) versions: Vec<&'a str>,
    pub(super) latest: Option<&'a str>,
    /// The version that becomes the latest if the latest one is deleted.
    pub(super) successor: Option<&'a str>,
    /// The stored documents of the version whose page is open.
    pub(super) state: String,
}

/// The deletion of a version, or of a whole entry.
pub(super) struct Deletion<'a> {
    /// Empty for all.
    pub(super) version: &'a str,
    ends_entry: bool,
    subject: Subject,
}

impl<'a> Deletion<'a> {
    pub(super) fn of(visit: &Visit<'a>, entry: Entry<'_>) -> Result<Self, Failure> {
        let Entry { name, versions, latest, successor, state } = entry;
        visit.need(&resource::of_ai(visit.namespace(), name), Action::Write)?;
        let version = if visit.raw("do") == "delete-entry" { "" } else { named_version(visit)? };
        let ends_entry = version.is_empty() || versions == [version];
        let mut subject = Subject::named(format!("{name} {version}")).in_state(state);
        if ends_entry {
            let all = shortened(&versions.join(", "), TEXT_CHARS_MAX);
            subject.note(format!("All its versions are deleted: {all}."), format!("将删除它的所有版本：{all}。"));
        } else if latest == Some(version) {
            match successor {
                Some(next) => subject.note(
                    format!("This is the latest version. Clients that specify no version will get {next}."),
                    format!("这是最新版本。未指定版本的客户端将得到 {next}。"),
                ),
                None => subject.note(
                    "This is the latest version. Clients that specify no version will get nothing until you publish \
                     another version.",
                    "这是最新版本。在您发布其他版本之前，未指定版本的客户端将无法获取它。",
                ),
            }
        }
        Ok(Deletion { version, ends_entry, subject })
    }

    pub(super) fn question(&self, visit: &Visit<'_>) -> Option<Reply> {
        let english = "Delete this entry? Clients will no longer find it, and its fixed addresses are removed.";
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
