//! Registers, changes and deletes agents. The order of the steps is that for [MCP servers](crate::mcp).

use tandem_auth::resource::Action;
use tandem_config::publish::Publication;
use tandem_config::store::write::Source;

use super::model::{Card, Detail, Summary, Version};
use super::{BY_SERVICE, BY_URL, card_id, encoded, unknown_agent};
use crate::error::{AiError, CONFLICT, INVALID, MISSING, Result};
use crate::{Registries, check_room, date_of, endpoint_service};

impl Card {
    fn version(&self) -> &str {
        self.profile.version.as_deref().unwrap_or_default()
    }
}

impl Summary {
    fn has_version(&self, version: &str) -> bool {
        self.version_details.iter().any(|known| known.version == version)
    }

    /// Lists a card. As at official nodes, the summary shows the profile that was written last, even if it is not the latest.
    fn with(mut self, Detail { card, registration_type, .. }: &Detail, is_latest: bool, date: &str) -> (String, Self) {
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
        let (profile, registration_type) = (card.profile.clone(), registration_type.clone());
        (profile.name.clone(), Summary { profile, registration_type, ..self })
    }
}

impl Registries<'_> {
    /// Validates a card, and checks the permission for it. Returns the present summary of its agent.
    async fn admit(self, card: &Card) -> Result<Option<Summary>> {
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
        endpoint_service(name, card.version())?;
        let stored = self.read_latest::<Detail>(&card_id(name, card.version())).await?;
        if stored.is_some_and(|it| it.card.profile.name != *name) {
            return Err(
                CONFLICT.because("name and version together are those of another agent: choose another version")
            );
        }
        self.read_latest(&encoded(name)).await
    }

    fn stored(self, card: Card, registration_type: &str) -> Result<(Publication, Detail)> {
        if ![BY_URL, BY_SERVICE].contains(&registration_type) {
            return Err(INVALID.because(format!(
                "Required parameter 'registrationType' value should be `{BY_URL}` or `{BY_SERVICE}` but was `{registration_type}`"
            )));
        }
        let detail = Detail { card, registration_type: registration_type.to_owned(), latest_version: None };
        let name = &detail.card.profile.name;
        Ok((self.publication(&card_id(name, detail.card.version()), name, &detail)?, detail))
    }

    /// Creates an agent with its first version.
    ///
    /// # Errors
    /// If it exists, the card is invalid, and without the permission.
    pub async fn register_agent(self, card: Card, registration_type: &str, source: &Source) -> Result<()> {
        self.admit(&card).await?;
        self.create_agent(card, registration_type, source).await
    }

    /// Stores an admitted card as the first version of its agent.
    async fn create_agent(self, card: Card, registration_type: &str, source: &Source) -> Result<()> {
        let (publication, detail) = self.stored(card, registration_type)?;
        let name = &detail.card.profile.name;
        self.change(&encoded(name), source, |present: Option<Summary>| match present {
            Some(_) => Err(CONFLICT.because(format!("AgentCard name {name} already exist"))),
            None => Ok(Summary::default().with(&detail, true, &date_of(source))),
        })
        .await?;
        Ok(self.configs.publish(&publication, source).await?)
    }

    /// Adds a version to an agent, or replaces one. An empty `registration_type` keeps that of the agent.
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
        let known = self.admit(&card).await?.ok_or_else(|| unknown_agent(&card.profile.name))?;
        self.store_card(&known, card, registration_type, is_latest, source).await
    }

    /// Stores an admitted card of a known agent.
    async fn store_card(
        self,
        known: &Summary,
        card: Card,
        registration_type: &str,
        is_latest: bool,
        source: &Source,
    ) -> Result<()> {
        if !known.has_version(card.version()) {
            check_room(known.version_details.len())?;
        }
        let registration_type = if registration_type.is_empty() { &known.registration_type } else { registration_type };
        let (publication, detail) = self.stored(card, registration_type)?;
        self.configs.publish(&publication, source).await?;
        let name = &detail.card.profile.name;
        self.change(&encoded(name), source, |present: Option<Summary>| {
            Ok(present.ok_or_else(|| unknown_agent(name))?.with(&detail, is_latest, &date_of(source)))
        })
        .await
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
        let Some(known) = self.admit(&card).await? else {
            return match self.create_agent(card.clone(), registration_type, source).await {
                // Another replica was first, maybe with another version.
                Err(AiError::Refused(CONFLICT, _)) => {
                    self.update_agent(card, registration_type, is_latest, source).await
                }
                created => created,
            };
        };
        let stored = self.read::<Detail>(&card_id(&card.profile.name, card.version())).await?;
        if stored.is_some() && known.has_version(card.version()) {
            return Ok(());
        }
        self.store_card(&known, card, registration_type, is_latest, source).await
    }

    /// Deletes a version of an agent, or all if `version` is empty. The agent ends with its last version. Neither needs to exist.
    ///
    /// # Errors
    /// Without the permission.
    pub async fn delete_agent(self, name: &str, version: &str, source: &Source) -> Result<()> {
        self.permit_agent(name, Action::Write)?;
        let known = self.read_latest::<Summary>(&encoded(name)).await?;
        let Some(known) = known.filter(|it| it.profile.name == name) else { return Ok(()) };
        let is_deleted = |known: &Version| version.is_empty() || known.version == version;
        for known in &known.version_details {
            let id = card_id(name, &known.version);
            // A damaged card goes as well.
            let is_foreign =
                |stored: Result<Option<Detail>>| stored.ok().flatten().is_some_and(|it| it.card.profile.name != name);
            if is_deleted(known) && !is_foreign(self.read_latest(&id).await) {
                self.remove::<Detail>(&id, source).await?;
            }
        }
        if known.version_details.iter().all(is_deleted) {
            return self.remove::<Summary>(&encoded(name), source).await;
        }
        self.change(&encoded(name), source, |present: Option<Summary>| {
            let mut summary = present.ok_or_else(|| unknown_agent(name))?;
            summary.version_details.retain(|known| !is_deleted(known));
            if summary.latest_published_version.take_if(|latest| latest == version).is_some() {
                summary.profile.version = None;
            }
            Ok((name.to_owned(), summary))
        })
        .await
    }
}
