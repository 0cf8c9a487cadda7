//! The Helm chart on the Kubernetes of `deploy/test-cluster`, inside whose network this test must run.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::load::{Load, Written};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/helm/tandem");
const PATIENCE: Duration = Duration::from_secs(240);

/// A release with the name `tandem` in a namespace of its own, which is removed with it.
struct Release {
    context: String,
    namespace: String,
}

impl Drop for Release {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!(
                "{:#?}",
                self.call("kubectl get pods,pvc,events").map(|it| it.lines().map(str::to_owned).collect::<Vec<_>>())
            );
            println!(
                "{}",
                self.call("kubectl logs --prefix --tail 60 -l app.kubernetes.io/name=tandem").unwrap_or_default()
            );
        }
        let _ = self.call(&format!("kubectl delete namespace {} --wait=false", self.namespace));
    }
}

impl Release {
    fn install(flags: &str) -> Self {
        let context = std::env::var("TANDEM_TEST_CONTEXT").unwrap();
        let release = Release { context, namespace: format!("chart-{}", rand::random::<u32>()) };
        let namespace = &release.namespace;
        release.run(&format!("kubectl create namespace {namespace}"));
        release.run(&format!("kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted"));
        release.run(format!("helm install tandem CHART {flags}").trim_end());
        release.until_ready(3);
        release
    }

    fn call(&self, line: &str) -> Result<String, String> {
        let mut words = line.split(' ').map(|word| if word == "CHART" { CHART } else { word });
        let program = words.next().unwrap();
        let context = if program == "helm" { "--kube-context" } else { "--context" };
        let output =
            Command::new(program).args([context, &self.context, "-n", &self.namespace]).args(words).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        self.call(line).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    /// Waits until there are this many pods, all ready and of the newest revision.
    fn until_ready(&self, count: usize) {
        let began = Instant::now();
        let status = "{.metadata.generation},{.status.observedGeneration},{.status.replicas},{.status.readyReplicas},\
                      {.status.updatedReplicas}";
        loop {
            let said = self.run(&format!("kubectl get statefulset tandem -o jsonpath={status}"));
            let fields: Vec<_> = said.split(',').collect();
            if fields[0] == fields[1] && fields[2..].iter().all(|field| *field == count.to_string()) {
                return println!("{count} pods are ready after {} s", began.elapsed().as_secs());
            }
            assert!(began.elapsed() < PATIENCE, "not {count} ready pods in time: {said}");
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    fn password(&self) -> String {
        let encoded = self.run("kubectl get secret tandem -o jsonpath={.data.admin-password}");
        String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap()
    }

    async fn load(&self) -> Load {
        let service = self.run("kubectl get service tandem -o jsonpath={.spec.clusterIP}");
        let service = SocketAddr::new(service.parse().unwrap(), 8848);
        Load::start(Arc::new(move || service), Some(&self.password())).await
    }

    async fn has(&self, written: &Written) {
        let pods =
            self.run("kubectl get pods -l app.kubernetes.io/component=server -o jsonpath={.items[*].status.podIP}");
        for pod in pods.split(' ') {
            written.is_at(SocketAddr::new(pod.parse().unwrap(), 8848)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: deploy/check-chart"]
async fn upgrade_and_scaling_fail_no_request() {
    let release = Release::install("--set peerTls.mode=off");
    release.run("helm test tandem");
    let (password, load) = (release.password(), release.load().await);
    let refusal = release.call("helm upgrade tandem CHART --set peerTls.mode=required").unwrap_err();
    assert!(refusal.contains("optional first"), "{refusal}");
    for mode in ["optional", "required"] {
        release.run(&format!("helm upgrade tandem CHART --set peerTls.mode={mode}"));
        release.until_ready(3);
    }
    for replicas in [5, 3, 5] {
        release.run(&format!("helm upgrade tandem CHART --reuse-values --set replicas={replicas}"));
        release.until_ready(replicas);
    }
    std::thread::sleep(Duration::from_secs(3));
    let (failures, written) = load.stop().await;
    assert_eq!(failures, [""; 0]);
    release.has(&written).await;
    assert_eq!(release.password(), password);
    let refusal = release.call("helm upgrade tandem CHART --reuse-values --set replicas=1").unwrap_err();
    assert!(refusal.contains("no Raft quorum"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: deploy/check-chart"]
async fn the_cluster_recovers_from_a_killed_pod_and_a_lost_claim() {
    let release = Release::install("");
    release.run("helm upgrade tandem CHART --set backup.enabled=true");
    let load = release.load().await;
    std::thread::sleep(Duration::from_secs(3));
    let (failures, written) = load.stop().await;
    assert_eq!(failures, [""; 0]);

    // The container has no shell, and `kubectl delete --force` still sends SIGTERM first.
    let id = release.run("kubectl get pod tandem-0 -o jsonpath={.status.containerStatuses[0].containerID}");
    let kill =
        ["--namespace", "k8s.io", "tasks", "kill", "--signal", "SIGKILL", id.trim_start_matches("containerd://")];
    assert!(Command::new("ctr").args(kill).status().unwrap().success());
    release.run("kubectl delete pod tandem-0 --force --grace-period=0");
    std::thread::sleep(Duration::from_secs(3));
    release.until_ready(3);
    release.has(&written).await;

    release.run("kubectl delete pvc data-tandem-0 --wait=false");
    release.run("kubectl delete pods -l app.kubernetes.io/component=server");
    release.until_ready(3);
    release.has(&written).await;

    release.run("kubectl create job backup --from cronjob/tandem-backup");
    release.run("kubectl wait job/backup --for condition=complete --timeout 120s");
}
