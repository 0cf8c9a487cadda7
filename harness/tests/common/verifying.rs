//! What the tests of `tandem verify` do at every kind of server.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::Method;
use tandem::results::Results;
use tandem_targets::{Cluster, Node, launch};
use tandem_test_support::wait::{PATIENCE, eventually_ok};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

const PATIENT: &str = "metadata=preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000";
pub(crate) const SECRET: &str = "s3cret-content";

/// The exit code, all that was printed or written, and the results.
pub(crate) async fn verify(words: &str) -> (i32, String, Option<Results>) {
    let out = tempfile::tempdir().unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.arg("verify").args(words.split(' ')).arg("--out").arg(out.path()).env("NACOS_PASSWORD", "nacos");
    let done = command.kill_on_drop(true).output().await.unwrap();
    let written =
        ["report.html", "report.md", "junit.xml"].map(|it| std::fs::read(out.path().join(it)).unwrap_or_default());
    let said = String::from_utf8_lossy(&[done.stdout, done.stderr, written.concat()].concat()).into_owned();
    (
        done.status.code().unwrap(),
        said,
        out.path().join("results.json").exists().then(|| crate::common::results_in(out.path())),
    )
}

pub(crate) fn urls<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> String {
    Vec::from_iter(nodes.into_iter().map(Node::base_url)).join(",")
}

/// Sends a form, with a header if the line has a third word.
pub(crate) async fn send(node: &Node, line: &str, form: &str) -> Result<(), String> {
    let [method, path, header @ ..] = &*Vec::from_iter(line.split(' ')) else { panic!("{line}") };
    let token = node.access.token_text(&node.address).await.map_err(|it| it.to_string())?.unwrap_or_default();
    let url = format!("{}{path}?accessToken={token}&{form}", node.base_url());
    static CLIENT: std::sync::LazyLock<reqwest::Client> =
        std::sync::LazyLock::new(|| reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap());
    let request = CLIENT.request(method.parse::<Method>().unwrap(), url);
    let request = header
        .iter()
        .filter_map(|it| it.split_once(':'))
        .fold(request, |request, (name, value)| request.header(name, value));
    let response = request.send().await.map_err(|it| it.to_string())?;
    if response.status() == 200 { Ok(()) } else { Err(format!("{line} {form}: {:?}", response.text().await)) }
}

pub(crate) async fn write(node: &Node, line: &str, form: &str) {
    eventually_ok(PATIENCE, async || send(node, line, form).await).await;
}

/// Two servers that know nothing of each other, with authentication.
pub(crate) async fn two_apart(kind: &str) -> [Cluster; 2] {
    let (mut options, target) = (crate::options(), kind.parse().unwrap());
    options.authenticate();
    let old_apis =
        ["admin", "console"].map(|it| (format!("nacos.core.api.compatibility.{it}.enabled"), "true".to_owned()));
    options.properties.extend(old_apis);
    let (one, other) = tokio::join!(launch(&target, &options), launch(&target, &options));
    [one.unwrap(), other.unwrap()]
}

/// Gives two servers the same data, with lists of several pages, and then changes one item of every kind at the second.
pub(crate) async fn every_kind_of_difference_is_found(kind: &str) {
    let servers = two_apart(kind).await;
    let nodes = servers.each_ref().map(|it| it.node(0).unwrap());
    let is_3 = kind.contains("@3.");
    let [users, roles, permissions] = [("users", "user"), ("roles", "role"), ("permissions", "permission")]
        .map(|(v1, v3)| if is_3 { format!("POST /v3/auth/{v3}") } else { format!("POST /v1/auth/{v1}") });
    let (namespaces, id) = match is_3 {
        true => ("POST /v3/admin/core/namespace", "namespaceId"),
        false => ("POST /v1/console/namespaces", "customNamespaceId"),
    };
    let namespace = |name: &str| format!("{id}={name}&namespaceName={name}&namespaceDesc=d");
    let config = |name: &str, content: &str| format!("tenant=dev&group=G&dataId={name}&content={content}");
    let instance = |service: &str, port: u16| format!("namespaceId=dev&serviceName={service}&ip=127.0.0.9&port={port}");
    let unchecked =
        "namespaceId=dev&serviceName=db&clusterName=DEFAULT&checkPort=9&useInstancePort4Check=true&healthChecker=";
    let fill = async |node| {
        write(node, namespaces, &namespace("dev")).await;
        write(node, &users, "username=app&password=hunter2").await;
        write(node, &roles, "username=app&role=apps").await;
        for number in 0..520 {
            write(node, &permissions, &format!("role=apps&resource=n{number}:*:*&action=r")).await;
        }
        for number in 0..210 {
            write(node, "POST /v1/cs/configs", &config(&format!("c{number}"), SECRET)).await;
        }
        write(node, "POST /v1/cs/configs betaIps:10.0.0.7", &config("c7", "beta")).await;
        write(node, "POST /v1/cs/configs", "tenant=never-created&group=G&dataId=lost&content=x").await;
        write(node, "POST /v1/ns/service", "namespaceId=dev&serviceName=db&protectThreshold=0").await;
        write(node, "PUT /v1/ns/cluster", &format!("{unchecked}%7B%22type%22:%22NONE%22%7D")).await;
        for port in 1..=5 {
            write(node, "POST /v1/ns/instance", &format!("{}&ephemeral=false", instance("db", port))).await;
            write(node, "POST /v1/ns/instance", &format!("{}&{PATIENT}", instance("web", port))).await;
        }
    };
    tokio::join!(fill(nodes[0]), fill(nodes[1]));
    let [one, other] = nodes.map(Node::base_url);
    let flags = "--user nacos --max-rate 100000 --lasting 4s";
    let (code, said, _) = verify(&format!("{one} {other} {flags}")).await;
    assert!(code == 0 && said.contains("211 configurations, 1 gray release,"), "{said:.1500}");

    let persistent = |port, change: &str| format!("{}&ephemeral=false&{change}", instance("db", port));
    let planted = [
        (namespaces, namespace("more"), "namespace more"),
        ("POST /v1/cs/configs", config("c0", "other"), "configuration dev/G/c0"),
        ("POST /v1/cs/configs", config("c209", "other"), "configuration dev/G/c209"),
        ("DELETE /v1/cs/configs", config("c100", ""), "configuration dev/G/c100"),
        ("POST /v1/cs/configs", config("z-last", "new"), "configuration dev/G/z-last"),
        (
            "POST /v1/cs/configs",
            "tenant=never-created&group=G&dataId=lost&content=y".to_owned(),
            "configuration never-created/G/lost",
        ),
        ("POST /v1/cs/configs betaIps:10.0.0.7", config("c7", "other"), "gray release beta of dev/G/c7"),
        (
            "PUT /v1/ns/service",
            "namespaceId=dev&serviceName=web&protectThreshold=0.5".to_owned(),
            "setting threshold of dev/DEFAULT_GROUP/web",
        ),
        (
            "PUT /v1/ns/cluster",
            format!("{unchecked}%7B%22type%22:%22NONE%22%7D&metadata=a=b"),
            "setting metadata of cluster DEFAULT of dev/DEFAULT_GROUP/db",
        ),
        (
            "PUT /v1/ns/instance",
            persistent(1, "weight=2"),
            "persistent instance 127.0.0.9:1@DEFAULT of dev/DEFAULT_GROUP/db",
        ),
        (
            "PUT /v1/ns/instance",
            persistent(2, "enabled=false"),
            "persistent instance 127.0.0.9:2@DEFAULT of dev/DEFAULT_GROUP/db",
        ),
        (
            "PUT /v1/ns/instance",
            persistent(3, &format!("metadata=key={SECRET}")),
            "persistent instance 127.0.0.9:3@DEFAULT of dev/DEFAULT_GROUP/db",
        ),
        (
            "POST /v1/ns/instance",
            persistent(4, "healthy=false"),
            "persistent instance 127.0.0.9:4@DEFAULT of dev/DEFAULT_GROUP/db",
        ),
        (
            "DELETE /v1/ns/instance",
            instance("web", 5),
            "ephemeral instance 127.0.0.9:5@DEFAULT of dev/DEFAULT_GROUP/web",
        ),
        (&users, "username=zoe&password=hunter2".to_owned(), "user zoe"),
        (&roles, "username=app&role=more".to_owned(), "role more of app"),
        (&permissions, "role=apps&resource=zzz:*:*&action=w".to_owned(), "permission w on zzz:*:* of apps"),
    ];
    // Only a new instance takes the health that it is registered with.
    write(nodes[1], "DELETE /v1/ns/instance", &persistent(4, "")).await;
    for (line, form, _) in &planted {
        write(nodes[1], line, form).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (code, said, results) = verify(&format!("{one},{other} {flags}")).await;
    assert!(code == 1 && !said.contains(SECRET) && !said.contains("eyJhbGci"), "{said:.1500}");
    let mut found = results.unwrap().agreements.remove(0).differences;
    assert!(found.remove(0).contains("These nodes do not form a cluster"), "{said:.1500}");
    let mut found =
        Vec::from_iter(found.iter().map(|it| it.split_once(&format!(" differs on {}", nodes[1].address)).unwrap().0));
    // Each server has its own salt.
    found.retain(|it| !it.starts_with("password "));
    let mut right = planted.each_ref().map(|it| it.2);
    right.sort_unstable();
    found.sort_unstable();
    assert_eq!(found, right);
    assert!(verify(&format!("{one},{other} {flags} --namespace dev --show-contents")).await.1.contains(SECRET));
}

/// A port in front of a node that keeps what clients send.
pub(crate) struct Tap {
    pub(crate) port: u16,
    sent: Arc<Mutex<Vec<u8>>>,
    _task: AbortOnDropHandle<()>,
}

impl Tap {
    pub(crate) async fn before(address: String) -> Self {
        let (listener, sent) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::<Mutex<Vec<u8>>>::default());
        let (port, kept) = (listener.local_addr().unwrap().port(), sent.clone());
        let task = tokio::spawn(async move {
            loop {
                let (mut from_client, mut to_client) = listener.accept().await.unwrap().0.into_split();
                let ((mut from_node, mut to_node), kept) =
                    (TcpStream::connect(&address).await.unwrap().into_split(), kept.clone());
                tokio::spawn(async move { tokio::io::copy(&mut from_node, &mut to_client).await });
                tokio::spawn(async move {
                    let mut bytes = vec![0; 1 << 16];
                    while let Ok(length @ 1..) = from_client.read(&mut bytes).await {
                        kept.lock().extend(&bytes[..length]);
                        to_node.write_all(&bytes[..length]).await?;
                    }
                    std::io::Result::Ok(())
                });
            }
        });
        Tap { port, sent, _task: AbortOnDropHandle::new(task) }
    }

    /// The parts of what was sent that match a pattern.
    pub(crate) fn saw(&self, pattern: &str) -> std::collections::BTreeSet<String> {
        let (pattern, sent) = (regex::bytes::Regex::new(pattern).unwrap(), self.sent.lock());
        pattern.find_iter(&sent).map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned()).collect()
    }
}

/// Compares the nodes so many times through taps, while instances and configurations come, change and go at all of them.
pub(crate) async fn churn_raises_no_alarm_and_nothing_is_written(cluster: &Cluster, runs: usize) {
    let nodes = cluster.nodes.clone();
    let churn = async move {
        for (turn, node) in (0_usize..).zip(nodes.iter().cycle()) {
            let instance = |turn: usize| {
                format!("serviceName=s{}&ip=10.0.{}.{}&port=80&{PATIENT}", turn % 10, turn / 250 % 250, turn % 250)
            };
            let config = |turn: usize| format!("group=G&dataId=c{turn}&content=x");
            for (line, form) in [
                ("POST /v1/ns/instance", instance(turn + 40)),
                ("DELETE /v1/ns/instance", instance(turn)),
                (
                    "POST /v1/ns/instance",
                    format!("serviceName=hot&ip=10.1.0.1&port=80&weight={}&{PATIENT}", 1 + turn % 97),
                ),
                ("POST /v1/cs/configs", format!("group=G&dataId=hot&content={turn}")),
                ("POST /v1/cs/configs", config(turn + 40)),
                ("DELETE /v1/cs/configs", config(turn)),
            ] {
                write(node, line, &form).await;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let (mut taps, mut named) = (Vec::new(), Vec::new());
    for node in &cluster.nodes {
        let (http, grpc) = (
            Tap::before(node.address.clone()).await,
            Tap::before(tandem::client::grpc::address_of(&node.address).unwrap()).await,
        );
        named.push(format!("http://127.0.0.1:{}?grpc={}", http.port, grpc.port));
        taps.push((http, grpc));
    }
    let line = |run: usize| format!("{} --user nacos --protocol {}", named.join(","), ["v1", "grpc"][run % 2]);
    let compare = async {
        tokio::time::sleep(Duration::from_secs(3)).await;
        for four in Vec::from_iter(0..runs).chunks(4) {
            for (code, said, _) in
                futures::future::join_all(four.iter().map(async |run| verify(&line(*run)).await)).await
            {
                // Official nodes may lag behind the item that always changes at every read. It then has no verdict.
                let is_busy = |line: &str| line.contains("/hot differs on every read") && !line.contains(" more)");
                let is_only_busy = code == 2 && said.lines().filter(|it| it.starts_with("Not read")).all(is_busy);
                assert!((code == 0 || is_only_busy) && said.contains("ephemeral instances"), "{said:.1500}");
            }
        }
    };
    tokio::select! {
        () = churn => unreachable!(),
        () = compare => {}
    }
    for (http, grpc) in &taps {
        let others = http.saw(r"(POST|PUT|DELETE|PATCH) /\S*");
        assert!(others.iter().all(|it| it.starts_with("POST") && it.ends_with("/login")), "{others:?}");
        let reads = ["ConfigQueryRequest", "ConnectionSetupRequest", "ServerCheckRequest"];
        assert_eq!(Vec::from_iter(grpc.saw(r"[A-Z][a-z]+([A-Z][a-z]+)+Request")), reads);
    }
}
