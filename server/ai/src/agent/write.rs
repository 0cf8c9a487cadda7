//! Registers, changes and deletes agents.

use tandem_auth::resource::Action;
use tandem_config::store::write::Source;

use super::model::{Card, Detail, Summary, Version};
use super::{ADDED_FIELDS, BY_SERVICE, BY_URL, card_id, encoded, unknown_agent};
use crate::change::Change;
use crate::error::{CONFLICT, INVALID, MISSING, Result};
use crate::{Registries, check_room, date_of, endpoint_service};

impl Card {
    fn version(&self) -> &str {
        self.profile.version.as_deref().unwrap_or_default()
    }
}

impl Summary {
    pub(super) fn has_version(&self, version: &str) -> bool {
        self.version_details.iter().any(|known| known.version == version)
    }

    /// Lists a card. As at official nodes, the summary shows the profile that was written last, even if it is not the latest.
    fn with(mut self, Detail { card, registration_type, .. }: &Detail, is_latest: bool, date: &str) -> Self {
        let version = card.version();
        if !self.has_version(version) {
            let (version, created_at, updated_at) = (version.to_owned(), date.to_owned(), date.to_owned());
            self.version_details.push(Version { version, created_at, updated_at, latest: false });
        }
        if is_latest {
            self.latest_published_version = Some(version.to_owned());
            for known in &mut self.version_details {
                known.latest = known.version == version;
                if known.latest {
                    date.clone_into(&mut known.updated_at);
                }
            }
        }
        Summary { profile: card.profile.clone(), registration_type: registration_type.clone(), ..self }
    }
}

/// What a write of a card expects of its agent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intent {
    Create,
    Update,
    /// Either, and a version that exists stays as it is.
    Release,
}

/// Replaces the profile of a deleted version in a summary by that of the latest version, or else of the one that was added last.
async fn show_remaining_version(change: &mut Change<'_>, summary: &mut Summary) {
    let latest = summary.version_details.iter().find(|known| known.latest);
    let Some(remaining) = latest.or(summary.version_details.last()) else { return };
    let name = &summary.profile.name;
    // A damaged card must not prevent the deletion of another version.
    let stored = change.read::<Detail>(&card_id(name, &remaining.version)).await.ok().flatten();
    if let Some(detail) = stored.filter(|detail| detail.card.profile.name == *name) {
        summary.profile = detail.card.profile;
        summary.registration_type = detail.registration_type;
    }
}

fn check_type(registration_type: &str) -> Result<()> {
    if [BY_URL, BY_SERVICE].contains(&registration_type) {
        return Ok(());
    }
    Err(INVALID.because(format!(
        "Required parameter 'registrationType' value should be `{BY_URL}` or `{BY_SERVICE}` but was `{registration_type}`"
    )))
}

impl Registries<'_> {
    /// Validates a card, and checks the permission for it.
    fn admit(self, card: &Card) -> Result<()> {
        let name = &card.profile.name;
        let required = [
            ("name", name.as_str()),
            ("version", card.version()),
            ("protocolVersion", &card.profile.protocol_version),
            ("preferredTransport", &card.preferred_transport),
            ("url", &card.url),
        ];
        if let Some((field, _)) = required.iter().find(|(_, value)| value.is_empty()) {
            return Err(MISSING.because(format!("Required parameter `agentCard.{field}` not present")));
        }
        self.permit_agent(name, Action::Write)?;
        endpoint_service(name, card.version()).map(drop)
    }

    async fn store_card(
        self,
        intent: Intent,
        mut card: Card,
        registration_type: &str,
        is_latest: bool,
        source: &Source,
    ) -> Result<()> {
        // A publisher may send back what it has read.
        card.other.retain(|field, _| !ADDED_FIELDS.contains(&field.as_str()));
        card.add_earlier_fields();
        self.admit(&card)?;
        if !registration_type.is_empty() {
            check_type(registration_type)?;
        }
        let (name, version, mut change) = (card.profile.name.as_str(), card.version(), Change::new(self, source));
        loop {
            let known = change.read::<Summary>(&encoded(name)).await?;
            let stored = change.read::<Detail>(&card_id(name, version)).await?;
            if stored.as_ref().is_some_and(|it| it.card.profile.name != name) {
                return Err(CONFLICT.because(
                    "this name and version collide with the name and version of another agent: choose another \
                         version",
                ));
            }
            let is_listed = known.as_ref().is_some_and(|known| known.has_version(version));
            match (intent, &known) {
                (Intent::Update, None) => return Err(unknown_agent(name)),
                (Intent::Release, Some(_)) if is_listed && stored.is_some() => match change.confirm().await? {
                    true => return Ok(()),
                    false => continue,
                },
                (Intent::Create, Some(_)) if !is_listed || stored.is_some() => {
                    return Err(CONFLICT.because(format!("AgentCard name {name} already exist")));
                }
                (_, Some(known)) if !is_listed => check_room(known.version_details.len())?,
                _ => {}
            }
            let kept_type =
                stored.map(|it| it.registration_type).or(known.as_ref().map(|it| it.registration_type.clone()));
            let registration_type =
                kept_type.filter(|_| registration_type.is_empty()).unwrap_or(registration_type.to_owned());
            check_type(&registration_type)?;
            let detail = Detail { card: card.clone(), registration_type, latest_version: None };
            let is_latest = is_latest || known.is_none();
            let summary = known.unwrap_or_default().with(&detail, is_latest, &date_of(source));
            change.put(&encoded(name), name, &summary).await?;
            change.put(&card_id(name, version), name, &detail).await?;
            if change.commit().await? {
                return Ok(());
            }
        }
    }

    /// Creates an agent with its first version.
    ///
    /// # Errors
    /// If it exists, the card is invalid, and without the permission.
    pub async fn register_agent(self, card: Card, registration_type: &str, source: &Source) -> Result<()> {
        self.store_card(Intent::Create, card, registration_type, true, source).await
    }

    /// Adds a version to an agent, or replaces one. An empty `registration_type` keeps the present one.
    ///
    /// # Errors
    /// If the agent is unknown, the card is invalid, and without the permission.
    pub async fn update_agent(
        self,
        card: Card,
        registration_type: &str,
        is_latest: bool,
        source: &Source,
    ) -> Result<()> {
        self.store_card(Intent::Update, card, registration_type, is_latest, source).await
    }

    /// Creates the agent or its version, as clients do at their start. A version that exists stays as it is.
    ///
    /// # Errors
    /// As the two other writes.
    pub async fn release_agent(
        self,
        card: Card,
        registration_type: &str,
        is_latest: bool,
        source: &Source,
    ) -> Result<()> {
        self.store_card(Intent::Release, card, registration_type, is_latest, source).await
    }

    /// Deletes a version of an agent, or all if `version` is empty. The agent ends with its last version. Neither needs to exist.
    ///
    /// # Errors
    /// Without the permission.
    pub async fn delete_agent(self, name: &str, version: &str, source: &Source) -> Result<()> {
        self.permit_agent(name, Action::Write)?;
        let mut change = Change::new(self, source);
        loop {
            let known = change.read::<Summary>(&encoded(name)).await?;
            let Some(mut summary) = known.filter(|it| it.profile.name == name) else {
                match change.confirm().await? {
                    true => return Ok(()),
                    false => continue,
                }
            };
            let deleted: Vec<_> =
                summary.version_details.extract_if(.., |it| version.is_empty() || it.version == version).collect();
            if summary.profile.version.as_deref().is_none_or(|shown| shown == version) {
                show_remaining_version(&mut change, &mut summary).await;
            }
            if summary.latest_published_version.take_if(|latest| latest == version).is_some() {
                summary.profile.version = None;
            }
            match summary.version_details.is_empty() {
                true => change.remove::<Summary>(&encoded(name)).await?,
                false => change.put(&encoded(name), name, &summary).await?,
            }
            for Version { version, .. } in &deleted {
                let id = card_id(name, version);
                // A damaged card goes as well.
                if change.read::<Detail>(&id).await.ok().flatten().is_none_or(|it| it.card.profile.name == name) {
                    change.remove::<Detail>(&id).await?;
                }
            }
            if change.commit().await? {
                return Ok(());
            }
        }
    }
}
