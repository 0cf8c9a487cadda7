//! `tandem rehearse`: the replacement of all nodes, at a copy of an operator's settings and data.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::Args;
use tokio_util::sync::CancellationToken;

use super::launch_args::SETUP_HELP;
use super::measure::{NOT_HELD, run_id};
use super::{COULD_NOT_RUN, LaunchArgs};
use crate::check::Verdict;
use crate::client::Protocol;
use crate::cluster::nemesis::Clocks;
use crate::cluster::setup::Setup;
use crate::cluster::{
    LaunchOptions, Network, TargetSpec, check_versions, interrupted, launch, nacos2, network, server_program,
};
use crate::compare::record::Record;
use crate::compare::rehearsal;
use crate::compare::scenarios::Done;
use crate::compat;
use crate::history::Event;
use crate::scenario::{Context, JudgedRun, Scenario, Setting, Settings, Stated};

const NAME: &str = "rehearse";
const SCENARIO: &str = "cases/faults/there-and-back.toml";
const SEED: u64 = 1;

const ISOLATION: &str = "The nodes run in a network of their own, without a way out. Three members and a new database take the \
    place of yours; LDAP is off, and no health check reaches another host.";

/// Find out whether Tandem can replace the nodes of your cluster of Nacos 2.x or 3.x.
///
/// Starts three nodes of real Nacos on this machine, from a copy of your settings and database. Tandem replaces them one by one
/// under load, and they return. `tandem-server check` and `tandem verify` run at every step. It takes about ten minutes, and
/// contacts no address from your files. Exits with 0 when the replacement works, with 1 when not, and with 2 without a verdict.
#[derive(Debug, Args)]
pub(super) struct RehearseArgs {
    /// The version of your nodes: 2.2.3, 2.3.2, 3.1.0, or that of --nacos-home
    #[arg(long, value_name = "VERSION")]
    nacos: String,
    /// The folder with application.properties of one node. Variables, as of the official image, come from the environment
    #[arg(long, value_name = "DIR")]
    conf: PathBuf,
    /// A dump of the database by mysqldump or Navicat, also with gzip [default: the empty official tables]
    #[arg(long, value_name = "FILE")]
    dump: Option<PathBuf>,
    #[arg(long, value_name = "CHOICES", help = SETUP_HELP)]
    setup: Option<Setup>,
    /// Give a verdict on a cluster with LDAP or TLS, although the copy has neither
    #[arg(long)]
    without_ldap_and_tls: bool,
    /// Change a key of the scenario there-and-back, such as load.instances=200; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<Setting>,
    /// Folder for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    launch: LaunchArgs,
}

impl RehearseArgs {
    /// Reads the operator's settings, and why a Tandem node would refuse them.
    fn settings(&self) -> Result<(Settings, Option<String>)> {
        let options = self.launch.options();
        let server = server_program(&options)?;
        let read = Stated::read(&server, &self.conf)
            .and_then(|(stated, refusal)| Ok((Settings::of(stated, &self.nacos)?, refusal)));
        read.with_context(|| format!("--conf {}", self.conf.display()))
    }

    /// How the copy is started.
    fn options(&self, settings: &mut Settings) -> Result<LaunchOptions> {
        let mut options = self.launch.options();
        settings.properties.append(&mut options.properties);
        (options.properties, options.with_mariadb) = (settings.properties.clone(), true);
        options.access.protocol = Protocol::Grpc;
        options.access.add_http_clients();
        options.copy_cluster(&settings.url_parameters, settings.needs_login());
        self.setup.iter().try_for_each(|it| options.set_up(it))?;
        if let Some(dump) = &self.dump {
            options.load_dump(dump, &settings.database).with_context(|| format!("--dump {}", dump.display()))?;
        }
        Ok(options)
    }
}

pub(super) async fn run(args: RehearseArgs) -> Result<ExitCode> {
    let target: TargetSpec = format!("3xnacos@{}", args.nacos).parse()?;
    ensure!(
        nacos2::is_cluster(&target),
        "this command is for Nacos 2.x and 3.x; for 1.4, see docs/operate-a-cluster.md"
    );
    let (mut settings, refusal) = tokio::task::block_in_place(|| args.settings())?;
    if let Some(refusal) = refusal {
        say!("{refusal}\n\nFAIL: no Tandem node starts with these settings.");
        return Ok(ExitCode::from(NOT_HELD));
    }
    ensure!(
        settings.decisive.is_empty() || args.without_ldap_and_tls,
        "there is no verdict: the copy has no LDAP and no TLS, which {} turns on. --without-ldap-and-tls rehearses all else",
        settings.decisive.join(", ")
    );
    let options = args.options(&mut settings)?;
    let Settings { left_out, first_changes, .. } = settings;
    let scenario = Scenario::read(&compat::folder(None)?.join(SCENARIO), &args.settings)?;
    check_versions(&target, &options).await?;
    network::check()
        .map_err(|why| anyhow!("the nodes need a network of their own, so that they reach none of yours: {why}"))?;
    say!("{ISOLATION}");
    if !left_out.is_empty() {
        say!("These settings are left out, and not judged: {}", left_out.join(", "));
    }
    let id = run_id(NAME);
    let out = args.out.unwrap_or_else(|| PathBuf::from("tandem-results").join(&id));
    // The logs may quote the operator's data.
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&out);
    created.with_context(|| format!("cannot create {}", out.display()))?;
    network::inside(move |side| {
        let network = Network::Own { side, seed: SEED, clocks: Clocks::Real };
        rehearse(
            target,
            LaunchOptions { network, keep_logs: Some(out.join("logs")), ..options },
            scenario,
            first_changes,
            (id, out),
        )
    })
    .await
}

async fn rehearse(
    target: TargetSpec,
    options: LaunchOptions,
    scenario: Scenario,
    first_changes: Vec<String>,
    (id, out): (String, PathBuf),
) -> Result<ExitCode> {
    let (stop, progress, mut record) =
        (CancellationToken::new(), options.progress.as_ref(), Record::begin(&id, NAME, SEED));
    let cancel = stop.clone();
    tokio::spawn(async move {
        interrupted().await;
        cancel.cancel();
    });
    let mut cluster =
        stop.run_until_cancelled(launch(&target, &options)).await.context("the run was interrupted")??;
    record.target(&cluster);
    let context =
        Context { tag: format!("t{}-0", record.stamp()), seed: SEED, options: &options, stop: &stop, progress };
    let (played, findings) = (rehearsal::play(&mut cluster, &scenario, context).await, cluster.findings_of_checks());
    if !played.as_ref().is_ok_and(JudgedRun::held) {
        cluster.keep_logs(&out.join("logs")).await?;
    }
    cluster.shutdown().await?;
    progress.clear();
    let judged = played?;
    let failure = judged.events.iter().find_map(|event| match event {
        Event::GaveUp { reason, .. } => Some(reason),
        Event::Proof { bit: false, what, .. } | Event::CheckFailed { what, .. } => Some(what),
        _ => None,
    });
    let changes = [
        ("First set at all members, and restart them one by one", first_changes),
        ("Add to application.properties of the Tandem nodes", Vec::from_iter(findings.lines)),
    ];
    let (verdict, code) = match (judged.verdict(), failure) {
        _ if stop.is_cancelled() => ("No verdict: the run was interrupted.", COULD_NOT_RUN),
        (Verdict::Pass, _) if changes.iter().all(|it| it.1.is_empty()) => {
            ("PASS: Tandem can replace the nodes, and they can return.", 0)
        }
        (Verdict::Pass, _) => {
            ("PASS with the following changes: Tandem can replace the nodes, and they can return.", 0)
        }
        (Verdict::Unknown, None) => ("No verdict.", COULD_NOT_RUN),
        _ => ("FAIL: the replacement does not work.", NOT_HELD),
    };
    say!("\n{}", failure.cloned().unwrap_or_else(|| judged.to_string()));
    findings.warnings.iter().for_each(|it| say!("tandem-server check: {it}"));
    say!("\n{verdict}");
    for (place, lines) in changes.iter().filter(|it| !it.1.is_empty()) {
        say!("{place}:\n  {}", lines.join("\n  "));
    }
    record.faulted(&Done::Ran(Box::new(judged)), &out)?;
    record.end(&out, &stop)?;
    say!("results and report: {}", out.display());
    Ok(ExitCode::from(code))
}
