//! Decides which cases a server gets that holds somebody's data.
//!
//! | case | sent |
//! |---|---|
//! | changes a switch, or sends bytes of its own | no |
//! | names no service and no configuration, or searches, imports, exports or clones | no: it concerns the whole server |
//! | names a service or configuration that the server has, in any group or namespace | no |
//! | names one whose name needs care to be removed again | no |
//! | names one that a withheld case would have changed or may have imported | no: the response would differ |
//! | follows a change of a switch in its area | no, for the same reason |
//! | any other request to instances, services, clusters, health or configurations | yes |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;

use super::case::Case;
use super::place::repeat;
use super::raw::Step;

/// Parameters that name a service or a configuration.
const NAMES: [&str; 3] = ["serviceName", "dom", "dataId"];

/// Parameters that name a namespace.
const NAMESPACES: [&str; 4] = ["namespaceId", "tenant", "customNamespaceId", "namespaceName"];

/// Parameters that make a request concern many configurations, or one by its number.
const WIDE: [&str; 9] = ["search", "export", "exportV2", "import", "clone", "ids", "id", "nid", "delType"];

/// The paths that concern only what their parameters name.
const PATHS: [&str; 7] =
    ["/ns/instance", "/ns/service", "/ns/cluster", "/ns/health", "/ns/api", "/cs/configs", "/cs/config"];

/// The families of paths.
const FAMILIES: [&str; 4] = ["/nacos/v1", "/nacos/v2", "/nacos/v3/client", "/nacos/v3/admin"];

/// A parameter in a query, a form or JSON, as its name and its value.
static PARAMETER: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r#"(\w+)(?:=|"\s*:\s*")([^&\s"]+)"#).ok());

/// The values of some parameters, wherever a case has them.
pub(super) fn values(case: &Case, names: &[&str]) -> BTreeSet<String> {
    let sent = case.raw.iter().flat_map(|step| match step {
        Step::Send(text) | Step::Ask(text) => std::slice::from_ref(text),
        Step::Chunks(texts) => texts.as_slice(),
        _ => &[],
    });
    let texts = sent.chain(&case.raw_query).chain(&case.body).chain([&case.path]);
    let written =
        texts.flat_map(|text| PARAMETER.iter().flat_map(|it| it.captures_iter(text))).map(|it| it.extract().1);
    let written = written.filter(|[name, _]| names.contains(name));
    let given = case.params.iter().filter(|it| names.contains(&it.0.as_str())).map(|it| it.1.clone());
    written.map(|[_, value]| percent_decode_str(value).decode_utf8_lossy().into_owned()).chain(given).collect()
}

/// The services and configurations that a case names, without their groups.
pub(super) fn names(case: &Case) -> BTreeSet<String> {
    let bare = |name: &String| repeat(name.split("@@").nth(1).unwrap_or(name).trim().to_owned());
    values(case, &NAMES).iter().map(bare).filter(|it| !it.is_empty()).collect()
}

/// The namespaces that a case names.
pub(super) fn namespaces(case: &Case) -> BTreeSet<String> {
    values(case, &NAMESPACES)
        .iter()
        .map(|it| it.trim().to_owned())
        .filter(|it| is_simple(it) && it != "public")
        .collect()
}

fn is_simple(name: &str) -> bool {
    let is_word = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_alphanumeric() || b"._:-".contains(&it));
    name.split("@@").count() <= 2 && name.split("@@").all(is_word)
}

/// The ids of the cases to withhold from a server that has services or configurations with these names, with the reasons.
pub(super) fn withheld(cases: &[Case], taken: &BTreeSet<&str>) -> BTreeMap<String, &'static str> {
    let (mut withheld, mut missed, mut written) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    let (mut switched, mut imported) = (BTreeSet::new(), BTreeSet::new());
    for case in cases {
        let (names, is_read) = (names(case), matches!(case.method.as_str(), "GET" | "HEAD" | "OPTIONS"));
        let reads_import = is_read && imported.contains(&case.area) && names.is_disjoint(&written);
        let reason = if !is_confined(case) {
            "affects more than its own data, and the server is in use; add --all-cases to send it"
        } else if names.iter().any(|it| taken.contains(it.as_str())) {
            "uses the name of a service or configuration that exists on the server; add --all-cases to send it"
        } else if !names.is_disjoint(&missed) || switched.contains(&case.area) || reads_import {
            "depends on a case that was not sent, because the server is in use; add --all-cases to send it"
        } else {
            written.extend(names.into_iter().filter(|_| !is_read));
            continue;
        };
        withheld.insert(case.id.clone(), reason);
        missed.extend(names.into_iter().filter(|_| !is_read));
        switched.extend(is_global(case).then_some(&case.area));
        imported.extend(values(case, &["import", "clone"]).first().map(|_| &case.area));
    }
    withheld
}

pub(super) fn is_global(case: &Case) -> bool {
    case.tags.iter().any(|it| it == "mutates-global" || it.starts_with("destroy"))
}

fn is_confined(case: &Case) -> bool {
    let is_plain = case.raw.is_empty() && case.raw_query.is_none() && case.body.is_none();
    let path = FAMILIES.iter().find_map(|it| case.path.strip_prefix(it)).unwrap_or_default();
    let is_known =
        PATHS.iter().any(|it| path.strip_prefix(it).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')));
    let named = values(case, &NAMES);
    let places = values(case, &["groupName", "group", "namespaceId", "tenant"]);
    is_plain
        && is_known
        && !is_global(case)
        && !case.params.keys().any(|it| WIDE.contains(&it.as_str()))
        && !named.is_empty()
        && named.iter().chain(&places).all(|it| is_simple(it))
        && !places.iter().any(|it| it.contains("@@"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(id: &str, method: &str, path: &str, query: &str) -> Case {
        let params = query.split('&').filter_map(|it| it.split_once('=')).map(|(a, b)| (a.to_owned(), b.to_owned()));
        let (id, method, path) = (id.to_owned(), method.to_owned(), format!("/nacos/v1{path}"));
        Case { id, method, path, params: params.collect(), ..Case::default() }
    }

    #[test]
    fn only_cases_about_new_names_are_sent() {
        let cases = [
            case("own", "POST", "/ns/instance", "serviceName=g@@new&ip=127.0.0.1"),
            case("taken", "DELETE", "/cs/configs", "dataId=orders&group=G"),
            case("by-id", "DELETE", "/cs/configs", "dataId=x&delType=ids&ids=1"),
            case("after", "GET", "/cs/configs", "dataId=x&group=G"),
            case("user", "DELETE", "/auth/users", "username=me&dataId=y"),
            case("all", "GET", "/ns/service/list", "pageNo=1"),
            case("pattern", "GET", "/cs/configs", "dataId=*"),
        ];
        let withheld = withheld(&cases, &BTreeSet::from(["orders"]));
        assert_eq!(withheld.keys().collect::<Vec<_>>(), ["after", "all", "by-id", "pattern", "taken", "user"]);
    }

    #[test]
    fn names_are_found_in_raw_requests() {
        let raw = ["POST /x?serviceName=g%40%40a&ip=1 HTTP/1.1", r#"T {"dataId": "b","tenant":"n"}"#];
        let case = Case { raw: raw.map(|it| Step::Send(it.to_owned())).into(), ..Case::default() };
        assert_eq!(Vec::from_iter(names(&case)), ["a", "b"]);
        assert_eq!(Vec::from_iter(namespaces(&case)), ["n"]);
    }
}
