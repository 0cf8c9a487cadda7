//! The version and the main settings of the node, for consoles, clients and members (compat/spec/config-auth-console.md §6).

use serde_json::{Value, json};
use tandem_cluster::member::TANDEM;
use tandem_common::compat::Behaviour;
use tandem_common::limits::CONTENT_BYTES_MAX;
use tandem_http_server::response::Response;
use tandem_nacos2::finish;
use tandem_node::Node;
use tandem_persistent::disk::folder::Folder;
use tandem_settings::auth::OperatorSide;
use tandem_settings::exceptions::Allowance;
use tandem_settings::storage::StorageSettings;

use crate::failure::Outcome;
use crate::render::{Api, Bare, Data, Dialect, Render};
use crate::services::NodeCall;

/// The fields of the state. Nacos shows all of them as texts.
pub(crate) struct ServerState(Value);

impl Render for ServerState {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::V3 { Data(self.0).render(dialect) } else { Bare(self.0).render(dialect) }
    }
}

pub(crate) async fn state(call: NodeCall<'_>) -> Outcome<ServerState> {
    let node = call.services;
    if call.api == Api::Nacos14 {
        return Ok(ServerState(fields_of_1_4(node)));
    }
    let mut state = fields(node);
    if call.api != Api::V3 {
        add_fields_for_consoles(node, &mut state).await;
    }
    if call.api == Api::V1 {
        state["standalone_mode"] = mode(node).into();
    }
    Ok(ServerState(state))
}

fn mode(node: &Node) -> &'static str {
    if node.settings.standalone { "standalone" } else { "cluster" }
}

fn fields_of_1_4(node: &Node) -> Value {
    let version = node.compat().version().to_string();
    let mut state =
        json!({"version": version, "standalone_mode": mode(node), "function_mode": node.settings.function_mode});
    // A member that asks must not take this node for one of Nacos 2.x.
    if node.compat().has(Behaviour::LaterV1) {
        state[TANDEM] = env!("CARGO_PKG_VERSION").into();
    }
    state
}

fn fields(node: &Node) -> Value {
    let settings = &node.settings;
    let mut state = json!({
        "version": node.compat().version().to_string(),
        TANDEM: env!("CARGO_PKG_VERSION"),
        "startup_mode": mode(node),
        "function_mode": settings.function_mode,
        "server_port": settings.port.to_string(),
        "auth_enabled": node.needs_login().to_string(),
        "auth_system_type": if node.auth().is_ok_and(|auth| auth.has_directory()) { "ldap" } else { "nacos" },
        "datasource_platform": match &settings.storage {
            StorageSettings::Embedded => String::new(),
            server => server.kind().to_lowercase(),
        },
        "maxContent": CONTENT_BYTES_MAX.to_string(),
        "config_retention_days": (settings.history_retention.as_secs() / 86_400).to_string(),
    });
    if let Ok(Some(progress)) = finish::Progress::read(&settings.home) {
        state[finish::STAGE] = progress.stage().into();
        if let Some(cluster) = Folder::of_home(&settings.home).cluster() {
            state[finish::NEW_CLUSTER] = cluster.to_string().into();
        }
    }
    for (name, value) in node.replication.state_fields() {
        state[name] = value.into();
    }
    state
}

/// Adds the fields by which an official console chooses its first page.
async fn add_fields_for_consoles(node: &Node, state: &mut Value) {
    let needs_login = node.needs_login_at(Some(OperatorSide::Console));
    let may_keep_default = node.settings.allowances.contains(&Allowance::DefaultPassword);
    let lacks_password = match node.auth() {
        Ok(auth) if needs_login && !may_keep_default => auth.is_set_up().await.is_ok_and(|is_set_up| !is_set_up),
        _ => false,
    };
    state["login_page_enabled"] = needs_login.to_string().into();
    state["auth_admin_request"] = lacks_password.to_string().into();
    state["console_ui_enabled"] = node.settings.has_console.to_string().into();
}
