//! Several workers send one schedule. A server of the test records what arrives.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem::client::Call;
use tandem::results::stats::Round;
use tandem_bench::load::open_loop::{OpenLoopDone, Slice};
use tandem_bench::load::workers::drive;
use tandem_targets::kubernetes::{Kubernetes, WORKER_SUBCOMMAND, Workers};
use tandem_targets::{Cluster, LaunchOptions, launch};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;

/// Not a multiple of the number of workers, so that their slices differ in size.
const CALLS: usize = 203;

const SCHEDULE: Slice = Slice {
    rate: CALLS as u32 * 2,
    duration: Duration::from_millis(500),
    first: 7,
    worker: 0,
    workers: 1,
    keeps_samples: true,
};

/// A server that records the numbers in the paths `/nacos/load/NUMBER`.
struct Witness {
    url: String,
    seen: Arc<Mutex<Vec<usize>>>,
}

impl Witness {
    async fn at(ip: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let witness = Self { url: format!("http://{}", listener.local_addr().unwrap()), seen: Arc::default() };
        let seen = witness.seen.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (seen, (read, mut write)) = (seen.clone(), stream.into_split());
                tokio::spawn(async move {
                    let mut lines = BufReader::new(read).lines();
                    while let Ok(Some(line)) = lines.next_line().await {
                        if let Some(rest) = line.strip_prefix("GET /nacos/load/") {
                            seen.lock().push(rest.split(' ').next().unwrap().parse().unwrap());
                        } else if line.is_empty() {
                            let _ = write
                                .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 15\r\n\r\n{\"status\":\"UP\"}")
                                .await;
                        }
                    }
                });
            }
        });
        witness
    }

    async fn cluster(&self, kubernetes: Option<Kubernetes>) -> Cluster {
        launch(&self.url.parse().unwrap(), &LaunchOptions { kubernetes, ..crate::options() }).await.unwrap()
    }

    /// Runs the schedule. Returns its results, and the requests that arrived in order of their numbers.
    async fn load(&self, cluster: &Cluster, workers: Vec<Command>) -> (OpenLoopDone, Vec<usize>) {
        // More different calls than the schedule has, so that a wrong index shows.
        let calls: Vec<_> = (0..1000).map(|it| Call::get("/nacos", &format!("/load/{it}"), &[]).unwrap()).collect();
        let done = drive(workers, &cluster.nodes, 8, SCHEDULE, &calls).await.unwrap();
        let mut seen = std::mem::take(&mut *self.seen.lock());
        seen.sort_unstable();
        (done, seen)
    }
}

pub(crate) fn processes(count: usize) -> Vec<Command> {
    let worker = |_| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
        command.arg(WORKER_SUBCOMMAND);
        command
    };
    (0..count).map(worker).collect()
}

fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}

/// Checks the loads of one worker and of four.
fn assert_alike([one, four]: [(OpenLoopDone, Vec<usize>); 2]) {
    assert_eq!(one.1, (SCHEDULE.first..SCHEDULE.first + CALLS).collect::<Vec<_>>());
    assert_eq!(four.1, one.1);
    for (done, _) in [one, four] {
        assert_eq!((done.scheduled, done.samples.len(), done.errors, done.unsent), (CALLS, CALLS, 0, 0), "{done:?}");
        let mut all = Round::new();
        done.samples.iter().for_each(|(_, latency)| all.record_duration(*latency));
        assert_eq!((done.latency.len(), done.latency.cumulative()), (all.len(), all.cumulative()));
        assert!((done.latency.mean() - all.mean()).abs() < 1e-9 && (done.latency.max() - all.max()).abs() < 1e-9);
    }
}

#[tokio::test]
async fn four_processes_send_what_one_sends_and_their_histograms_merge_exactly() {
    let witness = Witness::at("127.0.0.1").await;
    let cluster = witness.cluster(None).await;
    assert_alike([witness.load(&cluster, processes(1)).await, witness.load(&cluster, processes(4)).await]);
}

#[tokio::test]
#[ignore = "needs Kubernetes and an image; deploy/check-harness runs it"]
async fn four_pods_send_what_one_sends_and_their_histograms_merge_exactly() {
    let given = |name| std::env::var(name).expect(name);
    let witness = Witness::at(&given("TANDEM_TEST_IP")).await;
    let load = async |count| {
        let kubernetes = Kubernetes {
            context: given("TANDEM_TEST_CONTEXT"),
            workers: Some(Workers { count, image: given("TANDEM_TEST_IMAGE") }),
            tandem_image: None,
            nacos_image: String::new(),
            busybox_image: String::new(),
        };
        let cluster = witness.cluster(Some(kubernetes)).await;
        let loaded = witness.load(&cluster, cluster.start_workers().await.unwrap().commands().unwrap()).await;
        cluster.shutdown().await.unwrap();
        loaded
    };
    assert_alike([load(1).await, load(4).await]);
}

#[tokio::test]
async fn a_worker_that_dies_is_named_and_the_others_go_on() {
    let witness = Witness::at("127.0.0.1").await;
    let mut workers = processes(4);
    workers[2] = shell(r#"read -r order; echo '"Ready"'; read -r go; kill -KILL $$"#);
    let (done, seen) = witness.load(&witness.cluster(None).await, workers).await;
    assert_eq!(done.lost, [(51, "worker 2 of 4 died (it ended without a report)".to_owned())]);
    assert_eq!((done.scheduled, done.latency.len(), seen.len()), (CALLS, 152, 152));
}

#[tokio::test]
async fn no_request_is_sent_unless_every_worker_is_ready() {
    let witness = Witness::at("127.0.0.1").await;
    let mut workers = processes(2);
    workers[1] = shell("echo forbidden >&2");
    let calls = [Call::get("/nacos", "/load/0", &[]).unwrap()];
    let error = drive(workers, &witness.cluster(None).await.nodes, 2, SCHEDULE, &calls).await.unwrap_err();
    assert_eq!(format!("{error:#}"), "worker 1 of 2 did not become ready: it ended without a report: forbidden");
    assert!(witness.seen.lock().is_empty());
}
