//! Checks which tools a run may need are present, and where real Nacos would come from.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde::Serialize;
use tandem_conformance::clients::sdk::Sdk;
use tandem_conformance::clients::toolchain;
use tandem_targets::nemesis;
use tandem_targets::network;
use tandem_targets::reference::{ARTIFACTS, CacheState, DEFAULT_VERSION, cache_dir};
use tandem_targets::{docker, java, nacos};

/// Environment variable: with `1`, a missing reference is an error and not a skip.
pub(crate) const REQUIRE_VARIABLE: &str = "TANDEM_REQUIRE_REFERENCE";

/// Say which launchers and privileges this machine has.
#[derive(Debug, Args)]
pub struct MachineArgs {
    /// Directory of an unpacked Nacos distribution to check
    #[arg(long, value_name = "DIR")]
    nacos_home: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The tools and references of this machine.
#[derive(Debug, Clone, Serialize)]
pub struct Doctor {
    /// One row per requirement.
    pub rows: Vec<Row>,
    /// Source of real Nacos.
    pub reference: Reference,
}

/// A requirement of some runs.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// Name of the requirement.
    pub name: &'static str,
    /// Whether the requirement is met.
    pub state: State,
    /// One sentence: what was found; or what is missing, why it is needed and how to get it.
    pub detail: String,
}

/// The state of a requirement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The requirement is met.
    Ok,
    /// The requirement is not met. Everything else works.
    Missing,
}

/// The source of real Nacos, and why each earlier source in the order was not used.
#[derive(Debug, Clone, Serialize)]
pub struct Reference {
    /// The first available source.
    pub source: ReferenceSource,
    /// The reason for each earlier source.
    pub passed_over: Vec<String>,
}

/// The sources of real Nacos, in the order in which they are tried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum ReferenceSource {
    /// An unpacked official distribution.
    NacosHome {
        /// Its directory.
        dir: PathBuf,
        /// Version it holds.
        version: String,
    },
    /// The official image, by an engine that answers.
    Docker {
        /// The default version's image.
        image: String,
    },
    /// A JDK, and Maven or jars that it fetched before.
    Maven {
        /// Available versions.
        versions: Vec<&'static str>,
    },
    /// Only recorded answers, which are enough for conformance.
    Recordings {
        /// Their folder.
        dir: PathBuf,
    },
    /// There is no source.
    None,
}

impl ReferenceSource {
    /// Whether a live real server can be started.
    pub fn is_real(&self) -> bool {
        !matches!(self, Self::Recordings { .. } | Self::None)
    }
}

/// Checks this machine. Runs the tools only with `--version`.
pub async fn doctor(nacos_home: Option<&Path>) -> Doctor {
    let jdk = check_jdk();
    let maven = check_tool("Maven", "mvn", "-version", "is needed to download Nacos; install Maven 3 (`mvn`)");
    let (engine, has_official_image) = check_docker().await;
    let home = check_nacos_home(nacos_home);
    let cache = check_cache();
    let recordings = check_recordings();
    let reference = decide(&Found {
        nacos_home: nacos_home.map(|dir| (dir, nacos::distribution_version(dir).map_err(|error| format!("{error:#}")))),
        docker: is_ok(&engine),
        official_image: has_official_image,
        java: java::Java::find().is_ok(),
        maven: is_ok(&maven),
        cached: is_ok(&cache),
        recordings: recordings_dir(),
    });
    let cargo = check_tool(
        "Rust",
        "cargo",
        "--version",
        "is needed to build tandem-server from a checkout; install it from rustup.rs",
    );
    let (namespaces, clocks) = (check_namespaces(), check_clocks());
    let mut rows = vec![cargo, jdk, maven, engine, cache, home, namespaces, clocks, recordings];
    rows.extend(Sdk::ALL.map(check_client));
    Doctor { rows, reference }
}

impl Doctor {
    /// Where the real server would come from.
    pub fn reference(&self) -> &ReferenceSource {
        &self.reference.source
    }

    /// Fails when a real reference is demanded by the environment and there is none.
    pub fn require(&self) -> anyhow::Result<()> {
        if is_reference_required() && !self.reference.source.is_real() {
            bail!(
                "{REQUIRE_VARIABLE}=1 requires a Nacos server, but none can be started: {}",
                self.reference.passed_over.join("; ")
            );
        }
        Ok(())
    }

    /// As text for a person.
    pub(crate) fn to_text(&self) -> String {
        let mut text = String::new();
        for row in &self.rows {
            let mark = if row.state == State::Ok { "ok     " } else { "missing" };
            let _ = writeln!(text, "{mark}  {:<20} {}", row.name, row.detail);
        }
        let _ = writeln!(text, "\nNacos reference: {}", self.reference.source.describe());
        for reason in &self.reference.passed_over {
            let _ = writeln!(text, "  not used: {reason}");
        }
        text
    }
}

impl ReferenceSource {
    fn describe(&self) -> String {
        match self {
            Self::NacosHome { dir, version } => format!("Nacos {version} from {}", dir.display()),
            Self::Docker { image } => format!("the official image {image}"),
            Self::Maven { versions } => format!("a JDK and Maven artifacts, versions {}", versions.join(", ")),
            Self::Recordings { dir } => format!("none; only recorded responses in {}", dir.display()),
            Self::None => "none".to_owned(),
        }
    }
}

/// Whether the environment demands a real reference.
pub(crate) fn is_reference_required() -> bool {
    std::env::var(REQUIRE_VARIABLE).is_ok_and(|value| value == "1")
}

/// The subcommand.
pub async fn run(args: MachineArgs) -> anyhow::Result<ExitCode> {
    let doctor = doctor(args.nacos_home.as_deref()).await;
    if args.json {
        println!("{}", serde_json::to_string_pretty(&doctor)?);
    } else {
        print!("{}", doctor.to_text());
    }
    doctor.require()?;
    Ok(ExitCode::SUCCESS)
}

// === the order ===

/// The facts that decide it.
#[derive(Default)]
struct Found<'a> {
    nacos_home: Option<(&'a Path, Result<String, String>)>,
    docker: bool,
    official_image: bool,
    java: bool,
    maven: bool,
    cached: bool,
    recordings: Option<PathBuf>,
}

fn decide(found: &Found<'_>) -> Reference {
    let mut passed_over = Vec::new();
    let source = 'source: {
        match &found.nacos_home {
            Some((dir, Ok(version))) => {
                break 'source ReferenceSource::NacosHome { dir: dir.to_path_buf(), version: version.clone() };
            }
            Some((_, Err(error))) => passed_over.push(error.clone()),
            None => passed_over.push("no --nacos-home was given".to_owned()),
        }
        match (found.docker, found.official_image) {
            (true, true) => break 'source ReferenceSource::Docker { image: official_image() },
            (true, false) => {
                passed_over.push(format!("{} is not available locally and cannot be pulled", official_image()))
            }
            (false, _) => passed_over.push("no Docker engine responds".to_owned()),
        }
        match (found.java, found.maven || found.cached) {
            (true, true) => {
                let versions = ARTIFACTS.iter().map(|artifact| artifact.version).collect();
                break 'source ReferenceSource::Maven { versions };
            }
            (false, _) => passed_over.push("there is no Java runtime".to_owned()),
            (true, false) => {
                passed_over.push("Java is installed, but there is no Maven to download the jars".to_owned())
            }
        }
        match &found.recordings {
            Some(dir) => ReferenceSource::Recordings { dir: dir.clone() },
            None => {
                passed_over.push("there are no recordings".to_owned());
                ReferenceSource::None
            }
        }
    };
    Reference { source, passed_over }
}

// === the checks ===

fn ok(name: &'static str, detail: impl Into<String>) -> Row {
    Row { name, state: State::Ok, detail: detail.into() }
}

fn missing(name: &'static str, detail: impl Into<String>) -> Row {
    Row { name, state: State::Missing, detail: detail.into() }
}

fn is_ok(row: &Row) -> bool {
    row.state == State::Ok
}

fn check_tool(name: &'static str, program: &str, flag: &str, purpose: &str) -> Row {
    match java::ask(Path::new(program), &[flag]) {
        Ok(said) => ok(name, plain(said.lines().next().unwrap_or_default())),
        Err(_) => missing(name, format!("`{program}` does not run; it {purpose}")),
    }
}

/// Removes the colour sequences that some tools write even into a pipe.
fn plain(line: &str) -> String {
    let mut text = String::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('\u{1b}') {
        text.push_str(before);
        rest = after.split_once('m').map_or("", |(_, rest)| rest);
    }
    text.push_str(rest);
    text
}

fn check_jdk() -> Row {
    let runtime = match java::Java::find() {
        Ok(runtime) => runtime,
        Err(error) => return missing("JDK", format!("{error:#}")),
    };
    match java::ask(&java::tool("javac"), &["-version"]) {
        Ok(said) => ok("JDK", format!("java {}, {}", runtime.version, said.trim())),
        Err(_) => ok("JDK", format!("java {} without javac, which nacos@1.3.0 and 3.1.0 need", runtime.version)),
    }
}

/// Name of the official image of the default version.
fn official_image() -> String {
    format!("nacos/nacos-server:{}", docker::official_tag(DEFAULT_VERSION))
}

/// The engine, and whether the official image is here or can be pulled.
async fn check_docker() -> (Row, bool) {
    const NAME: &str = "Docker engine";
    let image = official_image();
    let found = async {
        let engine = docker::Engine::connect().await?;
        anyhow::Ok((engine.version().await?, engine.can_have(&image).await))
    };
    match found.await {
        Ok((version, true)) => (ok(NAME, format!("version {version}, and {image} is available")), true),
        Ok((version, false)) => {
            let stand_in = "compat/docker/stand-in/build builds a substitute image";
            (
                ok(
                    NAME,
                    format!("version {version}, but {image} is not available locally and cannot be pulled; {stand_in}"),
                ),
                false,
            )
        }
        Err(_) => {
            let help = "`docker:` targets and the official image need an engine, so start it or set DOCKER_HOST";
            (missing(NAME, format!("no engine responds; {help}")), false)
        }
    }
}

fn check_cache() -> Row {
    const NAME: &str = "reference cache";
    let Ok(dir) = cache_dir() else {
        return missing(NAME, "there is no directory for downloaded jars; set TANDEM_CACHE to a directory");
    };
    let mut good = Vec::new();
    for artifact in &ARTIFACTS {
        match artifact.cache_state() {
            Ok(CacheState::Good) => good.push(artifact.version),
            Ok(CacheState::Absent) => {}
            Ok(CacheState::Wrong(why)) => return missing(NAME, format!("not usable for {}: {why}", artifact.version)),
            Err(error) => return missing(NAME, format!("{error:#}")),
        }
    }
    if good.is_empty() {
        return missing(
            NAME,
            format!("{} does not contain Nacos yet; the first run downloads it with Maven", dir.display()),
        );
    }
    ok(NAME, format!("{} contains Nacos {}, and all jars match their pinned hashes", dir.display(), good.join(", ")))
}

/// The requirements of the program on an official client.
fn check_client(sdk: Sdk) -> Row {
    let name = match sdk {
        Sdk::Java => "Java client",
        Sdk::Go => "Go client",
        Sdk::Python => "Python client",
        Sdk::Node => "Node client",
        Sdk::Java2 => "Java client 2.x",
        Sdk::Java3 => "Java client 3.x",
        Sdk::Go2 => "Go client, gRPC",
        Sdk::Python3 => "Python client, gRPC",
    };
    match toolchain::find(sdk) {
        Ok(runtime) => ok(name, format!("{} would run with {}", sdk.package(), plain(&runtime))),
        Err(why) => missing(name, format!("{why}; `conform clients` needs it")),
    }
}

fn check_nacos_home(dir: Option<&Path>) -> Row {
    const NAME: &str = "official distribution";
    match dir.map(|dir| (dir, nacos::distribution_version(dir))) {
        Some((dir, Ok(version))) => ok(NAME, format!("Nacos {version} in {}", dir.display())),
        Some((_, Err(error))) => missing(NAME, format!("{error:#}")),
        None => missing(
            NAME,
            "not specified; to start Nacos from an unpacked distribution, pass its directory with --nacos-home",
        ),
    }
}

fn check_namespaces() -> Row {
    const NAME: &str = "namespaces";
    match network::check() {
        Ok(()) => ok(NAME, "this user can create namespaces, so the harness can inject network and disk faults"),
        Err(why) => missing(NAME, why),
    }
}

fn check_clocks() -> Row {
    const NAME: &str = "settable clocks";
    match nemesis::find_library() {
        Ok(library) => ok(NAME, library.display().to_string()),
        Err(why) => missing(NAME, why),
    }
}

fn check_recordings() -> Row {
    const NAME: &str = "recordings";
    match recordings_dir() {
        Some(dir) => ok(NAME, dir.display().to_string()),
        None => missing(NAME, "they cannot be unpacked; set TANDEM_CACHE to a writable directory"),
    }
}

/// The recordings of the checkout in which this runs, or else the program's own copy.
fn recordings_dir() -> Option<PathBuf> {
    Some(crate::compat::folder(None).ok()?.join("recordings"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_is_distribution_docker_maven_recordings() {
        let dir = Path::new("/nacos");
        let recordings = Some(PathBuf::from("/r"));
        let all = || Found {
            nacos_home: Some((dir, Ok("1.4.1".into()))),
            docker: true,
            official_image: true,
            java: true,
            maven: true,
            cached: true,
            recordings: recordings.clone(),
        };
        assert!(matches!(decide(&all()).source, ReferenceSource::NacosHome { .. }));
        let broken = Found { nacos_home: Some((dir, Err("no distribution".into()))), ..all() };
        let chosen = decide(&broken);
        assert_eq!(chosen.source, ReferenceSource::Docker { image: "nacos/nacos-server:v2.3.2".into() });
        assert_eq!(chosen.passed_over, ["no distribution"]);
        assert!(matches!(
            decide(&Found { nacos_home: None, docker: false, ..all() }).source,
            ReferenceSource::Maven { .. }
        ));
        let only_recordings = decide(&Found { recordings, ..Found::default() }).source;
        assert!(matches!(only_recordings, ReferenceSource::Recordings { .. }) && !only_recordings.is_real());
    }

    #[test]
    fn each_place_passed_over_has_its_reason() {
        let chosen = decide(&Found::default());
        assert_eq!((chosen.source, chosen.passed_over.len()), (ReferenceSource::None, 4));
        let cached = decide(&Found { java: true, cached: true, ..Found::default() });
        assert!(matches!(cached.source, ReferenceSource::Maven { .. }), "jars fetched before need no Maven");
        let bare = decide(&Found { java: true, ..Found::default() });
        assert!(bare.passed_over.iter().any(|reason| reason.contains("no Maven")));
    }

    #[test]
    fn colours_are_removed() {
        assert_eq!(plain("\u{1b}[1mApache Maven 3.8.7\u{1b}[m"), "Apache Maven 3.8.7");
    }
}
