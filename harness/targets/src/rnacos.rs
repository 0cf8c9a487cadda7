//! r-nacos, another server in Rust that speaks the Nacos protocols, as processes of this machine. Cargo installs it
//! from the registry into the cache, once for every version.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, bail};
use tandem_client::grpc::{PORT_OFFSET, address_of};

use super::java::ask;
use super::options::LaunchOptions;
use super::process::{CommandLine, Running};
use super::progress::Progress;
use super::reference::cache_dir;
use super::seat::Seat;
use crate::guard::Guard;

/// Version that is started when none is named.
const VERSION: &str = "0.8.8";

/// The package and its executable.
const NAME: &str = "rnacos";

/// Where a node describes its Raft group.
pub(crate) const RAFT_PATH: &str = "/v1/raft/metrics";

/// The position of the leader in such a description. Ids count from 1.
pub(crate) fn leader_in(group: &serde_json::Value) -> Option<usize> {
    usize::try_from(group["current_leader"].as_u64()?).ok()?.checked_sub(1)
}

/// An r-nacos server that can be started any number of times.
#[derive(Debug, Clone)]
pub(crate) struct Rnacos {
    program: PathBuf,
    pub(crate) version: String,
}

impl Rnacos {
    /// Finds the executable in the cache, or has cargo install it, which takes minutes. Blocks meanwhile.
    pub(crate) fn find(version: Option<&str>, guard: &Guard, progress: &dyn Progress) -> anyhow::Result<Self> {
        let version = version.unwrap_or(VERSION).to_owned();
        let root = cache_dir()?.join(NAME).join(&version);
        let program = root.join("bin").join(NAME);
        if ask(&program, &["--version"]).is_err() {
            progress.status(&format!("installing {NAME} {version}"));
            let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
            command
                .args(["install", "--locked", "--quiet", "--version", &version, "--root"])
                .arg(&root)
                .arg(NAME)
                .stdin(Stdio::null());
            let mut cargo = Running::spawn(command, guard)?;
            let status = cargo.wait()?;
            guard.forget(cargo.pid());
            if !status.success() {
                bail!("cargo cannot install {NAME} {version}");
            }
        }
        Ok(Self { program, version })
    }

    /// Exact name of the program.
    pub(crate) fn artifact(&self) -> String {
        format!("{NAME} {} from the registry of cargo", self.version)
    }

    /// The command that starts one node. Members reach each other on the port for gRPC clients.
    /// The first member founds the group.
    pub(crate) fn command(&self, seat: &Seat, options: &LaunchOptions) -> anyhow::Result<CommandLine> {
        let grpc = |member: &str| address_of(member).context("a member has no port");
        let host = seat.listen_ip.or(seat.confinement().map(|(_, ip)| ip)).unwrap_or("0.0.0.0");
        let mut variables = vec![
            ("RNACOS_SDK_HOST", host.to_owned()),
            ("RNACOS_HTTP_PORT", seat.port.to_string()),
            ("RNACOS_GRPC_PORT", seat.port.saturating_add(PORT_OFFSET).to_string()),
            // By default it logs every gRPC request, which no other target does.
            ("RUST_LOG", "warn".to_owned()),
            // Without its console.
            ("RNACOS_HTTP_CONSOLE_PORT", "0".to_owned()),
            ("RNACOS_DATA_DIR", seat.home.join("data").display().to_string()),
            ("RNACOS_RAFT_NODE_ID", (seat.index + 1).to_string()),
            ("RNACOS_RAFT_NODE_ADDR", grpc(&seat.address())?),
            ("RNACOS_RAFT_AUTO_INIT", (seat.index == 0).to_string()),
        ];
        if seat.index > 0 {
            let first = seat.members.first().context("a cluster without members")?;
            variables.push(("RNACOS_RAFT_JOIN_ADDR", grpc(first)?));
        }
        if let Some(user) = seat.access.user() {
            // The password of the harness' user is its name.
            variables.push(("RNACOS_ENABLE_OPEN_API_AUTH", "true".to_owned()));
            // That user may exist only after 10 s. The checks of readiness would use up the usual 100 logins by then.
            variables.push(("RNACOS_API_LOGIN_ONE_MINUTE_LIMIT", i16::MAX.to_string()));
            variables
                .extend(["RNACOS_INIT_ADMIN_USERNAME", "RNACOS_INIT_ADMIN_PASSWORD"].map(|it| (it, user.to_owned())));
        }
        if let Some(time) = options.keep_instances {
            variables.push(("RNACOS_NAMING_HEALTH_TIMEOUT_SECOND", time.as_secs().to_string()));
        }
        // Settings from the command line; those of Nacos mean nothing here.
        let asked = options.properties_of(seat.index).filter(|(key, _)| key.starts_with("RNACOS_"));
        variables.extend(asked.map(|(key, value)| (key.as_str(), value.clone())));
        let mut command = CommandLine::new(self.program.clone(), Vec::new(), seat);
        command.variables = variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        Ok(command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_member_founds_the_group_and_the_others_join_it() {
        let rnacos = Rnacos { program: "rnacos".into(), version: VERSION.to_owned() };
        let members = vec!["127.0.0.1:14000".to_owned(), "127.0.0.1:14010".to_owned()];
        let options = LaunchOptions {
            properties: [("RNACOS_HTTP_WORKERS", "2"), ("a.b", "c")]
                .map(|(key, value)| (key.into(), value.into()))
                .into(),
            ..LaunchOptions::default()
        };
        let variables = |index: usize, port: u16| {
            let ip = "127.0.0.1".to_owned();
            let seat = Seat { index, ip, port, members: members.clone(), ..Seat::default() };
            let command = rnacos.command(&seat, &options).unwrap();
            let text = |(name, value): &(std::ffi::OsString, std::ffi::OsString)| {
                format!("{}={}", name.to_string_lossy(), value.to_string_lossy())
            };
            command.variables.iter().map(text).collect::<Vec<_>>().join(" ")
        };
        let first = variables(0, 14_000);
        assert!(first.contains("RNACOS_RAFT_AUTO_INIT=true") && !first.contains("JOIN_ADDR"), "{first}");
        let second = variables(1, 14_010);
        assert!(second.contains("RNACOS_RAFT_AUTO_INIT=false"), "{second}");
        assert!(second.ends_with("RNACOS_RAFT_JOIN_ADDR=127.0.0.1:15000 RNACOS_HTTP_WORKERS=2"), "{second}");
    }
}
