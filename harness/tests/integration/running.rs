//! The harness at somebody's running server: credentials, TLS, secrets, and what it leaves behind.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use tandem::client::grpc::address_of;
use tandem::results::{Level, Outcome};
use tandem_targets::{Cluster, Node, launch};
use tandem_test_support::process::{Signal, send_signal};
use tandem_test_support::wait::{PATIENCE, eventually_ok};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::results_in;

const PASSWORD: &str = "s3cret+@/pw";

/// The start of every token.
const TOKEN: &str = "eyJhbGci";

/// A folder for the files and the cache of the commands of one test.
struct User(TempDir);

impl User {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn start(&self, line: &str) -> Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
        command.args(line.split(' ')).current_dir(&self.0).env("TANDEM_CACHE", self.0.path()).kill_on_drop(true);
        command.env_remove("NACOS_PASSWORD").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// The exit code and all output.
    async fn run(&self, line: &str) -> (Option<i32>, String) {
        ended(self.start(line)).await
    }
}

async fn ended(child: Child) -> (Option<i32>, String) {
    let done = child.wait_with_output().await.unwrap();
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
}

fn all_text(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.map(|it| all_text(&it.unwrap().path())).collect(),
        Err(_) => String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned(),
    }
}

/// Sends a request such as `GET /v1/…` to the first node.
async fn ask(cluster: &Cluster, line: &str) -> String {
    let (method, path) = line.split_once(' ').unwrap();
    let url = format!("{}{path}", cluster.nodes[0].base_url());
    let request = reqwest::Client::builder().no_proxy().build().unwrap().request(method.parse().unwrap(), url);
    request.send().await.unwrap().text().await.unwrap()
}

/// A server with authentication and tokens of 4 s, whose user `me` may use only the namespace `mine`.
async fn guarded() -> Cluster {
    let mut options = crate::options();
    options.authenticate();
    options.properties.insert("nacos.core.auth.default.token.expire.seconds".to_owned(), "4".to_owned());
    let cluster = launch(&"tandem".parse().unwrap(), &options).await.unwrap();
    let client = cluster.nodes[0].client();
    for (path, form) in [
        ("users", [("username", "me"), ("password", PASSWORD), ("", "")]),
        ("roles", [("username", "me"), ("role", "r"), ("", "")]),
        ("permissions", [("role", "r"), ("resource", "mine:*:*"), ("action", "rw")]),
    ] {
        let call = tandem::client::Call::get("/nacos", &format!("/v1/auth/{path}"), &[]).unwrap().with_form(&form);
        // Hashing a password takes seconds on a busy machine.
        let call = tandem::client::Call { method: http::Method::POST, ..call };
        client.send_within(&call, Duration::from_secs(60)).await.unwrap();
    }
    cluster
}

/// Puts TLS before the HTTP port and the gRPC port of a node. Returns the address, and the tasks that serve it.
async fn tls_proxy(node: &str, files: &Path) -> (String, JoinSet<()>) {
    let certificate = CertificateDer::from_pem_file(files.join("certificate.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(files.join("key.pem")).unwrap();
    let config = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![certificate], key).unwrap();
    let (address, listeners) = loop {
        let http = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = http.local_addr().unwrap().to_string();
        if let Ok(grpc) = TcpListener::bind(address_of(&address).unwrap_or_default()).await {
            break (address, [(http, node.to_owned()), (grpc, address_of(node).unwrap())]);
        }
    };
    let (acceptor, mut tasks) = (TlsAcceptor::from(Arc::new(config)), JoinSet::new());
    for ((listener, node), acceptor) in listeners.into_iter().zip([acceptor.clone(), acceptor]) {
        tasks.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let mut node = TcpStream::connect(&node).await.unwrap();
                [&client, &node].iter().for_each(|it| it.set_nodelay(true).unwrap());
                let handshake = acceptor.accept(client);
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut handshake.await?, &mut node).await });
            }
        });
    }
    (address, tasks)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn benchmarks_log_in_over_tls_with_each_protocol_and_show_no_secret() {
    let tls = Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/cases/grpc/tls");
    let (cluster, user, certificate) = (guarded().await, User::new(), tls.join("certificate.pem"));
    let ((address, _proxy), certificate) = (tls_proxy(&cluster.nodes[0].address, &tls).await, certificate.display());
    let (code, mut said) = user.run(&format!("bench latency --push https://me:{PASSWORD}@{address}")).await;
    assert!(code == Some(2) && said.contains("--cacert"), "{said}");

    let at = format!("https://me:{PASSWORD}@{address} --cacert {certificate} --namespace mine --rounds 1 --out out");
    let load = "load --kind register --kind beat --kind query --kind publish --kind read --duration 1s --rate 20";
    for (flag, protocol) in [("", "gRPC"), (" --protocol v1", "HTTP v1")] {
        for (bench, experiments) in [
            ("latency --push --samples 3", &["push-latency"][..]),
            ("config --samples 2", &["config-notify", "config-agreement"]),
            (
                &format!("{load} --max-rate 2000"),
                &["load-register", "load-beat", "load-query", "load-publish", "load-read"],
            ),
        ] {
            let (code, output) = user.run(&format!("bench {bench} {at}{flag}")).await;
            let results = results_in(&user.0.path().join("out"));
            assert!(code == Some(0) && results.skipped.is_empty(), "{bench}{flag}: {output}");
            assert_eq!((results.targets[0].protocol.as_str(), results.targets[0].authenticated), (protocol, true));
            assert!(
                results.measurements.iter().all(|it| it.errors == 0 && it.unit != "1/s"),
                "{bench}{flag}: {output}"
            );
            assert!(experiments.iter().all(|name| results.measurements.iter().any(|it| it.experiment == *name)));
            said.extend([output, all_text(&user.0.path().join("out"))]);
        }
    }
    assert_eq!(said.lines().find(|it| it.contains("s3cret") || it.contains(TOKEN)), None);
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn live_instances_log_in_over_tls_with_each_protocol() {
    let tls = Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/cases/grpc/tls");
    let measure = async |protocol: &str| {
        let (cluster, user, certificate) = (guarded().await, User::new(), tls.join("certificate.pem"));
        let ((address, _proxy), certificate) =
            (tls_proxy(&cluster.nodes[0].address, &tls).await, certificate.display());
        let at = format!("https://me:{PASSWORD}@{address} --cacert {certificate} --namespace mine --out out");
        let (code, said) =
            user.run(&format!("bench capacity --instances 40 --duration 2s --protocol {protocol} {at}")).await;
        // Whether the size holds depends on the speed of the machine.
        assert!(matches!(code, Some(0 | 1)), "{said}");
        let results = results_in(&user.0.path().join("out"));
        let is_timed = results.measurements.iter().any(|it| it.experiment == "capacity-cost" && it.samples > 0);
        assert!(is_timed && !said.contains("did not list all"), "{said}");
        let all = said + &all_text(&user.0.path().join("out"));
        assert_eq!(all.lines().find(|it| it.contains("s3cret") || it.contains(TOKEN)), None);
        cluster.shutdown().await.unwrap();
    };
    tokio::join!(measure("grpc"), measure("v1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn conform_logs_in_over_tls() {
    let tls = Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/cases/grpc/tls");
    let (mut options, user) = (crate::options(), User::new());
    options.authenticate();
    options.properties.insert("tandem.compat".to_owned(), "2.3".to_owned());
    let cluster = launch(&"tandem".parse().unwrap(), &options).await.unwrap();
    let (address, _proxy) = tls_proxy(&cluster.nodes[0].address, &tls).await;
    let (certificate, compat) = (tls.join("certificate.pem"), Path::new(env!("CARGO_MANIFEST_DIR")).join("compat"));
    let at = format!("https://nacos:nacos@{address} --cacert {} --compat {}", certificate.display(), compat.display());
    let (code, said) = user.run(&format!("conform random https://nacos:nacos@{address}")).await;
    assert!(code == Some(2) && said.contains("supports only servers with plain HTTP"), "{said}");

    let cases = "--as 2.3.2 --area v2 --recordings-only --level meaning --out out";
    let (_, said) = user.run(&format!("conform {at} {cases}")).await;
    let results = results_in(&user.0.path().join("out"));
    let cases = &results.conformance.as_ref().expect(&said).cases;
    for id in ["V2I01", "V2C01"] {
        let case = cases.iter().find(|it| it.id == id).unwrap();
        assert!(case.observed.as_ref().is_none_or(|it| it.status == 200) && case.is_alike(Level::Meaning), "{case:?}");
        assert_ne!(case.outcome, Outcome::Skip);
    }
    assert!(!(said + &all_text(&user.0.path().join("out"))).contains(TOKEN));
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_403_ends_the_run_and_names_its_cause() {
    let (cluster, user) = (guarded().await, User::new());
    let address = &cluster.nodes[0].address;
    for (line, cause) in [
        (format!("load http://{address}"), "it requires authentication; specify a user with --user"),
        (format!("load http://{address} --protocol v1 --kind register"), "it requires authentication"),
        (format!("config http://me:{PASSWORD}@{address}"), r#"lacks a permission in the namespace "tandem-harness""#),
        (format!("latency --push http://me:wrong@{address}"), r#"refuses the login of the user "me""#),
        (format!("latency --push http://{address} --user me"), "needs a password; set the variable NACOS_PASSWORD"),
        (format!("capacity http://me:{PASSWORD}@{address}"), r#"InstanceRequest: the user "me" lacks a permission"#),
        (format!("capacity http://{address} --protocol v1"), "/v1/ns/instance: it requires authentication"),
        (format!("load --kind persistent http://{address}"), "it requires authentication"),
        (format!("load --kind persistent http://{address} --protocol v3"), "supports no other --protocol"),
    ] {
        let (code, said) = user.run(&format!("bench {line}")).await;
        assert!(code == Some(2) && said.contains(cause) && !said.contains("s3cret"), "{line}: {said}");
    }
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_text_of_a_server_reaches_the_terminal_without_control_characters() {
    shows_no_control_characters("bench latency --push --samples 1 --rounds 1 --protocol v1").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn so_do_its_responses_to_cases() {
    shows_no_control_characters("conform --recordings-only --case UN22.1 -v").await;
}

async fn shows_no_control_characters(line: &str) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        loop {
            let (mut stream, mut request) = (listener.accept().await.unwrap().0, [0; 4096]);
            let length = stream.read(&mut request).await.unwrap_or_default();
            let is_probe = String::from_utf8_lossy(&request[..length]).contains("/operator/metrics");
            let (status, body) = if is_probe { (200, r#"{"status":"UP"}"#) } else { (500, "\x1b]0;title\x07\0\r") };
            let answer =
                format!("HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    let (_, said) = User::new().run(&format!("{line} http://{address}")).await;
    assert!(said.contains("␛]0;title") && !said.contains(['\x1b', '\x07', '\0', '\r']), "{line}: {said:?}");
    server.abort();
}

/// A server with data and changed switches. Some of its names are also those of cases.
async fn used() -> Cluster {
    used_cluster("tandem").await
}

async fn used_cluster(target: &str) -> Cluster {
    let mut options = crate::options();
    options.properties.insert("tandem.compat".to_owned(), "1.4".to_owned());
    let cluster = launch(&target.parse().unwrap(), &options).await.unwrap();
    for line in [
        "PUT /v1/ns/operator/switches?entry=check&value=false",
        "PUT /v1/ns/operator/switches?entry=clientBeatInterval&value=7000",
        "POST /v1/ns/instance?serviceName=k&ip=127.0.0.9&port=1&ephemeral=false",
        "POST /v1/console/namespaces?customNamespaceId=theirs&namespaceName=theirs",
        "POST /v1/cs/configs?dataId=h6.min&group=DEFAULT_GROUP&content=s3cret",
        "POST /v1/cs/configs?dataId=orders&group=G&tenant=theirs&content=s3cret",
    ] {
        let answer = ask(&cluster, line).await;
        assert!(answer == "ok" || answer == "true", "{line}: {answer}");
    }
    cluster
}

/// The switches, namespaces, services and configurations of a server.
async fn state(cluster: &Cluster) -> Vec<String> {
    let mut lines = vec!["GET /v1/ns/operator/switches".to_owned(), "GET /v1/console/namespaces".to_owned()];
    for namespace in ["", "theirs", "tandem-harness"] {
        let page = "pageNo=1&pageSize=1000";
        // Pages with instances are counted from 0.
        lines.push(format!(
            "GET /v1/ns/catalog/services?withInstances=true&namespaceId={namespace}&pageNo=0&pageSize=1000"
        ));
        lines.push(format!("GET /v1/cs/configs?search=blur&dataId=&group=&tenant={namespace}&{page}"));
    }
    futures::future::join_all(lines.iter().map(|line| ask(cluster, line))).await
}

/// Starts a command, and sends it a signal once the state of the server shows this text.
async fn signalled(cluster: &Cluster, user: &User, line: &str, shown: &str, signal: Signal) -> (Option<i32>, String) {
    let mut child = user.start(line);
    while !state(cluster).await.concat().contains(shown) {
        assert!(child.try_wait().unwrap().is_none(), "{line}: {:?}", ended(child).await);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    send_signal(child.id().unwrap(), signal);
    ended(child).await
}

/// Runs a benchmark at a used cluster: to its end with the flags `short`, then with `long` until SIGINT and until SIGKILL.
/// The signals come when the cluster shows the text `shown`.
async fn leaves_nothing(target: &str, bench: &str, [short, long]: [&str; 2], shown: &str) {
    let ends = async |signals: &[Option<Signal>]| {
        let (cluster, user) = (used_cluster(target).await, User::new());
        let url = cluster.nodes.iter().map(Node::base_url).collect::<Vec<_>>().join(",");
        // The counts cover all namespaces, also those that nobody has created.
        let counts = async || {
            let metrics = cluster.nodes[0].client().metrics().await.unwrap();
            (metrics.service_count.unwrap(), metrics.instance_count.unwrap())
        };
        let before = (state(&cluster).await, counts().await);
        for signal in signals {
            let (code, said) = match signal {
                None => user.run(&format!("bench {bench} {url} {short} --out out")).await,
                Some(it) => signalled(&cluster, &user, &format!("bench {bench} {url} {long}"), shown, *it).await,
            };
            // A verdict may depend on the speed of the machine. Exit code 2 says that nothing was measured.
            assert!(signal.is_some() || matches!(code, Some(0 | 1)), "{bench}: {said}");
            assert!(!said.contains("clean-up of"), "{bench}: {said}");
            if *signal == Some(Signal::KILL) {
                assert_ne!(state(&cluster).await, before.0, "{bench}");
                let (code, said) = user.run(&format!("clean {url}")).await;
                assert_eq!(code, Some(0), "{bench}: {said}");
            }
            assert_eq!((state(&cluster).await, counts().await), before, "{bench}, {signal:?}: {said}");
        }
        cluster.shutdown().await.unwrap();
    };
    // A whole run mostly waits.
    tokio::join!(ends(&[None]), ends(&[Some(Signal::INT), Some(Signal::KILL)]));
}

const SAMPLES: [&str; 2] = ["--samples 2 --rounds 1", "--samples 10000 --rounds 1"];

#[tokio::test(flavor = "multi_thread")]
async fn a_used_server_is_the_same_after_a_benchmark_however_it_ends() {
    leaves_nothing("tandem", "latency --push", SAMPLES, "-push-latency-").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long; .ci/nightly runs it"]
async fn so_it_is_after_every_other_benchmark() {
    let short_ones = async {
        let load = "--kind query --kind read --protocol v1 --max-rate 1000 --rounds 1 --duration";
        leaves_nothing("tandem", "load", [&format!("{load} 1s"), &format!("{load} 60s")], "-fixture-").await;
        leaves_nothing("tandem", "config", SAMPLES, "-config-").await;
        let bursts = ["--burst 50 --rounds 1", "--burst 50 --rounds 1000"];
        leaves_nothing("tandem", "latency", bursts, "-burst-").await;
        let writes = ["--max-rate 2000 --rounds 1 --duration 1s", "--max-rate 2000"];
        leaves_nothing("tandem", "load --kind persistent", writes, "-cp-").await;
    };
    let of_clusters = async {
        leaves_nothing("2xtandem", "latency", SAMPLES, "-sync-latency-").await;
    };
    let of_sizes = async {
        leaves_nothing(
            "tandem",
            "capacity",
            ["--instances 30 --duration 1s", "--protocol v1 --instances 30"],
            "-capacity-",
        )
        .await;
        let curves = "--instances 1 --services 1 --protocol grpc --max-rate 2000 --duration";
        leaves_nothing("tandem", "scaling", [&format!("{curves} 1s"), &format!("{curves} 60s")], "-scaling-").await;
    };
    tokio::join!(short_ones, of_clusters, of_sizes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_used_server_gets_only_harmless_cases_and_is_the_same_afterwards() {
    let (cluster, user) = (used().await, User::new());
    let (before, url) = (state(&cluster).await, cluster.nodes[0].base_url());
    let (_, said) = user.run(&format!("conform {url} --recordings-only --out out")).await;
    assert_eq!(state(&cluster).await, before, "{said}");
    let cases = results_in(&user.0.path().join("out")).conformance.unwrap().cases;
    let global: Vec<_> = cases.iter().filter(|it| it.tags.iter().any(|it| it == "mutates-global")).collect();
    assert!(global.len() > 50 && global.iter().all(|it| it.outcome == Outcome::Skip));
    assert!(cases.iter().filter(|it| it.outcome == Outcome::Pass).count() > 300, "{said}");
    assert!(!all_text(user.0.path()).contains("s3cret"));

    let (code, said) = user.run(&format!("conform random {url} --samples 40")).await;
    assert!(code == Some(2) && said.contains("--all-cases"), "{said}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn switches_come_back_after_an_interrupted_or_killed_run() {
    let (cluster, user) = (used().await, User::new());
    let (before, url) = (state(&cluster).await, cluster.nodes[0].base_url());
    let line = format!("conform {url} --recordings-only --all-cases --area config");
    for signal in [Signal::INT, Signal::KILL] {
        let mut child = user.start(&line);
        while !user.0.path().join("visits").read_dir().is_ok_and(|mut it| it.next().is_some())
            || !state(&cluster).await.concat().contains("h6.q")
        {
            assert!(child.try_wait().unwrap().is_none(), "{:?}", ended(child).await);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        ask(&cluster, "PUT /v1/ns/operator/switches?entry=masters&value=a,b").await;
        send_signal(child.id().unwrap(), signal);
        let (_, said) = ended(child).await;
        assert_eq!(state(&cluster).await[0] == before[0], signal == Signal::INT, "{said}");
    }
    let (code, said) = user.run(&line).await;
    assert!(code == Some(2) && said.contains("tandem clean"), "{said}");
    let (code, said) = user.run(&format!("clean {url}")).await;
    let after = state(&cluster).await;
    assert!(code == Some(0) && after[0] == before[0] && !after.concat().contains("h6.q"), "{said}");
    cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn data_in_any_namespace_or_a_connected_client_is_spared() {
    let (cluster, user) = (launch(&"tandem".parse().unwrap(), &crate::options()).await.unwrap(), User::new());
    let address = &cluster.nodes[0].address;
    let is_spared = async |sign: &str| {
        let (code, said) = user.run(&format!("bench load --rate 0 {address}")).await;
        assert!(code == Some(2) && said.contains(&format!("{sign}, so --max-rate is 200")), "{said}");
        let (code, said) = user.run(&format!("conform random {address}")).await;
        assert!(code == Some(2) && said.contains("would disturb its users"), "{said}");
    };
    ask(&cluster, "POST /v1/cs/configs?tenant=never-created&group=G&dataId=a&content=b").await;
    is_spared("has configurations").await;
    ask(&cluster, "DELETE /v1/cs/configs?tenant=never-created&group=G&dataId=a").await;
    let _client = tandem::client::grpc::GrpcClient::connect(address, true).await.unwrap();
    eventually_ok(PATIENCE, async || {
        let listed = ask(&cluster, "GET /v2/core/loader/current").await;
        listed.contains("sdk").then_some(()).ok_or(listed)
    })
    .await;
    is_spared("has connected clients").await;
    ask(&cluster, "POST /v1/ns/instance?namespaceId=prod&serviceName=s&ip=127.0.0.9&port=80&ephemeral=false").await;
    is_spared("has registered instances").await;
}
