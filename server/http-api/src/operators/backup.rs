//! `GET /v1/core/ops/backup`: all persistent data (docs/backup.md). Official nodes have no such endpoint.
//!
//! It has every password. Where callers must log in, it is for administrators only, from whichever address they call.

use std::sync::Arc;

use tandem_auth::resource::{self, Action};
use tandem_common::telemetry::audit;
use tandem_http_server::response::Response;
use tandem_http_server::streams::Download;
use tandem_node::command_api::BACKUP;
use tandem_node::{Node, home};

use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Answer, Caller, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![Route::local("GET", BACKUP, backup).meant_for(Caller::Operator).writes(Resource::Named(resource::ADMIN))]
}

pub(crate) fn backup<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        if request.user.as_ref().is_some_and(|user| !user.is_admin()) {
            return Err(tandem_auth::not_allowed(BACKUP, Action::Read).into());
        }
        let unavailable = |why: String| ApiError { status: 503, causes: vec![why] };
        let turn = node.large_transfer()?;
        let source = node.replication.backup(node).await.map_err(|error| unavailable(format!("{error:#}")))?;
        let source =
            source.of_cluster(home::cluster_id(&node.settings.home), Some(node.compat().version().to_string()));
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
    })
}
