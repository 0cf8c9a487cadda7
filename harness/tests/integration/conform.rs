//! `tandem conform` with cases of a user's own, and with single cases.

use std::path::Path;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tandem::results::{Counts, Outcome};
use tandem_targets::launch;
use tandem_test_support::process::async_listener;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio_util::task::AbortOnDropHandle;

use crate::{options, results_in};

/// The file of the guide.
fn cases_of_guide() -> &'static str {
    let guide = include_str!("../../../docs/own-cases.md");
    guide.split_once("```toml\n").unwrap().1.split_once("```").unwrap().0
}

async fn conform(folder: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    command.arg("conform").args(arguments.split(' ')).args(["--out", "out"]).current_dir(folder);
    command.env("TANDEM_CACHE", folder);
    let Output { status, stdout, stderr } = command.kill_on_drop(true).output().await.unwrap();
    (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

/// A proxy that counts the requests with the name of the guide's shop, and its address.
async fn counting(node: String, count: Arc<AtomicUsize>) -> (String, AbortOnDropHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serving = tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let (mut node, count) = (TcpStream::connect(&node).await.unwrap(), Arc::clone(&count));
            tokio::spawn(async move {
                let mut first = vec![0; 4096];
                let length = client.read(&mut first).await?;
                count.fetch_add(usize::from(first[..length].windows(4).any(|it| it == b"shop")), Ordering::SeqCst);
                node.write_all(&first[..length]).await?;
                tokio::io::copy_bidirectional(&mut client, &mut node).await
            });
        }
    });
    (address, AbortOnDropHandle::new(serving))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_three_cases_sends_three_requests_and_a_wrong_expectation_fails() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let (folder, count) = (tempfile::tempdir().unwrap(), Arc::new(AtomicUsize::new(0)));
    let (proxy, _serving) = counting(server.nodes[0].address.clone(), Arc::clone(&count)).await;
    std::fs::write(folder.path().join("mine.toml"), cases_of_guide()).unwrap();
    let (code, said) = conform(folder.path(), &format!("mine.toml http://{proxy}")).await;
    assert_eq!((code, count.load(Ordering::SeqCst)), (Some(0), 3), "{said}");
    let cases = results_in(&folder.path().join("out")).conformance.unwrap().cases;
    assert_eq!(Vec::from_iter(cases.iter().map(|it| it.outcome)), [Outcome::Pass; 3]);

    let wrong = cases_of_guide().replace("\"hosts.0.port\" = 8080", "\"hosts.0.port\" = 8081");
    std::fs::write(folder.path().join("mine.toml"), wrong).unwrap();
    let (code, said) = conform(folder.path(), "mine.toml tandem").await;
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("hosts.0.port") && said.contains("8081") && said.contains("curl "), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_case_is_sent_with_what_it_needs_and_its_script_shows_the_same() {
    let folder = tempfile::tempdir().unwrap();
    let (code, said) = conform(folder.path(), "tandem --as 2.3.2 --recordings-only --case Q09").await;
    assert_eq!(code, Some(0), "{said}");
    let cases = results_in(&folder.path().join("out")).conformance.unwrap().cases;
    let [case] = cases.as_slice() else { panic!("{cases:?}") };
    assert_eq!(case.script.matches("curl ").count(), 4, "the service, its cluster, the instance, and the case: {said}");
    assert!(case.script.lines().all(|line| said.contains(line)), "{said}");

    let fresh = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let mut shell = Command::new("sh");
    let shown = shell
        .args(["-c", &case.script, "script", &format!("http://{}", fresh.nodes[0].address)])
        .output()
        .await
        .unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    assert_eq!(shown.matches("HTTP/1.1 200").count(), 4, "{}\n{shown}", case.script);
}

/// A proxy that acknowledges the deletion of a configuration without passing it on, and its address.
fn never_deleting(node: String) -> (String, AbortOnDropHandle<()>) {
    let listener = async_listener();
    let address = listener.local_addr().unwrap().to_string();
    let relay = async |mut client: TcpStream, node: String| {
        let (mut node, mut request, mut response) = (TcpStream::connect(node).await?, [0; 4096], [0; 4096]);
        loop {
            tokio::select! {
                length = client.read(&mut request) => match &request[..length?] {
                    [] => return std::io::Result::Ok(()),
                    bytes if bytes.starts_with(b"DELETE /nacos/v1/cs/configs") => {
                        client.write_all(b"HTTP/1.1 200 \r\nContent-Length: 4\r\n\r\ntrue").await?;
                    }
                    bytes => node.write_all(bytes).await?,
                },
                length = node.read(&mut response) => match &response[..length?] {
                    [] => return Ok(()),
                    bytes => client.write_all(bytes).await?,
                },
            }
        }
    };
    let serving = tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, node.clone()));
        }
    });
    (address, AbortOnDropHandle::new(serving))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_deletion_is_reported_also_when_an_earlier_run_has_left_its_data() {
    let server = launch(&"tandem".parse().unwrap(), &options()).await.unwrap();
    let (folder, (proxy, _serving)) = (tempfile::tempdir().unwrap(), never_deleting(server.nodes[0].address.clone()));
    for _ in 0..2 {
        let (code, said) =
            conform(folder.path(), &format!("http://{proxy} --recordings-only --case get-after-del")).await;
        assert!(code == Some(1) && said.contains("(lost deletion)") && said.contains("curl "), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_server_has_the_cases_with_authentication_as_not_tested() {
    let (server, folder) =
        (launch(&"tandem".parse().unwrap(), &options()).await.unwrap(), tempfile::tempdir().unwrap());
    let (code, said) =
        conform(folder.path(), &format!("mine={} --recordings-only --case S13.4", server.nodes[0].base_url())).await;
    assert!(code == Some(2) && said.contains("cannot start this server with the authentication"), "{said}");
    let summary = results_in(&folder.path().join("out")).conformance.unwrap().summary;
    assert_eq!(summary["mine"]["security"], Counts { skip: 1, ..Counts::default() });
}
