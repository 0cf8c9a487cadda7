//! Generates `docs/api.md` and the harness's list of routes from the table of routes, so that they always agree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use tandem_auth::resource::{ADMIN, Action};
use tandem_http_api::route::{Caller, Family, Guard, Resource, Route};
use tandem_http_api::routes;

/// If it is 1, the test writes the file instead of comparing it.
const ACCEPT: &str = "TANDEM_ACCEPT_API";

const START: &str = "\
# HTTP endpoints of `tandem-server`

This page lists every HTTP route, and who may call it. All paths are relative to the context path, which is `/nacos` by default.
Parameters and responses are the same as in Nacos, except for the listed [differences](../compat/DIFFERENCES.md).
[The APIs](use-the-apis.md) has examples.

- A permission is required only if [authentication](expose-a-node.md) is enabled. That page also explains who may set the first password.
- A node recognises *operators* and *members* by their address or by the identity header, even if authentication is disabled.
- *Since* is the first Nacos generation that has the path.
- The paths under `/v3/console` are served on [the console port](console.md#the-console-port-of-nacos-3).

The page is generated from the routes in `server/http-api/src/routes`. [CONTRIBUTING.md](../CONTRIBUTING.md#generated-files) has the command.
";

/// Titles of the sections, each with the beginnings of its paths. The last that fits counts.
const SECTIONS: [(&str, &[&str]); 7] = [
    ("Other paths", &["/"]),
    ("`/v1`: services and instances", &["/v1/ns"]),
    ("`/v1`: configurations", &["/v1/cs"]),
    ("`/v1`: users, namespaces and members", &["/v1/auth", "/v1/console", "/v1/core"]),
    ("`/v2`", &["/v2"]),
    ("`/v3`", &["/v3"]),
    ("Metrics and discovery", &["/actuator", "/prometheus"]),
];

fn since(path: &str) -> &'static str {
    match path {
        _ if path.contains("/tandem/") || path == "/v1/core/ops/backup" => "Tandem only",
        _ if path.starts_with("/v3") => "3.x",
        _ if ["/v2", "/prometheus", "/v1/cs/history/configs"].iter().any(|it| path.starts_with(it)) => "2.x",
        "/v1/auth/admin" | "/v1/auth/users/admin" | "/v1/core/ops/log" => "2.x",
        _ if path.starts_with("/v1/cs/metrics") => "2.x",
        _ if ["/announcement", "/guide", "/selector/types", "/checkers", "/distro/client"]
            .iter()
            .any(|it| path.ends_with(it)) =>
        {
            "2.x"
        }
        _ => "1.x",
    }
}

fn permission(path: &str, Guard { resource, action }: Guard) -> String {
    let what = match resource {
        _ if path.contains("/ai/") => "[the entry](mcp-and-agents.md#permissions)".to_owned(),
        _ if path.contains("/cs/metrics/") => format!("the configuration and `{ADMIN}`"),
        Resource::Service | Resource::LegacyService | Resource::NamedService => "the service".to_owned(),
        Resource::Config | Resource::NamedConfig(_) => "the configuration".to_owned(),
        Resource::Services | Resource::FoundServices => "each service".to_owned(),
        Resource::Configs | Resource::FoundConfigs => "each configuration".to_owned(),
        Resource::Everything => format!("`{ADMIN}`"),
        Resource::Named(name) => format!("`{name}`"),
    };
    format!("{} {what}", if action == Action::Read { "read" } else { "write" })
}

fn access(route: &Route) -> String {
    match (route.caller, route.guard.map(|guard| permission(route.path, guard))) {
        (Caller::Client, permission) => permission.unwrap_or_else(|| "none".to_owned()),
        (Caller::Member, None) => "none; messages from other callers are ignored".to_owned(),
        (Caller::Member, Some(permission)) => format!("members, or {permission}"),
        (Caller::Operator, None) => "operators".to_owned(),
        (Caller::Operator, Some(permission)) => format!("operators; with authentication, {permission}"),
    }
}

fn reference() -> String {
    let mut sections = SECTIONS.map(|_| BTreeMap::<_, Vec<_>>::new());
    for route in routes::all().iter().filter(|route| route.family != Family::Console) {
        let section = SECTIONS.iter().rposition(|(_, paths)| paths.iter().any(|it| route.path.starts_with(it)));
        sections[section.unwrap()].entry((route.path, access(route))).or_default().push(route.method);
    }
    sections.rotate_left(1);
    let titles = SECTIONS.iter().cycle().skip(1).map(|(title, _)| title);
    let tables = titles.zip(sections).map(|(title, rows)| {
        let rows = rows.iter().map(|((path, access), methods)| {
            format!("| {} | `{path}` | {access} | {} |\n", methods.join(", "), since(path))
        });
        format!(
            "\n## {title}\n\n| method | path | permission | since |\n|---|---|---|---|\n{}",
            String::from_iter(rows)
        )
    });
    START.to_owned() + &String::from_iter(tables)
}

#[track_caller]
fn assert_generated(file: &str, written: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file);
    if std::env::var(ACCEPT).is_ok_and(|value| value == "1") {
        std::fs::write(&path, written).unwrap();
    }
    let published = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(published == written, "{file} is not that of the routes; run this again with {ACCEPT}=1");
}

#[test]
fn the_published_reference_is_that_of_the_routes() {
    assert_generated("docs/api.md", &reference());
}

#[test]
fn the_harness_knows_the_routes() {
    let api = routes::all().into_iter().filter(|route| route.family != Family::Console);
    let lines: BTreeSet<_> = api.map(|route| (route.path, route.method)).collect();
    let written: String = lines.into_iter().map(|(path, method)| format!("{method} {path}\n")).collect();
    assert_generated("harness/conformance/src/verify/tandem_routes.txt", &written);
}
