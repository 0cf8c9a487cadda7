//! A write changes only what it names, and an empty parameter clears its field.

use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, Sdk, closed_node, encoded};
use super::moving::on_mysql;
use super::node::{Node, standalone, standalone_with};

/// The values of optional parameters by their names.
type Fields = BTreeMap<&'static str, String>;

/// An optional parameter: its name, its place in what is read back, and the value that shows after an empty one.
type Parameter = (&'static str, &'static str, Option<&'static str>);

const CONFIG: [Parameter; 7] = [
    ("type", "/type", None),
    ("desc", "/desc", Some("")),
    ("appName", "/appName", Some("")),
    ("config_tags", "/configTags", Some("")),
    ("use", "/use", Some("")),
    ("effect", "/effect", Some("")),
    ("schema", "/schema", Some("")),
];
const INSTANCE: [Parameter; 3] =
    [("weight", "/weight", None), ("enabled", "/enabled", None), ("metadata", "/metadata", Some("{}"))];
const SERVICE: [Parameter; 3] = [
    ("protectThreshold", "/protectThreshold", None),
    ("metadata", "/metadata", Some("{}")),
    ("selector", "/selector/expression", Some("")),
];

/// A value that a field does not have now: as it is sent, and as it shows.
fn other_value(name: &str, present: &str, random: &mut SmallRng) -> (String, String) {
    let number = random.random_range(1..1000);
    let label = format!("CONSUMER.label.k{number} = PROVIDER.label.k{number}");
    let shown = match name {
        "type" => if present == "yaml" { "json" } else { "yaml" }.to_owned(),
        "enabled" => (present != "true").to_string(),
        "weight" | "protectThreshold" => if present == "0.5" { "0.25" } else { "0.5" }.to_owned(),
        "metadata" => json!({"k": number.to_string()}).to_string(),
        "selector" => return (json!({"type": "label", "expression": label}).to_string(), label),
        _ => format!("v{number}"),
    };
    (shown.clone(), shown)
}

/// Writes every subset of the parameters that has the `required` ones.
fn every_subset(
    route: &str,
    parameters: &[Parameter],
    required: &[&str],
    read: &dyn Fn() -> Value,
    write: &dyn Fn(&Fields),
) {
    let mut random = SmallRng::seed_from_u64(1);
    let fields = || -> Fields {
        let read = read();
        assert!(read.is_object(), "{route}: {read}");
        let text = |place| {
            read.pointer(place).filter(|it| !it.is_null()).map(|it| it.as_str().map_or(it.to_string(), str::to_owned))
        };
        parameters.iter().map(|(name, place, _)| (*name, text(place).unwrap_or_default())).collect()
    };
    let mut expected = fields();
    for subset in (0..1 << parameters.len()).rev() {
        let mut sent = Fields::new();
        for (at, (name, _, cleared)) in parameters.iter().enumerate() {
            if subset >> at & 1 == 1 || required.contains(name) {
                let cleared =
                    cleared.filter(|_| random.random_ratio(1, 4)).map(|shown| (String::new(), shown.to_owned()));
                let (value, shown) = cleared.unwrap_or_else(|| other_value(name, &expected[name], &mut random));
                sent.insert(name, value);
                expected.insert(name, shown);
            }
        }
        write(&sent);
        assert_eq!(fields(), expected, "{route} with {sent:?}");
    }
}

fn json(node: &Node, path: &str) -> Value {
    serde_json::from_str(&node.get(path).1).unwrap_or_default()
}

fn form(names: &str, fields: &Fields) -> String {
    format!("{names}&{}", encoded(&Vec::from_iter(fields.iter().map(|(name, value)| (*name, value.as_str())))))
}

fn sdk(node: &Node) -> Sdk {
    Sdk::connect(&Api { node, token: String::new() }, "shop")
}

fn configurations_keep_their_attributes(node: &Node) {
    const NAMES: &str = "dataId=app&group=G&groupName=G&content=x";
    node.publish("app", "x");
    let read = || json(node, "/v1/cs/configs?dataId=app&group=G&show=all");
    for route in ["POST /v1/cs/configs", "POST /v2/cs/config", "POST /v3/admin/cs/config"] {
        let tags = if route.contains("v1") { "config_tags" } else { "configTags" };
        every_subset(route, &CONFIG, &[], &read, &|fields| {
            node.write(route, &form(NAMES, fields).replace("config_tags", tags))
        });
    }
    let sdk = sdk(node);
    let publish = |fields: &Fields| {
        sdk.done("ConfigPublishRequest", json!({"dataId": "app", "group": "G", "content": "x", "additionMap": fields}))
    };
    every_subset("gRPC", &CONFIG, &[], &read, &publish);
}

/// History, clone and archive carry all attributes, and a deletion ends all releases.
fn copies_are_whole(node: &Node) {
    const ALL: &str = "type=yaml&desc=d&appName=a&config_tags=t1,t2&use=u&effect=e&schema=s";
    let attributes = |tenant: &str| {
        let detail = json(node, &format!("/v1/cs/configs?dataId=whole&group=G&tenant={tenant}&show=all"));
        CONFIG.map(|(_, place, _)| detail.pointer(place).cloned())
    };
    node.write("POST /v1/cs/configs", &format!("dataId=whole&group=G&content=1&{ALL}"));
    let (original, id) = (attributes(""), json(node, "/v1/cs/configs?dataId=whole&group=G&show=all")["id"].clone());
    for namespace in ["cloned", "imported"] {
        node.write("POST /v1/console/namespaces", &format!("customNamespaceId={namespace}&namespaceName={namespace}"));
    }
    let chosen = json!([{"cfgId": id, "dataId": "whole", "group": "G"}]).to_string();
    node.call("POST /v1/cs/configs?clone=true&tenant=cloned", "Content-Type: application/json", chosen.as_bytes());
    let archive =
        node.call(&format!("GET /v1/cs/configs?export=true&ids={}", id.as_str().unwrap()), "Accept: */*", b"").1;
    let head = b"--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let upload = [&head[..], &archive, b"\r\n--b--\r\n"].concat();
    node.call(
        "POST /v1/cs/configs?import=true&namespace=imported",
        "Content-Type: multipart/form-data; boundary=b",
        &upload,
    );
    assert_eq!([attributes("cloned"), attributes("imported")], [original.clone(), original]);

    node.write("POST /v1/cs/configs", "dataId=whole&group=G&content=2");
    node.write("POST /v1/cs/configs", "dataId=whole&group=G&content=3&desc=later");
    node.write("POST /v1/cs/configs", "dataId=whole&group=G&content=tagged&tag=t");
    node.call("POST /v1/cs/configs?dataId=whole&group=G&content=beta", "betaIps: 127.0.0.1", b"");
    assert_eq!(node.read("whole").1, "beta");
    node.write("DELETE /v1/cs/configs", "dataId=whole&group=G");
    assert_eq!([node.read("whole").0, node.get("/v1/cs/configs?dataId=whole&group=G&tag=t").0], [404; 2]);
    let entries =
        json(node, "/v1/cs/history?search=accurate&dataId=whole&group=G&pageNo=1&pageSize=9")["pageItems"].clone();
    let former = |entry: &Value| {
        let path = format!("/v3/admin/cs/history?dataId=whole&groupName=G&nid={}", entry["id"].as_str().unwrap());
        let kept: Value = serde_json::from_str(json(node, &path)["data"]["extInfo"].as_str().unwrap()).unwrap();
        format!("{} {} {}", kept["type"], kept["config_tags"], kept["c_desc"]).replace('"', "")
    };
    let former: Vec<_> = entries.as_array().unwrap().iter().map(former).collect();
    assert_eq!(former, ["yaml t1,t2 later", "yaml t1,t2 d", "yaml t1,t2 d", "yaml t1,t2 d"]);
}

#[test]
fn a_configuration_keeps_what_a_publish_does_not_name() {
    let node = standalone();
    configurations_keep_their_attributes(&node);
    copies_are_whole(&node);
}

#[test]
fn so_it_does_on_mysql() {
    let Some(server) = MariaDb::start() else { return };
    let node = standalone_with(on_mysql(&server, "nacos"));
    configurations_keep_their_attributes(&node);
    copies_are_whole(&node);
}

#[test]
fn instances_services_clusters_and_namespaces_keep_what_an_edit_does_not_name() {
    const EDITS: [&str; 6] = [
        "PUT /v1/ns/instance",
        "PATCH /v1/ns/instance",
        "PUT /v2/ns/instance",
        "PATCH /v2/ns/instance",
        "PUT /v3/admin/ns/instance",
        "PUT /v3/admin/ns/instance/partial",
    ];
    const BATCHES: [&str; 3] =
        ["/v1/ns/instance/metadata/batch", "/v2/ns/instance/metadata/batch", "/v3/admin/ns/instance/metadata/batch"];
    for version in ["1.4", "2.3"] {
        let node = standalone_with(vec![format!("-Dtandem.compat={version}")]);
        let sdk = sdk(&node);
        for (number, route) in EDITS.into_iter().chain(BATCHES).enumerate() {
            for is_persistent in [false, true] {
                let service = format!("s{number}-{is_persistent}");
                let names = format!("serviceName={service}&ip=127.0.0.9&port=80");
                let instance = json!({"ip": "127.0.0.9", "port": 80, "weight": 3, "enabled": false});
                match is_persistent {
                    true => node.write("POST /v1/ns/instance", &format!("{names}&ephemeral=false&weight=3&enabled=false")),
                    false => sdk.done("InstanceRequest", json!({"groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance", "instance": instance})),
                }
                let read = || {
                    let all = json(
                        &node,
                        &format!("/v3/admin/ns/instance/list?serviceName={service}&clusterName=DEFAULT"),
                    )["data"]
                        .clone();
                    assert_eq!(all.as_array().map(Vec::len), Some(1), "{route}: {all}");
                    all[0].clone()
                };
                if BATCHES.contains(&route) {
                    let kind = if is_persistent { "persist" } else { "ephemeral" };
                    node.write(&format!("PUT {route}"), &format!("{names}&metadata=a=b&consistencyType={kind}"));
                    let shown = read();
                    assert_eq!(
                        json!([shown["weight"], shown["enabled"], shown["metadata"]]),
                        json!([3.0, false, {"a": "b"}]),
                        "{route}"
                    );
                    continue;
                }
                // As in Nacos, this route demands all three.
                let required =
                    if route == "PATCH /v2/ns/instance" { &["weight", "enabled", "metadata"][..] } else { &[] };
                every_subset(route, &INSTANCE, required, &read, &|fields| node.write(route, &form(&names, fields)));
            }
        }
        node.write("POST /v1/ns/service", "serviceName=shop");
        let read = || json(&node, "/v1/ns/service?serviceName=shop");
        for route in ["PUT /v1/ns/service", "PUT /v2/ns/service", "PUT /v3/admin/ns/service"] {
            let required = if route.contains("v1") { &["protectThreshold"][..] } else { &[] };
            every_subset(route, &SERVICE, required, &read, &|fields| {
                node.write(route, &form("serviceName=shop", fields))
            });
        }
        let cluster = r#"serviceName=s0-true&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true&healthChecker={"type":"NONE"}"#;
        let read = || json(&node, "/v3/admin/ns/service?serviceName=s0-true")["data"]["clusterMap"]["DEFAULT"].clone();
        for route in ["PUT /v1/ns/cluster", "PUT /v3/admin/ns/cluster"] {
            every_subset(route, &INSTANCE[2..], &[], &read, &|fields| node.write(route, &form(cluster, fields)));
        }
        node.write("POST /v1/console/namespaces", "customNamespaceId=dev&namespaceName=dev");
        let read = || json(&node, "/v1/console/namespaces?show=all&namespaceId=dev");
        let names = "namespace=dev&namespaceId=dev&namespaceName=dev&namespaceShowName=dev";
        for route in ["PUT /v1/console/namespaces", "PUT /v2/console/namespace", "PUT /v3/admin/core/namespace"] {
            every_subset(route, &[("namespaceDesc", "/namespaceDesc", None)], &[], &read, &|fields| {
                node.write(route, &form(names, fields))
            });
        }
    }
}

#[test]
fn an_update_of_an_instance_leaves_its_health_to_the_node() {
    const INSTANCE: &str = "serviceName=pay&ip=127.0.0.9&port=80";
    let node = standalone_with(Vec::new());
    node.write("POST /v1/ns/instance", INSTANCE);
    node.write("PUT /v1/ns/instance", &format!("{INSTANCE}&weight=2&healthy=false"));
    let shown = json(&node, &format!("/v1/ns/instance?{INSTANCE}"));
    assert_eq!((&shown["weight"], &shown["healthy"]), (&json!(2.0), &json!(true)));
}

#[test]
fn a_role_takes_its_permissions_with_it() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    admin.publish("dev", "app", "secret");
    let (ann, bob) = (admin.add_user("ann", &["dev:*:*"]), admin.add_user("bob", &[]));
    let change =
        |method: &str, user| admin.done(&format!("{method} /v1/auth/roles"), &[("role", "ann"), ("username", user)]);
    change("POST", "bob");
    change("DELETE", "bob");
    assert!(ann.read("dev", "app").is_some(), "the role is still there");
    change("DELETE", "ann");
    change("POST", "bob");
    assert_eq!(bob.read("dev", "app"), None);

    admin.add_user("cy", &["dev:*:*"]);
    admin.done("DELETE /v1/auth/users", &[("username", "cy")]);
    admin.done("POST /v1/auth/roles", &[("role", "cy"), ("username", "bob")]);
    assert_eq!(bob.read("dev", "app"), None, "the role has ended with its last user");
}
