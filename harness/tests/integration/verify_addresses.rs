//! `tandem verify` at load balancers, standalone nodes and nodes that hang.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use serde_json::json;
use tandem_targets::{Cluster, launch};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::verifying::{urls, verify, write};

const QUICK: &str = "--lasting 1s --max-rate 10000";

/// A server of the test on loopback.
struct Server {
    address: String,
    _task: AbortOnDropHandle<()>,
}

impl Server {
    async fn start<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Self
    where
        F: Future<Output = std::io::Result<()>> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream));
            }
        });
        Self { address, _task: AbortOnDropHandle::new(task) }
    }

    /// Passes each connection to the next of these nodes.
    async fn per_connection(nodes: Vec<String>) -> Self {
        let turn = AtomicUsize::new(0);
        Self::start(move |mut client| {
            let node = nodes[turn.fetch_add(1, Relaxed) % nodes.len()].clone();
            async move { tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(node).await?).await.map(drop) }
        })
        .await
    }

    /// Responds to each `GET` with the status and body that `respond` gives for its number and its path.
    async fn per_request<F>(respond: impl Fn(usize, String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = (u16, String)> + Send,
    {
        let shared = Arc::new((respond, AtomicUsize::new(0)));
        Self::start(move |client| {
            let shared = shared.clone();
            async move {
                let mut lines = BufReader::new(client).lines();
                while let Some(line) = lines.next_line().await? {
                    let Some(path) = line.strip_prefix("GET ").and_then(|rest| rest.split(' ').next()) else {
                        continue;
                    };
                    let (status, body) = shared.0(shared.1.fetch_add(1, Relaxed), path.to_owned()).await;
                    let response = format!("HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len());
                    lines.get_mut().write_all(response.as_bytes()).await?;
                }
                Ok(())
            }
        })
        .await
    }
}

async fn get(node: String, path: String) -> (u16, String) {
    static CLIENT: std::sync::LazyLock<reqwest::Client> =
        std::sync::LazyLock::new(|| reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap());
    let response = CLIENT.get(format!("http://{node}{path}")).send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

async fn started(target: &str, version: &str) -> Cluster {
    let mut options = crate::options();
    options.stand_in_for(version);
    options.open_to_operators();
    launch(&target.parse().unwrap(), &options).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn standalone_nodes_are_no_cluster_and_never_equal_behind_a_balancer() {
    let (one, other) = tokio::join!(started("tandem", "1.4"), started("tandem", "3.1"));
    let nodes = [&one.nodes[0], &other.nodes[0]];
    write(nodes[0], "POST /v1/cs/configs", "dataId=app&group=G&content=x").await;
    write(nodes[0], "POST /v1/ns/instance", "serviceName=db&ip=127.0.0.9&port=1&ephemeral=false").await;
    let addresses = nodes.map(|node| node.address.clone());
    let per_connection = Server::per_connection(addresses.to_vec()).await;
    let in_turn = addresses.clone();
    let per_request = Server::per_request(move |turn, path| get(in_turn[turn % 2].clone(), path)).await;
    for target in [&urls(nodes), &per_connection.address, &per_request.address] {
        let (code, said, results) = verify(&format!("{target} {QUICK}")).await;
        assert!(code == 1 && said.contains("configuration public/G/app differs"), "{target}: {said:.2000}");
        let found = results.unwrap().agreements.remove(0).differences.join("\n");
        assert_eq!(found.matches("do not form a cluster").count(), 1, "{found}");
        assert!(addresses.iter().all(|it| found.contains(&format!("{it}: runs in standalone mode"))), "{found}");
        assert!(["port", "eplication", "Raft", "estart"].iter().all(|advice| !found.contains(advice)), "{found}");
    }

    let sticky = Server::per_connection(addresses[..1].to_vec()).await;
    let alias = addresses[0].replace("127.0.0.1", "localhost");
    let nothing_differs = "--skip members,configurations,instances,services,users";
    for (words, code, named) in [
        (sticky.address.clone(), 2, "may be a load balancer"),
        (format!("{} --no-balancer", sticky.address), 0, "Equal: the node"),
        (format!("{alias},{}", addresses[0]), 2, "are the same node"),
        (alias, 0, "Equal: the node"),
        (format!("{} {nothing_differs} --no-balancer", per_connection.address), 2, "is a load balancer"),
    ] {
        let (found, said, _) = verify(&format!("{words} {QUICK}")).await;
        assert!(found == code && said.contains(named), "{words}: {said:.2000}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_members_behind_a_balancer_are_compared() {
    let cluster = started("3xtandem", "1.4").await;
    let addresses = Vec::from_iter(cluster.nodes.iter().map(|node| node.address.clone()));
    for behind in [2, 1] {
        let balancer = Server::per_connection(addresses[..behind].to_vec()).await;
        let (code, said, _) = verify(&format!("{} --max-rate 10000", balancer.address)).await;
        assert!(code == 0 && said.contains("Equal: 3 nodes"), "{said:.2000}");
        assert_eq!(said.contains("is a load balancer"), behind > 1, "{said:.2000}");
    }
}

/// What r-nacos responds without data. `raft` gives its id, its last applied entry and its members for the number of a request.
async fn rnacos(raft: fn(usize) -> (u64, u64, &'static [u64])) -> Server {
    Server::per_request(move |turn, path| async move {
        let (id, applied, members) = raft(turn);
        let body = match path.split('?').next().unwrap() {
            "/nacos/v1/raft/metrics" => {
                json!({"id": id, "last_applied": applied, "membership_config": {"members": members}})
            }
            "/nacos/v1/console/namespaces" => json!({"code": 200, "data": [{"namespace": ""}]}),
            _ => return (404, String::new()),
        };
        (200, body.to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_of_r_nacos_are_told_apart_by_their_raft_state() {
    let members = [rnacos(|_| (1, 5, &[1, 2])).await, rnacos(|_| (2, 5, &[1, 2])).await];
    let standalone = [rnacos(|_| (1, 5, &[1])).await, rnacos(|_| (1, 5, &[1])).await];
    let before_members = rnacos(|turn| (1 + turn as u64 % 2, 5, &[1, 2])).await;
    let before_standalone = rnacos(|turn| (1, 5 + turn as u64 % 2, &[1])).await;
    let both = |[one, other]: &[Server; 2]| format!("{},{}", one.address, other.address);
    for (target, code, named) in [
        (both(&members), 0, "Equal: 2 nodes"),
        (members[0].address.clone(), 2, "Not read: the member with the id 2"),
        (both(&standalone), 1, "do not form a cluster"),
        (standalone[0].address.clone(), 2, "add --no-balancer"),
        (before_members.address.clone(), 2, "different servers respond at"),
        (before_standalone.address.clone(), 2, "different servers respond at"),
    ] {
        let parts = "configurations,gray-releases,services,instances";
        let (found, said, _) = verify(&format!("{target} {QUICK} --skip {parts}")).await;
        assert!(found == code && said.contains(named), "{named}: {said:.2000}");
    }
}

/// The first line on standard error that names a node. The wait allows for a busy machine.
async fn first_notice(words: &str) -> String {
    let out = tempfile::tempdir().unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.arg("verify").args(words.split(' ')).arg("--out").arg(out.path());
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let notice = async {
        loop {
            let line = lines.next_line().await.unwrap();
            let Some(line) = line else { panic!("verify has ended without a notice") };
            if line.contains("127.0.0.1") {
                return line;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), notice).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_hangs_is_named_after_12_s_and_a_slow_one_is_compared() {
    let server = started("tandem", "1.4").await;
    let node = server.nodes[0].address.clone();
    write(&server.nodes[0], "POST /v1/cs/configs", "dataId=app&group=G&content=x").await;
    let from_the_start = Server::per_request(|_, _| std::future::pending()).await;
    let (behind, has_hung) = (node.clone(), Arc::new(tokio::sync::OnceCell::new()));
    let in_the_middle = Server::per_request(move |_, path| {
        if path.contains("dataId=app") {
            let _ = has_hung.set(());
        }
        let (behind, hangs) = (behind.clone(), has_hung.initialized());
        async move { if hangs { std::future::pending().await } else { get(behind, path).await } }
    })
    .await;
    let behind = node.clone();
    let slow = Server::per_request(move |_, path| {
        let behind = behind.clone();
        async move {
            if path.contains("/catalog/services") {
                tokio::time::sleep(Duration::from_secs(18)).await;
            }
            get(behind, path).await
        }
    })
    .await;
    let beside_the_node = format!("{node},{}", from_the_start.address);
    let [halfway, slowly] = [&in_the_middle, &slow].map(|it| format!("{} --no-balancer {QUICK}", it.address));
    let (at_once, later, (code, said, _), (slow_code, slow_said, _)) =
        tokio::join!(first_notice(&beside_the_node), first_notice(&halfway), verify(&beside_the_node), verify(&slowly));
    for (notice, server) in [(at_once, &from_the_start), (later, &in_the_middle)] {
        assert!(notice.starts_with(&format!("{} hangs: it has not responded for 12 s", server.address)), "{notice}");
    }
    assert!(code != 0 && said.contains(&format!("Not read: the node {}", from_the_start.address)), "{said:.2000}");
    assert!(
        slow_code == 0 && slow_said.contains("Waiting for it") && !slow_said.contains("hangs:"),
        "{slow_said:.2000}"
    );
}
