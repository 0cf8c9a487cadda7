//! A generated call, and its conversion to a conformance case.

use indexmap::IndexMap;

use super::writing::Writing;
use crate::case::Case;

/// Placeholder in paths and parameters for the name of a run. Every run of a sequence has its own name, so that it does
/// not see the data of earlier runs.
pub(crate) const TAG: &str = "{tag}";

/// Fields with times, which always differ between two servers.
const VOLATILE: [&str; 3] = ["lastRefTime", "lastBeat", "timestamp"];

/// Fields that real Nacos lists in the order of Java reflection. This order differs between processes
/// (`compat/spec/naming-api.md` §10.6 and §10.7).
const UNORDERED_KEYS: [&str; 7] = [
    "instanceIdGenerator",
    "instanceHeartBeatTimeOut",
    "ipDeleteTimeout",
    "instanceHeartBeatInterval",
    "defCkport",
    "defIPPort",
    "empty",
];

/// A call, with the placeholder [`TAG`] in its names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Operation {
    /// Method.
    pub method: String,
    /// Path with the context path `/nacos`.
    pub path: String,
    /// Parameters in order, before encoding.
    pub params: IndexMap<String, String>,
    /// Whether the parameters are sent as a form.
    pub form: bool,
    /// Header lines.
    pub headers: IndexMap<String, String>,
    /// Spelling of the request.
    pub writing: Writing,
}

impl Operation {
    /// Creates a `GET` request, with which the harness reads the state.
    pub(crate) fn read(path: &str, params: &[(&str, &str)]) -> Self {
        Self {
            method: "GET".to_owned(),
            path: path.to_owned(),
            params: params.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            ..Self::default()
        }
    }

    /// Whether the call leaves the state of the server unchanged.
    pub(crate) fn only_reads(&self) -> bool {
        // The old name of the beat is a GET.
        matches!(self.method.as_str(), "GET" | "HEAD" | "OPTIONS") && !self.path.ends_with("/clientBeat")
    }

    /// Whether the call changes a setting of the whole server.
    pub(crate) fn is_global(&self) -> bool {
        self.path.ends_with("/switches") && self.method == "PUT"
    }

    /// The value of a parameter, if present.
    pub(crate) fn param(&self, name: &str) -> Option<&str> {
        self.params.get(name).map(String::as_str)
    }

    /// Converts the call to a case, with the names of one run.
    pub(crate) fn case(&self, id: &str, tag: &str) -> Case {
        let named = |text: &String| text.replace(TAG, tag);
        if self.writing != Writing::default() {
            let params = self.params.iter().map(|(name, value)| (name.clone(), named(value))).collect();
            let raw = self.writing.steps(&Self { params, ..self.clone() });
            let plain = Self { writing: Writing::default(), params: IndexMap::new(), ..self.clone() };
            return Case { raw, headers: IndexMap::new(), ..plain.case(id, tag) };
        }
        Case {
            method: self.method.clone(),
            path: self.path.clone(),
            params: self.params.iter().map(|(name, value)| (name.clone(), named(value))).collect(),
            form: self.form && !self.params.is_empty(),
            headers: self.headers.clone(),
            volatile: VOLATILE.iter().map(|it| (*it).to_owned()).collect(),
            unordered_keys: self.unordered_keys(),
            // The list contains services of all sequences, partly in the order of their creation.
            unordered: self.path.ends_with("/service/names").then(|| "services".to_owned()),
            poll: Some(self.only_reads()),
            ..Case::bare(id)
        }
    }

    fn unordered_keys(&self) -> Vec<String> {
        let is_catalog = self.path.contains("/catalog/");
        UNORDERED_KEYS.iter().filter(|_| is_catalog).map(|it| (*it).to_owned()).collect()
    }

    /// Method and path. Two differences with the same endpoint probably have the same cause.
    pub(crate) fn endpoint(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// The service of the call, as the server names it (`compat/spec/naming-api.md` §1.2).
    pub(crate) fn service(&self) -> Option<Service> {
        let filled = |name: &str| self.param(name).map(str::trim).filter(|it| !it.is_empty());
        let name = filled("serviceName").or_else(|| filled("dom"))?;
        let group = filled("groupName").unwrap_or("DEFAULT_GROUP");
        let grouped = if name.contains("@@") { name.to_owned() } else { format!("{group}@@{name}") };
        let namespace = filled("namespaceId").unwrap_or("public").to_owned();
        let cluster = filled("clusterName").or_else(|| filled("cluster")).unwrap_or("DEFAULT").to_owned();
        Some(Service { namespace, grouped, cluster })
    }
}

/// The service of a call, and the cluster within the service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Service {
    /// Namespace id.
    pub namespace: String,
    /// `group@@name`.
    pub grouped: String,
    /// Name of the cluster.
    pub cluster: String,
}

impl Service {
    /// The reads that show whether both servers have the same data for the service: the list for clients, the full
    /// records, and the settings of the service and its clusters.
    pub(crate) fn looks(&self) -> Vec<Operation> {
        let of = |path: &str, more: &[(&str, &str)]| {
            let mut params = vec![("serviceName", self.grouped.as_str()), ("namespaceId", self.namespace.as_str())];
            params.extend(more);
            Operation::read(&format!("/nacos/v1/ns/{path}"), &params)
        };
        vec![
            of("instance/list", &[]),
            of("catalog/instances", &[("clusterName", &self.cluster), ("pageNo", "1"), ("pageSize", "100")]),
            of("catalog/service", &[]),
            of("service", &[]),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::case::Topology;

    fn of(params: &[(&str, &str)]) -> Operation {
        Operation { method: "POST".to_owned(), ..Operation::read("/nacos/v1/ns/instance", params) }
    }

    #[test]
    fn the_service_is_the_one_the_server_means() {
        let plain = of(&[("serviceName", " s "), ("namespaceId", "")]).service().expect("a service");
        let expected = ("public", "DEFAULT_GROUP@@s", "DEFAULT");
        assert_eq!((plain.namespace.as_str(), plain.grouped.as_str(), plain.cluster.as_str()), expected);
        let grouped = of(&[("serviceName", "g@@s"), ("groupName", "x"), ("cluster", "c")]).service().expect("one");
        assert_eq!((grouped.grouped.as_str(), grouped.cluster.as_str()), ("g@@s", "c"));
        assert_eq!(of(&[("serviceName", " ")]).service(), None);
    }

    #[test]
    fn a_run_has_names_of_its_own() {
        let case = of(&[("namespaceId", "{tag}a"), ("port", "{open_port}")]).case("x", "r7");
        assert_eq!(case.params.values().collect::<Vec<_>>(), ["r7a", "{open_port}"]);
        assert!(!case.may_repeat(Topology::Standalone));
    }
}
