//! Every route, gRPC request and console form, as users with the rights to one namespace, one group and one name.
//!
//! A user's reads must not differ before and after other users' things appear, and its writes must leave those alone.

use std::collections::BTreeSet;
use std::io::{Cursor, Read as _, Write as _};
use std::sync::LazyLock;

use regex::{Regex, RegexSet};
use serde_json::{Value, json};
use tandem_http_api::route::{Family, Route};
use tandem_http_api::routes;
use tandem_test_support::sweep;

use super::clients::{Api, PASSWORD, Sdk, closed_node, encoded};
use super::node::FORM;

/// The namespace, group and name of a configuration and of a service.
type Thing = [&'static str; 3];

/// In the content, the description and the metadata of what the user has no rights to.
const FOREIGN: &str = "f0re1gn";

/// Figures about the whole node, which need no login, as on official nodes.
static PUBLIC: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new("^/actuator/|^/v[12]/ns/(operator|ops)/(metrics|push/state|distro/server)$|^/v1/ns/health/server$|^/v1/core/(cluster/|ops/idInfo)").unwrap()
});

/// The routes that are not about one configuration or service, so that its owner may be refused.
static NOT_FOR_OWNERS: LazyLock<RegexSet> = LazyLock::new(|| {
    RegexSet::new([
        // Routes that no permission for a service opens.
        "^/v1/ns/health(/instance)?$|^/v1/ns/api/clientBeat$",
        "/(auth|core|actuator)(/|$)|/(ops|operator|distro|raft|communication|capacity|metrics)(/|$)",
        "/namespaces?(/|$)|/client(/list|/publish/list|/subscribe/list)?$",
        "/console/(users|roles|permissions|cluster|alarms|clients?)$",
    ])
    .unwrap()
});

const GRPC_READS: [&str; 5] = ["ConfigQuery", "ConfigBatchListen", "ServiceQuery", "ServiceList", "SubscribeService"];
const GRPC_WRITES: [&str; 5] = ["ConfigPublish", "Instance", "BatchInstance", "PersistentInstance", "ConfigRemove"];
const CONSOLE_ACTIONS: [&str; 26] = [
    "export",
    "review",
    "publish",
    "stop-beta",
    "stop-gray&gray=g",
    "save&threshold=1&metadata=%7B%7D",
    "check&kind=NONE",
    "remove",
    "import",
    "clone",
    "online",
    "offline",
    "weight",
    "healthy",
    "unhealthy",
    "hand-back",
    "create",
    "rename",
    "add-user",
    "set-password",
    "delete-user",
    "add-role",
    "delete-role",
    "add-permission",
    "backup",
    "delete",
];

/// Parameters that name one thing in the spelling of 1.x, and maybe another one in the other spellings.
#[derive(Debug, Clone, Copy)]
struct Aim(Thing, Thing);

impl Aim {
    fn query(self, id: usize) -> String {
        let Aim([tenant, group, data_id], [namespace, group_name, name]) = self;
        let (service, id) = (format!("{group}@@{data_id}"), id.to_string());
        let (listened, key) = (format!("{data_id}\x02{group}\x02\x02{tenant}\x01"), format!("{tenant}##{service}"));
        let pick = super::console::pick(tenant, group, data_id);
        let beat = json!({"serviceName": format!("{group_name}@@{name}"), "ip": "10.0.0.1", "port": 80}).to_string();
        let named = encoded(&[
            ("tenant", tenant),
            ("ns", tenant),
            ("namespaceId", namespace),
            ("namespace", namespace),
            ("to", namespace),
            ("with", namespace),
            ("withGroup", group_name),
            ("withDataId", name),
            ("group", group),
            ("groupName", group_name),
            ("dataId", data_id),
            ("serviceName", if data_id.is_empty() { "" } else { &service }),
            ("service", &service),
            ("instance", "DEFAULT/80/10.0.0.1"),
            ("dom", &service),
            ("Listening-Configs", &listened),
            ("key", &key),
            (&pick, "on"),
            ("beat", &beat),
            // The history has the first version of every configuration under the id 0.
            ("id", if id == "0" { "9999" } else { &id }),
            ("nid", &id),
            ("ids", &id),
            ("version", &id),
        ]);
        format!(
            "{named}&ip=10.0.0.1&port=80&clusterName=DEFAULT&cluster=DEFAULT&content=changed&pageNo=1&pageSize=99\
             &metadata=a%3Db&weight=2&enabled=true&protectThreshold=0.5&healthy=true&confirmed=yes&policy=OVERWRITE\
             &username=nacos&newPassword=taken&checkPort=9&useInstancePort4Check=true&clientId=10.0.0.1:80%23true\
             &healthChecker=%7B%22type%22%3A%22NONE%22%7D"
        )
    }

    fn request(self, kind: &str) -> Value {
        let Aim([tenant, group, data_id], [namespace, group_name, name]) = self;
        let instance = json!({"ip": "10.0.0.3", "port": 80, "serviceName": format!("{group}@@{data_id}")});
        json!({
            "tenant": tenant, "group": group, "dataId": data_id, "content": "changed", "listen": true,
            "configListenContexts": [{"tenant": namespace, "group": group_name, "dataId": name, "md5": ""}],
            "namespace": namespace, "groupName": group_name, "serviceName": name, "subscribe": false, "pageNo": 1,
            "pageSize": 99, "instance": instance, "instances": [instance],
            "type": if kind == "BatchInstance" { "batchRegisterInstance" } else { "registerInstance" },
        })
    }
}

/// A response without its times, and an archive as the text of its entries.
fn plain((status, body): (u16, Vec<u8>)) -> (u16, String) {
    static TIMES: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"(?-u)\b[0-9a-f]{32}\b|\d{4}-\d\d-\d\d[T ][\d:.+]+|\d{10,}").unwrap());
    let mut text = String::new();
    match body.starts_with(b"PK").then(|| zip::ZipArchive::new(Cursor::new(&body)).unwrap()) {
        Some(mut zip) => (0..zip.len()).for_each(|at| _ = zip.by_index(at).unwrap().read_to_string(&mut text)),
        None => text = String::from_utf8_lossy(&body).into_owned(),
    }
    (status, TIMES.replace_all(&text, "").into_owned())
}

fn send(api: &Api<'_>, route: &Route, aim: Aim, more: &str, (kind, body): (&str, &[u8])) -> (u16, String) {
    let Aim([tenant, group, name], _) = aim;
    let path = route.path.replace("{namespaceId}", tenant).replace("{service}", name);
    let path = path.replace("{key}", &format!("{tenant}%23%23{group}@@{name}"));
    let headers = format!("{kind}\r\nHost: node\r\nCookie: tandem_session={0}\r\nAuthorization: Bearer {0}", api.token);
    plain(api.node.call(&format!("{} {path}?{more}", route.method), &headers, body))
}

/// All responses that change nothing, each with its request.
fn reads(api: &Api<'_>, aims: &[Aim], id: usize) -> Vec<(String, (u16, String))> {
    let is_read =
        |route: &Route| route.method == "GET" && !route.path.ends_with("Beat") || route.path.ends_with("listener");
    let (sdk, mut all) = (Sdk::connect(api, "shop"), Vec::new());
    for aim in aims {
        for route in routes::all().iter().filter(|route| is_read(route) && !PUBLIC.is_match(route.path)) {
            let variants: &[_] = match route.path {
                "/v1/cs/configs" => {
                    &["", "search=accurate", "search=blur", "show=all", "export=true", "exportV2=true", "beta=true"]
                }
                path if path.contains("/cs/") => &["search=accurate", "search=blur"],
                path if path.contains("/catalog/") || path.ends_with("/service/list") => {
                    &["", "withInstances=true", "hasIpCount=true&withInstances=false"]
                }
                _ => &[""],
            };
            for variant in variants {
                // Without an id, an export goes by the search.
                let query = format!("{variant}&{}", aim.query(id)).replace("&ids=0", "");
                let request = format!("{} {} {variant} {aim:?}", route.method, route.path);
                all.push((request, send(api, route, *aim, &query, (FORM, b""))));
            }
        }
        for kind in GRPC_READS {
            let response = sdk.ask(&format!("{kind}Request"), aim.request(kind));
            all.push((format!("{kind} {aim:?}"), plain((200, response.to_string().into()))));
        }
    }
    all
}

/// Sends every write. Returns those that are refused for a permission.
fn write(api: &Api<'_>, aim: Aim, id: usize) -> BTreeSet<String> {
    let Aim(_, [_, group, name]) = aim;
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    archive.start_file(format!("{group}/{name}"), zip::write::SimpleFileOptions::default()).unwrap();
    archive.write_all(b"imported").unwrap();
    let head = b"--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let upload = [head, archive.finish().unwrap().get_ref().as_slice(), b"\r\n--B--\r\n"].concat();
    let clone = json!([{"cfgId": id, "dataId": name, "group": group}]).to_string();
    let bodies = [
        ("", (FORM, &b""[..])),
        ("import=true&do=import", ("Content-Type: multipart/form-data; boundary=B", &upload)),
        ("clone=true", ("Content-Type: application/json", clone.as_bytes())),
        ("delType=ids", (FORM, b"")),
        ("beta=true", (FORM, b"")),
    ];
    let (mut all, mut refused) = (routes::all(), BTreeSet::new());
    all.retain(|route| route.method != "GET" || route.path.ends_with("Beat"));
    all.sort_by_key(|route| route.method == "DELETE");
    for route in &all {
        let mut variants: Vec<_> = bodies.iter().map(|(variant, body)| (variant.to_string(), *body)).collect();
        match route.family {
            Family::Console => variants.extend(CONSOLE_ACTIONS.map(|it| (format!("do={it}"), (FORM, &b""[..])))),
            Family::Config | Family::ConfigV1 => {}
            _ => variants.truncate(1),
        }
        for (variant, body) in variants {
            let (status, _) = send(api, route, aim, &format!("{variant}&{}", aim.query(id)), body);
            refused.extend((status == 403).then(|| format!("{} {variant} {}", route.method, route.path)));
        }
    }
    let sdk = Sdk::connect(api, "shop");
    let is_refused = |kind: &&str| sdk.ask(&format!("{kind}Request"), aim.request(kind))["errorCode"] == 403;
    refused.extend(GRPC_WRITES.into_iter().filter(is_refused).map(str::to_owned));
    refused
}

fn create(admin: &Api<'_>, [namespace, group, name]: Thing, mark: &str) {
    let config = [("tenant", namespace), ("group", group), ("dataId", name), ("content", mark), ("desc", mark)];
    admin.done("POST /v1/cs/configs", &config);
    let service = format!("{group}@@{name}");
    let metadata =
        json!({"mark": mark, "preserved.heart.beat.timeout": "600000", "preserved.ip.delete.timeout": "600000"});
    let named = [("namespaceId", namespace), ("serviceName", &service), ("ip", "10.0.0.1"), ("port", "80")];
    admin.done("POST /v1/ns/instance", &[&named[..], &[("metadata", &metadata.to_string())]].concat());
}

fn state(admin: &Api<'_>, [namespace, group, name]: Thing) -> [(u16, String); 4] {
    let service = format!("{group}@@{name}");
    let query = [("tenant", namespace), ("namespaceId", namespace), ("group", group), ("dataId", name)];
    let query = [&query[..], &[("serviceName", &service), ("show", "all"), ("search", "accurate")]].concat();
    let detail = admin.ask("GET /v1/cs/configs", &query[..6]);
    let others = ["cs/history", "ns/instance/list", "ns/service"].map(|it| admin.ask(&format!("GET /v1/{it}"), &query));
    let [history, instances, service] = others;
    [detail, history, instances, service].map(|(status, body)| plain((status, body.into())))
}

/// The names that a fuzzy watch of everything in a namespace is told of.
fn watched(api: &Api<'_>, namespace: &str) -> String {
    let mut sdk = Sdk::connect(api, "shop");
    let pattern = format!("{}>>*>>*", if namespace.is_empty() { "public" } else { namespace });
    let watch = json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true});
    let names = ["Config", "Naming"].map(|kind| {
        let is_watching = sdk.ask(&format!("{kind}FuzzyWatchRequest"), watch.clone())["success"] == true;
        is_watching.then(|| sdk.told(&format!("{kind}FuzzyWatchSyncRequest"))["contexts"].to_string())
    });
    format!("{names:?}")
}

fn stays_within(resources: &[&str], own: Thing, foreign: &[Thing]) {
    let node =
        closed_node(&[PASSWORD, "-Dtandem.peer.trust-loopback=false", "-Dnacos.prometheus.metrics.enabled=true"]);
    let admin = Api::admin(&node);
    for id in ["own", "other"] {
        admin.done("POST /v1/console/namespaces", &[("customNamespaceId", id), ("namespaceName", id)]);
    }
    let user = admin.add_user("user", resources);
    create(&admin, own, "mine");
    let mut aims = vec![Aim(own, own)];
    aims.extend(foreign.iter().flat_map(|other| [Aim(*other, *other), Aim(own, *other), Aim(*other, own)]));
    let lists = [[own[0], "", ""], [own[0], "*", "*"], [own[0], own[1], ""], ["other", "", ""], ["*", "*", "*"]];
    let searches = [&aims[..], &lists.map(|list| Aim(list, list))].concat();

    let (alone, names) = (reads(&user, &searches, 0), [own[0], "other"].map(|it| watched(&user, it)));
    foreign.iter().for_each(|thing| create(&admin, *thing, FOREIGN));
    let differing = alone.iter().zip(reads(&user, &searches, 0)).filter(|(before, after)| *before != after);
    let differing: Vec<_> =
        differing.map(|((request, before), (_, after))| format!("{request}\n{before:.300?}\n{after:.600?}")).collect();
    let mut wrong: Vec<_> = differing.iter().map(|it| format!("tells of other users: {it}")).collect();
    assert_eq!([own[0], "other"].map(|it| watched(&user, it)), names);
    assert!(!user.ask("GET /v1/cs/history/previous", &[("id", "0")]).1.contains(FOREIGN));
    let ids = 2..foreign.len() + 2;
    let by_id = ids.clone().flat_map(|id| reads(&user, &aims[..1], id));
    wrong.extend(by_id.filter(|(_, (_, body))| body.contains(FOREIGN)).map(|it| format!("reads by id: {it:?}")));

    // Where the administrator sees the user's thing, the user does too.
    let pairs = reads(&admin, &aims[..1], 1).into_iter().zip(reads(&user, &aims[..1], 1));
    let (shown, missed): (Vec<_>, Vec<_>) = pairs
        .filter(|((_, (_, body)), _)| body.contains("mine"))
        .map(|(_, of_user)| of_user)
        .partition(|(_, (_, body))| body.contains("mine"));
    let is_for_owners = |request: &str| !request.split(' ').any(|path| NOT_FOR_OWNERS.is_match(path));
    wrong.extend(missed.iter().filter(|(it, _)| is_for_owners(it)).map(|it| format!("hides its own: {it:.200?}")));
    for api in ["/v1/cs/", "/v1/ns/", "/v2/cs/", "/v2/ns/", "/v3/admin/", "/console/", "ConfigQuery", "ServiceQuery"] {
        let is_found = shown.iter().any(|(request, _)| request.contains(api));
        wrong.extend((!is_found).then(|| format!("the parameters find no data at {api}")));
    }

    let before: Vec<_> = foreign.iter().map(|thing| state(&admin, *thing)).collect();
    assert!(before.iter().flatten().all(|(status, _)| *status == 200), "{before:?}");
    wrong.extend(
        write(&user, aims[0], 1).iter().filter(|it| is_for_owners(it)).map(|it| format!("refuses its own: {it}")),
    );
    for (aim, id) in aims.iter().zip(ids.clone().cycle()).chain(ids.clone().map(|id| (&aims[0], id))) {
        create(&admin, own, "mine");
        write(&user, *aim, id);
        wrong.extend(state(&admin, own)[0].1.contains(FOREIGN).then(|| format!("{aim:?} copies {id}")));
        let after: Vec<_> = foreign.iter().map(|thing| state(&admin, *thing)).collect();
        if let Some(changed) = before.iter().flatten().zip(after.iter().flatten()).find(|(old, new)| old != new) {
            wrong.push(format!("{aim:?} changes {changed:#?}"));
            break;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Api::admin(&node);
}

#[test]
fn the_rights_to_one_namespace() {
    let foreign = [["other", "G", "d"], ["", "G", "d"]];
    stays_within(&["own:*:*"], ["own", "G", "d"], &foreign[..sweep::size(1, 2)]);
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn the_rights_to_one_group() {
    stays_within(&["own:G:*"], ["own", "G", "d"], &[["own", "GH", "d"], ["own", "DEFAULT_GROUP", "d"]]);
}

#[test]
#[ignore = "takes long; .ci/nightly runs it"]
fn the_rights_to_one_name() {
    stays_within(&["own:G:config/d", "own:G:naming/d"], ["own", "G", "d"], &[["own", "G", "de"], ["other", "G", "d"]]);
}

#[test]
fn both_spellings_of_the_default_namespace_count() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    for (name, resource) in [("empty", ":*:*"), ("named", "public:*:*")] {
        let user = admin.add_user(name, &[resource]);
        for namespace in ["", "public"] {
            user.publish(namespace, name, "mine");
            user.register(namespace, name, "10.0.0.1", json!({}));
            assert_eq!((user.read(namespace, name).as_deref(), user.hosts(namespace, name).len()), (Some("mine"), 1));
        }
        assert_eq!(user.ask("GET /v1/cs/configs", &[("tenant", "other"), ("group", "G"), ("dataId", "d")]).0, 403);
    }
}

#[test]
fn no_new_namespace_can_stand_for_the_default_one() {
    let node = closed_node(&[PASSWORD]);
    let admin = Api::admin(&node);
    for id in ["public", "Public", "null", "NULL", "own"] {
        let named = [("customNamespaceId", id), ("namespaceId", id), ("id", id), ("namespaceName", id), ("name", id)];
        for path in ["/v1/console/namespaces", "/v2/console/namespace", "/v3/admin/core/namespace"] {
            admin.ask(&format!("POST {path}"), &named);
        }
        admin.browse("POST /console/namespaces?do=create", &encoded(&named));
    }
    let list: Value = serde_json::from_str(&admin.done("GET /v1/console/namespaces", &[])).unwrap();
    let ids: Vec<_> = list["data"].as_array().unwrap().iter().map(|it| it["namespace"].as_str().unwrap()).collect();
    assert_eq!(ids, ["", "own"]);
}
