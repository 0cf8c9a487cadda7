//! `GET /v1/core/ops/backup`: all persistent data (docs/backup.md). Official nodes have no such endpoint.
//!
//! It has every password. Where callers must log in, it is for administrators only, from whichever address they call.

use tandem_auth::resource::Action;
use tandem_common::telemetry::audit;
use tandem_http_server::response::Response;
use tandem_http_server::streams::Download;
use tandem_node::command_api::BACKUP;
use tandem_node::{Node, home};

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::request::Request;
use crate::services::NodeCall;

pub(crate) async fn backup(call: NodeCall<'_>) -> Outcome<Response> {
    Ok(download(call.services, call.request).await?)
}

pub(crate) async fn download(node: &Node, request: &Request) -> Result<Response, ApiError> {
    if request.user.as_ref().is_some_and(|user| !user.is_admin()) {
        return Err(tandem_auth::not_allowed(BACKUP, Action::Read).into());
    }
    let unavailable = |why: String| ApiError { status: 503, causes: vec![why] };
    let turn = node.large_transfer()?;
    let source = node.replication.backup(node).await.map_err(|error| unavailable(format!("{error:#}")))?;
    let source = source.of_cluster(home::cluster_id(&node.settings.home), Some(node.compat().version().to_string()));
    tracing::info!(to = %request.peer, user = request.user.as_ref().map(|it| &it.name), "a backup is sent");
    audit::done("backup", node.settings.address());
    let download = Download::of(None, move |out| {
        let _turn = turn;
        source.write(out)
    });
    Ok(Response {
        status: 200,
        content_type: Some("application/jsonl".into()),
        headers: vec![("Cache-Control", "no-store".to_owned())],
        download: Some(Box::new(download)),
        is_fixed: true,
        ..Response::default()
    })
}
