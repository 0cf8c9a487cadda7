//! `/v3/console`, the API of the official console from 3.0 on (compat/spec/http-v2-v3.md §9). Most of its endpoints are those of
//! `/v3/admin` under another path, with the same permissions.

use std::io;
use std::time::Duration;

use tandem_common::telemetry::logs::Seldom;
use tandem_database::page::Page;
use tandem_node::Node;
use tandem_settings::auth::OperatorSide;
use tandem_settings::exceptions::Allowance;
use tandem_text::Text;

use super::call::Call;
use super::envelope::{Failure, NOT_FOUND, Outcome, SERVER_ERROR, bare, enveloped, ok};
use super::{config, config_list, instance_list, namespace, state};
use crate::api::config_transfer;
use crate::routes::Route;

/// The path at which archives arrive.
pub(crate) const IMPORT: &str = "/v3/console/cs/config/import";

/// Maximum size of a file with a text for the console, bytes.
const NOTICE_BYTES_MAX: usize = 64 * 1024;

/// Methods, the path below `/v3/admin`, and the path of the same handler.
const TWINS: [(&[&str], &str, &str); 24] = [
    (&["POST", "DELETE"], "/cs/config", "/v3/console/cs/config"),
    (&["DELETE"], "/cs/config/beta", "/v3/console/cs/config/beta"),
    (&["DELETE"], "/cs/config/batch", "/v3/console/cs/config/batchDelete"),
    (&["GET"], "/cs/config/export", "/v3/console/cs/config/export2"),
    (&["POST"], "/cs/config/import", IMPORT),
    (&["GET"], "/cs/config/listener", "/v3/console/cs/config/listener"),
    (&["GET"], "/cs/listener", "/v3/console/cs/config/listener/ip"),
    (&["GET"], "/cs/history", "/v3/console/cs/history"),
    (&["GET"], "/cs/history/list", "/v3/console/cs/history/list"),
    (&["GET"], "/cs/history/previous", "/v3/console/cs/history/previous"),
    (&["GET"], "/cs/history/configs", "/v3/console/cs/history/configs"),
    (&["PUT"], "/ns/instance", "/v3/console/ns/instance"),
    (&["GET", "POST", "PUT", "DELETE"], "/ns/service", "/v3/console/ns/service"),
    (&["GET"], "/ns/service/list", "/v3/console/ns/service/list"),
    (&["GET"], "/ns/service/selector/types", "/v3/console/ns/service/selector/types"),
    (&["GET"], "/ns/service/subscribers", "/v3/console/ns/service/subscribers"),
    (&["PUT"], "/ns/cluster", "/v3/console/ns/service/cluster"),
    (&["GET", "PUT", "DELETE"], "/core/namespace", "/v3/console/core/namespace"),
    (&["GET"], "/core/namespace/list", "/v3/console/core/namespace/list"),
    (&["GET", "POST", "PUT", "DELETE"], "/ai/mcp", "/v3/console/ai/mcp"),
    (&["GET"], "/ai/mcp/list", "/v3/console/ai/mcp/list"),
    (&["GET", "POST", "PUT", "DELETE"], "/ai/a2a", "/v3/console/ai/a2a"),
    (&["GET"], "/ai/a2a/list", "/v3/console/ai/a2a/list"),
    (&["GET"], "/ai/a2a/version/list", "/v3/console/ai/a2a/version/list"),
];

/// The endpoints, given those of `/v3/admin`.
pub(super) fn routes(admin: &[Route]) -> Vec<Route> {
    let twin = |method: &str, path: &str| {
        admin.iter().find(|route| route.method == method && route.path.strip_prefix("/v3/admin") == Some(path)).copied()
    };
    let same = TWINS.into_iter().flat_map(|(methods, of_admin, path)| {
        methods.iter().filter_map(move |method| Some(Route { path, ..twin(method, of_admin)? }))
    });
    // These take the permission and the filters of their twin, and have a handler of their own.
    let differing = [
        ("/cs/config", route!(V3 "GET" "/v3/console/cs/config" => detail)),
        ("/cs/config/beta", route!(V3 "GET" "/v3/console/cs/config/beta" => beta)),
        ("/cs/config/list", route!(V3 "GET" "/v3/console/cs/config/list" => list)),
        ("/cs/config/list", route!(V3 "GET" "/v3/console/cs/config/searchDetail" => search)),
        ("/cs/config/clone", route!(V3 "POST" "/v3/console/cs/config/clone" => clone)),
        ("/ns/instance/list", route!(V3 "GET" "/v3/console/ns/instance/list" => instances)),
        ("/core/cluster/node/list", route!(V3 "GET" "/v3/console/core/cluster/nodes" => members)),
        ("/core/namespace", route!(V3 "POST" "/v3/console/core/namespace" => namespace::create_by_custom_id)),
        ("/core/namespace/check", route!(V3 "GET" "/v3/console/core/namespace/exist" => namespace::exists)),
    ];
    let differing = differing.into_iter().filter_map(|(of_admin, Route { method, path, handler, .. })| {
        Some(Route { path, handler, ..twin(method, of_admin)? })
    });
    let open = [
        route!(V3 "GET" "/v3/console/server/state" => server_state),
        route!(V3 "GET" "/v3/console/server/announcement" => announcement),
        route!(V3 "GET" "/v3/console/server/guide" => guide),
    ];
    same.chain(differing).chain(open).collect()
}

fn null_if_missing(outcome: Outcome) -> Outcome {
    match outcome {
        Err(Failure::Enveloped(404, code, _)) if code.0 == NOT_FOUND.0 => ok(()),
        other => other,
    }
}

async fn detail(call: Call<'_>) -> Outcome {
    null_if_missing(config::detail(call).await)
}

async fn beta(call: Call<'_>) -> Outcome {
    // The editor needs the type, which only the formal version has.
    let formal = call.node.configs()?.cache.get(&call.config()?);
    null_if_missing(
        config::beta_of_type(call, formal.and_then(|item| item.file_type.as_deref().map(str::to_owned))).await,
    )
}

/// A star in a name makes it a pattern.
async fn list(call: Call<'_>) -> Outcome {
    config_list::page(call, ["dataId", "groupName"].iter().any(|name| call.text(name).contains('*'))).await
}

async fn search(call: Call<'_>) -> Outcome {
    config_list::page(call, call.given("search").is_none_or(|search| search == "blur")).await
}

async fn clone(call: Call<'_>) -> Outcome {
    let namespace = call.argument("targetNamespaceId", "String")?;
    config_list::transferred(config_transfer::clone_into(call.node, call.request, "namespaceId", namespace).await?)
}

async fn instances(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    let all = instance_list::of_known(call)?;
    ok(Page::of(instance_list::of_cluster(call, &all)?, page, size))
}

async fn members(call: Call<'_>) -> Outcome {
    state::members_at(call, call.text("keyword"))
}

async fn server_state(call: Call<'_>) -> Outcome {
    bare(&state_for_consoles(call.node).await)
}

/// The state of the node, with the fields by which an official console chooses its first page.
pub(super) async fn state_for_consoles(node: &Node) -> serde_json::Value {
    let needs_login = node.needs_login_at(Some(OperatorSide::Console));
    let may_keep_default = node.settings.allowances.contains(&Allowance::DefaultPassword);
    let lacks_password = match node.auth() {
        Ok(auth) if needs_login && !may_keep_default => auth.is_set_up().await.is_ok_and(|is_set_up| !is_set_up),
        _ => false,
    };
    let mut state = state::state_of(node);
    state["login_page_enabled"] = needs_login.to_string().into();
    state["auth_admin_request"] = lacks_password.to_string().into();
    state["console_ui_enabled"] = node.settings.has_console.to_string().into();
    state
}

/// The file with the announcement in the language of a request. `None` for a language that the console lacks.
pub(super) fn announcement_file(language: Option<&str>) -> Option<&'static str> {
    match language {
        None | Some("" | "zh-CN") => Some("announcement_zh-CN.conf"),
        Some("en-US") => Some("announcement_en-US.conf"),
        Some(_) => None,
    }
}

pub(super) const GUIDE_FILE: &str = "console-guide.conf";

/// The text in a file of the folder `conf`.
pub(super) fn notice(node: &Node, file: &str) -> Option<String> {
    static COMPLAINT: Seldom = Seldom::every(Duration::from_secs(60));
    let path = node.settings.home.join("conf").join(file);
    match tandem_common::tasks::wait(|| io::Result::Ok(Text::read(&path)?.into_string()?)) {
        Ok(text) => Some(tandem_common::limits::truncated(&text, NOTICE_BYTES_MAX).to_owned()),
        Err(error) => {
            if error.kind() != io::ErrorKind::NotFound && COMPLAINT.is_due() {
                tracing::warn!("{} cannot be read: {error}", path.display());
            }
            None
        }
    }
}

async fn announcement(call: Call<'_>) -> Outcome {
    match announcement_file(call.given("language")) {
        Some(file) => ok(notice(call.node, file)),
        None => enveloped(SERVER_ERROR.0, &format!("Unsupported language: {}", call.text("language")), ()),
    }
}

async fn guide(call: Call<'_>) -> Outcome {
    ok(notice(call.node, GUIDE_FILE))
}
