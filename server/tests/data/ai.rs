//! MCP servers and agents. The harness compares single requests with real Nacos; here are clusters, races and permissions.

use serde_json::{Value, json};
use tandem_http_api::routes;
use tandem_test_support::mariadb::MariaDb;

use super::clients::{Api, PASSWORD, Sdk, closed_node, closing, encoded};
use super::layouts::database_of;
use super::node::{Node, standalone, start_cluster, text, tool};

const MCP: &str = "/v3/admin/ai/mcp";
const A2A: &str = "/v3/admin/ai/a2a";
const ID: &str = "11111111-1111-4111-8111-111111111111";

/// A specification that is a card as well.
pub(super) fn entry(name: &str, version: &str, description: &str) -> Value {
    json!({
        "name": name, "description": description, "version": version, "versionDetail": {"version": version}, "protocol": "mcp-sse",
        "protocolVersion": "0.3.0", "preferredTransport": "JSONRPC", "url": "http://agent.test",
        "skills": [{"id": "plan", "name": description, "tags": [description]}],
    })
}

/// Releases a server and an agent. Returns both responses.
pub(super) fn release(sdk: &Sdk, namespace: &str, entry: &Value) -> [Value; 2] {
    let tool =
        json!({"name": "forecast", "description": entry["description"], "inputSchema": {"properties": {"city": {}}}});
    let request = json!({"namespaceId": namespace, "serverSpecification": entry, "toolSpecification": {"tools": [tool]}, "agentCard": entry});
    ["ReleaseMcpServerRequest", "ReleaseAgentCardRequest"].map(|kind| sdk.ask(kind, request.clone()))
}

fn endpoint(namespace: &str, name: &str, address: &str) -> Value {
    json!({
        "namespaceId": namespace, "mcpName": name, "agentName": name, "type": "registerEndpoint", "version": "1", "address": address,
        "port": 80, "endpoint": {"address": address, "port": 80, "version": "1"},
    })
}

/// Registers an endpoint of the version 1 of both.
pub(super) fn serve(sdk: &Sdk, namespace: &str, name: &str, address: &str) {
    for kind in ["McpServerEndpointRequest", "AgentEndpointRequest"] {
        sdk.done(kind, endpoint(namespace, name, address));
    }
}

fn length(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}

fn replicas_release_at_once(flags: &[String]) {
    let mut nodes: [Node; 3] =
        std::array::from_fn(|_| Node { flags: [&closing(&[PASSWORD]), flags].concat(), ..Node::new() });
    start_cluster(&mut nodes);
    let admin = Api::admin(&nodes[0]);
    let apis = nodes.each_ref().map(|node| admin.at(node));
    apis.iter().for_each(|api| api.publish("", "warm", "x"));
    let replicas: Vec<_> = apis.iter().cycle().take(9).map(|api| Sdk::connect(api, "shop")).collect();
    std::thread::scope(|scope| {
        for (number, sdk) in replicas.iter().enumerate() {
            scope.spawn(move || {
                // Five versions, most of them twice.
                let [server, agent] = release(sdk, "", &entry("weather", &(number % 5).to_string(), ""));
                assert!(
                    [0, 409].contains(&server["errorCode"].as_i64().unwrap()) && agent["success"] == true,
                    "{server} {agent}"
                );
            });
        }
    });
    let (server, agent) = ([("mcpName", "weather"), ("version", "1")], [("agentName", "weather"), ("version", "1")]);
    for api in &apis {
        api.node.until("one server and one agent have all versions", |_| {
            length(&api.data(MCP, &server)["allVersions"]) == 5
                && length(&api.data(&format!("{A2A}/version/list"), &agent)) == 5
        });
        assert_eq!(api.data(&format!("{MCP}/list"), &[])["totalCount"], 1);
    }
    let until_endpoints = |count: usize| {
        nodes[2].until(&format!("{count} endpoints"), |_| {
            length(&apis[2].data(MCP, &server)["backendEndpoints"]) == count
                && length(&apis[2].data(A2A, &agent)["additionalInterfaces"]) == count
        });
    };
    serve(&replicas[0], "", "weather", "10.0.0.1");
    serve(&replicas[1], "", "weather", "10.0.0.2");
    until_endpoints(2);
    drop(replicas);
    until_endpoints(0);
}

#[test]
fn replicas_that_release_at_once_share_one_entry() {
    replicas_release_at_once(&[]);
}

#[test]
fn so_they_do_on_the_tables_of_nacos_3() {
    let Some(server) = MariaDb::start() else { return };
    replicas_release_at_once(&database_of("3.1", &server));
}

#[test]
fn a_migration_carries_entries_with_their_fixed_addresses() {
    let (source, target) = (closed_node(&[PASSWORD]), standalone());
    let direct = json!({"type": "DIRECT", "data": {"address": "10.0.0.1", "port": "80"}}).to_string();
    let (admin, entry) = (Api::admin(&source), entry("weather", "1", "天气").to_string());
    admin.done(&format!("POST {MCP}"), &[("serverSpecification", &entry), ("endpointSpecification", &direct)]);
    admin.done(&format!("POST {A2A}"), &[("agentCard", &entry)]);
    let from = format!("http://{}@127.0.0.1:{}", PASSWORD.replace("-Dtandem.auth.password=", "nacos:"), source.port);
    let (code, said) = tool(&["migrate", "--from", &from, "--to", &format!("http://127.0.0.1:{}", target.port)], &[]);
    assert_eq!(code, 0, "{said}");
    let (copy, named) =
        (Api { node: &target, token: String::new() }, [("mcpName", "weather"), ("agentName", "weather")]);
    assert_eq!(copy.data(MCP, &named)["backendEndpoints"][0]["address"], "10.0.0.1");
    for path in [MCP, A2A] {
        assert_eq!(copy.data(path, &named), admin.data(path, &named));
    }
}

#[test]
fn a_backup_carries_entries_and_a_deletion_takes_only_its_version() {
    let (node, mut restored) = (closed_node(&[PASSWORD]), Node { flags: closing(&[PASSWORD]), ..Node::new() });
    let admin = Api::admin(&node);
    for (method, version) in [("POST", "1"), ("PUT", "2")] {
        let direct =
            json!({"type": "DIRECT", "data": {"address": format!("10.0.0.{version}"), "port": "80"}}).to_string();
        let entry = entry("weather", version, "").to_string();
        admin.done(&format!("{method} {MCP}"), &[("serverSpecification", &entry), ("endpointSpecification", &direct)]);
        admin.done(&format!("{method} {A2A}"), &[("agentCard", &entry), ("setAsLatest", "true")]);
    }
    let (file, mut node) = (node.home.path().join("backup"), node);
    node.kill();
    node.run(&["backup", text(&file)]);
    restored.run(&["restore", text(&file)]);
    restored.start().until_ready();
    let admin = Api::admin(&restored);
    let named = |version| [("mcpName", "weather"), ("agentName", "weather"), ("version", version)];
    let services =
        || admin.done("GET /v1/ns/service/list", &[("groupName", "mcp-endpoints"), ("pageNo", "1"), ("pageSize", "9")]);
    assert_eq!(admin.data(MCP, &named("2"))["backendEndpoints"][0]["address"], "10.0.0.2");
    for path in [MCP, A2A] {
        admin.done(&format!("DELETE {path}"), &named("2"));
        assert_eq!(admin.ask(&format!("GET {path}"), &named("2")).0, 404);
        assert_eq!(admin.data(path, &named("1"))["version"], "1");
    }
    assert!(services().contains("weather::1") && !services().contains("weather::2"), "{}", services());
    [MCP, A2A].iter().for_each(|path| drop(admin.done(&format!("DELETE {path}"), &named(""))));
    assert_eq!(admin.data("/v3/admin/cs/config/list", &[])["totalCount"], 0);
}

#[test]
fn an_invalid_release_leaves_nothing_and_a_damaged_entry_hides_no_other() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let sdk = Sdk::connect(&admin, "shop");
    for (name, version) in [("a", "1+build"), ("a", "1:2"), ("a", &"9".repeat(600)), (&"n".repeat(200), "1"), ("", "1")]
    {
        for response in release(&sdk, "", &entry(name, version, "")) {
            assert!(response["success"] == false && response["message"].is_string(), "{name} {version}: {response}");
        }
    }
    assert_eq!(admin.data("/v3/admin/cs/config/list", &[])["totalCount"], 0);
    release(&sdk, "", &entry("good", "1", ""));
    for group in ["agent", "mcp-server-versions"] {
        admin.done("POST /v1/cs/configs", &[("dataId", "bad"), ("group", group), ("content", "[")]);
    }
    for path in [MCP, A2A] {
        assert_eq!(length(&admin.data(&format!("{path}/list"), &[("search", "blur")])["pageItems"]), 1);
    }
    assert!(admin.ask(&format!("GET {A2A}"), &[("agentName", "bad")]).1.contains("is not a valid registry entry"));
}

#[test]
fn a_setting_switches_the_registries_off() {
    let node = closed_node(&[PASSWORD, "-Dnacos.extension.ai.enabled=false"]);
    let admin = Api::admin(&node);
    let (status, said) = admin.ask(&format!("GET {MCP}/list"), &[]);
    assert!(status == 501 && said.contains("nacos.extension.ai.enabled"), "{said}");
    assert_eq!(release(&Sdk::connect(&admin, "shop"), "", &entry("a", "1", ""))[1]["errorCode"], 501);
    assert!(!admin.browse("GET /console/configs", "").1.contains("mcp-servers"));
}

/// Sends every route and request of the registries with these names. Returns the responses.
fn try_everything(user: &Api<'_>, namespace: &str, id: &str, name: &str, version: &str) -> String {
    let (sdk, mut entry, mut said) = (Sdk::connect(user, "shop"), entry(name, version, "changed"), String::new());
    entry["id"] = id.into();
    let direct = json!({"type": "DIRECT", "data": {"address": "10.6.6.6", "port": "80"}}).to_string();
    let query = encoded(&[
        ("namespaceId", namespace),
        ("ns", namespace),
        ("mcpId", id),
        ("mcpName", name),
        ("agentName", name),
        ("entry", if id.is_empty() { name } else { id }),
        ("version", version),
        ("search", "blur"),
        ("serverSpecification", &entry.to_string()),
        ("agentCard", &entry.to_string()),
        ("endpointSpecification", &direct),
        ("accessToken", &user.token),
    ]);
    for kind in ["QueryMcpServer", "QueryAgentCard", "McpServerEndpoint", "AgentEndpoint"] {
        said += &sdk.ask(&format!("{kind}Request"), endpoint(namespace, name, "10.6.6.6")).to_string();
    }
    let mut all = routes::all();
    all.retain(|route| ["/ai/", "/console/mcp", "/console/agent"].iter().any(|part| route.path.contains(part)));
    all.sort_by_key(|route| (route.method != "GET", route.method == "DELETE"));
    for route in all {
        // The console's port has the handlers of /v3/admin.
        said +=
            &user.browse(&format!("{} {}?{query}", route.method, route.path.replace("/v3/console", "/v3/admin")), "").1;
    }
    let input =
        encoded(&[("name", name), ("number", version), ("protocol", "stdio"), ("url", "u"), ("transport", "t")]);
    for page in ["mcp-edit", "mcp-server", "agent-edit", "agent"] {
        for action in
            ["store&registration=URL", "make-latest", "switch-tool&tool=forecast", "delete-version", "delete-entry"]
        {
            said +=
                &user.browse(&format!("POST /console/{page}?{query}"), &format!("do={action}&confirmed=yes&{input}")).1;
        }
    }
    said + &json!(release(&sdk, namespace, &entry)).to_string()
}

#[test]
fn a_permission_covers_one_entry_and_its_own_services() {
    const FOREIGN: &str = "f0re1gn";
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    let (owner, mut foreign) = (Sdk::connect(&admin, "shop"), entry("a-b", "1", FOREIGN));
    foreign["id"] = ID.into();
    for (namespace, entry) in [("own", &foreign), ("other", &entry("a", "1", FOREIGN))] {
        release(&owner, namespace, entry);
        serve(&owner, namespace, entry["name"].as_str().unwrap(), FOREIGN);
    }
    let state = || {
        [("own", "a-b"), ("other", "a")].map(|(namespace, name)| {
            [MCP, A2A]
                .map(|path| admin.data(path, &[("namespaceId", namespace), ("mcpName", name), ("agentName", name)]))
        })
    };
    let (before, user) = (state(), admin.add_user("user", &["own:*:ai/a"]));
    assert!(before.iter().flatten().all(|it| it["description"] == FOREIGN), "{before:?}");
    assert!(try_everything(&admin, "third", "", "a", "1").contains("mcpId"), "the requests are valid");

    let sdk = Sdk::connect(&user, "shop");
    // The card of `a` in the version `b-1` would be that of `a-b` in the version 1.
    let aims = [
        ("own", "", "a-b", "1"),
        ("own", ID, "a", "1"),
        ("own", "", "a", "b-1"),
        ("own", "", "a", ""),
        ("other", "", "a", "1"),
    ];
    for (namespace, id, name, version) in aims {
        release(&sdk, "own", &entry("a", "1", "mine"));
        let said = try_everything(&user, namespace, id, name, version);
        assert!(!said.contains(FOREIGN), "{namespace} {id} {name} {version}: {said}");
        assert_eq!(state(), before, "{namespace} {id} {name} {version}");
    }
    serve(&sdk, "own", "a", "10.0.0.1");
    for path in [MCP, A2A] {
        let list = user.data(&format!("{path}/list"), &[("namespaceId", "own"), ("search", "blur")]);
        assert_eq!((&list["totalCount"], &list["pageItems"][0]["name"]), (&json!(1), &json!("a")));
    }

    let service = json!({"namespaceId": "own", "groupName": "mcp-endpoints", "serviceName": "a-b::1"});
    let mut behind_a_gateway = entry("a", "3", "");
    behind_a_gateway["remoteServerConfig"] =
        json!({"frontEndpointConfigList": [{"endpointType": "REF", "endpointData": service}]});
    let referring = json!({"namespaceId": "own", "serverSpecification": entry("a", "2", ""), "endpointSpecification": {"type": "REF", "data": service}});
    assert_eq!(release(&sdk, "own", &behind_a_gateway)[0]["errorCode"], 403);
    assert_eq!(sdk.ask("ReleaseMcpServerRequest", referring.clone())["errorCode"], 403);
    owner.done("ReleaseMcpServerRequest", referring);
    let mut intruder = endpoint("own", "a", "10.6.6.6");
    intruder["version"] = "2".into();
    assert_eq!(sdk.ask("McpServerEndpointRequest", intruder)["errorCode"], 403);
}

#[test]
fn a_write_honours_its_conditions_and_a_deletion_refuses_a_name_of_another_server() {
    let node = closed_node(&[PASSWORD]);
    let api = Api::admin(&node);
    let write = |method: &str, version: &str, address: &str, more: &[(&str, &str)]| {
        let server = json!({"id": ID, "name": "weather", "protocol": "mcp-sse", "version": version}).to_string();
        let direct = json!({"type": "DIRECT", "data": {"address": address, "port": "80"}}).to_string();
        let specifications = [("serverSpecification", &*server), ("endpointSpecification", &direct)];
        api.done(&format!("{method} {MCP}"), &[&specifications[..], more].concat());
    };
    let served = || api.data(MCP, &[("mcpName", "weather")]);
    write("POST", "1", "10.0.0.1", &[]);
    write("PUT", "1", "10.0.0.2", &[("overrideExisting", "false")]);
    assert_eq!(length(&served()["backendEndpoints"]), 2);
    write("PUT", "1", "10.0.0.3", &[("overrideExisting", "true")]);
    assert_eq!(length(&served()["backendEndpoints"]), 1);
    assert_eq!(served()["backendEndpoints"][0]["address"], "10.0.0.3");
    write("PUT", "2", "10.0.0.4", &[("latest", "false")]);
    assert_eq!(served()["version"], "1");

    api.done(&format!("POST {A2A}"), &[("agentCard", &entry("weather", "1", "").to_string())]);
    assert_eq!(api.ask(&format!("DELETE {MCP}"), &[("mcpId", ID), ("mcpName", "other")]).0, 400);
    for path in [MCP, A2A] {
        let named = [("mcpName", "weather"), ("agentName", "weather")];
        assert_eq!(api.ask(&format!("DELETE {path}"), &[&named[..], &[("version", " ")]].concat()).0, 400);
        api.ask(&format!("DELETE {path}"), &[&named[..], &[("namespaceId", "other")]].concat());
        api.ask(&format!("DELETE {path}"), &[&named[..], &[("version", "9")]].concat());
        assert_eq!(api.data(path, &named)["version"], "1");
    }
}

#[test]
fn a_release_that_does_not_say_is_latest_becomes_the_latest_before_nacos_3_3() {
    for (version, served) in [("3.1", "2"), ("3.3", "1")] {
        let node = closed_node(&[PASSWORD, &format!("-Dtandem.compat={version}")]);
        let api = Api::admin(&node);
        let sdk = Sdk::connect(&api, "shop");
        let mut unpublished = entry("weather", "3", "");
        unpublished["versionDetail"]["is_latest"] = false.into();
        for entry in [entry("weather", "1", ""), entry("weather", "2", ""), unpublished] {
            release(&sdk, "", &entry);
        }
        assert_eq!(api.data(MCP, &[("mcpName", "weather")])["version"], served, "{version}");
    }
}
