//! Callers that are no members: on routes for members their messages do not count, and routes for operators refuse
//! them.

use std::net::IpAddr;

use tandem_cluster::member::MemberState;
use tandem_common::compat::Compat;
use tandem_http_api::route::{Caller, Router};
use tandem_http_api::{pipeline, routes};
use tandem_http_server::connection::head::Head;
use tandem_settings::trusted::Trusted;

use super::{raw, *};

/// Every route that changes something is named here, so that a new one is not open by accident.
const FOR_CLIENTS: [(&str, &str); 33] = [
    ("POST", "/v1/ns/instance"),
    ("PUT", "/v1/ns/instance"),
    ("PATCH", "/v1/ns/instance"),
    ("DELETE", "/v1/ns/instance"),
    ("PUT", "/v1/ns/instance/beat"),
    ("PUT", "/v1/ns/instance/metadata/batch"),
    ("DELETE", "/v1/ns/instance/metadata/batch"),
    ("POST", "/v1/ns/api"),
    ("PUT", "/v1/ns/api"),
    ("PATCH", "/v1/ns/api"),
    ("DELETE", "/v1/ns/api"),
    ("PUT", "/v1/ns/api/beat"),
    ("PUT", "/v1/ns/api/metadata/batch"),
    ("DELETE", "/v1/ns/api/metadata/batch"),
    ("POST", "/v1/ns/service"),
    ("PUT", "/v1/ns/service"),
    ("DELETE", "/v1/ns/service"),
    ("PUT", "/v1/ns/service/checksum"),
    ("PUT", "/v1/ns/cluster"),
    ("PUT", "/v1/ns/health"),
    ("PUT", "/v1/ns/health/instance"),
    ("POST", "/v1/cs/configs"),
    ("DELETE", "/v1/cs/configs"),
    ("POST", "/v1/cs/configs/listener"),
    ("POST", "/v1/cs/capacity"),
    // Without effect.
    ("PUT", "/v1/ns/operator/log"),
    ("PUT", "/v1/ns/ops/log"),
    ("PUT", "/v1/cs/ops/log"),
    ("POST", "/v1/auth/login"),
    ("POST", "/v1/auth/users/login"),
    ("POST", "/v1/console/namespaces"),
    ("PUT", "/v1/console/namespaces"),
    ("DELETE", "/v1/console/namespaces"),
];
const FOR_MEMBERS: [(&str, &str); 19] = [
    // Clients may call these as well, one at a time.
    ("GET", "/v1/ns/service/subscribers"),
    ("GET", "/v1/ns/distro/datum"),
    ("GET", "/v1/ns/distro/datums"),
    ("PUT", "/v1/ns/distro/datum"),
    ("PUT", "/v1/ns/distro/checksum"),
    ("POST", "/v1/ns/distro/tandem/changes"),
    ("POST", "/v1/ns/distro/tandem/digest"),
    ("POST", "/v1/ns/distro/tandem/writes"),
    ("POST", "/v1/ns/distro/tandem/beats"),
    ("POST", "/v1/ns/distro/tandem/client-changes"),
    ("POST", "/v1/ns/distro/tandem/clients"),
    ("POST", "/v1/ns/distro/tandem/logouts"),
    ("POST", "/v1/ns/service/status"),
    ("POST", "/v1/core/cluster/report"),
    ("GET", "/v1/core/cluster/tandem/connection"),
    ("GET", "/v1/cs/communication/dataChange"),
    ("GET", "/v1/cs/communication/configWatchers"),
    ("GET", "/v1/cs/communication/tandem/listeners"),
    ("GET", "/v1/cs/communication/watcherConfigs"),
];
const FOR_OPERATORS: [(&str, &str); 26] = [
    ("GET", "/v1/core/ops/status"),
    ("GET", "/v1/core/ops/clients"),
    ("GET", "/v1/core/ops/backup"),
    ("PUT", "/v1/ns/operator/switches"),
    ("PUT", "/v1/ns/ops/switches"),
    ("POST", "/v1/core/cluster/switch/lookup"),
    ("POST", "/v1/core/cluster/server/leave"),
    ("POST", "/v1/core/ops/raft"),
    ("GET", "/v1/auth"),
    ("POST", "/v1/auth"),
    ("PUT", "/v1/auth"),
    ("DELETE", "/v1/auth"),
    ("GET", "/v1/auth/users"),
    ("POST", "/v1/auth/users"),
    ("PUT", "/v1/auth/users"),
    ("DELETE", "/v1/auth/users"),
    ("GET", "/v1/auth/search"),
    ("GET", "/v1/auth/users/search"),
    ("GET", "/v1/auth/roles"),
    ("POST", "/v1/auth/roles"),
    ("DELETE", "/v1/auth/roles"),
    ("GET", "/v1/auth/roles/search"),
    ("GET", "/v1/auth/permissions"),
    ("POST", "/v1/auth/permissions"),
    ("DELETE", "/v1/auth/permissions"),
    ("POST", "/v1/cs/ops/localCache"),
];

const STRANGER: &str = "192.0.2.9";

/// Status and body of what a node answers to a caller at this address.
async fn ask(
    node: &Arc<Node>,
    from: &str,
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &str,
) -> (u16, String) {
    let mut request = http::Request::builder().method(method).uri(format!("/nacos{path}")).header("host", "node");
    for (name, value) in
        [("content-type", "application/json"), ("user-agent", "Nacos-Server:1.4.1")].iter().chain(headers)
    {
        request = request.header(*name, *value);
    }
    let (parts, ()) = request.body(()).unwrap().into_parts();
    let head = Head::new(parts.method, &parts.uri.to_string(), parts.headers.iter().collect());
    let from: IpAddr = from.parse().unwrap();
    let router = Router::new(routes::all());
    let answer = pipeline::handle(node, &router, head, body.to_owned().into(), SocketAddr::new(from, 40_000)).await;
    (answer.status, String::from_utf8_lossy(&answer.body).into_owned())
}

#[test]
fn every_route_that_changes_something_names_its_callers() {
    // The tests in `permissions` ask the routes of later versions.
    let all: Vec<_> = routes::all().into_iter().filter(|route| !crate::permissions::is_later(route)).collect();
    for route in &all {
        let at = (route.method, route.path);
        let named: Vec<Caller> = [
            (FOR_CLIENTS.contains(&at), Caller::Client),
            (FOR_MEMBERS.contains(&at), Caller::Member),
            (FOR_OPERATORS.contains(&at), Caller::Operator),
            // The protocol before 1.4, which has no effect any more.
            (route.path.contains("/v1/ns/raft/"), Caller::Client),
        ]
        .into_iter()
        .filter_map(|(is_named, caller)| is_named.then_some(caller))
        .collect();
        let expected = if route.method == "GET" && named.is_empty() { vec![Caller::Client] } else { named };
        assert_eq!(expected, [route.caller], "{at:?}");
    }
    assert_eq!(all.iter().filter(|route| route.caller == Caller::Member).count(), FOR_MEMBERS.len());
    assert_eq!(all.iter().filter(|route| route.caller == Caller::Operator).count(), FOR_OPERATORS.len());
}

#[tokio::test]
async fn operators_call_from_a_member_or_with_the_identity() {
    let home = tempfile::tempdir().unwrap();
    let node = |change: &dyn Fn(&mut Settings)| {
        let mut settings =
            Settings { standalone: false, compat: Compat::OF_1_4, ..Settings::loopback(home.path(), 9201) };
        change(&mut settings);
        let node = Node::new(settings);
        node.members.replace(&["127.0.0.1", "192.0.2.1"].map(|host| Entry { host: host.to_owned(), port: 9201 }));
        node
    };
    let with_identity = node(&|settings| settings.identity = Some(("identity".to_owned(), "secret".to_owned())));
    let open = node(&|settings| settings.members.trusted = Trusted::All);
    for route in FOR_OPERATORS {
        let (status, body) = ask(&with_identity, STRANGER, route, &[("identity", "wrong")], "{}").await;
        assert_eq!(status, 403, "{route:?}");
        assert!(body.contains(r#""error":"Forbidden","message":"authorization failed!""#), "{body}");
        for (node, from, headers) in [
            (&with_identity, STRANGER, [("identity", "secret")].as_slice()),
            (&with_identity, "192.0.2.1", &[]),
            (&with_identity, "127.0.0.1", &[]),
            (&open, STRANGER, &[]),
        ] {
            let (status, body) = ask(node, from, route, headers, "{}").await;
            assert_ne!(status, 403, "{route:?} from {from}: {body}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stranger_changes_no_list() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let (own, theirs) = (cluster.service_of(0, "own"), cluster.service_of(1, "theirs"));
    for (index, id) in [(0, &own), (1, &theirs)] {
        register(cluster.node(index), id, 1);
    }
    let node = cluster.node(0);
    within("pushed", SOON, || seen(node, &theirs).is_some() && seen(cluster.node(1), &own).is_some()).await;
    let key = |id: &ServiceId| format!("com.alibaba.nacos.naming.iplist.ephemeral.public##{}", id.name);
    let emptied =
        |id: &ServiceId| format!(r#""{0}":{{"key":"{0}","value":{{"instanceList":[]}},"timestamp":1}}"#, key(id));
    let push = format!("{{{},{}}}", emptied(&own), emptied(&theirs));
    let claims_to_be = cluster.addresses[1].to_string();
    for headers in [[].as_slice(), &[("tandem-node", claims_to_be.as_str())]] {
        let answer = ask(node, STRANGER, ("PUT", "/v1/ns/distro/datum"), headers, &push).await;
        assert_eq!(answer, (200, "ok".to_owned()), "official members behind address translation go on");
        for path in ["/v1/ns/distro/tandem/changes", "/v1/ns/distro/tandem/writes", "/v1/ns/distro/tandem/beats"] {
            assert_eq!(ask(node, STRANGER, ("POST", path), headers, "[]").await.0, 501);
        }
    }
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!((seen(node, &own), seen(node, &theirs)), (Some(vec![(1, true)]), Some(vec![(1, true)])));
}

/// Behind address translation an official member looks like a stranger. Its cluster must work all the same.
#[tokio::test(start_paused = true)]
async fn claims_of_strangers_about_a_member_are_checked_with_the_member() {
    count_only_idle_time();
    let own = r#"{"code":200,"data":{"ip":"127.0.0.1","port":PORT,"address":"127.0.0.1:PORT","extendInfo":{"version":"1.4.1"}}}"#;
    a_member_is_asked(own).await;
}

#[tokio::test(start_paused = true)]
async fn a_tandem_member_that_responds_as_2_3_is_not_taken_for_nacos_2() {
    count_only_idle_time();
    let own = r#"{"code":200,"data":{"ip":"127.0.0.1","port":PORT,"address":"127.0.0.1:PORT",
        "extendInfo":{"version":"2.3.2","tandem":"0.3.0","tandemCompat":"2.3.2"}}}"#;
    a_member_is_asked(own).await;
}

async fn a_member_is_asked(own: &'static str) {
    let (official, mut heads) = headers::answering("200", own).await;
    let (cluster, id) = headers::beside(&official).await;
    let node = cluster.node(0);
    let mut asked = async |what: &str| {
        let heads = async { while !heads.recv().await.unwrap().contains(what) {} };
        tokio::time::timeout(SOON, heads).await.unwrap_or_else(|_| panic!("{what} was not asked"));
    };

    let key = format!("com.alibaba.nacos.naming.iplist.ephemeral.public##{}", id.name);
    let push = format!(r#"{{"{key}":{{"key":"{key}","value":{{"instanceList":[]}},"timestamp":1}}}}"#);
    assert_eq!(ask(node, STRANGER, ("PUT", "/v1/ns/distro/datum"), &[], &push).await.0, 200);
    asked("GET /nacos/v1/ns/distro/datum ").await;

    let port = official.rsplit_once(':').unwrap().1;
    let report =
        format!(r#"{{"ip":"127.0.0.1","port":{port},"address":"{official}","extendInfo":{{"version":"9.9.9"}}}}"#);
    for _ in 0..4 {
        node.members.judge(&official, tandem_cluster::member::Outcome::Refused);
    }
    let (status, body) = ask(node, STRANGER, ("POST", "/v1/core/cluster/report"), &[], &report).await;
    assert_eq!((status, body.as_str()), (200, r#"{"code":200,"message":null,"data":"true"}"#));
    let told = node.members.get(&official).unwrap().extend_info;
    assert!(told.get("version").is_none_or(|it| it != "9.9.9"), "a stranger's word counts for nothing");
    asked("GET /nacos/v1/core/cluster/self ").await;
    let member = || node.members.get(&official).unwrap();
    within("the member's own word", SOON, || member().state == MemberState::Up).await;
    assert_eq!(member().extend_info["version"], "1.4.1");
    assert_eq!(raw::call(cluster.addresses[0], "GET", "/nacos/v1/ns/distro/datums", &[], "").await.0, 200);
}
