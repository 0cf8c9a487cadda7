//! Users of a node with authentication, over HTTP and gRPC.

#[allow(dead_code, reason = "the other test program uses the rest")]
#[path = "../support/grpc_client.rs"]
pub(super) mod grpc;

use serde_json::{Value, json};

use crate::node::{FORM, KEY, Node, standalone_with};

/// The flags for authentication and gRPC.
pub(super) fn closing(more: &[&str]) -> Vec<String> {
    let key = format!("-Dnacos.core.auth.default.token.secret.key={KEY}");
    let flags = ["-Dnacos.core.auth.enabled=true", &key];
    flags.iter().chain(more).map(|flag| flag.to_string()).collect()
}

/// A fresh node with authentication and gRPC.
pub(super) fn closed_node(more: &[&str]) -> Node {
    standalone_with(closing(more))
}

/// The flag that gives the administrator the password of [`Api::admin`].
pub(super) const PASSWORD: &str = "-Dtandem.auth.password=hunter2-of-the-admin";

pub(super) fn encoded(pairs: &[(&str, &str)]) -> String {
    url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

/// The HTTP API of a node, for what other programs do and see meanwhile.
pub(super) struct Api<'a> {
    pub(super) node: &'a Node,
    pub(super) token: String,
}

/// The API of a node without authentication.
pub(super) fn anybody(node: &Node) -> Api<'_> {
    Api { node, token: String::new() }
}

impl<'a> Api<'a> {
    pub(super) fn log_in(node: &'a Node, name: &str, password: &str) -> Self {
        let form = encoded(&[("username", name), ("password", password)]);
        node.until("the login works", |node| node.send("POST /v1/auth/login", &form).0 == 200);
        let login: Value = serde_json::from_str(&node.send("POST /v1/auth/login", &form).1).unwrap();
        Api { node, token: login["accessToken"].as_str().unwrap().to_owned() }
    }

    pub(super) fn admin(node: &'a Node) -> Self {
        Api::log_in(node, "nacos", PASSWORD.split_once('=').unwrap().1)
    }

    /// Adds a user who may read and write these resources, and logs it in. Its password is `hunter2`.
    pub(super) fn add_user(&self, name: &str, resources: &[&str]) -> Self {
        self.done("POST /v1/auth/users", &[("username", name), ("password", "hunter2")]);
        self.done("POST /v1/auth/roles", &[("username", name), ("role", name)]);
        for resource in resources {
            self.done("POST /v1/auth/permissions", &[("role", name), ("resource", resource), ("action", "rw")]);
        }
        Api::log_in(self.node, name, "hunter2")
    }

    /// The same login at another member.
    pub(super) fn at<'b>(&self, node: &'b Node) -> Api<'b> {
        Api { node, token: self.token.clone() }
    }

    /// Sends a request as a browser at the console does.
    pub(super) fn browse(&self, line: &str, form: &str) -> (u16, String) {
        let headers = format!("{FORM}\r\nHost: node\r\nCookie: tandem_session={}", self.token);
        let (status, body) = self.node.call(line, &headers, form.as_bytes());
        (status, String::from_utf8_lossy(&body).into_owned())
    }

    pub(super) fn ask(&self, line: &str, params: &[(&str, &str)]) -> (u16, String) {
        self.node.send(&format!("{line}?accessToken={}&{}", self.token, encoded(params)), "")
    }

    #[track_caller]
    pub(super) fn done(&self, line: &str, params: &[(&str, &str)]) -> String {
        // On a busy machine, a cluster may be between two leaders.
        let mut response = (0, String::new());
        self.node.until(line, |_| {
            response = self.ask(line, params);
            response.0 < 500
        });
        let (status, body) = response;
        assert_eq!(status, 200, "{line}: {body}");
        body
    }

    pub(super) fn publish(&self, namespace: &str, data_id: &str, content: &str) {
        let params = [("tenant", namespace), ("dataId", data_id), ("group", "DEFAULT_GROUP"), ("content", content)];
        self.done("POST /v1/cs/configs", &params);
    }

    /// Publishes a beta in the default namespace.
    pub(super) fn publish_beta(&self, data_id: &str, content: &str, addresses: &str) {
        let params =
            [("dataId", data_id), ("group", "DEFAULT_GROUP"), ("content", content), ("accessToken", &self.token)];
        let line = format!("POST /v1/cs/configs?{}", encoded(&params));
        assert_eq!(self.node.call(&line, &format!("betaIps: {addresses}"), b"").0, 200);
    }

    /// Publishes a gray release in the default namespace.
    pub(super) fn publish_gray(&self, data_id: &str, content: &str, name: &str, rule: &str) {
        let named = [("dataId", data_id), ("groupName", "DEFAULT_GROUP"), ("grayName", name), ("grayRuleExp", rule)];
        self.done("POST /v3/admin/cs/config/gray", &[&named[..], &[("content", content)]].concat());
    }

    /// The `data` in a response of `/v2` or `/v3`.
    pub(super) fn data(&self, path: &str, params: &[(&str, &str)]) -> Value {
        let (_, body) = self.ask(&format!("GET {path}"), params);
        serde_json::from_str::<Value>(&body).unwrap_or_default()["data"].clone()
    }

    pub(super) fn read(&self, namespace: &str, data_id: &str) -> Option<String> {
        let params = [("tenant", namespace), ("dataId", data_id), ("group", "DEFAULT_GROUP")];
        Some(self.ask("GET /v1/cs/configs", &params)).filter(|(status, _)| *status == 200).map(|(_, body)| body)
    }

    /// Registers an instance that needs no heartbeats for ten minutes.
    pub(super) fn register(&self, namespace: &str, service: &str, ip: &str, mut metadata: Value) {
        metadata["preserved.heart.beat.timeout"] = "600000".into();
        metadata["preserved.ip.delete.timeout"] = "600000".into();
        let (named, metadata) = ([("namespaceId", namespace), ("serviceName", service)], metadata.to_string());
        self.done("POST /v1/ns/instance", &[named[0], named[1], ("ip", ip), ("port", "80"), ("metadata", &metadata)]);
    }

    /// Address and weight of the instances that clients get.
    pub(super) fn hosts(&self, namespace: &str, service: &str) -> Vec<String> {
        let list = self.done("GET /v1/ns/instance/list", &[("namespaceId", namespace), ("serviceName", service)]);
        let list: Value = serde_json::from_str(&list).unwrap();
        let host = |it: &Value| format!("{} {}", it["ip"].as_str().unwrap(), it["weight"]);
        let mut hosts: Vec<_> = list["hosts"].as_array().unwrap().iter().map(host).collect();
        hosts.sort();
        hosts
    }
}

/// A gRPC client at the address 10.9.8.7.
pub(super) struct Sdk {
    pub(super) client: grpc::Client,
    pub(super) runtime: tokio::runtime::Runtime,
}

impl Sdk {
    pub(super) fn connect(api: &Api<'_>, app: &str) -> Self {
        Self::with_labels(api, app, json!({}))
    }

    /// The labels are those on the wire, with their prefix `app_`.
    pub(super) fn with_labels(api: &Api<'_>, app: &str, mut labels: Value) -> Self {
        labels["AppName"] = app.into();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let client = runtime.block_on(async {
            let mut client = grpc::Client::connect(api.node.port + 1000).await;
            client.headers.insert("accessToken".to_owned(), api.token.clone());
            client.headers.insert("app".to_owned(), app.to_owned());
            let about = json!({"clientVersion": "Nacos-Java-Client:v2.3.2", "labels": labels, "abilityTable": {}});
            client.set_up(about, true).await;
            client.told("SetupAckRequest").await;
            client
        });
        Sdk { client, runtime }
    }

    pub(super) fn done(&self, kind: &str, request: Value) {
        self.runtime.block_on(self.client.done(kind, request));
    }

    pub(super) fn ask(&self, kind: &str, request: Value) -> Value {
        self.runtime.block_on(self.client.ask(kind, request)).1
    }

    pub(super) fn told(&mut self, kind: &str) -> Value {
        self.runtime.block_on(self.client.told(kind))
    }

    /// Listens to a configuration, of which it has this content.
    pub(super) fn listen(&self, namespace: &str, data_id: &str, content: &str) {
        let md5 = tandem_config::releases::md5(content.as_bytes());
        let context = json!({"tenant": namespace, "group": "DEFAULT_GROUP", "dataId": data_id, "md5": md5});
        self.done("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": [context]}));
    }

    pub(super) fn subscribe(&self, namespace: &str, service: &str) {
        let request = json!({"namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": service, "subscribe": true, "clusters": ""});
        self.done("SubscribeServiceRequest", request);
    }

    pub(super) fn register(&self, namespace: &str, service: &str, ip: &str, metadata: Value) {
        let instance = json!({"ip": ip, "port": 8080, "metadata": metadata});
        let request = json!({"namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance", "instance": instance});
        self.done("InstanceRequest", request);
    }
}
