//! The Kubernetes objects that the harness creates.
//!
//! A node is a service, a claim and a bare pod. The service gives it an address that outlives the pod. No controller
//! owns the pod, so a killed node stays down until the scenario starts it.

use serde_json::{Value, json};

use super::{WORKER_SUBCOMMAND, Workers};
use crate::process::GRACE;

/// The HTTP port of every node.
pub(super) const PORT: u16 = 8848;

/// A second port of each service that leads to [`PORT`], for [`super::is_routed`].
pub(super) const ROUTE_PORT: u16 = 8847;

/// The label by which a service or the harness finds pods.
pub(super) const NAME_LABEL: &str = "app.kubernetes.io/name";

/// The container with the server, and the one that signals it.
pub(super) const SERVER: &str = "server";
pub(super) const TOOLS: &str = "tools";

/// The folder of log files, in both containers.
pub(super) const LOGS: &str = "/home/nacos/logs";

/// The service account of all pods. Kubernetes creates the default one a moment after the namespace, and rejects pods
/// until then.
const ACCOUNT: &str = "tandem";

/// The group of Tandem's image, which must be able to write to the claim.
const GROUP: u32 = 65_532;

/// Size of the claim of a node.
const CLAIM: &str = "2Gi";

/// Name of the service and the claim of a node.
pub(super) fn node_name(index: usize) -> String {
    format!("node-{index}")
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// A namespace and its service account.
pub(super) fn namespace(name: &str) -> [Value; 2] {
    let labels = json!({ "app.kubernetes.io/managed-by": "tandem" });
    [
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } }),
        json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": ACCOUNT },
            "automountServiceAccountToken": false }),
    ]
}

pub(super) fn service(name: &str) -> Value {
    let ports = [("http", PORT), ("raft", PORT - 1000), ("grpc", PORT + 1000), ("members", PORT + 1001)];
    let mut ports = ports.map(|(name, port)| json!({ "name": name, "port": port })).to_vec();
    ports.push(json!({ "name": "route", "port": ROUTE_PORT, "targetPort": PORT }));
    let spec = json!({ "selector": { NAME_LABEL: name }, "ports": ports, "publishNotReadyAddresses": true });
    object("Service", name, spec)
}

pub(super) fn claim(name: &str) -> Value {
    let spec = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": CLAIM } } });
    object("PersistentVolumeClaim", name, spec)
}

/// A pod without a name, with the label `name`. It prefers a machine without other pods of the namespace.
fn pod(name: &str, containers: Value) -> Value {
    let others = json!({ "topologyKey": "kubernetes.io/hostname", "labelSelector": {} });
    let apart = json!([{ "weight": 100, "podAffinityTerm": others }]);
    json!({
        "metadata": { "labels": { NAME_LABEL: name } },
        "spec": {
            "containers": containers,
            "restartPolicy": "Never",
            "serviceAccountName": ACCOUNT,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": GRACE.as_secs(),
            "affinity": { "podAntiAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": apart } },
        },
    })
}

/// Completes a pod.
pub(super) fn named(mut pod: Value, name: &str) -> Value {
    (pod["apiVersion"], pod["kind"], pod["metadata"]["name"]) = ("v1".into(), "Pod".into(), name.into());
    pod
}

/// A container that runs a command of busybox until SIGTERM.
fn busybox(image: &str, command: &str) -> Value {
    let script = format!("trap exit TERM; busybox {command} & wait");
    json!({ "name": TOOLS, "image": image, "command": ["busybox", "sh", "-c", script] })
}

/// A pod that only listens.
pub(super) fn probe(name: &str, image: &str) -> Value {
    named(pod(name, json!([busybox(image, &format!("nc -ll -p {PORT} -e busybox true"))])), name)
}

/// The pod of a node, without a name. Deleting a pod always sends SIGTERM first, so a second container shares the
/// processes of the server and sends the other signals.
pub(super) fn node(name: &str, image: &str, variables: &[(&str, String)], busybox_image: &str) -> Value {
    // Kubernetes expands `$(NAME)` in values, and reads `$$` as `$`.
    let variable = |(name, value): &(&str, String)| json!({ "name": name, "value": value.replace('$', "$$") });
    let env: Vec<_> = variables.iter().map(variable).collect();
    let logs = json!({ "name": "logs", "mountPath": LOGS });
    let mounts = json!([logs, { "name": "data", "mountPath": "/home/nacos/data" }]);
    let server = json!({ "name": SERVER, "image": image, "env": env, "volumeMounts": mounts });
    let mut tools = busybox(busybox_image, "sleep 2147483647");
    tools["volumeMounts"] = json!([logs]);
    let mut pod = pod(name, json!([server, tools]));
    pod["spec"]["shareProcessNamespace"] = true.into();
    pod["spec"]["securityContext"] = json!({ "fsGroup": GROUP });
    pod["spec"]["volumes"] =
        json!([{ "name": "logs", "emptyDir": {} }, { "name": "data", "persistentVolumeClaim": { "claimName": name } }]);
    pod
}

/// An Indexed Job. A worker that fails is not repeated, because its part of the schedule has passed, and the others go
/// on.
pub(super) fn job(name: &str, workers: &Workers) -> Value {
    let worker = json!({
        "name": "worker", "image": workers.image, "command": ["tandem", WORKER_SUBCOMMAND], "stdin": true, "stdinOnce": true,
    });
    let mut job = object(
        "Job",
        name,
        json!({
            "completionMode": "Indexed", "completions": workers.count, "parallelism": workers.count,
            "backoffLimitPerIndex": 0, "template": pod(name, json!([worker])),
        }),
    );
    job["apiVersion"] = "batch/v1".into();
    job
}
