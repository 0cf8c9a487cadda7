//! The settings that members compare before they share data ([`tandem_nacos2::comparison::profile`]). The route needs no
//! login, because members with different authentication must be able to read it.

use std::sync::Arc;

use tandem_http_server::response::Response;
use tandem_nacos2::comparison::profile::{MARK, PATH, Profile, TOKEN};
use tandem_node::Node;

use crate::request::Request;
use crate::routes::{Answer, Route};

/// The endpoints.
pub(super) fn routes() -> Vec<Route> {
    vec![Route::local("GET", PATH, profile)]
}

fn profile<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let settings = node.present_settings();
        let database = node.database().ok().map(|database| &**database);
        let token = request.params.get(TOKEN);
        let mark = request.params.get(MARK);
        Response::json(&Profile::of_this_node(&settings, node.position(), database, token, mark).await)
    })
}
