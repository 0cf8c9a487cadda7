//! `tandem clean`: removes what killed runs left at a running cluster.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::Args;
use tandem_client::text::excerpt;
use tandem_conformance::visit::Visit;
use tandem_targets::access::OWN_NAMESPACE;
use tandem_targets::guest::{Swept, is_of_a_run, sweep_runs};
use tandem_targets::{TargetSpec, remote};

use super::access_args::AccessArgs;
use crate::run::pass_if;

/// Items that a message names.
const NAMED_MAX: usize = 5;

/// Remove the data that a killed run left on a running cluster.
///
/// The command removes the services and configurations of benchmarks, whose names begin with `t` and 14 digits. It
/// searches the namespaces tandem-harness and public, or the namespace in --namespace. If a `tandem conform` run on
/// this machine was killed, the command also restores the server's switches and removes the data of the cases.
///
/// Do not run it while a benchmark is running. Exits with 1 if some data remains.
#[derive(Debug, Args)]
pub(super) struct CleanArgs {
    /// The URLs that the killed run used, without a NAME= label: http://host1:8848,http://host2:8848
    #[arg(value_name = "URL")]
    target: TargetSpec,
    #[command(flatten)]
    access: AccessArgs,
}

pub(super) async fn run(args: CleanArgs) -> Result<ExitCode> {
    let urls = args
        .target
        .urls()
        .with_context(|| format!("{} is not a running cluster; specify the cluster's URL", args.target))?;
    let options = args.access.options(std::slice::from_ref(&args.target))?;
    let nodes = remote::reach(urls, &options).await?;
    let node = nodes.first().context("the cluster has no nodes")?;
    let mut all = match Visit::unfinished(&nodes)? {
        Some(visit) => visit.end().await?,
        None => Swept::default(),
    };
    let named = options.namespace.as_ref().map(|_| node.access.api().namespace.as_str());
    for namespace in named.map_or(BTreeSet::from([OWN_NAMESPACE, ""]), |it| BTreeSet::from([it])) {
        let swept = sweep_runs(&nodes, namespace, is_of_a_run).await?;
        all.removed += swept.removed;
        all.left.extend(swept.left);
    }
    println!("{}", sentence(&all));
    Ok(pass_if(all.left.is_empty()))
}

/// What was removed, and what remains.
pub(super) fn sentence(swept: &Swept) -> String {
    let removed =
        format!("removed {} services, configurations and namespaces that the harness had created", swept.removed);
    if swept.left.is_empty() {
        return removed;
    }
    let names: Vec<String> = swept.left.iter().take(NAMED_MAX).map(|it| excerpt(&it.name)).collect();
    format!("{removed}; {} remain on the server, such as {}", swept.left.len(), names.join(", "))
}
