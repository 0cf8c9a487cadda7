//! The pages. GET shows one, and a POST to the same URL runs the action in its parameter `do`. Every function checks the
//! permission that the API asks for the same data.
//!
//! # Layout
//! - `configs`: the list; `selection`: its ticked rows; `config`: one of them and its listeners; `history`: its former
//!   versions
//! - `editor` and its `draft`; `transfer`: import, export, clone; `rules`: what all of them may write
//! - `lookups`: deleted configurations, those of one listener, and comparisons
//! - `gray`: the part of these pages for releases by tags and labels
//! - `services`: services and their subscribers; `settings`: those of a service; `instances`: its instances; `instance`: the
//!   metadata and removal of one
//! - `mcp`, `agents`: the two registries; `mcp_form`, `agent_form`: their editors; `ai`, `ai_form`: what they share;
//!   `mcp_endpoint`: the fields for the endpoints of a server
//! - `library`: prompts, skills and agent specifications
//! - `namespaces`; `access`: users, roles and permissions; `permission_pattern`: what a permission can match;
//!   `session`: login and passwords
//! - `cluster`: members, replication, clients and backups
//! - `question`: the page before a destructive action

mod access;
mod agent_form;
mod agents;
mod ai;
mod ai_form;
mod cluster;
mod config;
mod configs;
mod draft;
mod editor;
mod gray;
mod history;
mod instance;
mod instances;
mod library;
mod lookups;
mod mcp;
mod mcp_endpoint;
mod mcp_form;
pub(crate) mod namespaces;
mod permission_pattern;
mod question;
mod rules;
mod selection;
mod services;
pub(crate) mod session;
mod settings;
mod transfer;

use minijinja::Value;

use crate::assets;
use crate::failure::Failure;
use crate::visit::Visit;

/// The start page, and the beginning of every path of the console.
pub const HOME: &str = "/console/";
const EDITOR: &str = "/console/edit";
const MCP_EDITOR: &str = "/console/mcp-edit";
const AGENT_EDITOR: &str = "/console/agent-edit";
const IMPORT: &str = "/console/import";
pub(crate) const LOGIN: &str = "/console/login";

const PAGES: [&str; 33] = [
    HOME,
    LOGIN,
    "/console/password",
    "/console/configs",
    "/console/config",
    EDITOR,
    "/console/history",
    "/console/listeners",
    "/console/compare",
    "/console/deleted",
    "/console/listening",
    IMPORT,
    "/console/clone",
    "/console/services",
    "/console/service",
    "/console/settings",
    "/console/instance",
    "/console/subscribers",
    "/console/mcp-servers",
    "/console/mcp-server",
    MCP_EDITOR,
    "/console/agents",
    "/console/agent",
    AGENT_EDITOR,
    "/console/library",
    "/console/library-entry",
    "/console/namespaces",
    "/console/users",
    "/console/roles",
    "/console/permissions",
    "/console/cluster",
    "/console/clients",
    "/console/alarms",
];

/// Every method and path of the console. Each page takes a POST, because the login form is sent to the wanted page.
pub fn routes() -> impl Iterator<Item = (&'static str, &'static str)> {
    let pages = PAGES.into_iter().flat_map(|path| [("GET", path), ("POST", path)]);
    pages.chain(assets::ALL.map(|asset| ("GET", asset.0)))
}

/// Whether the forms at this path hold a whole configuration or an archive.
pub fn takes_contents(path: &str) -> bool {
    [EDITOR, MCP_EDITOR, AGENT_EDITOR, IMPORT].contains(&path)
}

#[derive(Clone)]
pub(crate) enum Reply {
    /// A template and its values.
    Page(&'static str, Value),
    /// The same, for a page that tells what an action has done.
    Report(&'static str, Value),
    /// A redirect to this URL below [`HOME`].
    Go(String),
    /// The host responds.
    Download,
}

pub(crate) type Outcome = Result<Reply, Failure>;

pub(crate) async fn show(visit: &Visit<'_>) -> Outcome {
    match visit.request.path.trim_start_matches(HOME) {
        "" => configs::home(visit).await,
        "password" => session::password_form(visit).await,
        "configs" => configs::list(visit).await,
        "config" => config::show(visit).await,
        "edit" if visit.request.is_post => Ok(editor::show(visit).await.unwrap_or_else(|_| editor::keep_input(visit))),
        "edit" => editor::show(visit).await,
        "history" => history::show(visit).await,
        "listeners" => config::listeners(visit).await,
        "compare" => lookups::compare(visit).await,
        "deleted" => lookups::deleted(visit).await,
        "listening" => lookups::listening(visit).await,
        "import" | "clone" => transfer::form(visit),
        "services" => services::list(visit),
        "service" => instances::list(visit),
        "settings" => settings::show(visit),
        "instance" => instance::show(visit),
        "subscribers" => services::subscribers(visit).await,
        "mcp-servers" => mcp::list(visit).await,
        "mcp-server" => mcp::show(visit).await,
        "mcp-edit" => mcp_form::show(visit).await,
        "agents" => agents::list(visit).await,
        "agent" => agents::show(visit).await,
        "agent-edit" => agent_form::show(visit).await,
        "library" => library::list(visit).await,
        "library-entry" => library::show(visit).await,
        "namespaces" => namespaces::list(visit).await,
        "users" => access::users(visit).await,
        "roles" => access::roles(visit).await,
        "permissions" => access::permissions(visit).await,
        "cluster" => cluster::show(visit),
        "clients" => cluster::clients(visit),
        "alarms" => cluster::alarms(visit),
        _ => Ok(Reply::Go(String::new())),
    }
}

pub(crate) async fn act(visit: &Visit<'_>) -> Outcome {
    match (visit.request.path.trim_start_matches(HOME), visit.raw("do")) {
        ("password", "change") => session::change_password(visit).await,
        // The first page is the list of configurations too.
        ("configs" | "", "delete") => configs::delete(visit).await,
        ("configs" | "", "export") => transfer::export(visit).await,
        ("config", "delete") => config::delete(visit).await,
        ("config", "stop-beta") => gray::stop_beta(visit).await,
        ("config", "stop-gray") => gray::stop(visit).await,
        ("edit", "review") => editor::show(visit).await,
        ("edit", "publish") => editor::publish(visit).await,
        ("import", "import") => transfer::import(visit).await,
        ("clone", "choose") => Ok(Reply::Go(visit.view())),
        ("clone", "clone") => transfer::clone(visit).await,
        ("service", action) => instances::change(visit, action).await,
        ("settings", "create") => settings::create(visit).await,
        ("settings", "save") => settings::save(visit).await,
        ("settings", "check") => settings::save_check(visit).await,
        ("settings", "delete") => settings::delete(visit).await,
        ("instance", "save") => instance::save(visit).await,
        ("instance", "remove") => instance::remove(visit).await,
        ("instance", "hand-back") => instance::hand_back(visit).await,
        ("mcp-edit", "store") => mcp_form::store(visit).await,
        ("mcp-server", "make-latest") => mcp::make_latest(visit).await,
        ("mcp-server", "switch-tool") => mcp::switch_tool(visit).await,
        ("mcp-server", "delete-version" | "delete-entry") => mcp::delete(visit).await,
        ("agent-edit", "store") => agent_form::store(visit).await,
        ("agent", "make-latest") => agents::make_latest(visit).await,
        ("agent", "delete-version" | "delete-entry") => agents::delete(visit).await,
        ("namespaces", action) => namespaces::change(visit, action).await,
        ("users" | "roles" | "permissions", action) => access::change(visit, action).await,
        ("cluster", "backup") => cluster::backup(visit).await,
        _ => Err(Failure::unknown_action()),
    }
}

/// Returns to the view of the request, with the notice that the action is done.
fn done(visit: &Visit<'_>, notice: &str) -> Outcome {
    Ok(Reply::Go(format!("{}done={notice}", visit.url_without(&["edit", "create"]))))
}

/// Whether a name contains the search text, which is in lower case. A star stands for any text.
fn is_found(name: &str, search: &str) -> bool {
    if search.is_empty() {
        return true;
    }
    let name = name.to_lowercase();
    search.split('*').try_fold(name.as_str(), |rest, part| Some(rest.split_once(part)?.1)).is_some()
}
