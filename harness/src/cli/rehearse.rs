//! `tandem rehearse`: the replacement of all nodes, at a copy of an operator's settings and data.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::Args;
use tandem_client::Protocol;
use tandem_faults::check::Verdict;
use tandem_faults::scenario::{Context, JudgedRun, Scenario, Setting, Settings, Stated};
use tandem_results::Outcome;
use tandem_results::history::Event;
use tandem_targets::nemesis::Clocks;
use tandem_targets::setup::Setup;
use tandem_targets::{
    LaunchOptions, Network, Step, TargetSpec, check_versions, launch, nacos2, network, server_program,
};

use super::LaunchArgs;
use super::launch_args::{HEADING, SETUP_HELP};
use crate::compare::rehearsal;
use crate::compare::scenarios::Done;
use crate::compat;
use crate::run::stop::unless_stopped;
use crate::run::{Beginning, Run, exit_code};
use crate::say;

const NAME: &str = "rehearse";
const SCENARIO: &str = "cases/faults/there-and-back.toml";
const SEED: u64 = 1;

/// The usual lengths of the two steps.
const START: Duration = Duration::from_secs(90);
const REPLACEMENT: Duration = Duration::from_secs(600);

const ISOLATION: &str = "The rehearsal runs in an isolated network, and cannot reach your hosts. It uses three local \
    members and a new database. LDAP is turned off, and no health check reaches another host.";

/// Simulate the migration of your Nacos 2.x or 3.x cluster to Tandem.
///
/// The command starts three Nacos nodes on this machine from a copy of your settings and database. It replaces them
/// with Tandem nodes one at a time under load, and then rolls back to Nacos. `tandem-server check` and `tandem verify`
/// run at every step. A rehearsal takes about ten minutes, and contacts no address from your files.
///
/// Exits with 0 if the migration works, with 1 if it fails, and with 2 if there is no verdict.
#[derive(Debug, Args)]
pub(super) struct RehearseArgs {
    /// Nacos version of your nodes: 2.2.3, 2.3.2, 3.1.0, or the version in --nacos-home
    #[arg(long, value_name = "VERSION")]
    nacos: String,
    /// Directory with the application.properties of one node. Variables in the file, such as the official image uses,
    /// are read from the environment
    #[arg(long, value_name = "DIR")]
    conf: PathBuf,
    /// Database dump from mysqldump or Navicat, plain or compressed with gzip [default: the empty Nacos tables]
    #[arg(long, value_name = "FILE")]
    dump: Option<PathBuf>,
    #[arg(long, value_name = "CHOICES", help = SETUP_HELP, help_heading = HEADING, hide_short_help = true)]
    setup: Option<Setup>,
    /// Give a verdict even if your cluster uses LDAP or TLS, which the rehearsal does not cover
    #[arg(long)]
    without_ldap_and_tls: bool,
    /// Override a key of the scenario there-and-back, such as load.instances=200. May be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<Setting>,
    /// Directory for the results [default: tandem-results/ID]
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
        "this command supports only Nacos 2.x and 3.x; for Nacos 1.4, see docs/move-from-nacos.md"
    );
    let (mut settings, refusal) = tokio::task::block_in_place(|| args.settings())?;
    if let Some(refusal) = refusal {
        say!("{refusal}\n\nFAIL: no Tandem node can start with these settings.");
        return Ok(exit_code(Outcome::Fail));
    }
    ensure!(
        settings.decisive.is_empty() || args.without_ldap_and_tls,
        "there is no verdict, because the rehearsal does not cover LDAP or TLS, which your settings enable ({}). Add \
         --without-ldap-and-tls to rehearse everything else",
        settings.decisive.join(", ")
    );
    let options = args.options(&mut settings)?;
    let Settings { left_out, first_changes, .. } = settings;
    let scenario = Scenario::read(&compat::folder(None)?.join(SCENARIO), &args.settings)?.strictly();
    scenario.check_node_numbers(target.node_count())?;
    check_versions(&target, &options).await?;
    network::check().map_err(|why| {
        anyhow!("the rehearsal needs an isolated network, so that its nodes cannot reach your hosts: {why}")
    })?;
    say!("{ISOLATION}");
    if !left_out.is_empty() {
        say!("These settings are not copied and not tested: {}", left_out.join(", "));
    }
    network::inside(move |side| async move {
        // The logs may quote the operator's data.
        let beginning = Beginning { name: NAME, seed: SEED, targets: &[], out: args.out.as_deref(), is_private: true };
        let run = Run::begin(&beginning, &options.progress)?;
        let network = Network::Own { side, seed: SEED, clocks: Clocks::Real };
        let options = LaunchOptions { network, keep_logs: Some(run.folder.join("logs")), ..options };
        rehearse(run, &target, &options, &scenario, first_changes).await
    })
    .await
}

async fn rehearse(
    mut run: Run,
    target: &TargetSpec,
    options: &LaunchOptions,
    scenario: &Scenario,
    first_changes: Vec<String>,
) -> Result<ExitCode> {
    let progress = options.progress.as_ref();
    let start = Step { title: format!("start a copy of your cluster as {target}"), expected: START };
    let replacement = Step { title: "replace its nodes with Tandem, and roll back".to_owned(), expected: REPLACEMENT };
    progress.plan(vec![start.clone(), replacement.clone()]);

    progress.step(&start.title);
    let mut cluster = unless_stopped(&run.stop, launch(target, options)).await?;
    run.record.target(&cluster);

    progress.step(&replacement.title);
    let context = Context { tag: format!("t{}-0", run.record.stamp()), seed: SEED, options, stop: &run.stop, progress };
    let played = rehearsal::play(&mut cluster, scenario, context).await;
    let findings = cluster.findings_of_checks();
    if !played.as_ref().is_ok_and(JudgedRun::held) {
        cluster.keep_logs(&run.folder.join("logs")).await?;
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
        ("Before the migration, set this on all members and restart them one at a time", first_changes),
        ("Add this to the application.properties of the Tandem nodes", Vec::from_iter(findings.lines)),
    ];
    let (verdict, outcome) = match (judged.verdict(), failure) {
        _ if run.stop.is_cancelled() => ("No verdict: the run was interrupted.", Outcome::Error),
        (Verdict::Pass, _) if changes.iter().all(|it| it.1.is_empty()) => {
            ("PASS: the migration to Tandem and the rollback both work.", Outcome::Pass)
        }
        (Verdict::Pass, _) => {
            ("PASS with the following changes: the migration to Tandem and the rollback both work.", Outcome::Pass)
        }
        (Verdict::Unknown, None) => ("No verdict.", Outcome::Error),
        _ => ("FAIL: the migration does not work.", Outcome::Fail),
    };
    say!("\n{}", failure.cloned().unwrap_or_else(|| judged.to_string()));
    findings.warnings.iter().for_each(|it| say!("tandem-server check: {it}"));
    say!("\n{verdict}");
    for (place, lines) in changes.iter().filter(|it| !it.1.is_empty()) {
        say!("{place}:\n  {}", lines.join("\n  "));
    }
    run.record.faulted(&Done::Ran(Box::new(judged)), &run.folder)?;
    run.report_so_far()?;
    say!("{}", run.place());
    Ok(exit_code(outcome))
}
