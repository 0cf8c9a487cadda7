//! Creates, changes and deletes MCP servers. A write has several steps. All of them are validated first, and a write that was
//! interrupted is completed by repeating it.

use serde::Deserialize;
use tandem_auth::resource::Action;
use tandem_common::compat::Parameter;
use tandem_config::publish::Publication;
use tandem_config::releases::md5;
use tandem_config::store::search::Search;
use tandem_config::store::write::Source;

use super::endpoints::Backend;
use super::model::{Capability, EndpointSpec, Server, StoredServer, Summary, Tools, Version};
use super::{server_id, summary_id, tools_id, unknown_version};
use crate::documents::Document as _;
use crate::error::{AiError, CONFLICT, INVALID, MISSING, Result, VERSION_EXISTS};
use crate::{Registries, check_room, date_of};

/// A version of a server, as its publisher sends it.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Release {
    /// Its specification.
    #[serde(rename = "serverSpecification", default)]
    pub server: Server,
    /// Its tools.
    #[serde(rename = "toolSpecification")]
    pub tools: Option<Tools>,
    /// Where it runs. A remote server without this gets a service at which its clients register.
    #[serde(rename = "endpointSpecification")]
    pub endpoint: Option<EndpointSpec>,
}

/// The validated writes of a version.
struct Plan {
    server: Server,
    backend: Option<Backend>,
    publications: Vec<Publication>,
}

impl Server {
    /// Completes `versionDetail`, and returns the version.
    fn settle_version(&mut self) -> Result<String> {
        let given = self.version.clone().unwrap_or_default();
        match &self.version_detail.get_or_insert(Version { version: given, ..Version::default() }).version {
            blank if blank.trim().is_empty() => {
                Err(INVALID.because("Version must be specified in parameter `serverSpecification`"))
            }
            version => Ok(version.clone()),
        }
    }
}

impl Summary {
    /// Makes a version the one that lists show.
    fn publish(&mut self, version: &str, server: &Server) {
        let Server { id, name, protocol, front_protocol, description, repository, enabled, capabilities, .. } =
            server.clone();
        self.server = Server {
            id,
            name,
            protocol,
            front_protocol,
            description,
            repository,
            enabled,
            capabilities,
            ..Server::default()
        };
        self.latest_published_version = Some(version.to_owned());
    }
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && text.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit())
}

fn name_taken(name: &str) -> AiError {
    CONFLICT.because(format!("mcp server `{name}` has existed, please update it rather than create."))
}

impl Registries<'_> {
    /// As `find_server`. The database also knows the servers that other nodes have just created.
    async fn find_to_change(self, id: &str, name: &str) -> Result<Option<Summary>> {
        let found = self.find_server(id, name, Action::Write).await?;
        if found.is_some() || !id.is_empty() || name.is_empty() {
            return Ok(found);
        }
        let search = Search { tenant: self.tenant, group: Summary::GROUP, app_name: name, ..Search::default() };
        for stored in self.configs.store.summaries(search, None, 1, 1).await?.page_items {
            self.configs.look(&stored.key).await;
        }
        self.find_server(id, name, Action::Write).await
    }

    /// The id for a new server. It follows from the name, so that simultaneous creations meet at one summary.
    async fn new_id(self, name: &str) -> Result<String> {
        let mut hash = md5(format!("{}/{name}", self.tenant).as_bytes());
        loop {
            let id = [&hash[..8], &hash[8..12], &hash[12..16], &hash[16..20], &hash[20..]].join("-");
            match self.read_latest::<Summary>(&summary_id(&id)).await? {
                // A renamed server keeps its id.
                Some(summary) if summary.server.name != name => hash = md5(hash.as_bytes()),
                _ => return Ok(id),
            }
        }
    }

    fn plan(self, Release { mut server, tools, endpoint }: Release, version: &str) -> Result<Plan> {
        let backend = self.plan_endpoints(&mut server, version, endpoint)?;
        server.capabilities = Some(tools.iter().map(|_| Capability::Tool).collect());
        let (id, name, mut publications) = (&server.id, &server.name, Vec::new());
        let stored = StoredServer {
            server: server.clone(),
            tools_description_ref: tools.as_ref().map(|_| tools_id(id, version)),
        };
        publications.extend(tools.map(|tools| self.publication(&tools_id(id, version), name, &tools)).transpose()?);
        publications.push(self.publication(&server_id(id, version), name, &stored)?);
        // The tags of a summary limit the name.
        self.publication(&summary_id(id), name, &Summary::default())?;
        Ok(Plan { server, backend, publications })
    }

    async fn carry_out(self, plan: &Plan, source: &Source) -> Result<()> {
        if let Some(backend) = &plan.backend {
            self.register_backend(backend).await?;
        }
        for publication in &plan.publications {
            self.configs.publish(publication, source).await?;
        }
        Ok(())
    }

    /// Creates a server with its first version, and returns its id.
    ///
    /// # Errors
    /// If its name or id is in use, the release is invalid, and without the permission.
    pub async fn create_mcp_server(self, mut release: Release, source: &Source) -> Result<String> {
        let (name, server) = (release.server.name.clone(), &mut release.server);
        if name.trim().is_empty() {
            return Err(MISSING.because("Required parameter 'serverSpecification.name' type String is not present"));
        }
        if self.find_to_change("", &name).await?.is_some() {
            return Err(name_taken(&name));
        }
        let version = server.settle_version()?;
        server.version_detail.get_or_insert_default().release_date = Some(date_of(source));
        let id_taken = || INVALID.because("parameter `serverSpecification.id` conflict with exist mcp server id");
        if server.id.is_empty() {
            server.id = self.new_id(&name).await?;
        } else if !is_uuid(&server.id) {
            return Err(INVALID
                .because("parameter `serverSpecification.id` is not match uuid pattern,  must obey uuid pattern"));
        } else if self.exists_elsewhere::<Summary>(&summary_id(&server.id)).await {
            // Official members have one index of ids for all namespaces.
            return Err(id_taken());
        }
        let plan = self.plan(release, &version)?;
        // The summary comes first: it decides who has the id.
        self.change(&summary_id(&plan.server.id), source, |present: Option<Summary>| match present {
            Some(present) if present.server.name == name => Err(name_taken(&name)),
            Some(_) => Err(id_taken()),
            None => {
                let version_details = plan.server.version_detail.iter().cloned().collect();
                let mut summary = Summary { version_details, ..Summary::default() };
                summary.publish(&version, &plan.server);
                Ok((name.clone(), summary))
            }
        })
        .await?;
        self.carry_out(&plan, source).await?;
        Ok(plan.server.id)
    }

    /// Adds a version to the server with the release's id or name, or replaces one. A published version may rename the server.
    ///
    /// # Errors
    /// If the server is unknown, the release is invalid, and without the permission for both names.
    pub async fn update_mcp_server(self, mut release: Release, is_published: bool, source: &Source) -> Result<()> {
        let (server, date) = (&mut release.server, date_of(source));
        let version = server.settle_version()?;
        let known = self.find_to_change(&server.id, &server.name).await?;
        let known = known.ok_or_else(|| self.unknown_server(&server.id, &server.name))?;
        server.id.clone_from(&known.server.id);
        if server.name.trim().is_empty() {
            server.name.clone_from(&known.server.name);
        } else if server.name != known.server.name && self.find_to_change("", &server.name).await?.is_some() {
            return Err(name_taken(&server.name));
        }
        if !known.has_version(&version) {
            check_room(known.version_details.len())?;
        }
        // The summary comes last: readers must find each version that it lists.
        let plan = self.plan(release, &version)?;
        self.carry_out(&plan, source).await?;
        let Server { id, name, .. } = &plan.server;
        self.change(&summary_id(id), source, |present: Option<Summary>| {
            let mut summary = present.ok_or_else(|| self.unknown_server(id, name))?;
            if !summary.has_version(&version) {
                summary.version_details.push(Version { version: version.clone(), ..Version::default() });
            }
            if is_published {
                summary.publish(&version, &plan.server);
                summary.mark_latest();
                let published = summary.version_details.iter_mut().filter(|known| known.version == version);
                published.for_each(|known| known.release_date = Some(date.clone()));
            }
            Ok((summary.server.name.clone(), summary))
        })
        .await
    }

    /// Creates the server or its version, as clients do at their start, and returns its id.
    ///
    /// # Errors
    /// If the version exists, and as the two other writes.
    pub async fn release_mcp_server(self, release: Release, source: &Source) -> Result<String> {
        let Server { id, name, version_detail, .. } = release.server.clone();
        self.naming.check_parameter(Parameter::McpName, &name)?;
        let Some(Version { version, is_latest, .. }) = version_detail.filter(|it| !it.version.trim().is_empty()) else {
            return Err(MISSING.because("Required parameter `serverSpecification.versionDetail.version` not present"));
        };
        let known = match self.find_to_change(&id, &name).await? {
            Some(known) => known,
            None => match self.create_mcp_server(release.clone(), source).await {
                // Another replica was first, maybe with another version.
                Err(AiError::Refused(CONFLICT, _)) => {
                    self.find_to_change(&id, &name).await?.ok_or_else(|| name_taken(&name))?
                }
                created => return created,
            },
        };
        let stored = self.read_latest::<StoredServer>(&server_id(&known.server.id, &version)).await?;
        if stored.is_some() && known.has_version(&version) {
            let name = &known.server.name;
            return Err(VERSION_EXISTS
                .because(format!("Mcp Server {name} and target version {version} already exist, do not do release")));
        }
        self.update_mcp_server(release, is_latest == Some(true), source).await?;
        Ok(known.server.id)
    }

    /// Deletes a version of a server, or all if `version` is empty. The server ends with its last version.
    ///
    /// # Errors
    /// If either is unknown, and without the permission.
    pub async fn delete_mcp_server(self, id: &str, name: &str, version: &str, source: &Source) -> Result<()> {
        self.naming.check_parameter(Parameter::McpName, name)?;
        let known = self.find_to_change(id, name).await?.ok_or_else(|| self.unknown_server(id, name))?;
        let (Server { id, name, .. }, is_deleted) =
            (&known.server, |it: &Version| version.is_empty() || it.version == version);
        if !version.is_empty() && !known.has_version(version) {
            return Err(unknown_version(id, version));
        }
        for known in &known.version_details {
            if is_deleted(known) {
                self.remove_backends(name, &known.version).await?;
                self.remove::<StoredServer>(&server_id(id, &known.version), source).await?;
                self.remove::<Tools>(&tools_id(id, &known.version), source).await?;
            }
        }
        if known.version_details.iter().all(is_deleted) {
            return self.remove::<Summary>(&summary_id(id), source).await;
        }
        self.change(&summary_id(id), source, |present: Option<Summary>| {
            let mut summary = present.ok_or_else(|| self.unknown_server(id, name))?;
            summary.version_details.retain(|known| !is_deleted(known));
            summary.latest_published_version.take_if(|latest| latest == version);
            Ok((summary.server.name.clone(), summary))
        })
        .await
    }
}
