//! `ConfigOpsController`, and the health of the database (compat/spec/config-auth-console.md §2.11). The official
//! endpoints that run SQL do not exist here.

use std::sync::Arc;

use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::guard::Resource;
use crate::request::Request;
use crate::rest_result::failed;
use crate::routes::{Answer, Caller, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/cs/health", health),
        Route::local("POST", "/v1/cs/ops/localCache", local_cache).meant_for(Caller::Operator),
        Route::local("PUT", "/v1/cs/ops/log", log),
        Route::local("GET", "/v1/cs/ops/derby", derby).reads(Resource::Everything),
    ]
}

fn health<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async {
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
    })
}

/// Reads every configuration again.
fn local_cache<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        node.configs()?.reload().await?;
        Ok(Response::text("200"))
    })
}

/// Official nodes have a log file for each part, whose level this sets. Here `tandem.log.level` does.
fn log<'a>(_node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        request.params.spring_required("logName")?;
        request.params.spring_required("logLevel")?;
        Ok(Response::text("200"))
    })
}

/// The answer of an official node with MySQL.
fn derby<'a>(_node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        request.params.spring_required("sql")?;
        failed(500, "The current storage mode is not Derby")
    })
}
