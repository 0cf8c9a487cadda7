//! Agents with their versions, endpoints and skills.

use minijinja::context;
use tandem_ai::agent::{BY_SERVICE, BY_URL, Detail, Summary};

use super::ai::{self, Deletion, Entry, registries, shown};
use super::{Outcome, Reply, agent_form};
use crate::failure::Failure;
use crate::visit::Visit;

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let registries = registries(visit)?;
    let brief = |it: Summary| {
        let described = usual_version(&it).to_owned();
        Brief {
            description: (it.profile.version.as_ref() == Some(&described)).then(|| shown(&it.profile.description)),
            described,
            name: it.profile.name,
            latest: it.latest_published_version,
            versions: it.version_details.len(),
        }
    };
    let mut page = registries.agents(ai::listing(visit)?, brief).await?;
    for row in page.page_items.iter_mut().filter(|row| row.description.is_none()) {
        let card = registries.agent_card(&row.name, &row.described, BY_URL).await;
        row.description = card.ok().map(|it| shown(&it.card.profile.description));
    }
    let row = |Brief { name, latest, versions, description, .. }| context! { name, latest, versions, description };
    ai::list(visit, "agents", page.map(row))
}

/// The version that is shown unless another one is chosen. An agent has no latest version after that was deleted.
fn usual_version(summary: &Summary) -> &str {
    let last = summary.version_details.last().map(|last| &last.version);
    summary.latest_published_version.as_ref().or(last).map_or("", String::as_str)
}

/// A row of the list.
struct Brief {
    name: String,
    latest: Option<String>,
    versions: usize,
    /// The version whose description the row shows.
    described: String,
    /// A summary has the description of the version that was written last, so it may have to be read from the card.
    description: Option<minijinja::Value>,
}

/// A version of the agent in the URL as it is stored, without registered endpoints in its card.
pub(super) struct Stored {
    pub(super) summary: Summary,
    pub(super) detail: Detail,
    pub(super) version: String,
}

impl Stored {
    pub(super) async fn read(visit: &Visit<'_>, version: &str) -> Result<Self, Failure> {
        let (registries, name) = (registries(visit)?, visit.raw("entry"));
        let summary = registries.agent(name).await?;
        let version = if version.is_empty() { usual_version(&summary) } else { version }.to_owned();
        Ok(Stored { detail: registries.agent_card(name, &version, BY_URL).await?, summary, version })
    }

    pub(super) fn versions(&self) -> Vec<&str> {
        self.summary.version_details.iter().map(|it| it.version.as_str()).collect()
    }

    pub(super) fn latest(&self) -> Option<&str> {
        self.summary.latest_published_version.as_deref()
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let (stored, name) = (Stored::read(visit, visit.text("version")).await?, visit.raw("entry"));
    let page = context! {
        card => shown(&stored.detail), versions => shown(&stored.versions()), latest => stored.latest(),
        is_by_service => stored.detail.registration_type.eq_ignore_ascii_case(BY_SERVICE),
        registered => shown(&registries(visit)?.registered_interfaces(name, &stored.version)?),
        may_write => ai::may_write(visit, name),
    };
    Ok(Reply::Page("agent", page))
}

pub(super) async fn make_latest(visit: &Visit<'_>) -> Outcome {
    let Stored { detail, version, .. } = Stored::read(visit, ai::named_version(visit)?).await?;
    registries(visit)?.update_agent(detail.card, "", true, &visit.source()).await?;
    ai::saved(visit, "agent", visit.raw("entry"), &version)
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    let (stored, name) = (Stored::read(visit, ai::named_version(visit)?).await?, visit.raw("entry"));
    let state = agent_form::fields_of(Some(&stored)).state();
    let entry = Entry { name, versions: stored.versions(), latest: stored.latest(), successor: None, state };
    let deletion = Deletion::of(visit, entry)?;
    if let Some(question) = deletion.question(visit) {
        return Ok(question);
    }
    registries(visit)?.delete_agent(name, deletion.version, &visit.source()).await?;
    deletion.done(visit, "agents")
}
