//! Creates, changes and deletes MCP servers. A write that has failed is whole or absent, and is completed by repeating it.

use serde::Deserialize;
use tandem_auth::resource::Action;
use tandem_common::compat::{Behaviour, Parameter};
use tandem_config::releases::md5;
use tandem_config::store::search::Search;
use tandem_config::store::write::Source;

use super::model::{
    Capability, EndpointSpec, Resources, Server, StoredServer, Summary, TAGGED_CHARS_MAX, Tools, Version, name_tag,
};
use super::{resources_id, server_id, summary_id, tools_id, unknown_version};
use crate::change::Change;
use crate::documents::Document as _;
use crate::error::{AiError, CONFLICT, INVALID, MISSING, Result, VERSION_EXISTS};
use crate::{Registries, check_room, date_of, endpoint_service};

/// A version of a server, as its publisher sends it.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Release {
    /// Its specification.
    #[serde(rename = "serverSpecification", default)]
    pub server: Server,
    /// Its tools.
    #[serde(rename = "toolSpecification")]
    pub tools: Option<Tools>,
    /// Whether a version loses its tools if this release has none. Otherwise it keeps them.
    #[serde(skip)]
    pub clears_tools: bool,
    /// Its resources. Without them, a version keeps those that it has.
    #[serde(rename = "resourceSpecification")]
    pub resources: Option<Resources>,
    /// Where it runs. A remote server without this gets a service at which its clients register.
    #[serde(rename = "endpointSpecification")]
    pub endpoint: Option<EndpointSpec>,
    /// What becomes of the endpoints that the version has.
    #[serde(skip)]
    pub former_endpoints: FormerEndpoints,
}

/// What a release does to the endpoints of the version that it replaces.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FormerEndpoints {
    /// A fixed address is added to them. Without an endpoint specification, the version keeps its service.
    #[default]
    Kept,
    /// A fixed address replaces the other fixed addresses. Without an endpoint specification, the version gets its own service.
    Replaced,
}

/// What a write of a version expects of its server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intent {
    Create,
    Update,
    /// Either, but the version must be new.
    Release,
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
    /// The summary after the write of a version. The first one is always published.
    fn with(known: Option<Self>, version: &str, server: &Server, is_published: bool, date: &str) -> Self {
        let Some(mut summary) = known else {
            let mut first =
                Summary { version_details: server.version_detail.iter().cloned().collect(), ..Summary::default() };
            first.publish(version, server);
            return first;
        };
        if !summary.has_version(version) {
            summary.version_details.push(Version { version: version.to_owned(), ..Version::default() });
        }
        if is_published {
            summary.publish(version, server);
            summary.mark_latest();
            let published = summary.version_details.iter_mut().filter(|known| known.version == version);
            published.for_each(|known| known.release_date = Some(date.to_owned()));
        }
        summary
    }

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

/// Publishes the version that was added last, after the latest one was deleted. The server keeps its name.
async fn publish_successor(change: &mut Change<'_>, summary: &mut Summary) {
    let Some(version) = summary.latest().map(str::to_owned) else { return };
    let Server { id, name, .. } = summary.server.clone();
    // A damaged document must not prevent the deletion of another version.
    let stored = change.read::<StoredServer>(&server_id(&id, &version)).await.ok().flatten();
    summary.publish(&version, &Server { id, name, ..stored.map(|stored| stored.server).unwrap_or_default() });
    summary.mark_latest();
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && text.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit())
}

fn name_taken(name: &str) -> AiError {
    CONFLICT.because(format!("mcp server `{name}` has existed, please update it rather than create."))
}

fn version_exists(name: &str, version: &str) -> AiError {
    VERSION_EXISTS.because(format!("Mcp Server {name} and target version {version} already exist, do not do release"))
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

    /// As `find_to_change`, and the summary is that which the change is based on.
    async fn summary_in(self, change: &mut Change<'_>, id: &str, name: &str) -> Result<Option<Summary>> {
        let Some(Summary { server: Server { id, .. }, .. }) = self.find_to_change(id, name).await? else {
            return Ok(None);
        };
        let Some(mut summary) = change.read::<Summary>(&summary_id(&id)).await? else { return Ok(None) };
        self.permit(&summary.server.name, Action::Write)?;
        summary.server.id = id;
        Ok(Some(summary))
    }

    /// The id for a new server. Unless its publisher has chosen one, it follows from the name. `None` if another change has just
    /// created this server.
    async fn new_id(self, change: &mut Change<'_>, Server { id, name, .. }: &Server) -> Result<Option<String>> {
        if name.trim().is_empty() {
            return Err(MISSING.because("Required parameter 'serverSpecification.name' type String is not present"));
        }
        self.permit(name, Action::Write)?;
        if !id.is_empty() && !is_uuid(id) {
            return Err(INVALID
                .because("parameter `serverSpecification.id` is not match uuid pattern,  must obey uuid pattern"));
        }
        let id_taken = || INVALID.because("parameter `serverSpecification.id` conflict with exist mcp server id");
        // Official members have one index of ids for all namespaces.
        if !id.is_empty() && self.exists_elsewhere::<Summary>(&summary_id(id)).await {
            return Err(id_taken());
        }
        let mut hash = md5(format!("{}/{name}", self.tenant).as_bytes());
        loop {
            let derived = [&hash[..8], &hash[8..12], &hash[12..16], &hash[16..20], &hash[20..]].join("-");
            let candidate = if id.is_empty() { derived } else { id.clone() };
            match change.read::<Summary>(&summary_id(&candidate)).await? {
                None => return Ok(Some(candidate)),
                Some(summary) if summary.server.name == *name => return Ok(None),
                Some(_) if !id.is_empty() => return Err(id_taken()),
                // A renamed server keeps its id.
                Some(_) => hash = md5(hash.as_bytes()),
            }
        }
    }

    /// Adds the documents of a version to a change, and returns its specification.
    async fn plan_version(self, change: &mut Change<'_>, release: Release, version: &str) -> Result<Server> {
        let Release { mut server, tools, clears_tools, resources, endpoint, former_endpoints } = release;
        server.drop_added_fields();
        if server.name.chars().count() > TAGGED_CHARS_MAX && !self.configs.compat.has(Behaviour::LongMcpNames) {
            let why =
                format!("the name of a server has at most {TAGGED_CHARS_MAX} characters before tandem.compat=3.2");
            return Err(INVALID.because(why));
        }
        endpoint_service(&server.name, version)?;
        let (name, data_id, tools_id) =
            (server.name.clone(), server_id(&server.id, version), tools_id(&server.id, version));
        // A damaged document is replaced.
        let former = change.read::<StoredServer>(&data_id).await.ok().flatten();
        let kept_tools = former.as_ref().and_then(|it| it.tools_description_ref.clone()).filter(|_| !clears_tools);
        let tools_description_ref = tools.as_ref().map(|_| tools_id.clone()).or(kept_tools);
        let resources_id = resources_id(&server.id, version);
        let kept_resources = former.as_ref().and_then(|it| it.resource_description_ref.clone());
        let resource_description_ref = resources.as_ref().map(|_| resources_id.clone()).or(kept_resources);
        let parts = [(&tools_description_ref, Capability::Tool), (&resource_description_ref, Capability::Resource)];
        let capabilities = Some(parts.iter().filter(|(data_id, _)| data_id.is_some()).map(|(_, it)| *it).collect());
        let server = Server { capabilities, ..server };
        let mut stored = StoredServer {
            server,
            tools_description_ref,
            resource_description_ref,
            owns_unusual_service: false,
            pending: Vec::new(),
        };
        if !stored.server.is_local() {
            self.plan_endpoints(&mut stored, version, endpoint.as_ref(), former.as_ref(), former_endpoints).await?;
        }
        match tools {
            Some(tools) => change.put(&tools_id, &name, &tools).await?,
            None if clears_tools => change.remove::<Tools>(&tools_id).await?,
            None => {}
        }
        if let Some(resources) = resources {
            change.put(&resources_id, &name, &resources).await?;
        }
        change.put(&data_id, &name, &stored).await?;
        Ok(stored.server)
    }

    /// Writes a version, and returns the id of its server.
    async fn store_version(
        self,
        intent: Intent,
        mut asked: Release,
        is_published: bool,
        source: &Source,
    ) -> Result<String> {
        let (version, mut change) = (asked.server.settle_version()?, Change::new(self, source));
        loop {
            let mut release = asked.clone();
            let server = &mut release.server;
            let known = match intent {
                Intent::Create => self.summary_in(&mut change, "", &server.name).await?,
                Intent::Update => self.summary_in(&mut change, &server.id, &server.name).await?,
                // The replicas of an application may each choose an id.
                Intent::Release => match self.summary_in(&mut change, &server.id, &server.name).await? {
                    None => self.summary_in(&mut change, "", &server.name).await?,
                    known => known,
                },
            };
            match (intent, &known) {
                (Intent::Update, None) => return Err(self.unknown_server(&server.id, &server.name)),
                (_, None) => {
                    let Some(id) = self.new_id(&mut change, server).await? else {
                        change.begin_again().await?;
                        continue;
                    };
                    server.id = id;
                    server.version_detail.get_or_insert_default().release_date = Some(date_of(source));
                }
                (_, Some(known)) => {
                    let Server { id, name, .. } = &known.server;
                    let is_listed = known.has_version(&version);
                    let is_whole =
                        is_listed && !matches!(change.read::<StoredServer>(&server_id(id, &version)).await, Ok(None));
                    if intent != Intent::Update && is_whole {
                        if !change.confirm().await? {
                            continue;
                        }
                        // This may repeat a request that has failed after its transaction.
                        self.register_pending(id, &version, source).await?;
                    }
                    match intent {
                        Intent::Create if is_whole || !is_listed => return Err(name_taken(name)),
                        Intent::Release if is_whole => return Err(version_exists(name, &version)),
                        _ => self.continue_server(server, known, &version).await?,
                    }
                }
            }
            let server = self.plan_version(&mut change, release, &version).await?;
            let former_name = known.as_ref().map(|known| known.server.name.clone());
            let summary = Summary::with(known, &version, &server, is_published, &date_of(source));
            let name = &summary.server.name;
            change.put(&summary_id(&server.id), name, &summary).await?;
            if former_name.as_ref() != Some(name) {
                change.claim(name_tag(name));
            }
            if change.commit().await? {
                self.register_pending(&server.id, &version, source).await?;
                if asked.former_endpoints == FormerEndpoints::Replaced {
                    self.remove_other_addresses(&server, asked.endpoint.as_ref()).await?;
                }
                return Ok(server.id);
            }
        }
    }

    /// Makes a specification one of a known server.
    async fn continue_server(self, server: &mut Server, known: &Summary, version: &str) -> Result<()> {
        server.id.clone_from(&known.server.id);
        if server.name.trim().is_empty() {
            server.name.clone_from(&known.server.name);
        } else if server.name != known.server.name && self.find_to_change("", &server.name).await?.is_some() {
            return Err(name_taken(&server.name));
        }
        if known.has_version(version) { Ok(()) } else { check_room(known.version_details.len()) }
    }

    /// Creates a server with its first version, and returns its id.
    ///
    /// # Errors
    /// If its name or id is in use, the release is invalid, and without the permission.
    pub async fn create_mcp_server(self, release: Release, source: &Source) -> Result<String> {
        self.store_version(Intent::Create, release, true, source).await
    }

    /// Adds a version to the server with the release's id or name, or replaces one. A published version may rename the server.
    ///
    /// # Errors
    /// If the server is unknown, the release is invalid, and without the permission for both names.
    pub async fn update_mcp_server(self, release: Release, is_published: bool, source: &Source) -> Result<()> {
        self.store_version(Intent::Update, release, is_published, source).await.map(drop)
    }

    /// Creates the server or its version, as clients do at their start, and returns its id. Before Nacos 3.3, publishers need not
    /// say `is_latest` for clients to get the new version, so it becomes the latest unless they say otherwise.
    ///
    /// # Errors
    /// If the version exists, and as the two other writes.
    pub async fn release_mcp_server(self, release: Release, source: &Source) -> Result<String> {
        self.naming.check_parameter(Parameter::McpName, &release.server.name)?;
        let Some(Version { is_latest, .. }) =
            release.server.version_detail.clone().filter(|it| !it.version.trim().is_empty())
        else {
            return Err(MISSING.because("Required parameter `serverSpecification.versionDetail.version` not present"));
        };
        let is_published = is_latest.unwrap_or(!self.configs.compat.has(Behaviour::ExplicitLatestMcpVersion));
        self.store_version(Intent::Release, release, is_published, source).await
    }

    /// Deletes a version of a server, or all if `version` is empty. The server ends with its last version. If the latest
    /// version is deleted, the one that was added last takes its place.
    ///
    /// # Errors
    /// If either is unknown, if `id` and `name` are those of different servers, and without the permission.
    pub async fn delete_mcp_server(self, id: &str, name: &str, version: &str, source: &Source) -> Result<()> {
        self.naming.check_parameter(Parameter::McpName, name)?;
        let mut change = Change::new(self, source);
        loop {
            let mut summary =
                self.summary_in(&mut change, id, name).await?.ok_or_else(|| self.unknown_server(id, name))?;
            if !name.is_empty() && summary.server.name != name {
                return Err(INVALID.because(format!("the MCP server with the id `{id}` is not named `{name}`")));
            }
            let (id, mut backends) = (summary.server.id.clone(), Vec::new());
            if !version.is_empty() && !summary.has_version(version) {
                return Err(unknown_version(&id, version));
            }
            let deleted: Vec<_> =
                summary.version_details.extract_if(.., |it| version.is_empty() || it.version == version).collect();
            for Version { version, .. } in &deleted {
                let stored = change.read::<StoredServer>(&server_id(&id, version)).await.ok().flatten();
                backends.extend(stored.and_then(|stored| self.backends_of(&stored, version)));
                change.remove::<Tools>(&tools_id(&id, version)).await?;
                change.remove::<Resources>(&resources_id(&id, version)).await?;
                change.remove::<StoredServer>(&server_id(&id, version)).await?;
            }
            if summary.latest_published_version.take_if(|latest| latest == version).is_some() {
                publish_successor(&mut change, &mut summary).await;
            }
            match summary.version_details.is_empty() {
                true => change.remove::<Summary>(&summary_id(&id)).await?,
                false => change.put(&summary_id(&id), &summary.server.name, &summary).await?,
            }
            if change.commit().await? {
                return self.remove_backends(&backends).await;
            }
        }
    }
}
