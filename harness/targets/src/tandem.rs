//! This project's own server as processes of this machine.
//!
//! Launch contract: `tandem-server --home DIR --port P --ip IP --mode standalone|cluster`, configuration from
//! `DIR/conf/`, log on standard output.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail};
use parking_lot::Mutex;

use super::former::Source;
use super::java::ask;
use super::options::LaunchOptions;
use super::process::{CommandLine, Running};
use super::progress::Progress;
use super::seat::Seat;
use super::spec::Commit;
use crate::guard::Guard;

/// Name of the server's executable.
pub(super) const PROGRAM: &str = "tandem-server";

/// Environment variable with the path of the executable.
const PROGRAM_VARIABLE: &str = "TANDEM_SERVER_BIN";

/// A Tandem server that can be started any number of times.
#[derive(Debug, Clone)]
pub(crate) struct Tandem {
    pub(super) program: PathBuf,
    pub(crate) version: String,
    origin: Origin,
}

/// Where a program comes from.
#[derive(Debug, Clone)]
enum Origin {
    /// The file was there.
    Given,
    /// This process built it from the checkout, with this profile.
    Built(&'static str),
    /// It was built from a former commit.
    Former(Commit),
}

/// The result of cargo, which is called only once per process. So every round of a run measures the same binary, even
/// if sources change meanwhile.
static BUILT: Mutex<Option<PathBuf>> = Mutex::new(None);

/// The cargo profile in which this process was compiled. With it, most or all of the server is already compiled.
fn profile() -> &'static str {
    let is_test_program = std::env::current_exe().is_ok_and(|own| own.parent().is_some_and(|it| it.ends_with("deps")));
    // Cargo sets this variable for integration tests, and the programs that they start inherit it.
    if is_test_program || std::env::var_os("CARGO_BIN_EXE_tandem").is_some() {
        "test"
    } else if cfg!(debug_assertions) {
        "dev"
    } else {
        "release"
    }
}

/// The executable of this project's server, as [`Tandem::find`] finds it.
pub fn server_program(options: &LaunchOptions) -> anyhow::Result<PathBuf> {
    let guard = Guard::start(options.guard_program.as_deref())?;
    Ok(Tandem::find(&guard, options.progress.as_ref())?.program)
}

impl Tandem {
    /// Finds the executable: `$TANDEM_SERVER_BIN`; or the result of a build, if cargo runs the harness; or the file
    /// next to the harness. Blocks while cargo builds.
    pub(crate) fn find(guard: &Guard, progress: &dyn Progress) -> anyhow::Result<Self> {
        let (program, origin) = if let Some(named) = std::env::var_os(PROGRAM_VARIABLE) {
            (PathBuf::from(named), Origin::Given)
        } else if let Some(workspace) = checkout() {
            (build_once(&workspace, guard, progress)?, Origin::Built(profile()))
        } else {
            (beside_own()?, Origin::Given)
        };
        Self::of(program, origin)
    }

    /// Finds the executable of a former commit in the cache. Blocks while cargo builds it.
    pub(crate) fn former(commit: &Commit, guard: &Guard, progress: &dyn Progress) -> anyhow::Result<Self> {
        Self::of(Source::find(commit)?.program(guard, progress)?, Origin::Former(commit.clone()))
    }

    fn of(program: PathBuf, origin: Origin) -> anyhow::Result<Self> {
        if !program.is_file() {
            bail!("cannot start {PROGRAM}, because {} is not a file", program.display());
        }
        let version = ask(&program, &["--version"])
            .ok()
            .and_then(|said| said.split_whitespace().nth(1).map(str::to_owned))
            .unwrap_or_else(|| "unknown".to_owned());
        Ok(Self { program, version, origin })
    }

    /// Description of the launch with the build profile, which affects all figures.
    pub(crate) fn launch(&self) -> String {
        match &self.origin {
            Origin::Given => "process".to_owned(),
            Origin::Built(profile) => format!("process ({profile} profile)"),
            Origin::Former(commit) => format!("process (commit {commit}, not optimised)"),
        }
    }

    /// Whether this is the server of a former commit.
    pub(crate) fn is_former(&self) -> bool {
        matches!(self.origin, Origin::Former(_))
    }

    /// Exact name of the program.
    pub(crate) fn artifact(&self) -> String {
        self.program.display().to_string()
    }

    /// The command that starts one node.
    pub(crate) fn command(&self, seat: &Seat) -> CommandLine {
        let mode = if seat.standalone { "standalone" } else { "cluster" };
        let port = seat.port.to_string();
        let home = seat.home.as_os_str();
        let args = ["--home".as_ref(), home, "--port".as_ref(), port.as_ref(), "--ip".as_ref(), seat.ip.as_ref()]
            .into_iter()
            .chain(["--mode".as_ref(), mode.as_ref()])
            .chain(seat.listen_ip.iter().flat_map(|ip| ["--address".as_ref(), (*ip).as_ref()]))
            .map(std::ffi::OsStr::to_owned)
            .collect();
        CommandLine::new(self.program.clone(), args, seat)
    }
}

/// The workspace, if cargo runs this process.
pub(super) fn checkout() -> Option<PathBuf> {
    std::env::var_os("CARGO")?;
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR")?);
    let workspace = package.ancestors().skip(1).take(2).find(|folder| folder.join("server/Cargo.toml").is_file())?;
    Some(workspace.to_owned())
}

fn beside_own() -> anyhow::Result<PathBuf> {
    let own = std::env::current_exe().context("cannot find the running executable")?;
    own.ancestors().skip(1).take(2).map(|dir| dir.join(PROGRAM)).find(|candidate| candidate.is_file()).with_context(
        || {
            format!(
                "there is no {PROGRAM} in the same directory as {}; set {PROGRAM_VARIABLE} to its path",
                own.display()
            )
        },
    )
}

fn build_once(workspace: &Path, guard: &Guard, progress: &dyn Progress) -> anyhow::Result<PathBuf> {
    let mut built = BUILT.lock();
    if let Some(program) = built.as_ref() {
        return Ok(program.clone());
    }
    let program = build(workspace, guard, progress)?;
    *built = Some(program.clone());
    Ok(program)
}

/// Builds the server of the checkout.
fn build(workspace: &Path, guard: &Guard, progress: &dyn Progress) -> anyhow::Result<PathBuf> {
    let profile = profile();
    // These select what is compiled already: any other selection gives the libraries other features.
    let selection: &[&str] = match profile {
        "test" => &["test", "--no-run", "--workspace", "--test", "integration"],
        _ => &["build", "--bin", PROGRAM, "--profile", profile],
    };
    progress.status(&format!("building {PROGRAM} ({profile})"));
    let select = |cargo: &mut Command| {
        cargo.args(selection);
    };
    build_with(workspace, select, guard, progress)
}

/// Runs cargo with the arguments that `select` adds. Its messages contain the path of the executable.
pub(super) fn build_with(
    workspace: &Path,
    select: impl FnOnce(&mut Command),
    guard: &Guard,
    progress: &dyn Progress,
) -> anyhow::Result<PathBuf> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    select(&mut command);
    command
        .arg("--message-format=json-render-diagnostics")
        .current_dir(workspace)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    // Cargo describes the harness' package in these variables. The TLS library would be compiled again because of them.
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|prefix| name.starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    let mut cargo = Running::spawn(command, guard)?;
    let (messages, diagnostics) = match (cargo.child_mut().stdout.take(), cargo.child_mut().stderr.take()) {
        (Some(stdout), Some(stderr)) => (stdout, stderr),
        _ => bail!("cargo has no output"),
    };
    let executable = std::thread::spawn(move || {
        BufReader::new(messages).lines().map_while(Result::ok).filter_map(|line| executable_in(&line)).last()
    });
    let mut last_lines: Vec<String> = Vec::new();
    for line in BufReader::new(diagnostics).lines().map_while(Result::ok) {
        progress.status(line.trim());
        if last_lines.len() == 20 {
            last_lines.remove(0);
        }
        last_lines.push(line);
    }
    let executable = executable.join().ok().flatten();
    let status = cargo.wait()?;
    guard.forget(cargo.pid());
    match executable {
        Some(program) if status.success() => Ok(program),
        _ => bail!("cargo could not build {PROGRAM}: {status}\n{}", last_lines.join("\n")),
    }
}

/// Path of the server's executable, if this message of cargo contains it.
fn executable_in(message: &str) -> Option<PathBuf> {
    let message: serde_json::Value = serde_json::from_str(message).ok()?;
    let is_server = message["reason"] == "compiler-artifact" && message["target"]["name"] == PROGRAM;
    if is_server { message["executable"].as_str().map(PathBuf::from) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_says_where_the_executable_is() {
        let line = |name: &str| {
            format!(
                r#"{{"reason":"compiler-artifact","target":{{"name":"{name}","kind":["bin"]}},"executable":"/t/{name}"}}"#
            )
        };
        assert_eq!(executable_in(&line(PROGRAM)), Some(PathBuf::from("/t/tandem-server")));
        assert_eq!(executable_in(&line("tandem")), None);
        assert_eq!(executable_in("not json"), None);
    }

    #[test]
    fn the_command_keeps_the_launch_contract() {
        let tandem = Tandem { program: "/bin/t".into(), version: "1".into(), origin: Origin::Given };
        let seat = Seat { ip: "127.0.0.1".to_owned(), port: 14_000, home: "/n".into(), ..Seat::default() };
        let args = tandem.command(&seat).args;
        let args: Vec<&str> = args.iter().map(|arg| arg.to_str().unwrap()).collect();
        assert_eq!(args, ["--home", "/n", "--port", "14000", "--ip", "127.0.0.1", "--mode", "cluster"]);
    }
}
