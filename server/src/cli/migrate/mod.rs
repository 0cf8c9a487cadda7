//! `tandem-server migrate` (docs/move-from-nacos.md). It keeps no state: each run writes what the target lacks or has
//! in an older state, and deletes nothing, so an interrupted run can simply be repeated.
//!
//! # Layout
//! - `item`: what is copied; `left`: what is only named
//! - `server`, `read`: the requests to either side
//! - here: the passes, and the report

mod item;
mod left;
mod read;
mod server;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use futures::{StreamExt as _, stream};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tandem_common::telemetry::logs::{Seldom, printable};
use tandem_persistent::disk::folder::Folder;
use tokio::runtime::Handle;
use tokio::sync::RwLock;

use self::item::{Item, Kind};
use self::read::{Unit, lasting};
use self::server::{Refused, Server};
use super::remote::{Login, Remote};
use super::{Environment, Place, local_url};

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
    /// Copy only this namespace, also one that the source does not list; can be repeated [default: all]
    #[arg(long, value_name = "ID")]
    namespace: Vec<String>,
    /// PEM file with the issuers to trust at https URLs [default: the public authorities]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Also replace what may have been written later at the target
    #[arg(long)]
    overwrite: bool,
    /// Say what would be written, and write nothing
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
    /// Writes share this; a second attempt has it alone.
    turn: RwLock<()>,
}

impl Migrate {
    pub(super) fn run(self, mut environment: Environment) -> anyhow::Result<ExitCode> {
        let mut login = |user, names: [&'static str; 2]| Login { user, password: environment.remove(names[1]), names };
        let logins =
            [login(self.user, ["--user", "NACOS_PASSWORD"]), login(self.to_user, ["--to-user", "NACOS_TO_PASSWORD"])];
        let (to, context_path) = match self.to {
            Some(url) => (url, "/nacos".to_owned()),
            None => {
                let settings = self.place.load(environment)?;
                let home = settings.home.display();
                ensure!(
                    Folder::of_home(&settings.home).is_in_use(),
                    "no node runs in {home}: start it, or name one with --to URL"
                );
                (local_url(&settings), settings.context_path)
            }
        };
        let [of_source, of_target] = logins;
        let source = Remote::new(&self.from, "/nacos", of_source, self.cacert.as_deref()).context("--from")?;
        let target = Remote::new(&to, &context_path, of_target, self.cacert.as_deref()).context("--to")?;
        ensure!(source.base != target.base, "{} is both the source and the target", source.base);
        Handle::current().block_on(async {
            let migration = Migration {
                source: Server::connect(source, false).await?,
                target: Server::connect(target, true).await?,
                overwrites: self.overwrite,
                turn: RwLock::default(),
            };
            let is_whole = migration.run(&self.namespace, self.dry_run).await;
            Ok(if is_whole.context("the migration is incomplete, and can be repeated")? {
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
        println!("\nNo API lets this command copy:");
        println!("  the users{users} with their roles and permissions: create them again");
        println!(
            "  the history, tag releases, capacities, and namespaces that the source neither lists nor finds (see --namespace)"
        );
        println!(
            "  weights and metadata that an operator gave to ephemeral instances: they look like the client's own"
        );
        println!("Ephemeral instances come back when their clients connect to the target.");
        let (source, target) = futures::join!(self.source.version(), self.target.version());
        if let (Some((source, _)), Some((target, true))) = (source, target)
            && !source.is_like(target)
        {
            println!(
                "\nThe target responds as Nacos {target}, and the source as {source}. Before the clients move, set {} at \
                 all its members.",
                source.setting()
            );
        }
        if !is_dry {
            println!("\nTo compare both again, also after the clients have moved:\n  {}", self.verify_line());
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
                State::Further => "only at the target",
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

    /// Compares the items of a unit. While copying, it also writes those that differ.
    async fn visit(&self, unit: &Unit, pass: Pass) -> anyhow::Result<Vec<Finding>> {
        let (mut wanted, present) = match futures::join!(self.source.items(unit), self.target.items(unit)) {
            (Ok(wanted), Ok(present)) => (wanted, present),
            (Err(error), _) | (_, Err(error)) => {
                let (kind, names) = match unit {
                    Unit::Namespace(id) => (Kind::Namespace, id.clone()),
                    Unit::Config(names) => (Kind::Config, names.join("/")),
                    Unit::Service(names) => (Kind::Service, names.join("/")),
                };
                return Ok(vec![(
                    kind,
                    State::Failed,
                    format!("{} {names:?}: {}", kind.name(), error.downcast::<Refused>()?),
                )]);
            }
        };
        // The target shows an offline instance only after its client has arrived.
        wanted.retain(|item| pass != Pass::Comparing || item.kind != Kind::Offline || item.among(&present).is_some());
        let further = present.iter().filter(|item| item.kind.is_served() && item.among(&wanted).is_none());
        let mut findings: Vec<_> = further.map(|item| (item.kind, State::Further, item.to_string())).collect();
        for item in &lasting(wanted) {
            let may_replace = self.overwrites
                || pass == Pass::Comparing
                || item.among(&present).is_none_or(|other| item.supersedes(other));
            let (state, what) = match (item.obstacle, item.among(&present).map(|other| item.differences(other))) {
                (Some(why), _) => (State::Failed, format!("{item}: {why}")),
                (_, None) => (State::New, item.to_string()),
                (_, Some(fields)) if fields.is_empty() => (State::Equal, String::new()),
                (_, Some(fields)) if may_replace => (State::Changed, format!("{item}: {}", fields.join(", "))),
                (_, Some(fields)) => (
                    State::Failed,
                    format!("{item}: {}: that of the target may be newer; --overwrite replaces it", fields.join(", ")),
                ),
            };
            let is_due = pass == Pass::Copying && matches!(state, State::New | State::Changed);
            findings.push(match if is_due { self.write(item, state == State::Changed).await } else { Ok(()) } {
                Ok(()) => (item.kind, state, what),
                Err(error) => (item.kind, State::Failed, format!("{item}: {}", error.downcast::<Refused>()?)),
            });
        }
        Ok(findings)
    }

    /// Nacos on Derby fails some of the inserts that meet, so a refused write is tried once more, alone.
    async fn write(&self, item: &Item, is_change: bool) -> anyhow::Result<()> {
        let shared = self.turn.read().await;
        let first = self.target.write(item, is_change).await;
        drop(shared);
        if !first.as_ref().is_err_and(anyhow::Error::is::<Refused>) {
            return first;
        }
        let _alone = self.turn.write().await;
        self.target.write(item, is_change).await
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
