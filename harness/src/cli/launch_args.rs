//! Flags of every subcommand that launches targets.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, ValueEnum};
use tandem_targets::access::{AUTHENTICATION_PROPERTY, AccessOptions};
use tandem_targets::options::READY_TIMEOUT;
use tandem_targets::spec::Kind;
use tandem_targets::{LaunchOptions, Mode, ReferenceChoice, TargetSpec};

use super::time::duration;

/// The help of `--setup`.
pub(super) const SETUP_HELP: &str = "Give each cluster a database. The options are \
    jvm-zone=Asia/Shanghai,database-zone=+00:00,server-timezone=none,database=mariadb|mysql,schema=VERSION. These \
    defaults match the official image, and mixed clusters use them even without this flag";

/// The heading of these flags in the help.
pub(super) const HEADING: &str = "Servers that the harness starts";

/// The beginning of the names of r-nacos' settings. It reads no other property.
const RNACOS_PREFIX: &str = "RNACOS_";

/// Flags of every subcommand that launches targets. The hidden ones serve the project's checks.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = HEADING)]
pub struct LaunchArgs {
    /// Line to add to every node's application.properties. May be repeated
    #[arg(long = "property", value_name = "KEY=VALUE", value_parser = parse_property, hide_short_help = true)]
    properties: Vec<(String, String)>,
    /// Java heap of each Nacos node in MiB [default: as in Nacos, 2048 in a cluster and 512 standalone; always 512 on
    /// a machine with less than 8 GiB of memory]
    #[arg(long, value_name = "MIB", hide_short_help = true)]
    heap: Option<u32>,
    /// Directory of an unpacked Nacos distribution, from which `nacos` nodes are started
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    nacos_home: Option<PathBuf>,
    /// Time limit for a cluster to become ready [default: 3m]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    ready_timeout: Option<Duration>,
    /// Source of the Nacos server
    #[arg(long, value_enum, default_value_t = Reference::Auto, conflicts_with = "nacos_home", hide_short_help = true)]
    reference: Reference,
    /// Mode of a target that has a single node
    #[arg(long, value_enum, default_value_t = SingleMode::Standalone, hide = true)]
    mode: SingleMode,
    /// Range of HTTP ports for the nodes
    #[arg(long, value_name = "LOW-HIGH", value_parser = parse_ports, env = "TANDEM_PORTS", hide = true)]
    ports: Option<RangeInclusive<u16>>,
    /// Directory in which the nodes' home directories are created [default: TMPDIR]
    #[arg(long, value_name = "DIR", hide = true)]
    work_dir: Option<PathBuf>,
}

/// Where real Nacos comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Reference {
    /// The official image if a Docker engine can run it, otherwise the Maven artifacts
    Auto,
    /// The official image
    Docker,
    /// The Maven artifacts
    Maven,
}

/// Mode of a target of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SingleMode {
    /// A standalone node
    Standalone,
    /// A cluster with one member
    Cluster,
}

impl LaunchArgs {
    /// Checks that each flag applies to a server that the command starts, and prints which targets a property leaves out.
    /// `adds_nacos` says that the command may start real Nacos besides its targets.
    ///
    /// # Errors
    /// For a flag that would have no effect.
    pub(super) fn check(&self, targets: &[TargetSpec], adds_nacos: bool) -> anyhow::Result<()> {
        let has_kind = |is_meant: fn(&Kind) -> bool| targets.iter().flat_map(TargetSpec::node_kinds).any(is_meant);
        let starts_nacos = adds_nacos || targets.iter().any(TargetSpec::has_nacos);
        let starts_jvm = starts_nacos || has_kind(|kind| matches!(kind, Kind::Docker(_)));
        let starts_any = adds_nacos || has_kind(|kind| !matches!(kind, Kind::Url(_)));
        for (flag, is_given, applies, servers) in [
            ("--heap", self.heap.is_some(), starts_jvm, "Nacos nodes"),
            ("--nacos-home", self.nacos_home.is_some(), starts_nacos, "Nacos nodes"),
            ("--reference", self.reference != Reference::Auto, starts_nacos, "Nacos nodes"),
            ("--mode", self.mode != SingleMode::Standalone, starts_any, "servers"),
        ] {
            ensure!(!is_given || applies, "{flag} is for {servers} that the harness starts, and this run starts none");
        }
        for (key, _) in &self.properties {
            let is_of_rnacos = key.starts_with(RNACOS_PREFIX);
            let reads_it = |target: &&TargetSpec| target.urls().is_none() && target.has_rnacos() == is_of_rnacos;
            let others: Vec<String> = targets.iter().filter(|it| !reads_it(it)).map(TargetSpec::shown).collect();
            ensure!(
                others.len() < targets.len() || adds_nacos && !is_of_rnacos,
                "--property {key} applies to no target. The harness cannot change the settings of a running cluster. \
                 Settings that begin with {RNACOS_PREFIX} apply only to r-nacos, and r-nacos accepts no other settings"
            );
            if !others.is_empty() {
                eprintln!("--property {key} does not apply to {}", others.join(", "));
            }
        }
        Ok(())
    }

    /// Like [`Self::options`], for clients that log in where `--auth` or a property turns authentication on.
    pub(super) fn options_with(&self, auth: bool, access: AccessOptions) -> LaunchOptions {
        let mut options = LaunchOptions { access, ..self.options() };
        if auth || options.properties.get(AUTHENTICATION_PROPERTY).is_some_and(|it| it.trim() == "true") {
            options.authenticate();
        }
        options
    }

    /// The options these flags stand for, with progress on standard error.
    pub fn options(&self) -> LaunchOptions {
        LaunchOptions {
            work_dir: self.work_dir.clone(),
            single_mode: match self.mode {
                SingleMode::Standalone => Mode::Standalone,
                SingleMode::Cluster => Mode::Cluster,
            },
            heap_mb: self.heap,
            nacos_home: self.nacos_home.clone(),
            reference: match self.reference {
                Reference::Auto => ReferenceChoice::Auto,
                Reference::Docker => ReferenceChoice::Docker,
                Reference::Maven => ReferenceChoice::Maven,
            },
            properties: self.properties.iter().cloned().collect::<BTreeMap<_, _>>(),
            progress: crate::run::progress::on_stderr(),
            ready_timeout: self.ready_timeout.unwrap_or(READY_TIMEOUT),
            ports: self.ports.clone(),
            ..LaunchOptions::default()
        }
    }
}

/// Checks that `--auth` and `--setup` apply to the targets, and prints which targets `--auth` leaves out.
///
/// # Errors
/// When `--auth` applies to no target, or `--setup` not to all.
pub(super) fn check_auth_and_setup(targets: &[TargetSpec], auth: bool, has_setup: bool) -> anyhow::Result<()> {
    let running: Vec<String> = targets.iter().filter(|it| it.urls().is_some()).map(TargetSpec::shown).collect();
    if auth && !running.is_empty() {
        ensure!(
            running.len() < targets.len(),
            "--auth is for servers that the harness starts; use --user to log in to a running cluster"
        );
        eprintln!("--auth does not apply to {}", running.join(", "));
    }
    for target in targets.iter().filter(|_| has_setup) {
        ensure!(
            target.urls().is_none(),
            "--setup cannot give {} a database, because it is already running",
            target.shown()
        );
        ensure!(!target.has_rnacos(), "--setup cannot give {} a database, because r-nacos uses none", target.shown());
    }
    Ok(())
}

fn parse_property(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() && !text.contains('\n') => Ok((key.trim().into(), value.into())),
        _ => Err(format!("{text:?} is not of the form KEY=VALUE")),
    }
}

fn parse_ports(text: &str) -> Result<RangeInclusive<u16>, String> {
    let wrong = || format!("{text:?} is not of the form LOW-HIGH with two port numbers");
    let (low, high) = text.split_once('-').ok_or_else(wrong)?;
    let range = low.parse().map_err(|_| wrong())?..=high.parse().map_err(|_| wrong())?;
    if range.is_empty() { Err(wrong()) } else { Ok(range) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_and_properties() {
        assert_eq!(parse_ports("14000-15999"), Ok(14_000..=15_999));
        for text in ["14000", "2-1", "a-b", "1-99999"] {
            assert!(parse_ports(text).is_err(), "{text}");
        }
        assert_eq!(parse_property("a=b=c"), Ok(("a".into(), "b=c".into())));
        assert!(parse_property("a").is_err() && parse_property("=b").is_err());
    }
}
