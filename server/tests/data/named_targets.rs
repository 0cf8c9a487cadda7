//! A request acts only on what it names. A namespace or a condition is honoured, or the request is refused.

use serde_json::{Value, json};

use super::clients::encoded;
use super::node::{FORM, Node, standalone_with};

fn node_of(version: &str) -> Node {
    let mut flags = vec![format!("-Dtandem.compat={version}")];
    let open = ["auth.enabled=false", "auth.admin.enabled=false", "api.compatibility.admin.enabled=true"];
    flags.extend(open.map(|key| format!("-Dnacos.core.{key}")));
    let node = standalone_with(flags);
    for namespace in ["dev", "prod"] {
        node.write("POST /v3/admin/core/namespace", &format!("namespaceId={namespace}&namespaceName={namespace}"));
    }
    node
}

fn detail(node: &Node, namespace: &str) -> Value {
    let (_, body) = node.get(&format!("/v3/admin/cs/config?dataId=app&groupName=G&namespaceId={namespace}"));
    serde_json::from_str::<Value>(&body).unwrap()["data"].clone()
}

fn exists(node: &Node, namespace: &str) -> bool {
    detail(node, namespace)["content"].is_string()
}

/// Publishes `app` in a namespace, and returns its id.
fn publish(node: &Node, namespace: &str) -> String {
    node.write("POST /v3/admin/cs/config", &format!("dataId=app&groupName=G&namespaceId={namespace}&content=x"));
    detail(node, namespace)["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_deletion_by_ids_stays_within_the_named_namespace() {
    let node = node_of("2.3");
    for route in ["/v3/admin/cs/config/batch?namespaceId=", "/v1/cs/configs?delType=ids&tenant="] {
        for named in ["", "public", "dev"] {
            let ids = ["public", "dev", "prod"].map(|namespace| publish(&node, namespace)).join(",");
            assert_eq!(node.send(&format!("DELETE {route}{named}&ids={ids}"), "").0, 200);
            let left = ["public", "dev", "prod"].map(|namespace| exists(&node, namespace));
            assert_eq!(left, [named == "dev", named != "dev", true], "{route}{named}");
        }
    }
}

#[test]
fn ids_without_a_namespace_reach_all_namespaces_only_before_nacos_3_3() {
    for (version, is_deleted) in [("3.1", true), ("3.3", false)] {
        let node = node_of(version);
        node.write(&format!("DELETE /v3/admin/cs/config/batch?ids={}", publish(&node, "dev")), "");
        assert_eq!(!exists(&node, "dev"), is_deleted, "{version}");
    }
}

#[test]
fn a_clone_takes_only_configurations_of_the_named_source() {
    let node = node_of("2.3");
    let body = json!([{"configId": publish(&node, "dev").parse::<i64>().unwrap()}]).to_string();
    let clone = |route: &str| node.call(&format!("POST {route}"), "Content-Type: application/json", body.as_bytes()).1;
    for route in [
        "/v3/admin/cs/config/clone?namespaceId=prod&sourceNamespaceId=",
        "/v1/cs/configs?clone=true&tenant=prod&sourceTenant=",
    ] {
        assert!(String::from_utf8(clone(&format!("{route}public"))).unwrap().contains("100005"), "{route}");
        assert!(!exists(&node, "prod"));
        clone(&format!("{route}dev"));
        assert!(exists(&node, "prod"), "{route}");
        node.write("DELETE /v3/admin/cs/config?dataId=app&groupName=G&namespaceId=prod", "");
    }
}

#[test]
fn a_write_with_a_parameter_that_its_route_would_ignore_is_refused() {
    let node = node_of("2.3");
    publish(&node, "public");
    let instance = "serviceName=db&ip=127.0.0.1&port=1&ephemeral=false";
    node.write("POST /v1/ns/instance", instance);
    let (v1, v3) = ("/v1/cs/configs?dataId=app&group=G", "/v3/admin/cs/config?dataId=app&groupName=G");
    for (line, named) in [
        (format!("DELETE {v1}&namespaceId=dev"), "'tenant'"),
        (format!("POST {v1}&content=other&namespace=dev"), "'tenant'"),
        (format!("DELETE {v3}&tenant=dev"), "'namespaceId'"),
        (format!("DELETE {v1}&casMd5=0123"), "casMd5"),
        (format!("DELETE {v3}&grayName=canary"), "/gray"),
        (format!("DELETE {v3}&beta=true"), "beta"),
        (format!("DELETE {v1}&beta=1"), "beta"),
        (format!("DELETE {v1}&tenant=50%"), ""),
        ("PUT /v3/admin/cs/config/metadata?dataId=app&groupName=G&desc=other&casMd5=0123".to_owned(), "md5"),
        (format!("DELETE /v1/ns/instance?{instance}&tenant=dev"), "'namespaceId'"),
        (format!("DELETE /v2/ns/instance?{instance}&group=shop"), "'groupName'"),
    ] {
        let (status, body) = node.send(&line, "");
        assert!(status >= 400 && body.contains(named), "{line}: {status} {body}");
    }
    assert_eq!((&detail(&node, "public")["content"], &detail(&node, "public")["desc"]), (&json!("x"), &Value::Null));
    assert!(node.get("/v1/ns/instance/list?serviceName=db").1.contains("127.0.0.1"));

    // The official consoles send both names.
    publish(&node, "dev");
    node.write(&format!("DELETE {v1}&tenant=dev&namespaceId=dev"), "");
    assert!(!exists(&node, "dev") && exists(&node, "public"));
}

#[test]
fn a_content_that_was_cut_at_an_ampersand_is_not_stored() {
    let node = node_of("2.3");
    let form = b"dataId=app&group=G&content=base: &base\n  pool: 8\nshop: *base\n";
    let (status, body) = node.call("POST /v1/cs/configs", FORM, form);
    assert!(status == 400 && String::from_utf8(body).unwrap().contains("URL-encode"));
    assert!(!exists(&node, "public"));
}

#[test]
fn a_batch_of_metadata_changes_only_the_named_instances() {
    let node = node_of("2.3");
    node.write("POST /v2/ns/instance", "serviceName=db&ip=127.0.0.1&port=1&ephemeral=false");
    let updated = |scope: &str| {
        let (_, body) =
            node.send("PUT /v2/ns/instance/metadata/batch", &format!("serviceName=db&metadata=a%3Db&{scope}"));
        serde_json::from_str::<Value>(&body).unwrap()["data"]["updated"].as_array().map(Vec::len)
    };
    let scopes = ["instances=%5B%5D", "consistencyType=ephemeral", "consistencyType=other", "consistencyType=persist"];
    assert_eq!(scopes.map(updated), [Some(0), Some(0), None, Some(1)]);
}

#[test]
fn a_health_check_cannot_name_another_host() {
    let node = node_of("2.3");
    node.write("POST /v1/ns/service", "serviceName=db");
    let set = |route: &str, path: &str, headers: &str| {
        let checker = json!({"type": "HTTP", "path": path, "headers": headers}).to_string();
        let cluster = "serviceName=db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
        node.send(route, &format!("{cluster}&{}", encoded(&[("healthChecker", &checker)]))).0
    };
    for route in ["PUT /v1/ns/cluster", "PUT /v3/admin/ns/cluster"] {
        for path in ["http://127.0.0.1:2/abs", "//127.0.0.1:2/rel", "\\\\127.0.0.1:2/back", " /\t/127.0.0.1:2/tab"] {
            assert_eq!(set(route, path, ""), 400, "{route} {path}");
        }
        assert_eq!(set(route, "/health", "A:b\r\nC:d"), 400);
        assert_eq!(set(route, "/health?next=http://other", "A:b"), 200);
    }
}
