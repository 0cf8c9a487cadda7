//! `tandem-server migrate` (docs/move-from-nacos.md). Each run writes what is new or has changed only at the source. It
//! deletes nothing, so an interrupted run can simply be repeated.
//!
//! # Layout
//! - `item`: what is copied; `left`: what is only named
//! - `server`, `read`, `history`: the requests to either side
//! - `record`: what earlier runs have copied; `visit`: decides on each item, and writes it
//! - here: the passes, and the report

mod history;
mod item;
mod left;
mod read;
mod record;
mod server;
mod visit;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use futures::{StreamExt as _, stream};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tandem_common::telemetry::logs::{Seldom, printable};
use tandem_settings::sources::Sources;
use tokio::runtime::Handle;
use tokio::sync::RwLock;

use self::item::Kind;
use self::read::Unit;
use self::record::Record;
use self::server::{Refused, Server};
use super::remote::{Login, Remote};
use super::{Environment, Place, local};

/// Units that are worked on at a time. The source may be in production.
const AT_ONCE: usize = 8;
/// Time between two lines about the progress.
const PROGRESS_PERIOD: Duration = Duration::from_secs(2);
/// Official nodes show a write with a delay, so a difference is looked at this often, with a pause in between.
const LOOKS: usize = 4;
const LOOK_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub struct Migrate {
    /// The source: a running Nacos of any version, or Tandem, such as http://10.0.0.1:8848
    #[arg(long, value_name = "URL")]
    from: String,
    /// An administrator of the source; the password is read from NACOS_PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The target: a running Tandem, or Nacos 1.x or 2.x [default: the node that runs in --home]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// An administrator of the target; the password is read from NACOS_TO_PASSWORD
    #[arg(long, value_name = "NAME")]
    to_user: Option<String>,
    /// Copy only this namespace, even if the source does not list it; can be repeated [default: all]
    #[arg(long, value_name = "ID")]
    namespace: Vec<String>,
    /// PEM file with the CA certificates to trust for https URLs [default: the public CAs]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Also overwrite items that were changed on the target, and copy items again that were deleted there
    #[arg(long)]
    overwrite: bool,
    /// Print what would be written, without writing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    place: Place,
}

/// A visit of all units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    Reading,
    Copying,
    Comparing,
}

/// The state of one item in a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    New,
    Changed,
    Equal,
    Failed,
    /// Only the target has it.
    Further,
}

/// The result for one item, with its name and what more there is to say.
type Finding = (Kind, State, String);

struct Migration {
    source: Server,
    target: Server,
    overwrites: bool,
    record: Record,
    /// Writes share this; a second attempt has it alone.
    turn: RwLock<()>,
}

impl Migrate {
    pub(super) fn run(self, mut environment: Environment) -> anyhow::Result<ExitCode> {
        let mut login = |user, names: [&'static str; 2]| Login { user, password: environment.remove(names[1]), names };
        let of_source = login(self.user, ["--user", "NACOS_PASSWORD"]);
        let of_target = login(self.to_user, ["--to-user", "NACOS_TO_PASSWORD"]);
        let source = Remote::new(&self.from, "/nacos", of_source, self.cacert.as_deref()).context("--from")?;
        let target = match &self.to {
            Some(url) => Remote::new(url, "/nacos", of_target, self.cacert.as_deref()).context("--to")?,
            None => {
                let settings = self.place.load(environment.clone())?;
                local::connect(&settings, of_target, "start it, or specify a node with --to URL")?
            }
        };
        ensure!(source.base != target.base, "{} is both the source and the target", source.base);
        // With --to, the settings of this host may be those of another program, and need not be valid.
        let home = Sources::read(&self.place.flags(), environment.clone()).ok().map(|sources| sources.home);
        let folders = record::folders(&environment, home.as_deref());
        Handle::current().block_on(async {
            let source = Server::connect(source, false).await?;
            let target = Server::connect(target, true).await?;
            ensure!(!source.is_same_as(&target), "{} and {} are the same node", source.remote.base, target.remote.base);
            let record = Record::open(&folders, [source.lasting_name(), target.lasting_name()], self.dry_run);
            let migration = Migration { source, target, overwrites: self.overwrite, record, turn: RwLock::default() };
            let is_whole = migration.run(&self.namespace, self.dry_run).await;
            Ok(if is_whole.context("the migration is incomplete; it is safe to run the command again")? {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            })
        })
    }
}

impl Migration {
    /// Returns whether the target has everything, or would have.
    async fn run(&self, namespaces: &[String], is_dry: bool) -> anyhow::Result<bool> {
        println!("From {} to {}", self.source.remote.base, self.target.remote.base);
        let chosen = namespaces.iter().map(|id| if id == "public" { String::new() } else { id.clone() });
        let namespaces: BTreeSet<_> = match namespaces {
            [] => self.source.namespaces().await?.into_iter().collect(),
            _ => chosen.collect(),
        };
        let (units, mut findings) = units_of(&self.source, &namespaces).await?;
        let visited = self.pass(if is_dry { Pass::Reading } else { Pass::Copying }, &units).await?;
        findings.extend(visited.into_iter().flat_map(|(_, findings)| findings).filter(|it| it.1 != State::Further));
        let left = self.source.entries_left(&namespaces, &units).await;
        findings.extend(left.into_iter().map(|what| (Kind::AiEntry, State::Failed, what)));
        report(&findings, is_dry);
        let mut is_whole = findings.iter().all(|(_, state, _)| *state != State::Failed);
        if !is_dry {
            is_whole &= self.compare(&namespaces).await?;
        }
        let users = self.source.users().await.map_or(String::new(), |users| format!(" {users:?}"));
        println!("\nThis command cannot copy the following, because Nacos has no API for them:");
        println!("  the users{users} with their roles and permissions: create those that the target lacks");
        println!(
            "  the history, tag releases, capacities, and namespaces that the source does not list (see --namespace)"
        );
        println!(
            "  weights and metadata that an operator set on ephemeral instances, which look the same as the client's \
             own values"
        );
        if self.source.has_unlisted_grays() {
            println!("  gray releases that are older than the history of the source, by default 30 days");
        }
        println!("Ephemeral instances are registered again when their clients connect to the target.");
        if let (Some(source), Some(target)) = (self.source.version, self.target.version)
            && self.target.is_tandem
            && !source.is_like(target)
        {
            println!(
                "\nThe target emulates the API of Nacos {target}, but the source is {source}. Before the clients \
                 move, set {} on all members of the target.",
                source.setting()
            );
        }
        if !is_dry {
            println!(
                "\nTo compare the source and the target again, also after the clients have moved, run:\n  {}",
                self.verify_line()
            );
        }
        Ok(is_whole)
    }

    /// The command that compares source and target.
    fn verify_line(&self) -> String {
        let url = |Server { remote, .. }: &Server| match remote.user() {
            Some(user) => {
                remote.base.replacen("://", &format!("://{}@", utf8_percent_encode(user, NON_ALPHANUMERIC)), 1)
            }
            None => remote.base.clone(),
        };
        format!("tandem verify {} {}", url(&self.source), url(&self.target))
    }

    /// Reads both sides again, and says whether clients get the same from both.
    async fn compare(&self, namespaces: &BTreeSet<String>) -> anyhow::Result<bool> {
        let (mut units, mut equal, mut differing) = (BTreeSet::new(), 0, Vec::new());
        for server in [&self.source, &self.target] {
            units.extend(units_of(server, namespaces).await?.0);
        }
        for look in 0..LOOKS {
            tokio::time::sleep(if look == 0 || units.is_empty() { Duration::ZERO } else { LOOK_PAUSE }).await;
            let is_equal = |(_, findings): &(Unit, Vec<Finding>)| findings.iter().all(|it| it.1 == State::Equal);
            let (same, others): (Vec<_>, Vec<_>) =
                self.pass(Pass::Comparing, &units).await?.into_iter().partition(is_equal);
            equal += same.iter().map(|(_, findings)| findings.len()).sum::<usize>();
            (units, differing) = others.into_iter().unzip();
        }
        let (same, differing): (Vec<_>, Vec<_>) = differing.into_iter().flatten().partition(|it| it.1 == State::Equal);
        println!("\nComparison: {} equal, {} different", equal + same.len(), differing.len());
        for (_, state, what) in &differing {
            let how = match state {
                State::New => "missing",
                State::Further => "only on the target",
                _ => "different",
            };
            println!("  {how}: {}", printable(what));
        }
        Ok(differing.is_empty())
    }

    async fn pass(&self, pass: Pass, units: &BTreeSet<Unit>) -> anyhow::Result<Vec<(Unit, Vec<Finding>)>> {
        let doing = match pass {
            Pass::Reading => "reading",
            Pass::Copying => "copying",
            Pass::Comparing => "comparing",
        };
        for server in [&self.source, &self.target] {
            *server.listed_namespaces.lock().await = None;
        }
        let (mut all, progress) = (Vec::new(), Seldom::every(PROGRESS_PERIOD));
        let mut visits =
            stream::iter(units).map(|unit| self.visit(unit, pass)).buffered(AT_ONCE).zip(stream::iter(units));
        while let Some((findings, unit)) = visits.next().await {
            all.push((unit.clone(), findings?));
            if progress.is_due() || all.len() == units.len() {
                eprintln!("{doing}: {} of {}", all.len(), units.len());
            }
        }
        Ok(all)
    }
}

/// The units of a server, and a finding for each namespace that it refuses to list.
async fn units_of(server: &Server, namespaces: &BTreeSet<String>) -> anyhow::Result<(BTreeSet<Unit>, Vec<Finding>)> {
    let mut units: BTreeSet<_> = namespaces.iter().filter(|id| !id.is_empty()).cloned().map(Unit::Namespace).collect();
    let mut refusals = Vec::new();
    for namespace in namespaces {
        match server.units(namespace).await {
            Ok(listed) => units.extend(listed),
            Err(error) => refusals.push((
                Kind::Namespace,
                State::Failed,
                format!("all of the namespace {namespace:?}: {}", error.downcast::<Refused>()?),
            )),
        }
    }
    Ok((units, refusals))
}

fn report(findings: &[Finding], is_dry: bool) {
    let mut counts = BTreeMap::<Kind, [usize; 4]>::new();
    for (kind, state, what) in findings {
        counts.entry(*kind).or_default()[*state as usize] += 1;
        let what = printable(what);
        match state {
            State::Changed => println!("  {}: {what}", if is_dry { "would replace" } else { "replaced" }),
            State::Failed => println!("  not copied: {what}"),
            State::New if *kind == Kind::Offline => {
                println!("  {} out of service: {what}", if is_dry { "would keep" } else { "kept" });
            }
            State::New | State::Equal | State::Further => {}
        }
    }
    let title = if is_dry { "Dry run, nothing written" } else { "Copied" };
    println!("\n{title:<26}{:>9}{:>9}{:>9}{:>9}", "new", "changed", "equal", "failed");
    for (kind, [new, changed, equal, failed]) in counts {
        println!("  {:<24}{new:>9}{changed:>9}{equal:>9}{failed:>9}", kind.name());
    }
}
