//! Refuses a write that names its target or a condition in a way that its route does not read.
//!
//! Official nodes ignore such parameters. `DELETE /v1/cs/configs?namespaceId=dev` then deletes in the default namespace,
//! because that route calls the parameter `tenant`.

use tandem_auth::resource::{self, Action};
use tandem_config::validate::NO_CONDITIONAL_DELETION;
use tandem_java as java;
use tandem_naming_service::rules;

use crate::request::{Params, Request};
use crate::route::{Caller, Family, Guard, Resource, Route};

/// The names that the APIs of Nacos have for a namespace.
const NAMESPACE_PARAMETERS: [&str; 3] = ["namespaceId", "tenant", "namespace"];

/// Why this request would not do what its parameters say.
pub(crate) fn objection(route: &Route, request: &Request) -> Option<String> {
    let Some(Guard { resource, action: Action::Write }) = route.guard else { return None };
    if route.caller != Caller::Client || route.family == Family::Console {
        return None;
    }
    let params = &request.params;
    match resource {
        Resource::Service | Resource::NamedService => {
            stray_namespace(params, "namespaceId").or_else(|| stray_group(params))
        }
        Resource::Config | Resource::NamedConfig(_) | Resource::Configs | Resource::FoundConfigs => {
            let is_deletion = route.method == "DELETE" && route.path.contains("/cs/config");
            let stray = stray_namespace(params, namespace_parameter(route, params));
            stray.or_else(|| is_deletion.then(|| stray_condition(route, request))?)
        }
        _ => None,
    }
}

fn namespace_parameter(route: &Route, params: &Params) -> &'static str {
    match route.family {
        Family::ConfigV1 if params.get("import") == Some("true") => "namespace",
        Family::ConfigV1 => "tenant",
        _ => "namespaceId",
    }
}

fn given<'a>(params: &'a Params, name: &str) -> Option<&'a str> {
    params.get(name).map(java::trim).filter(|value| !value.is_empty())
}

fn misnamed(stray: &str, expected: &str) -> String {
    format!(
        "this API does not read the parameter '{stray}', so the request was not carried out: rename the parameter to \
         '{expected}'"
    )
}

/// A request that has the right parameter may have the others too. The official consoles send several.
fn stray_namespace(params: &Params, expected: &str) -> Option<String> {
    if params.get(expected).is_some() {
        return None;
    }
    let names_namespace = |name: &&str| given(params, name).is_some_and(|value| !resource::namespace(value).is_empty());
    NAMESPACE_PARAMETERS.into_iter().find(names_namespace).map(|stray| misnamed(stray, expected))
}

fn stray_group(params: &Params) -> Option<String> {
    let group = given(params, "group")?;
    let is_read_elsewhere = params.get("groupName").is_some() || params.get("serviceName")?.contains("@@");
    let is_default = group == rules::group("");
    (!is_read_elsewhere && !is_default).then(|| misnamed("group", "groupName"))
}

/// A condition or a release that a deletion of configurations would ignore, and so delete more than the caller meant.
fn stray_condition(route: &Route, request: &Request) -> Option<String> {
    let params = &request.params;
    if request.present_md5().is_some() {
        return Some(NO_CONDITIONAL_DELETION.to_owned());
    }
    if given(params, "grayName").is_some() && !route.path.ends_with("/gray") {
        return Some(
            "'grayName' is not supported here: end a gray release with DELETE /v3/admin/cs/config/gray".to_owned(),
        );
    }
    let beta = given(params, "beta").filter(|beta| !beta.eq_ignore_ascii_case("false"));
    let names_beta = beta.is_some() || !java::is_blank(request.header("betaips"));
    let stops_beta =
        route.path.ends_with("/beta") || route.family == Family::ConfigV1 && params.get("beta") == Some("true");
    (names_beta && !stops_beta).then(|| {
        "this request would delete more than the beta release: use DELETE /v1/cs/configs?beta=true or DELETE \
         /v3/admin/cs/config/beta"
            .to_owned()
    })
}
