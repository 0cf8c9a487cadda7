//! The registry of MCP servers. The configurations of a server are named by its id, so that it can be renamed.
//!
//! # Layout
//! - `model`: the documents; here: reads; `write`: creates, changes and deletes servers
//! - `services`: the services behind them; `endpoints`: the addresses in those

mod endpoints;
mod model;
mod services;
mod write;

use tandem_auth::resource::{Action, ResourceKind};
use tandem_common::compat::Parameter;
use tandem_config::key::ConfigKey;
use tandem_database::page::Page;

use self::model::StoredServer;
pub use self::model::*;
pub use self::write::{FormerEndpoints, Release};
use crate::error::{AiError, NO_SERVER, NO_SERVER_VERSION, Result};
use crate::{Listing, Registries};

const SUMMARY_SUFFIX: &str = "-mcp-versions.json";

/// The data id of the summary of the server with this id.
pub fn summary_id(id: &str) -> String {
    format!("{id}{SUMMARY_SUFFIX}")
}

fn id_in(summary: &ConfigKey) -> String {
    let [data_id, ..] = summary.parts();
    data_id.trim_end_matches(SUMMARY_SUFFIX).to_owned()
}

fn server_id(id: &str, version: &str) -> String {
    format!("{id}-{version}-mcp-server.json")
}

fn tools_id(id: &str, version: &str) -> String {
    format!("{id}-{version}-mcp-tools.json")
}

fn resources_id(id: &str, version: &str) -> String {
    format!("{id}-{version}-mcp-resources.json")
}

impl Summary {
    fn has_version(&self, version: &str) -> bool {
        self.version_details.iter().any(|known| known.version == version)
    }

    /// The version that a client gets unless it names one: the published one, or without one the version that was added last.
    fn latest(&self) -> Option<&str> {
        let published = self.latest_published_version.as_deref().filter(|version| self.has_version(version));
        published.or(self.version_details.last().map(|last| last.version.as_str()))
    }

    fn mark_latest(&mut self) {
        let latest = self.latest().map(str::to_owned);
        for known in &mut self.version_details {
            known.is_latest = Some(latest.as_ref() == Some(&known.version));
        }
    }
}

impl Registries<'_> {
    /// A page of the servers that the user may read.
    ///
    /// # Errors
    /// Without any permission in the namespace.
    pub async fn mcp_servers<R>(self, listing: Listing<'_>, row: impl Fn(Summary) -> R) -> Result<Page<R>> {
        self.list(listing, |mut summary: Summary| {
            summary.mark_latest();
            summary.server.version_detail =
                summary.version_details.iter().find(|it| it.is_latest == Some(true)).cloned();
            summary.server.version = summary.latest().map(str::to_owned);
            row(summary)
        })
        .await
    }

    /// The summary of the server with this id, or without one of that with this name. The permission is checked on the stored name.
    async fn find_server(self, id: &str, name: &str, action: Action) -> Result<Option<Summary>> {
        let id = if id.is_empty() {
            self.permit(name, action)?;
            let Some(key) = self.named::<Summary>(name).await? else { return Ok(None) };
            id_in(&key)
        } else {
            self.user.map_or(Ok(()), |user| user.check_some(ResourceKind::Ai, Some(self.tenant), action))?;
            id.to_owned()
        };
        let summary: Option<Summary> = match action {
            Action::Read => self.read(&summary_id(&id)).await?,
            Action::Write => self.read_latest(&summary_id(&id)).await?,
        };
        let Some(mut summary) = summary else { return Ok(None) };
        self.permit(&summary.server.name, action)?;
        summary.server.id = id;
        Ok(Some(summary))
    }

    fn unknown_server(self, id: &str, name: &str) -> AiError {
        let named = if id.is_empty() { name } else { id };
        NO_SERVER.because(format!("MCP server `{named}` not found in namespaceId: `{}`", self.namespace()))
    }

    /// A version of a server. Without a version, the latest one.
    async fn stored_server(self, summary: &Summary, version: &str) -> Result<(String, StoredServer)> {
        let id = &summary.server.id;
        let version = if version.is_empty() { summary.latest().unwrap_or_default() } else { version };
        let stored = self.read_listed(&server_id(id, version), summary.has_version(version)).await?;
        Ok((version.to_owned(), stored.ok_or_else(|| unknown_version(id, version))?))
    }

    /// A version of the server with this id, or without one of that with this name.
    ///
    /// # Errors
    /// If either is unknown, and without the permission.
    pub async fn mcp_server(self, id: &str, name: &str, version: &str) -> Result<Detail> {
        self.naming.check_parameter(Parameter::McpName, name)?;
        let mut summary =
            self.find_server(id, name, Action::Read).await?.ok_or_else(|| self.unknown_server(id, name))?;
        let (version, StoredServer { mut server, tools_description_ref, resource_description_ref, pending, .. }) =
            self.stored_server(&summary, version).await?;
        summary.mark_latest();
        server.version_detail.get_or_insert_default().is_latest = Some(summary.latest() == Some(&version));
        server.version = Some(version);
        server.drop_added_fields();
        let tool_spec = match tools_description_ref {
            Some(data_id) => self.read_listed(&data_id, true).await?,
            None => None,
        };
        let resource_spec = match resource_description_ref {
            Some(data_id) => self.read_listed(&data_id, true).await?,
            None => None,
        };
        let (backend_endpoints, frontend_endpoints) =
            (!server.is_local()).then(|| self.endpoints_of(&server, &pending)).transpose()?.unzip();
        let (all_versions, namespace_id) = (summary.version_details, self.namespace().to_owned());
        Ok(Detail {
            server,
            backend_endpoints,
            frontend_endpoints,
            tool_spec,
            resource_spec,
            all_versions,
            namespace_id,
        })
    }
}

fn unknown_version(id: &str, version: &str) -> AiError {
    NO_SERVER_VERSION.because(format!("mcp server `{id}` for version `{version}` not found"))
}
