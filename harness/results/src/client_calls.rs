//! The calls of official clients, and the fields of the answers that they read. Differences elsewhere do not reach a
//! program that uses Nacos through a client.
//!
//! Source: the classes into which the Java client of 1.4.1 and the Go client of 1.1 parse the answers.

/// The fields of an instance. Official servers send more, which follow from its metadata or are only for their console.
const INSTANCE: &str = "instanceId ip port weight healthy enabled ephemeral clusterName serviceName metadata";

/// In place of a method: only clients send such messages.
pub const GRPC: &str = "gRPC";

/// The fields that gRPC clients compute where a response lacks them: from `resultCode`, from the list, and from metadata.
const DERIVED: [&str; 6] = [
    "success",
    "valid",
    "instanceHeartBeatInterval",
    "instanceHeartBeatTimeOut",
    "ipDeleteTimeout",
    "instanceIdGenerator",
];

/// Clients hand on the whole answer.
const EVERYTHING: &str = "*";

/// Method, path below the context path, and the fields that clients read.
const CALLS: [(&str, &str, &str); 17] = [
    ("POST", "/v1/ns/instance", ""),
    ("PUT", "/v1/ns/instance", ""),
    ("DELETE", "/v1/ns/instance", ""),
    ("GET", "/v1/ns/instance", INSTANCE),
    ("GET", "/v1/ns/instance/list", "name clusters cacheMillis hosts"),
    ("PUT", "/v1/ns/instance/beat", "code clientBeatInterval lightBeatEnabled"),
    ("POST", "/v1/ns/service", ""),
    ("PUT", "/v1/ns/service", ""),
    ("DELETE", "/v1/ns/service", ""),
    ("GET", "/v1/ns/service", "name groupName protectThreshold metadata"),
    ("GET", "/v1/ns/service/list", "count doms"),
    ("GET", "/v1/ns/operator/metrics", "status"),
    ("GET", "/v1/cs/configs", EVERYTHING),
    ("POST", "/v1/cs/configs", EVERYTHING),
    ("DELETE", "/v1/cs/configs", EVERYTHING),
    ("POST", "/v1/cs/configs/listener", EVERYTHING),
    ("POST", "/v1/auth/users/login", "accessToken tokenTtl"),
];

/// A call that official clients make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientCall {
    fields: &'static str,
    is_grpc: bool,
}

impl ClientCall {
    /// The call to an endpoint as results name it, e.g. `GET /nacos/v1/ns/instance/list`; `None` when no official client
    /// makes it.
    pub fn of(endpoint: &str) -> Option<Self> {
        let (method, path) = endpoint.split_once(' ')?;
        if method == GRPC {
            return Some(Self { fields: EVERYTHING, is_grpc: true });
        }
        let below_context = path.get(path.find("/v1/")?..)?;
        let call = CALLS.iter().find(|(a, b, _)| *a == method && *b == below_context)?;
        Some(Self { fields: call.2, is_grpc: false })
    }

    /// Whether clients do without a field. Where a response has it, its value counts.
    pub fn derives(self, path: &str) -> bool {
        let name = path.strip_prefix("serviceInfo.").map_or(path, |below| below.trim_start_matches("hosts."));
        self.is_grpc && DERIVED.contains(&name)
    }

    /// Whether clients read a field of the answer, given by its path, e.g. `hosts.ip`. They read all of `metadata`.
    pub fn reads(self, path: &str) -> bool {
        let is_in = |fields: &str, name: &str| fields.split(' ').any(|it| it == name);
        match path.split_once('.') {
            _ if self.fields == EVERYTHING => true,
            None => is_in(self.fields, path),
            Some(("hosts", below)) => is_in(INSTANCE, below.split('.').next().unwrap_or_default()),
            Some((name, _)) => is_in(self.fields, name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_read_instances_and_not_what_follows_from_them() {
        let list = ClientCall::of("GET /nacos/v1/ns/instance/list").unwrap();
        for (path, is_read) in [
            ("hosts", true),
            ("hosts.port", true),
            ("hosts.metadata.a", true),
            ("hosts.ipDeleteTimeout", false),
            ("clusters", true),
            ("env", false),
        ] {
            assert_eq!(list.reads(path), is_read, "{path}");
        }
        assert!(ClientCall::of("GET /nacos/v1/cs/configs").unwrap().reads("a.b"), "a configuration may be JSON");
        assert_eq!(ClientCall::of("GET /nacos/v1/ns/operator/switches"), None);
        assert_eq!(ClientCall::of("PATCH /nacos/v1/ns/instance"), None);
        assert_eq!(ClientCall::of("GET /"), None);
        let grpc = ClientCall::of("gRPC ServiceQueryRequest").unwrap();
        let paths = [
            "success",
            "serviceInfo.hosts.ipDeleteTimeout",
            "serviceInfo.hosts.port",
            "serviceInfo.hosts.metadata.valid",
        ];
        assert_eq!(paths.map(|path| grpc.derives(path)), [true, true, false, false]);
        assert!(!list.derives("success"));
    }
}
