//! The health of the node, for probes and load balancers (compat/spec/membership.md §5).

use tandem_http_server::response::Response;

use crate::failure::{Outcome, SERVER_ERROR};
use crate::render::{Dialect, Done, Render};
use crate::services::NodeCall;

/// The result of a probe.
pub(crate) enum Health {
    Well,
    /// A background task has failed.
    Failed,
    DatabaseAway,
    NotServing,
}

impl Render for Health {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let (in_v1, in_envelope) = match self {
            Health::Well if dialect.api.is_v1() => return Ok(Response::text("OK")),
            Health::Well => return Done.render(dialect),
            Health::Failed => ("Naming is not in readiness", "the node has failed"),
            Health::DatabaseAway => ("Config is not in readiness", "config not in readiness"),
            Health::NotServing => ("Naming is not in readiness", "naming not in readiness"),
        };
        if dialect.api.is_v1() {
            return Ok(Response { status: 500, ..Response::text(in_v1) });
        }
        Err(SERVER_ERROR.with_status(500, in_envelope))
    }
}

/// Whether the process is alive. A node without a majority is, because a restart would not help.
pub(crate) async fn liveness(call: NodeCall<'_>) -> Outcome<Health> {
    Ok(if call.services.tasks.has_failed() { Health::Failed } else { Health::Well })
}

/// Whether clients are served now, and the database responds. All members share the database, so the probe of a load balancer
/// adds `exclude=database`.
pub(crate) async fn readiness(call: NodeCall<'_>) -> Outcome<Health> {
    let node = call.services;
    if node.lacks_database() && call.params().get("exclude") != Some("database") {
        return Ok(Health::DatabaseAway);
    }
    Ok(if node.is_ready() { Health::Well } else { Health::NotServing })
}

/// The health of the configuration service, in words (compat/spec/config-auth-console.md §2.11).
pub(crate) async fn config_health(call: NodeCall<'_>) -> Outcome<Response> {
    let node = call.services;
    let mut down = String::new();
    if let Some(why) = node.database()?.trouble() {
        let server = why.split(": ").next().unwrap_or_default();
        down += &format!("master db ({server}) down. ");
    }
    if node.is_behind() {
        down += "this node cannot apply changes. ";
    }
    if node.lacks_leader() {
        down += "this node has no Raft leader. ";
    }
    if !node.members.is_named() {
        down += &format!("server ip {} is not in the serverList of address server. ", node.settings.ip);
    }
    Ok(Response::text(if down.is_empty() { "UP".to_owned() } else { format!("DOWN:{down}") }))
}

/// The greeting of the naming service.
pub(crate) async fn naming_health(call: NodeCall<'_>) -> Outcome<Response> {
    Ok(Response::json_text(format!(
        "{{\"msg\":\"Hello! I am Nacos-Naming and healthy! total services: raft {}, local port:{}\"}}",
        call.services.naming.read().count(),
        call.services.settings.port
    )))
}
