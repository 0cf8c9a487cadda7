//! Installs client programs from sources and pinned packages into the harness' cache.
//!
//! Every installation has a folder of its own, named by a hash of the sources and of the tool version. The installation
//! is built in a temporary folder and renamed at the end, so a failed attempt never looks complete. The language's own
//! package tool fetches the packages, with the configuration of this machine. Lock files pin the packages.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use sha2::{Digest, Sha256};
use tandem_targets::guard::Guard;
use tandem_targets::java;
use tandem_targets::process::{INHERITED, Running, tail};
use tandem_targets::reference::{cache_dir, check_jars, lock};
use tandem_targets::{LaunchOptions, Progress};

use super::sdk::Sdk;
use super::toolchain;

/// Timeout of a tool that fetches or builds.
const TOOL_LIMIT: Duration = Duration::from_secs(600);

/// An installed client program.
#[derive(Debug, Clone)]
pub(super) struct Installed {
    pub(super) program: PathBuf,
    /// Arguments in front of those of the script.
    pub(super) args: Vec<OsString>,
    /// Environment variables in addition to the inherited ones.
    pub(super) env: Vec<(&'static str, OsString)>,
    /// Version of the runtime, as the runtime reports it.
    pub(super) runtime: String,
}

impl Installed {
    /// The command of the program, without the arguments of the script.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        let inherited = INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        command.args(&self.args).env_clear().envs(inherited).envs(self.env.iter().map(|(name, value)| (name, value)));
        command
    }
}

/// The command of a client's program, for callers with arguments of their own (`compat/clients/README.md`). Installs the
/// client if necessary, and blocks.
///
/// # Errors
/// When a tool is missing, or the installation fails.
pub fn command(sdk: Sdk, options: &LaunchOptions) -> Result<Command> {
    let (runtime, guard) =
        (toolchain::find(sdk).map_err(anyhow::Error::msg)?, Guard::start(options.guard_program.as_deref())?);
    Ok(install(sdk, runtime, &guard, options.progress.as_ref())?.command())
}

/// Installs a client, unless the cache has it already. Blocks until the tool has finished.
pub(super) fn install(sdk: Sdk, runtime: String, guard: &Guard, progress: &dyn Progress) -> Result<Installed> {
    let parent = cache_dir()?.join("clients");
    std::fs::create_dir_all(&parent).with_context(|| format!("cannot create {}", parent.display()))?;
    let dir = parent.join(format!("{sdk}-{}", fingerprint(sdk, &runtime)));
    let _lock = lock(&parent.join(format!("{sdk}.lock")), &format!("the {sdk} client"), progress)?;
    if !dir.is_dir() {
        progress.line(&format!("installing the {sdk} client {} (needed only once)", sdk.package()));
        let fresh = tempfile::Builder::new()
            .prefix(&format!(".{sdk}-"))
            .tempdir_in(&parent)
            .with_context(|| format!("cannot create a directory in {}", parent.display()))?;
        guard.dir(fresh.path());
        for (name, text) in sdk.sources() {
            std::fs::write(fresh.path().join(name), &*text).with_context(|| format!("cannot write {name}"))?;
        }
        build(sdk, fresh.path(), guard)?;
        std::fs::rename(fresh.keep(), &dir).with_context(|| format!("cannot create {}", dir.display()))?;
    }
    Ok(installed(sdk, &dir, runtime))
}

/// Hash of the sources, packages and tool version. Every change results in a new installation.
fn fingerprint(sdk: Sdk, runtime: &str) -> String {
    let mut hasher = Sha256::new();
    for (name, text) in sdk.sources() {
        hasher.update(format!("{name} {}\n{text}", text.len()));
    }
    hasher.update(runtime);
    hasher.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

fn installed(sdk: Sdk, dir: &Path, runtime: String) -> Installed {
    let (program, args, env) = match sdk {
        Sdk::Java | Sdk::Java2 | Sdk::Java3 => {
            let path = format!("{0}/classes:{0}/lib/*", dir.display());
            // The client writes into the user's home directory by default.
            let args = ["-Xmx128m", "-XX:TieredStopAtLevel=1", "-Duser.home=.", "-cp", &path, "Client"];
            (java::tool("java"), args.iter().map(OsString::from).collect(), Vec::new())
        }
        Sdk::Go | Sdk::Go2 => (dir.join("client"), Vec::new(), Vec::new()),
        Sdk::Python | Sdk::Python3 => {
            let program = toolchain::interpreter("python3", &["-c", "import sys; print(sys.executable)"]);
            let env = vec![("PYTHONPATH", dir.join("lib").into()), ("PYTHONDONTWRITEBYTECODE", "1".into())];
            (program, vec![dir.join("client.py").into()], env)
        }
        Sdk::Node => {
            let program = toolchain::interpreter("node", &["-p", "process.execPath"]);
            (program, vec![dir.join("client.js").into()], Vec::new())
        }
    };
    Installed { program, args, env, runtime }
}

fn build(sdk: Sdk, dir: &Path, guard: &Guard) -> Result<()> {
    match sdk {
        Sdk::Java | Sdk::Java2 | Sdk::Java3 => {
            let fetch = ["-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory=lib"];
            run(dir, guard, "mvn", &fetch, &[])?;
            let sources = sdk.sources();
            let pins = sources.iter().find(|(name, _)| *name == "jars.sha256").map_or("", |(_, text)| text);
            check_jars(pins, &dir.join("lib"), "the Java client")?;
            std::fs::create_dir(dir.join("classes")).context("cannot write the cache")?;
            let compile = ["-encoding", "UTF-8", "-d", "classes", "-cp", "lib/*", "Client.java"];
            run(dir, guard, &java::tool("javac").to_string_lossy(), &compile, &[])
        }
        Sdk::Go | Sdk::Go2 => {
            // Forbid downloads of another Go version and the use of a C compiler.
            let env = [("GOTOOLCHAIN", "local"), ("CGO_ENABLED", "0"), ("GOWORK", "off")];
            run(dir, guard, "go", &["build", "-mod=readonly", "-buildvcs=false", "-o", "client", "."], &env)
        }
        Sdk::Python | Sdk::Python3 => {
            let fetch = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps"];
            // Some packages of the newer SDK are published as sources only.
            let form = if sdk == Sdk::Python { "--only-binary=:all:" } else { "--prefer-binary" };
            let pinned = ["--require-hashes", form, "--target", "lib", "-r", "requirements.txt"];
            run(dir, guard, "python3", &[fetch, pinned].concat(), &[])
        }
        Sdk::Node => run(dir, guard, "npm", &["ci", "--ignore-scripts", "--no-audit", "--no-fund"], &[]),
    }
}

/// Runs a tool until it exits. Its output goes to a log file, which is quoted in error messages.
fn run(dir: &Path, guard: &Guard, program: &str, args: &[&str], env: &[(&str, &str)]) -> Result<()> {
    let log = dir.join("install.log");
    let output = File::options().create(true).append(true).open(&log).context("cannot write the cache")?;
    let errors = output.try_clone().context("cannot share a file")?;
    let mut command = Command::new(program);
    command.args(args).envs(env.iter().copied()).current_dir(dir).stdin(Stdio::null()).stdout(output).stderr(errors);
    let mut running = Running::spawn(command, guard)?;
    let deadline = Instant::now() + TOOL_LIMIT;
    let status = loop {
        if let Some(status) = running.ended() {
            break status;
        }
        if Instant::now() > deadline {
            bail!("`{program}` did not finish within {} s", TOOL_LIMIT.as_secs());
        }
        std::thread::sleep(Duration::from_millis(50));
    };
    guard.forget(running.pid());
    if !status.success() {
        bail!("`{program}` ended with {status}: {}", tail(&log, 6).replace('\n', " / "));
    }
    Ok(())
}
