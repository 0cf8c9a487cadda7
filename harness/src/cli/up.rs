//! `tandem up`: starts a cluster to work with.

use std::process::ExitCode;

use anyhow::anyhow;
use clap::Args;
use tandem_targets::access::AccessOptions;
use tandem_targets::nemesis::Clocks;
use tandem_targets::network;
use tandem_targets::setup::Setup;
use tandem_targets::{Cluster, LaunchOptions, Network, TargetSpec, launch};

use super::kubernetes_args::{KubernetesArgs, check_context};
use super::launch_args::{HEADING, SETUP_HELP, check_auth_and_setup};
use super::{LaunchArgs, live};
use crate::run::stop;

/// Seed of the network. It has no effect, because no link has a random rule.
const SEED: u64 = 0;

/// Start a cluster and keep it running until Ctrl-C.
#[derive(Debug, Args)]
pub(super) struct Up {
    /// Cluster to start, such as 3xtandem, 3xnacos@1.4.1, 2xnacos+tandem or docker:nacos/nacos-server:1.4.1
    #[arg(value_parser = TargetSpec::of_user)]
    target: TargetSpec,
    /// Do not measure sync latency. By default, a test instance is registered every ten seconds
    #[arg(long, hide = true)]
    no_sampling: bool,
    /// Run each node in its own network namespace, which only the harness can reach
    #[arg(long)]
    pub(super) own_network: bool,
    /// Start the servers with authentication enabled. The user and the password are both nacos
    #[arg(long)]
    auth: bool,
    #[arg(long, value_name = "CHOICES", help = SETUP_HELP, help_heading = HEADING, hide_short_help = true)]
    setup: Option<Setup>,
    #[command(flatten)]
    launch: LaunchArgs,
    #[command(flatten)]
    kubernetes: KubernetesArgs,
}

/// Runs the command in the network of this machine, or in a new network namespace.
pub(super) async fn run(args: Up) -> anyhow::Result<ExitCode> {
    let targets = std::slice::from_ref(&args.target);
    args.launch.check(targets, false)?;
    check_auth_and_setup(targets, args.auth, args.setup.is_some())?;
    check_context(args.kubernetes.options().as_ref(), targets)?;
    if !args.own_network {
        return keep(args, Network::Loopback).await;
    }
    network::check().map_err(|why| anyhow!(why))?;
    network::inside(|side| keep(args, Network::Own { side, seed: SEED, clocks: Clocks::Real })).await
}

/// Starts the cluster, prints its addresses, and shows its state until interrupted.
async fn keep(args: Up, network: Network) -> anyhow::Result<ExitCode> {
    // The launch options own the progress line. They are dropped first, so that it does not disturb the view.
    let kubernetes = args.kubernetes.options();
    let mut options =
        LaunchOptions { network, kubernetes, ..args.launch.options_with(args.auth, AccessOptions::default()) };
    args.setup.iter().try_for_each(|it| options.set_up(it))?;
    let stop = stop::on_signal(&options.progress)?;
    let launched = stop.run_until_cancelled(launch(&args.target, &options)).await;
    drop(options);
    let Some(cluster) = launched.transpose()? else { return Ok(ExitCode::SUCCESS) };
    print(&cluster);
    stop.run_until_cancelled(live::watch(&cluster, !args.no_sampling)).await;
    eprintln!("Stopping the cluster and removing its data.");
    cluster.shutdown().await?;
    Ok(ExitCode::SUCCESS)
}

fn print(cluster: &Cluster) {
    println!("{} is ready after {:.1} s", cluster.target, cluster.ready.as_secs_f64());
    for node in &cluster.nodes {
        let pid = node.pid.map_or_else(|| "-".to_owned(), |pid| pid.to_string());
        let logs = node.logs.as_ref().filter(|_| !cluster.is_on_kubernetes());
        let logs = logs.map_or_else(|| "-".to_owned(), |logs| logs.display().to_string());
        println!("{}  pid {pid}  {} ({})  logs {logs}", node.base_url(), node.version, node.launch);
    }
    let addresses: Vec<String> = cluster.nodes.iter().map(|it| it.base_url()).collect();
    // A sync latency needs a second node.
    let measure = if addresses.len() > 1 { "latency" } else { "latency --push" };
    let command = format!("tandem bench {measure} {}", addresses.join(","));
    match cluster.access().user() {
        Some(user) => println!("To measure it: NACOS_PASSWORD={user} {command} --user {user}"),
        None => println!("To measure it: {command}"),
    }
    println!("The cluster keeps running. Ctrl-C ends it.");
}
