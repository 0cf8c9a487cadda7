//! The history of a configuration: former contents for all clients, and former beta and gray releases.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_config::key::ConfigKey;
use tandem_config::store::Store;
use tandem_config::store::history::{Change, Entries};
use tandem_config::store::write::Special;

use super::draft::{changed_notes, notes_of, notes_of_former};
use super::{Outcome, Reply, config};
use crate::diff;
use crate::failure::Failure;
use crate::visit::{ROWS, Visit};

/// The entry of the history with this id. It must belong to the configuration whose permission was checked.
pub(super) async fn change(visit: &Visit<'_>, key: &ConfigKey, id: &str) -> Result<Change, Failure> {
    let found = visit.host.configs()?.store.change_with_content(id.parse().unwrap_or(-1)).await?;
    found
        .filter(|change| change.key() == *key)
        .ok_or_else(|| Failure::absent("There is no such version.", "该历史版本不存在。"))
}

fn row(change: &Change) -> Value {
    let release = change.release.as_ref().map(|release| match &release.clients {
        Some(Special::Beta(addresses)) => context! { is_beta => true, clients => addresses, is_editable => true },
        Some(Special::Labels(rule)) => {
            context! { name => &rule.name, clients => &rule.expression, is_editable => true }
        }
        Some(Special::Tag(_)) | None => context! { name => &release.gray_name },
    });
    context! {
        id => &change.id, operation => change.op_type.trim(), time => change.times_ms[1], release,
        author => change.src_user.as_deref(), address => change.src_ip.as_deref(),
    }
}

/// How an entry differs from the present content for all clients. A release for some clients has no attributes.
async fn compared(store: &Store, change: &Change) -> Result<Value, Failure> {
    let present = store.detail(&change.key()).await?;
    let mut notes = Value::UNDEFINED;
    if change.release.is_none() && present.is_some() {
        notes = changed_notes(&notes_of_former(&store.former_version(change).await?), &notes_of(present.as_ref()));
    }
    let diff = diff::view(change.content.as_deref().unwrap_or_default(), present.as_ref().map_or("", |it| &it.content));
    Ok(context! { entry => row(change), diff, notes })
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let key = config::key(visit, Action::Read)?;
    let store = &visit.host.configs()?.store;
    let chosen = match visit.given("version") {
        Some(id) => compared(store, &change(visit, &key, id).await?).await?,
        None => Value::UNDEFINED,
    };
    let found = store.changes(&key, Entries::All, visit.page() as i32, ROWS as i32).await?;
    let list = visit.list(found.page_items.iter().map(row).collect(), found.total_count as usize);
    Ok(Reply::Page("history", context! { config => config::heading(visit, &key), list, chosen }))
}
