//! The endpoints of `/v1` that Nacos 1.4 lacks.

use tandem_http_server::response::Response;

use crate::later::{ADMIN, client_metrics, clients, cluster, console, log_level, service};
use crate::rest_result::success;
use crate::routes::{Family, Handler, Route};

const ANNOUNCEMENT: &str = "/v1/console/server/announcement";
const GUIDE: &str = "/v1/console/server/guide";
const SELECTOR_TYPES: &str = "/v1/ns/service/selector/types";
const CHECKERS: &str = "/v1/ns/health/checkers";
const OWNER_OF_CLIENT: [&str; 2] = ["/v1/ns/operator/distro/client", "/v1/ns/ops/distro/client"];

/// Whether a path is one of these, or of those that share a handler with `/v3`.
pub(crate) fn is_new(path: &str) -> bool {
    [ANNOUNCEMENT, GUIDE, SELECTOR_TYPES, CHECKERS, log_level::OF_V1].contains(&path)
        || OWNER_OF_CLIENT.contains(&path)
        || client_metrics::OF_V1.contains(&path)
}

pub(crate) fn routes() -> Vec<Route> {
    let announcement: Handler = |node, request| {
        let file = console::announcement_file(request.params.get("language"));
        Box::pin(async move { success(file.and_then(|file| console::notice(node, file))) })
    };
    let owner: Handler = |node, request| {
        Box::pin(async {
            let (ip, port) = (request.params.spring_required("ip")?, request.params.spring_required("port")?);
            Response::json(&clients::owner_of_client(node, ip, port))
        })
    };
    let of_console = vec![
        Route::local("GET", ANNOUNCEMENT, announcement),
        Route::local("GET", GUIDE, |node, _| Box::pin(async { success(console::notice(node, console::GUIDE_FILE)) })),
    ];
    let types = vec![
        Route::local("GET", SELECTOR_TYPES, |_, _| Box::pin(async { success(service::SELECTOR_TYPES) })),
        Route::local("GET", CHECKERS, |_, _| Box::pin(async { Response::json(&cluster::checker_types()) })),
    ];
    let owners = OWNER_OF_CLIENT.map(|path| Route::local("GET", path, owner).reads(ADMIN).reading_all()).to_vec();
    [of_console, Family::NamingV1.of([types, owners])].concat()
}
