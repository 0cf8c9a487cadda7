//! Nodes as containers of any image that takes the official image's variables.
//!
//! Containers share the host's network: members, clients and UDP push then reach each other by the same addresses as
//! with processes, and containers and processes can form one cluster. Each carries a label with the run that owns it,
//! by which it is found again whatever happens to the harness.

pub(crate) mod fallback;
mod image;
mod sweep;
mod variables;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use futures::future::BoxFuture;
use rustix::process::{Resource, getrlimit};
use tandem_docker::Request;

use super::options::LaunchOptions;
use super::process::GRACE;
use super::procfs;
use super::runtime::{Capability, Done, Runtime};
use super::seat::{Seat, lines};
use crate::guard::Guard;

pub use image::{Contents, contents, official_tag};
pub(crate) use sweep::{remove_containers_of, sweep};
pub use tandem_docker::Engine;
pub(crate) use variables::variables;

/// Label with the id of the run.
const LABEL: &str = "org.tandem.run";

/// Label with the machine and the namespace to which the process id in a run's id belongs.
const PLACE_LABEL: &str = "org.tandem.place";

/// Home directory in the official image and its replacements.
const HOME: &str = "/home/nacos";

/// The member list, below [`HOME`].
const MEMBERS_FILE: &str = "conf/cluster.conf";

/// The highest limit of open files. Some engines allow a billion by default, and Java 8 allocates memory for each.
const OPEN_FILES_MAX: u32 = 1 << 20;

/// The container of one node.
#[derive(Debug)]
pub(crate) struct Container {
    handle: tandem_docker::Container,
    /// Its first process, which may be a shell that starts the server.
    pid: Option<u32>,
    /// Whether the harness stopped it.
    is_ended: bool,
}

impl Container {
    /// Creates and starts the container of one node. Where `first_members` are given, it knows those at first, and
    /// others as soon as [`Runtime::write_members`] names them.
    pub(crate) async fn create(
        image: &str,
        contents: &Contents,
        seat: &Seat,
        first_members: Option<&BTreeSet<String>>,
        options: &LaunchOptions,
        guard: &Guard,
    ) -> anyhow::Result<Self> {
        let engine = Engine::connect().await?;
        guard.containers();
        let handle = engine.start(request(image, contents, seat, first_members, options, guard.run())?).await?;
        let pid = handle.pid().await;
        Ok(Self { handle, pid, is_ended: false })
    }

    fn end(&mut self) {
        self.pid = None;
        self.is_ended = true;
    }
}

impl Runtime for Container {
    fn lacks(&self, _: Capability) -> Option<&'static str> {
        None
    }

    fn start(&mut self) -> Done<'_> {
        Box::pin(async move {
            self.handle.restart().await?;
            self.is_ended = false;
            self.pid = self.handle.pid().await;
            Ok(())
        })
    }

    fn kill(&mut self) -> Done<'_> {
        self.end();
        self.handle.kill()
    }

    fn stop(&mut self) -> Done<'_> {
        self.end();
        self.handle.stop(GRACE)
    }

    fn set_paused(&mut self, is_paused: bool) -> Done<'_> {
        if is_paused { self.handle.pause() } else { self.handle.resume() }
    }

    /// A running node reads the list as soon as it changes (`compat/spec/membership.md` §2.1).
    fn write_members<'a>(&'a self, lines: &'a str) -> Done<'a> {
        self.handle.write(HOME, MEMBERS_FILE, lines.as_bytes())
    }

    fn ended(&mut self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            (!self.is_ended && !self.handle.is_running().await).then(|| "its container stopped".to_owned())
        })
    }

    fn output(&self) -> BoxFuture<'_, String> {
        Box::pin(async move { String::from_utf8_lossy(&self.handle.output().await).into_owned() })
    }

    /// Copies `logs/` and `conf/` to `dest`, and the output to `dest/logs/stdout.log`. A part that the image does not
    /// have is left out.
    fn keep_logs<'a>(&'a self, dest: &'a Path) -> Done<'a> {
        Box::pin(async move {
            let logs = dest.join("logs");
            std::fs::create_dir_all(&logs).with_context(|| format!("cannot create {}", logs.display()))?;
            for part in ["logs", "conf"] {
                self.handle.copy_out(&format!("{HOME}/{part}"), dest).await?;
            }
            let output = logs.join("stdout.log");
            std::fs::write(&output, self.output().await).with_context(|| format!("cannot write {}", output.display()))
        })
    }

    fn remove(self: Box<Self>) -> Done<'static> {
        self.handle.remove()
    }

    fn pid(&self) -> Option<u32> {
        self.pid
    }

    fn server_pid(&self) -> Option<u32> {
        self.pid.map(procfs::largest_of_tree)
    }
}

/// The images write `cluster.conf` from `NACOS_SERVERS` at every start. A list that changes while the node runs, and
/// must still be there when it is started again, is therefore given as the file alone.
fn request(
    image: &str,
    contents: &Contents,
    seat: &Seat,
    first_members: Option<&BTreeSet<String>>,
    options: &LaunchOptions,
    run: &str,
) -> anyhow::Result<Request> {
    let members = first_members.map_or_else(|| seat.members.clone(), |first| first.iter().cloned().collect());
    let mut variables = variables(contents, &Seat { members, ..seat.clone() }, options)?;
    let mut files = tls_files(seat, options)?;
    if let Some(members) = first_members {
        variables.retain(|(name, _)| *name != variables::MEMBERS_VARIABLE);
        // The official entry script would empty the file. Only that script takes the path from this variable.
        variables.push(("CLUSTER_CONF", "/dev/null".to_owned()));
        files.push((format!("{HOME}/{MEMBERS_FILE}"), lines(members).into_bytes()));
    }
    let labels = vec![(LABEL, run.to_owned()), (PLACE_LABEL, sweep::place())];
    Ok(Request { image: image.to_owned(), labels, variables, files, open_files: open_files() })
}

/// The limit of open files in a container. Up to [`OPEN_FILES_MAX`], it is the limit that a node has as a process.
fn open_files() -> u32 {
    let own = getrlimit(Resource::Nofile).maximum.and_then(|limit| u32::try_from(limit).ok());
    own.map_or(OPEN_FILES_MAX, |limit| limit.min(OPEN_FILES_MAX))
}

/// The files of this machine that the TLS settings of a node name, by path. Any other file must be in the image.
fn tls_files(seat: &Seat, options: &LaunchOptions) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    options
        .properties_of(seat.index)
        .filter(|(key, _)| key.starts_with("nacos.remote.server.rpc.tls."))
        .filter_map(|(_, value)| value.strip_prefix("file:"))
        .filter(|path| path.starts_with('/') && Path::new(path).is_file())
        .map(|path| Ok((path.to_owned(), std::fs::read(path).with_context(|| format!("cannot read {path}"))?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_gets_the_certificate_of_the_grpc_cases() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/cases/grpc/tls");
        let mut options = LaunchOptions::default();
        for (key, file) in [("certChainFile", "certificate.pem"), ("certPrivateKey", "key.pem")] {
            let place = format!("file:{}", folder.join(file).display());
            options.properties.insert(format!("nacos.remote.server.rpc.tls.{key}"), place);
        }
        let in_the_image = "file:/only/in/the/image.pem".to_owned();
        options.properties.insert("nacos.remote.server.rpc.tls.trustCollectionCertFile".into(), in_the_image);
        let files = tls_files(&Seat::default(), &options).unwrap();
        let names: Vec<_> = files.iter().filter_map(|(path, _)| path.rsplit('/').next()).collect();
        assert_eq!(names, ["certificate.pem", "key.pem"]);
        assert!(files.iter().all(|(path, content)| *content == std::fs::read(path).unwrap()));
    }
}
