//! The runtime of a node that is a pod. A kill or a stop removes the pod, and a start creates a new one with the same
//! service and claim.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;

use super::Namespace;
use super::kubectl::Kubectl;
use super::manifest::{self, LOGS, SERVER, TOOLS};
use super::status::State;
use crate::options::LaunchOptions;
use crate::runtime::{Capability, Done, Identity, Runtime, refused};
use crate::seat::Seat;
use crate::{docker, procfs};

/// Least time between two questions whether a pod has ended. Each starts `kubectl`.
const LOOK_PAUSE: Duration = Duration::from_secs(3);

/// How much of the output of a pod is kept: its last lines, and of those at most so many bytes.
const OUTPUT_LIMITS: [&str; 2] = ["--tail=5000", "--limit-bytes=8388608"];

/// How much of the end of each log file is kept.
const FILE_BYTES_MAX: usize = 1 << 20;

/// Sets `$server` to the ids of all processes of the server's container. They differ from the shell in their cgroup.
const FIND_SERVER: &str = r#"own=$(busybox cat /proc/self/cgroup); server=
for it in /proc/[0-9]*; do
  if [ $it != /proc/1 ] && group=$(busybox cat $it/cgroup 2>&-) && [ "$group" != "$own" ]; then server="$server ${it#/proc/}"; fi
done"#;

const FIXED_MEMBERS: &str = "is a pod, whose member list is fixed at its start";

/// A node on Kubernetes.
#[derive(Debug)]
pub(crate) struct Pod {
    kubectl: Kubectl,
    node: String,
    template: Value,
    /// Number of pods so far.
    lives: u32,
    /// Name of the present pod.
    name: Option<String>,
    /// The removal of the last pod. A kill returns before it is done, so that the fault is recorded on time.
    removal: Option<AbortOnDropHandle<Result<()>>>,
    /// File with the output of removed pods.
    earlier_output: PathBuf,
    looked: Instant,
}

impl Pod {
    /// The HTTP port of every node.
    pub(crate) const PORT: u16 = manifest::PORT;

    /// Creates the first pod of a node. The image must take the variables of the official one.
    pub(crate) async fn create(
        namespace: &Namespace,
        image: &str,
        contents: &docker::Contents,
        seat: &Seat,
        options: &LaunchOptions,
    ) -> Result<Self> {
        let mut options = options.clone();
        // Members are listed by their services but call from their pods, and the harness acts as an operator. Official
        // nodes trust everybody as well.
        options.properties.entry("tandem.peer.trusted".to_owned()).or_insert_with(|| "all".to_owned());
        let (node, variables) = (manifest::node_name(seat.index), docker::variables(contents, seat, &options)?);
        let template = manifest::node(&node, image, &variables, &namespace.kubernetes.busybox_image);
        let (kubectl, earlier_output, looked) =
            (namespace.kubectl.clone(), seat.logs().join("earlier.log"), Instant::now());
        let mut pod = Self { kubectl, node, template, lives: 0, name: None, removal: None, earlier_output, looked };
        pod.start().await?;
        Ok(pod)
    }

    /// Runs a script beside the server.
    async fn shell(&self, script: &str) -> Result<String> {
        let name = self.name.as_deref().context("the node is not running")?;
        let script = format!("{FIND_SERVER}\n{script}");
        self.kubectl.run(&["exec", name, "--container", TOOLS, "--", "busybox", "sh", "-c", &script]).await
    }

    /// Sends a signal to the server, if it runs.
    async fn signal(&self, signal: &str) -> Result<()> {
        self.shell(&format!(r#"[ -z "$server" ] || kill -{signal} $server"#)).await.map(drop)
    }

    /// The `stat` line of each process of the server; `None` if there is none.
    async fn stats(&self) -> Option<Vec<String>> {
        let text = self.shell("for it in $server; do busybox cat /proc/$it/stat; done").await.ok()?;
        Some(text.lines().map(str::to_owned).collect()).filter(|_| !text.is_empty())
    }

    /// The state of the present pod; `None` if there is none or the API server does not respond.
    async fn state(&self) -> Option<State> {
        let args = ["get", "pod", self.name.as_deref()?, "--ignore-not-found", "--output=json"];
        match self.kubectl.run(&args).await.ok()?.trim() {
            "" => Some(State::Failed("its pod was deleted".to_owned())),
            text => Some(State::of(&serde_json::from_str(text).ok()?)),
        }
    }

    /// Begins to save the output of the pod and to delete it. Kubernetes sends SIGTERM, and SIGKILL after the grace time.
    fn begin_removal(&mut self) {
        let Some(name) = self.name.take() else { return };
        let (kubectl, file) = (self.kubectl.clone(), self.earlier_output.clone());
        self.removal = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let (output, deleted) = tokio::join!(output_of(&kubectl, &name, "--follow=true"), async {
                kubectl.run(&["delete", "pod", &name, "--ignore-not-found"]).await
            });
            let mut file = std::fs::OpenOptions::new().create(true).append(true).open(file)?;
            write!(file, "==> {name} <==\n{output}")?;
            deleted.map(drop)
        })));
    }

    async fn finish_removal(&mut self) -> Result<()> {
        match self.removal.take() {
            Some(removal) => removal.await.context("the removal of a pod panicked")?,
            None => Ok(()),
        }
    }
}

/// The end of the server's output; empty if there is none. `follow` is the flag that says whether to wait for its exit.
async fn output_of(kubectl: &Kubectl, pod: &str, follow: &str) -> String {
    let args = [["logs", pod, "--container", SERVER, follow].as_slice(), &OUTPUT_LIMITS].concat();
    kubectl.run(&args).await.unwrap_or_default()
}

impl Runtime for Pod {
    fn lacks(&self, capability: Capability) -> Option<&'static str> {
        match capability {
            Capability::Control => None,
            Capability::EditMembers => Some(FIXED_MEMBERS),
            Capability::Replace => Some("is a pod, whose image is fixed at its start"),
        }
    }

    fn start(&mut self) -> Done<'_> {
        Box::pin(async move {
            ensure!(self.name.is_none(), "the node is already running");
            self.finish_removal().await?;
            self.lives += 1;
            let name = format!("{}-{}", self.node, self.lives);
            self.kubectl.create(&[manifest::named(self.template.clone(), &name)]).await?;
            self.name = Some(name);
            Ok(())
        })
    }

    fn kill(&mut self) -> Done<'_> {
        Box::pin(async move {
            if self.name.is_some() {
                self.signal("KILL").await?;
                self.begin_removal();
            }
            Ok(())
        })
    }

    fn stop(&mut self) -> Done<'_> {
        self.begin_removal();
        self.finish_removal().boxed()
    }

    fn set_paused(&mut self, is_paused: bool) -> Done<'_> {
        self.signal(if is_paused { "STOP" } else { "CONT" }).boxed()
    }

    fn write_members<'a>(&'a self, _: &'a str) -> Done<'a> {
        refused(FIXED_MEMBERS)
    }

    fn ended(&mut self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            if self.looked.elapsed() < LOOK_PAUSE {
                return None;
            }
            self.looked = Instant::now();
            let State::Failed(why) = self.state().await? else { return None };
            Some(why)
        })
    }

    fn output(&self) -> BoxFuture<'_, String> {
        Box::pin(async move {
            match (&self.name, self.state().await) {
                (Some(name), Some(State::Pending(why))) => format!("the pod {name} has not started: {why}"),
                (Some(name), _) => output_of(&self.kubectl, name, "--follow=false").await,
                (None, _) => String::new(),
            }
        })
    }

    fn keep_logs<'a>(&'a self, dest: &'a Path) -> Done<'a> {
        Box::pin(async move {
            let logs = dest.join("logs");
            std::fs::create_dir_all(&logs)?;
            let earlier = std::fs::read_to_string(&self.earlier_output).unwrap_or_default();
            std::fs::write(logs.join("stdout.log"), earlier + &self.output().await)?;
            // Fails for a server without log files.
            if let Ok(files) = self.shell(&format!("busybox tail -v -c {FILE_BYTES_MAX} {LOGS}/*.log")).await {
                std::fs::write(logs.join("files.log"), files)?;
            }
            Ok(())
        })
    }

    fn pid(&self) -> Option<u32> {
        None
    }

    fn identity(&self) -> Option<Identity> {
        self.name.clone().map(Identity::Pod)
    }

    fn is_gone<'a>(&'a self, identity: &'a Identity) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Identity::Pod(name) = identity else { return false };
            let ended = format!(
                "--output=jsonpath={{.metadata.name}}{{.status.containerStatuses[?(@.name=='{SERVER}')].state}}"
            );
            let seen = self.kubectl.run(&["get", "pod", name, "--ignore-not-found", &ended]).await;
            seen.is_ok_and(|it| it.is_empty() || it.contains(r#""terminated""#))
        })
    }

    fn is_frozen(&self) -> BoxFuture<'_, Option<bool>> {
        let is_frozen = |stat: &String| procfs::state_and_cpu_seconds(stat).is_some_and(|it| it.0 == 'T');
        Box::pin(async move { Some(self.stats().await?.iter().all(is_frozen)) })
    }

    fn cpu_seconds(&self) -> BoxFuture<'_, Option<f64>> {
        Box::pin(async move { self.stats().await?.iter().map(|it| Some(procfs::state_and_cpu_seconds(it)?.1)).sum() })
    }
}
