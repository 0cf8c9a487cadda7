//! Every route is asked by callers who must not get through, from an address that is no member's.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::RegexSet;
use serde_json::{Value, json};
use tandem_common::peers::client::encode;
use tandem_http_api::route::{Route, Router};
use tandem_http_api::{pipeline, routes};
use tandem_http_server::connection::head::Head;
use tandem_settings::Settings;
use tandem_settings::auth::SigningKey;

use crate::wire::Server;

const SECRET_CONTENT: &str = "hunter2";
const SECRET_IP: &str = "10.66.66.66";

/// Parameters by which every route finds the data in the namespace `own`.
const QUERY: &str = "namespaceId=own&tenant=own&serviceName=s&dom=s&groupName=G&group=G&dataId=d&ip=10.0.0.1&port=80\
    &clusterName=DEFAULT&content=changed&pageNo=1&pageSize=9&id=1&nid=1&ids=1&metadata=a%3Db&weight=2&enabled=true\
    &protectThreshold=0&healthy=true&key=own%23%23G@@s&clientId=10.66.66.66:80%23true&withInstances=true&search=accurate\
    &username=nacos&newPassword=taken&targetNamespaceId=own&customNamespaceId=own&mcpName=e&agentName=e";

/// The same for prompts, skills and agent specifications.
const LIBRARY_ENTRY: &str = "name=e&promptKey=e&skillName=e&agentSpecName=e&version=0.0.1&template=changed&labels=%7B%7D\
    &bizTags=changed&description=changed&scope=PUBLIC";

/// The specification of an MCP server, and also the card of an agent.
static ENTRY: LazyLock<String> = LazyLock::new(|| {
    let entry = json!({
        "name": "e", "description": SECRET_CONTENT, "version": "1", "versionDetail": {"version": "1"}, "protocol": "stdio",
        "protocolVersion": "0.3.0", "preferredTransport": "JSONRPC", "url": "http://agent.test",
    });
    let entry = encode(&entry.to_string());
    format!("serverSpecification={entry}&agentCard={entry}")
});

/// The routes that need no token. None shows or changes a service, a configuration or a user.
static OPEN: LazyLock<RegexSet> = LazyLock::new(|| {
    let open = [
        // Probes, logins, and the first password, which has a test of its own.
        "GET /(v1|v2|v3)/console/health/(liveness|readiness)",
        "GET /(v1|v3)/console/server/(state|announcement|guide)",
        "GET /v1/ns/(health/checkers|service/selector/types)",
        "GET /v3/admin/core/(state|state/liveness|state/readiness|ops/readiness)",
        "POST /(v1/auth|v1/auth/users|v3/auth/user)/(login|admin)",
        // The console's login form and its files. Its pages ignore these tokens; `tests/data/console` asks with cookies.
        "GET /(|index.html|console/|console/(login|console.css|console.js|editor.js|icon.svg))",
        // Figures about the node and its members, and the names of namespaces, as at official nodes.
        "GET /actuator(|/health|/info|/prometheus)",
        "GET /v1/(cs/health|ns/health/server|ns/catalog/rt/service|core/ops/idInfo)",
        "GET /v1/core/cluster/(health|nodes|self|simple/nodes)",
        "GET /v1/ns/(operator|ops)/(cluster/state|distro/server|distro/status|push/state|server/status|servers)",
        "GET /(v1|v2)/ns/(operator|ops)/(metrics|switches)",
        "GET /(v1/console/namespaces|v2/console/namespace/list)",
        // What members and commands ask before they can log in: the kind of settings, and random ids.
        "GET /v1/core/(cluster/tandem/profile|ops/tandem/identity)",
        // Without effect.
        "[A-Z]+ (/nacos)?/v1/ns/raft/[a-z/]+",
        "PUT /v1/(cs/ops|ns/ops|ns/operator)/log",
        // Messages that count only from members (`distro::strangers`).
        "GET /v1/cs/communication/dataChange",
        "POST /v1/(core/cluster/report|ns/service/status|ns/distro/tandem/(beats|changes|client-changes|clients|digest|logouts|writes))",
        "PUT /v1/ns/(distro/checksum|distro/datum|service/checksum)",
    ];
    RegexSet::new(open.map(|pattern| format!("^{pattern}$"))).unwrap()
});

/// What a user may also ask who can only read.
static READS: LazyLock<RegexSet> = LazyLock::new(|| {
    let reads = [
        "^GET /(v1|v2|v3/admin|v3/client|v3/console)/(ns|cs|ai)/",
        "^GET /(prometheus|v3/(admin|console)/core/namespace/(list|check|exist)$)",
        "^POST /v1/cs/configs/listener$",
        "^GET /v1/core/ops/tandem/configs$",
    ];
    RegexSet::new(reads).unwrap()
});

/// Whether a route is not one of Nacos 1.4: it came with 2.x or 3.x, or belongs to the built-in console.
pub(crate) fn is_later(route: &Route) -> bool {
    let begins = ["/v2/", "/v3/", "/prometheus", "/v1/cs/history/configs", "/v1/auth/admin", "/v1/auth/users/admin"];
    let ends = ["/server/announcement", "/server/guide", "/selector/types", "/health/checkers", "/distro/client"];
    route.family == tandem_http_api::route::Family::Console
        || ["/v1/cs/metrics/current", "/v1/cs/metrics/cluster", "/v1/core/ops/log"].contains(&route.path)
        || ends.iter().any(|end| route.path.ends_with(end))
        || begins.iter().any(|begin| route.path.starts_with(begin))
}

/// Every address of this host is an operator's, so the requests enter behind the socket.
struct Stranger<'a>(&'a Server);

impl Stranger<'_> {
    async fn ask(&self, line: &str, token: &str) -> (u16, String) {
        self.send(line, token, "").await
    }

    async fn send(&self, line: &str, token: &str, body: &'static str) -> (u16, String) {
        let (method, path) = line.split_once(' ').unwrap();
        let request =
            http::Request::builder().header("host", "node").header("authorization", format!("Bearer {token}"));
        let headers = request.headers_ref().unwrap().iter().collect();
        let head = Head::new(method.parse().unwrap(), &format!("/nacos{path}"), headers);
        let (router, from) = (Router::new(routes::all()), "192.0.2.9:40000".parse().unwrap());
        let answer = pipeline::handle(&self.0.node, &router, head, body.into(), from).await;
        (answer.status, String::from_utf8_lossy(&answer.body).into_owned())
    }

    async fn done(&self, line: &str, token: &str) -> Value {
        let (status, body) = self.ask(line, token).await;
        assert_eq!(status, 200, "{line}: {body}");
        serde_json::from_str(&body).unwrap()
    }

    async fn token(&self, user: &str) -> String {
        let login = self.done(&format!("POST /v3/auth/user/login?username={user}&password=p"), "").await;
        login["accessToken"].as_str().unwrap().to_owned()
    }

    /// The routes that do not refuse although they are not [`OPEN`], and those that show a secret.
    async fn passes(&self, token: &str) -> (BTreeSet<String>, Vec<String>) {
        let (mut passed, mut leaks) = (BTreeSet::new(), Vec::new());
        for Route { method, path, .. } in routes::all() {
            let filled =
                path.replace("{namespaceId}", "own").replace("{service}", "s").replace("{key}", "own%23%23G@@s");
            let is_of_library = ["/ai/prompt", "/ai/skills", "/ai/agentspecs"].iter().any(|part| path.contains(part));
            let entry = if is_of_library { LIBRARY_ENTRY } else { &ENTRY };
            let (status, body) = self.ask(&format!("{method} {filled}?{QUERY}&{entry}"), token).await;
            let name = format!("{method} {path}");
            leaks.extend((body.contains(SECRET_CONTENT) || body.contains(SECRET_IP)).then(|| name.clone()));
            passed.extend((status != 403 && !OPEN.is_match(&name)).then_some(name));
        }
        (passed, leaks)
    }
}

async fn closed(change: impl FnOnce(&mut Settings)) -> Server {
    Server::with(|settings| {
        (settings.auth.is_enabled, settings.auth.key) = (true, SigningKey::random());
        change(settings);
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_route_is_open_that_should_be_closed() {
    // Only as Nacos 1.4 does a node serve every route.
    let server = closed(crate::wire::as_1_4).await;
    let stranger = Stranger(&server);
    assert_eq!(server.ask("POST /nacos/v3/auth/user/admin?password=p").await.status(), 200);
    let admin = stranger.token("nacos").await;
    for (user, resource, action) in [("reader", "own:*:*", "r"), ("neighbour", "other:*:*", "rw")] {
        stranger.done(&format!("POST /v3/auth/user?username={user}&password=p"), &admin).await;
        stranger.done(&format!("POST /v3/auth/role?username={user}&role={user}"), &admin).await;
        stranger
            .done(&format!("POST /v3/auth/permission?role={user}&resource={resource}&action={action}"), &admin)
            .await;
    }
    let (config, service) = ("namespaceId=own&groupName=G&dataId=d", "namespaceId=own&groupName=G&serviceName=s");
    stranger.done(&format!("POST /v3/admin/cs/config?{config}&content={SECRET_CONTENT}"), &admin).await;
    let instance = format!("ip={SECRET_IP}&port=80&metadata=preserved.ip.delete.timeout%3D600000");
    stranger.done(&format!("POST /v3/admin/ns/instance?{service}&{instance}"), &admin).await;
    for registry in ["mcp", "a2a"] {
        stranger.done(&format!("POST /v3/admin/ai/{registry}?namespaceId=own&{}", *ENTRY), &admin).await;
    }

    stranger
        .done(&format!("POST /v3/admin/ai/prompt?namespaceId=own&promptKey=e&template={SECRET_CONTENT}"), &admin)
        .await;
    stranger.done("PUT /v3/admin/ai/prompt/scope?namespaceId=own&promptKey=e&scope=PUBLIC", &admin).await;

    assert_eq!(stranger.passes("").await, Default::default());
    let typed =
        r#"[{"params":[],"typed":{"namespace":"own","name":"G@@s","action":{"register":[{"ip":"10.0.0.2"}]}}}]"#;
    stranger.send("POST /v1/ns/distro/tandem/writes", "", typed).await;

    let (passed, leaks) = stranger.passes(&stranger.token("reader").await).await;
    assert_eq!(passed.iter().filter(|name| !READS.is_match(name)).collect::<Vec<_>>(), [""; 0]);
    assert!(leaks.len() > 10, "the parameters find the data: {leaks:?}");
    assert!(["mcp", "a2a"].iter().all(|registry| leaks.contains(&format!("GET /v3/admin/ai/{registry}"))), "{leaks:?}");
    assert!(leaks.iter().any(|name| name == "GET /v3/client/ai/prompt"), "{leaks:?}");
    assert!(!passed.contains("GET /v1/ns/api/clientBeat"));

    assert_eq!(stranger.passes(&stranger.token("neighbour").await).await.1, [""; 0]);
    let stored = stranger.done(&format!("GET /v3/admin/cs/config?{config}"), &admin).await;
    assert_eq!(stored["data"]["content"], SECRET_CONTENT);
    let listed = stranger.done(&format!("GET /v3/admin/ns/instance/list?{service}"), &admin).await;
    assert_eq!(listed["data"].as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_password_is_set_once_and_by_an_operator() {
    let server = closed(|_| {}).await;
    let stranger = Stranger(&server);
    let (status, said) = stranger.ask("POST /v3/auth/user/admin?password=mine", "").await;
    assert!(status == 400 && said.contains("tandem.auth.password"), "{status} {said}");
    let made: Value = serde_json::from_str(&server.ask("POST /nacos/v3/auth/user/admin").await.body).unwrap();
    let login =
        format!("POST /v3/auth/user/login?username=nacos&password={}", made["data"]["password"].as_str().unwrap());
    assert_eq!(stranger.done(&login, "").await["globalAdmin"], true);
    for path in ["v3/auth/user/admin", "v1/auth/users/admin"] {
        let again = server.ask(&format!("POST /nacos/{path}?password=other")).await;
        assert!(again.body.contains(r#""code":409"#), "{}", again.body);
    }
    assert_eq!(stranger.ask("POST /v3/auth/user/login?username=nacos&password=other", "").await.0, 403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_switch_for_the_admin_api_leaves_only_clients_in() {
    let server = closed(|settings| (settings.auth.is_enabled, settings.auth.is_admin_enabled) = (false, true)).await;
    let (open, _) = Stranger(&server).passes("").await;
    let later: Vec<_> = open.iter().filter(|name| !name.contains(" /v1/")).collect();
    assert!(later.len() == 8 && later.iter().all(|name| name.contains(" /v3/client/")), "{later:?}");
}
