//! Finds the earlier cases of a sequence that a case relies on, so that it can be sent without the others.
//!
//! | a case relies on an earlier one that | if |
//! |---|---|
//! | takes a text of a response | it uses that text |
//! | writes a service, configuration, MCP server or agent | it names that in the same namespace, and no other instance |
//! | writes anything of one part of the server | it reads that part as a whole; for services, in the namespace that it names |
//! | imports, clones or deletes several configurations | it is about configurations, in the same area, and no later case has replaced or deleted its own |
//! | changes a switch, or writes what has no name | it is of the same area, and of the same part or a switch |
//! | changes a switch | it reads the switches |
//! | writes a namespace | it names that namespace |
//! | writes a user, role or permission | it is about users, or has credentials |
//! | is in its `needs` | always |
//!
//! A read that waits for a timer of the server, such as a health check, counts as a write. The conversations of gRPC clients bring their own data.

use std::collections::BTreeSet;

use tandem_results::client_calls::GRPC;

use super::case::Case;
use super::confined::{is_global, names, values};
use super::play::described;

/// In [`Case::needs`]: every earlier case.
const ALL: &str = "*";
/// A case that may take this many seconds waits for a timer. Shorter waits are for a write to show.
const TIMER_MIN: f64 = 5.0;

/// A part of a server's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Users,
    Namespaces,
    Configurations,
    Services,
    Ai,
    Capacities,
    Database,
    Other,
}

/// What a case is about.
#[derive(Debug)]
struct Subject<'a> {
    case: &'a Case,
    request: String,
    part: Part,
    names: BTreeSet<String>,
    /// Without the default one.
    namespaces: BTreeSet<String>,
    ips: BTreeSet<String>,
    ports: BTreeSet<String>,
    /// Whether it is about many configurations at once, or about one by its number.
    is_wide: bool,
}

impl<'a> Subject<'a> {
    fn of(case: &'a Case) -> Self {
        let mut namespaces = values(case, &["namespaceId", "tenant", "customNamespaceId"]);
        namespaces.retain(|namespace| !["", "public"].contains(&namespace.trim()));
        let mut named = names(case);
        named.extend(values(case, &["mcpName", "agentName"]));
        // Nacos takes a service with an empty name like any other.
        if case.params.get("serviceName").is_some_and(|name| name.trim().is_empty()) && !case.path.ends_with('s') {
            named.insert(String::new());
        }
        let part = Part::of(&case.path);
        let is_wide =
            !values(case, &["search", "export", "exportV2", "import", "clone", "ids", "id", "nid"]).is_empty();
        let is_wide = is_wide || case.path.ends_with("/clone") || case.path.ends_with("/import");
        let is_wide = is_wide || part == Part::Ai || named.iter().any(|name| name.contains('*'));
        let (ips, ports) = (values(case, &["ip"]), values(case, &["port"]));
        Self { case, request: described(case), part, names: named, namespaces, ips, ports, is_wide }
    }

    fn writes(&self) -> bool {
        let awaits_timer = self.case.wait.max(self.case.deadline.unwrap_or_default()) >= TIMER_MIN;
        awaits_timer || !self.case.is_read() || !self.case.raw.is_empty() || self.request.contains("_method=")
    }

    /// Whether this case relies on what an earlier one has written.
    fn reads_write_of(&self, earlier: &Self) -> bool {
        let is_of_area = self.case.area == earlier.case.area;
        let is_of_path = self.case.path == earlier.case.path;
        match earlier.part {
            _ if !earlier.writes() => false,
            Part::Users => {
                !earlier.case.path.ends_with("login") && (self.part == Part::Users || self.has_credentials())
            }
            _ if self.case.method == GRPC || earlier.case.method == GRPC => false,
            _ if is_global(earlier.case) => is_of_area || is_of_path && self.case.is_read(),
            Part::Namespaces => self.part == Part::Namespaces || !self.namespaces.is_disjoint(&earlier.namespaces),
            Part::Configurations if self.part == Part::Namespaces => self.case.is_read(),
            part if part != self.part => false,
            Part::Services if self.lists_own_namespace() => !self.namespaces.is_disjoint(&earlier.namespaces),
            _ if self.is_wide || self.names.is_empty() && self.case.is_read() => true,
            Part::Other | Part::Capacities | Part::Database => is_of_area && is_of_path,
            _ if earlier.is_wide => is_of_area,
            _ => self.shares_object_with(earlier),
        }
    }

    /// Whether the request has a token or a password. A `{` begins a taken token, or the JSON of a gRPC client.
    fn has_credentials(&self) -> bool {
        ["{", "accessToken", "Authorization", "username"].iter().any(|text| self.request.contains(text))
    }

    /// Whether the request reads all services of a namespace that it names.
    fn lists_own_namespace(&self) -> bool {
        let has_pattern = self.namespaces.iter().any(|namespace| namespace.contains('*'));
        self.names.is_empty() && self.case.is_read() && !self.namespaces.is_empty() && !has_pattern
    }

    /// Whether this case replaces the configuration of a later one, whatever an earlier import has left there.
    fn publishes_object_of(&self, later: &Self) -> bool {
        let is_publish = self.case.method == "POST" && self.part == Part::Configurations && !self.is_wide;
        is_publish && !later.is_wide && !later.case.path.contains("history") && self.shares_object_with(later)
    }

    /// Whether this case deletes the configuration of a later one, which one of the `earlier` cases has published.
    fn deletes_object_of(&self, later: &Self, earlier: &[Self]) -> bool {
        let is_deletion = self.case.method == "DELETE" && !self.is_wide && !self.case.params.contains_key("beta");
        is_deletion && self.shares_object_with(later) && earlier.iter().any(|step| step.publishes_object_of(later))
    }

    fn shares_object_with(&self, other: &Self) -> bool {
        let may_agree = |one: &BTreeSet<String>, other: &BTreeSet<String>| {
            one.is_empty() || other.is_empty() || !one.is_disjoint(other)
        };
        let is_same_instance = may_agree(&self.ips, &other.ips) && may_agree(&self.ports, &other.ports);
        !self.names.is_disjoint(&other.names) && self.namespaces == other.namespaces && is_same_instance
    }
}

impl Part {
    fn of(path: &str) -> Self {
        let parts = [
            ("/auth", Self::Users),
            ("/namespace", Self::Namespaces),
            ("/cs/capacity", Self::Capacities),
            ("/cs/ops/d", Self::Database),
            ("/cs/", Self::Configurations),
            ("/ns/", Self::Services),
            ("/ai/", Self::Ai),
        ];
        parts.into_iter().find(|(text, _)| path.contains(text)).map_or(Self::Other, |(_, part)| part)
    }
}

/// The cases of a sequence with what each is about.
#[derive(Debug)]
pub(super) struct Needs<'a>(Vec<Subject<'a>>);

impl<'a> Needs<'a> {
    pub(super) fn among(sequence: &[&'a Case]) -> Self {
        Self(sequence.iter().map(|case| Subject::of(case)).collect())
    }

    /// The earlier cases that the case with this id relies on, in their order.
    pub(super) fn of(&self, id: &str) -> Vec<&'a Case> {
        let Some(position) = self.0.iter().position(|subject| subject.case.id == id) else { return Vec::new() };
        let Some((subject, earlier)) = self.0.get(..=position).and_then(<[Subject<'a>]>::split_last) else {
            return Vec::new();
        };
        let mut needed: Vec<&Subject<'a>> = vec![subject];
        for candidate in earlier.iter().rev() {
            let is_taken_from = |later: &&Subject<'_>| {
                candidate.case.take.keys().any(|name| later.request.contains(&format!("{{{name}}}")))
            };
            let is_named_by =
                |later: &&Subject<'_>| later.case.needs.iter().any(|id| id == ALL || *id == candidate.case.id);
            // A text that is taken depends on the state, and so does a write that others name.
            let is_read_by = |later: &&Subject<'_>| {
                let has_own_needs = later.case.id == id || !later.case.take.is_empty() || later.is_wide;
                let replaces =
                    |step: &&Subject<'_>| step.publishes_object_of(later) || step.deletes_object_of(later, earlier);
                let is_replaced = candidate.is_wide && needed.iter().any(replaces);
                has_own_needs && !is_replaced && later.reads_write_of(candidate)
            };
            if needed.iter().any(|later| is_taken_from(later) || is_named_by(later) || is_read_by(later)) {
                needed.push(candidate);
            }
        }
        needed.into_iter().skip(1).rev().map(|subject| subject.case).collect()
    }
}

/// The cases with these ids, and those that they rely on.
pub fn only(cases: &[Case], ids: &[String]) -> Vec<Case> {
    let needs = Needs::among(&Vec::from_iter(cases));
    let needed: BTreeSet<&str> = ids.iter().flat_map(|id| needs.of(id)).map(|case| case.id.as_str()).collect();
    cases.iter().filter(|case| ids.contains(&case.id) || needed.contains(case.id.as_str())).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_case_needs_the_writes_of_its_own_object_and_a_list_those_of_all() {
        let case = |id: &str, method: &str, path: &str, query: &str| Case {
            method: method.to_owned(),
            path: format!("/nacos/v1{path}"),
            raw_query: Some(query.to_owned()),
            ..Case::bare(id)
        };
        let cases = [
            case("a1", "POST", "/ns/instance", "serviceName=a&ip=1.1.1.1&port=1"),
            case("a2", "POST", "/ns/instance", "serviceName=G@@a&ip=1.1.1.1&port=2"),
            case("elsewhere", "POST", "/ns/instance", "serviceName=a&namespaceId=n&ip=1.1.1.1&port=1"),
            case("config", "POST", "/cs/configs", "dataId=a&group=G&content=1"),
            case("one", "GET", "/ns/instance", "serviceName=a&ip=1.1.1.1&port=1"),
            case("instances", "GET", "/ns/instance/list", "serviceName=a"),
            case("services", "GET", "/ns/service/list", "pageNo=1"),
            case("new", "POST", "/ns/instance", "serviceName=b&ip=1.1.1.1&port=1"),
            Case { deadline: Some(25.0), ..case("checked", "GET", "/ns/instance/list", "serviceName=b") },
            case("later", "GET", "/ns/instance/list", "serviceName=b"),
        ];
        let needs = Needs::among(&Vec::from_iter(&cases));
        let of = |id| needs.of(id).iter().map(|case| case.id.as_str()).collect::<Vec<_>>().join(" ");
        assert_eq!(["one", "instances", "services", "new"].map(of), ["a1", "a1 a2", "a1 a2 elsewhere", ""]);
        assert_eq!(of("later"), "new checked");
    }

    #[test]
    fn a_case_needs_no_write_that_cannot_change_its_response() {
        let case = |id: &str, method: &str, path: &str, params: &[(&str, &str)]| Case {
            method: method.to_owned(),
            path: format!("/nacos/v1{path}"),
            params: params.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            ..Case::bare(id)
        };
        let cases = [
            case("user", "POST", "/auth/users", &[("username", "u")]),
            case("named", "POST", "/ns/service", &[("serviceName", "a"), ("namespaceId", "n")]),
            case("unnamed", "POST", "/ns/service", &[("serviceName", "")]),
            case("import", "POST", "/cs/configs", &[("import", "true")]),
            case("publish", "POST", "/cs/configs", &[("dataId", "a")]),
            case("empty-name", "GET", "/ns/service", &[("serviceName", "")]),
            case("namespace", "GET", "/ns/service/list", &[("namespaceId", "n")]),
            case("published", "GET", "/cs/configs", &[("dataId", "a")]),
            case("imported", "GET", "/cs/configs", &[("dataId", "b")]),
            case("second-import", "POST", "/cs/configs", &[("import", "true")]),
            case("delete", "DELETE", "/cs/configs", &[("dataId", "a")]),
            case("deleted", "GET", "/cs/configs", &[("dataId", "a")]),
            case("capacity", "GET", "/cs/capacity", &[("accessToken", "t")]),
        ];
        let needs = Needs::among(&Vec::from_iter(&cases));
        let of = |id| needs.of(id).iter().map(|case| case.id.as_str()).collect::<Vec<_>>().join(" ");
        let ids = ["empty-name", "namespace", "published", "imported", "deleted", "capacity"];
        assert_eq!(ids.map(of), ["unnamed", "named", "publish", "import", "publish delete", "user"]);
    }

    #[test]
    fn a_read_of_the_switches_needs_their_changes_in_every_area() {
        let case = |id: &str, method: &str, area: &str| Case {
            method: method.to_owned(),
            path: "/nacos/v1/ns/operator/switches".to_owned(),
            area: area.to_owned(),
            tags: vec!["mutates-global".to_owned()],
            ..Case::bare(id)
        };
        let cases =
            [case("first", "PUT", "operator"), case("second", "PUT", "aliases"), case("read", "GET", "aliases")];
        let needs = Needs::among(&Vec::from_iter(&cases));
        assert_eq!(["second", "read"].map(|id| needs.of(id).len()), [0, 2]);
    }
}
