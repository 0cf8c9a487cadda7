//! The registry of A2A agents. The configurations and services of an agent are named by its encoded name.
//!
//! # Layout
//! - `model`: the documents; here: reads; `write`: registers, changes and deletes agents
//! - `endpoints`: their instances; `interfaces`: the two forms of a card

mod endpoints;
mod interfaces;
mod model;
mod write;

use tandem_auth::resource::Action;
use tandem_common::compat::{Behaviour, Parameter};
use tandem_database::page::Page;

pub use self::model::*;
use crate::error::{AiError, INVALID, NO_AGENT, NO_AGENT_VERSION, Result};
use crate::{Listing, Registries};

/// The `registrationType` of an agent whose clients register its endpoints.
pub const BY_SERVICE: &str = "SERVICE";
/// The `registrationType` of an agent that is reached at the URL of its card.
pub const BY_URL: &str = "URL";

/// The fields that responses add to a card.
pub const ADDED_FIELDS: [&str; 2] = ["registrationType", "latestVersion"];

const ENCODED_PREFIX: &str = "____:";

/// A name as a data id. Every character but letters and three signs becomes its decimal code.
fn encoded(name: &str) -> String {
    let is_plain = |it: char| it.is_alphabetic() || matches!(it, '-' | '.' | ':');
    if name.chars().all(is_plain) {
        return name.to_owned();
    }
    let part = |it: char| if is_plain(it) { it.to_string() } else { format!("_{:03}", u32::from(it)) };
    ENCODED_PREFIX.to_owned() + &name.chars().map(part).collect::<String>()
}

/// Two agents can have the same one: `a` in the version `b-1`, and `a-b` in the version `1`. The name in the card tells them apart.
fn card_id(name: &str, version: &str) -> String {
    format!("{}-{version}", encoded(name))
}

fn unknown_agent(name: &str) -> AiError {
    NO_AGENT.because(format!("Agent not found: {name}"))
}

impl Registries<'_> {
    /// Validates the name of an agent, and checks the permission for it.
    fn permit_agent(self, name: &str, action: Action) -> Result<()> {
        self.naming.check_parameter(Parameter::AgentName, name)?;
        // Official nodes take such a name for the encoded name of another agent.
        if name.starts_with(ENCODED_PREFIX) {
            return Err(INVALID.because(format!("the name of an agent must not begin with {ENCODED_PREFIX}")));
        }
        self.permit(name, action)
    }

    /// A page of the agents that the user may read.
    ///
    /// # Errors
    /// Without any permission in the namespace.
    pub async fn agents<R>(self, listing: Listing<'_>, row: impl Fn(Summary) -> R) -> Result<Page<R>> {
        self.list(listing, row).await
    }

    /// The summary of an agent.
    ///
    /// # Errors
    /// If it is unknown, and without the permission.
    pub async fn agent(self, name: &str) -> Result<Summary> {
        self.permit_agent(name, Action::Read)?;
        let summary = self.read::<Summary>(&encoded(name)).await?;
        summary.filter(|it| it.profile.name == name).ok_or_else(|| unknown_agent(name))
    }

    /// The card of a version, or of the latest one. A `registration_type` replaces that of the card.
    ///
    /// # Errors
    /// If the agent or the version is unknown, and without the permission.
    pub async fn agent_card(self, name: &str, version: &str, registration_type: &str) -> Result<Detail> {
        let summary = self.agent(name).await?;
        let latest = summary.version_details.iter().find(|known| known.latest).map(|known| known.version.as_str());
        let no_latest = || NO_AGENT_VERSION.because(format!("Agent {name} latest version not found"));
        let version = if version.is_empty() { latest.ok_or_else(no_latest)? } else { version };
        let detail = self.read_listed::<Detail>(&card_id(name, version), summary.has_version(version)).await?;
        let detail = detail.filter(|it| it.card.profile.name == name);
        let mut detail =
            detail.ok_or_else(|| NO_AGENT_VERSION.because(format!("Agent {name} version {version} not found.")))?;
        let registration_type =
            if registration_type.is_empty() { &detail.registration_type } else { registration_type };
        let is_later = detail.card.supported_interfaces.is_some() || self.configs.compat.has(Behaviour::LaterCards);
        if registration_type.eq_ignore_ascii_case(BY_SERVICE) {
            self.fill_endpoints(&mut detail.card, version);
        }
        if is_later {
            detail.card.add_later_fields();
        }
        detail.latest_version = (summary.latest_published_version.as_deref() == Some(version)).then_some(true);
        Ok(detail)
    }
}

#[cfg(test)]
mod tests {
    use super::encoded;

    #[test]
    fn names_are_encoded_as_official_nodes_do() {
        assert_eq!(encoded("travel-agent.v:a"), "travel-agent.v:a");
        assert_eq!(encoded("My Agent"), "____:My_032Agent");
        assert_eq!(encoded("a_1"), "____:a_095_049");
    }
}
