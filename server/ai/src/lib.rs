//! The registries of MCP servers and A2A agents (compat/spec/ai-registries.md). They own no data: an entry is a few
//! configurations, and its endpoints are instances, all in the form of Nacos 3.1.0. Official members therefore share them.
//! Prompts, skills and agent specifications are kept in the same way, in a form of their own.
//!
//! An entry has a *summary*, which lists its versions, and a document for each version. A permission names the entry, and covers
//! those configurations and the entry's own services.
//!
//! # Layout
//! - [`mcp`], [`agent`], [`library`]: the registries
//! - `documents`: reads their configurations; `change`: writes them; `names`: finds summaries; [`json`]: their form
//! - [`error`]: the official codes
//! - here: what they share

pub mod agent;
mod change;
mod documents;
pub mod error;
pub mod json;
pub mod library;
pub mod mcp;
mod names;

use std::sync::Arc;

use tandem_auth::User;
use tandem_auth::resource::{self, Action};
use tandem_common::clock::format_utc;
use tandem_common::compat::Parameter;
use tandem_config::Configs;
use tandem_config::permitted::Requester;
use tandem_config::store::write::Source;
use tandem_naming::model::{Instance, ServiceId};
use tandem_naming::read::service_info::InfoQuery;
use tandem_naming_service::{NamingService, rules};

use self::error::{INVALID, Result};
pub use self::names::Listing;
use self::names::NameIndex;

/// Maximum number of versions of an entry.
const VERSIONS_MAX: usize = 1_000;

/// What the registries of a node keep in memory between requests.
#[derive(Debug, Default)]
pub struct AiState {
    names: NameIndex,
    large_contents: library::LargeContents,
}

/// The registries in one namespace, limited to the permissions of a user.
#[derive(Debug, Clone, Copy)]
pub struct Registries<'a> {
    configs: &'a Arc<Configs>,
    naming: &'a NamingService,
    names: &'a NameIndex,
    large_contents: &'a library::LargeContents,
    requester: Requester<'a>,
    /// The user whose permissions are checked.
    user: Option<&'a User>,
    /// The namespace as configurations name it.
    tenant: &'a str,
}

impl<'a> Registries<'a> {
    /// The registries of a namespace.
    ///
    /// # Errors
    /// If the name of the namespace is invalid.
    pub fn new(
        configs: &'a Arc<Configs>,
        naming: &'a NamingService,
        state: &'a AiState,
        requester: Requester<'a>,
        namespace: &'a str,
    ) -> Result<Self> {
        naming.check_parameter(Parameter::Namespace, namespace)?;
        Ok(Registries {
            configs,
            naming,
            names: &state.names,
            large_contents: &state.large_contents,
            requester,
            user: requester.checked_user(),
            tenant: resource::namespace(rules::namespace(namespace)),
        })
    }

    /// The namespace as services name it.
    fn namespace(self) -> &'a str {
        rules::namespace(self.tenant)
    }

    fn permit(self, name: &str, action: Action) -> Result<()> {
        Ok(self.user.map_or(Ok(()), |user| user.check(&resource::of_ai(self.tenant, name), action))?)
    }

    /// Checks that the user may write some entry of the namespace, before the rest of a request is looked at.
    ///
    /// # Errors
    /// Without any such permission.
    pub fn permit_some_write(self) -> Result<()> {
        Ok(self
            .user
            .map_or(Ok(()), |user| user.check_some(resource::ResourceKind::Ai, Some(self.tenant), Action::Write))?)
    }

    /// The instances of a service that take requests.
    fn healthy_instances(self, id: &ServiceId) -> Vec<Instance> {
        self.naming.read().served(id, &InfoQuery { clusters: "", healthy_only: true, cache_millis: 0 }).0
    }
}

/// The service with the endpoints of a version. With a colon in the version, it could be that of another entry.
fn endpoint_service(name: &str, version: &str) -> Result<String> {
    match version.contains(':') {
        true => Err(INVALID.because("a version must not contain a colon")),
        false => Ok(format!("{name}::{version}")),
    }
}

/// Checks that an entry with so many versions may get another one.
fn check_room(versions: usize) -> Result<()> {
    match versions < VERSIONS_MAX {
        true => Ok(()),
        false => Err(INVALID.because(format!("an entry has at most {VERSIONS_MAX} versions: delete old ones"))),
    }
}

/// The time of a change, as versions are dated.
fn date_of(source: &Source) -> String {
    format_utc(source.now_ms, "%FT%TZ")
}
