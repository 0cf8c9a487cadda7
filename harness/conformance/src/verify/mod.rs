//! Compares what the nodes of running clusters serve (`docs/verify.md`). It only reads.
//!
//! The data is divided into units, such as one configuration or one service. Each unit is read at all nodes at once, and kept only
//! if they differ.
//!
//! # Layout
//! - `item`: what is compared
//! - `identity`: identifies the node at an address; `roll`: finds the nodes to compare
//! - `reader`: one of them, with its [inventory](tandem_targets::inventory)
//! - `lists` finds units with it; `configs`, `services` and `cluster` read them
//! - `access_log`: the requests in a log; `replay` compares their responses
//! - `suspect`: follows a difference until it has ended or lasted; `difference`: the result, with its likely cause

mod access_log;
mod cluster;
mod configs;
mod difference;
mod identity;
mod item;
mod lists;
mod reader;
mod replay;
mod roll;
mod services;
mod suspect;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, bail};
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

pub use self::access_log::AccessLog;
pub use self::difference::Difference;
use self::difference::NO_CLUSTER;
pub use self::item::Topic;
use self::item::{Kind, Reading, Unit};
use self::reader::Reader;
use self::roll::Roll;
use self::suspect::Suspect;
use tandem_results::{Agreement, Examination, Outcome, Skipped};
use tandem_targets::inventory::{Dialect, Hidden, Key, namespace_id, shown_namespace};
use tandem_targets::{Node, Progress};

/// Units that are read at a time.
const AT_ONCE: usize = 16;
/// The pauses before differences are read again, as shares of the time that they must last. Uneven ones meet no rhythm of a writer.
const PAUSES: [f64; 6] = [0.03, 0.07, 0.13, 0.19, 0.27, 0.31];
/// Differences that `results.json` lists.
const RECORDED_MAX: usize = 10_000;
/// Notices about nodes that wait to be shown.
const NOTICES_MAX: usize = 256;
/// The default of [`Options::lasting`]. Official nodes need up to three rounds of 5 s to repair a list.
pub const LASTING: Duration = Duration::from_secs(20);

/// What to compare.
#[derive(Debug, Default)]
pub struct Options {
    /// The parts that are left out.
    pub skipped: Vec<Topic>,
    /// Ids of the namespaces; empty for all that can be found.
    pub namespaces: Vec<String>,
    /// Configurations and services whose names begin with this are left out.
    pub ignored_prefix: Option<String>,
    /// How long a difference must last to count.
    pub lasting: Duration,
    /// Whether contents and metadata stand in place of their hashes.
    pub shows_contents: bool,
    /// Whether the user says that each address leads to one node only, even if it is not that node's own.
    pub has_no_balancer: bool,
    /// Requests whose responses are compared too.
    pub access_log: Option<AccessLog>,
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub struct Verification {
    /// The nodes of each cluster, with the versions that they state.
    pub clusters: Vec<Vec<Node>>,
    /// The differences that have lasted.
    pub differences: Vec<Difference>,
    /// How many units were not read, by topic and node, with the first reason.
    unread: BTreeMap<String, (usize, String)>,
    /// What the servers hide by design, with the reason.
    hidden: BTreeSet<String>,
    /// What was found out about the addresses and the nodes.
    remarks: Vec<String>,
    counts: BTreeMap<Kind, u64>,
}

impl Verification {
    /// A difference weighs more than what was not read.
    pub fn outcome(&self) -> Outcome {
        let mut examination = Examination { examined: self.counts.values().sum(), ..Examination::default() };
        examination.unknown.extend(self.unread.keys().cloned());
        self.hidden.iter().for_each(|reason| examination.exempt(1, reason));
        examination.outcome(self.differences.len() as u64)
    }

    /// What could not be read.
    pub fn unread(&self) -> Vec<Skipped> {
        let skipped = |(what, (count, reason)): (&String, &(usize, String))| {
            let more = if *count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
            Skipped { what: what.clone(), reason: format!("{reason}{more}") }
        };
        self.unread.iter().map(skipped).collect()
    }

    /// What was compared, and what the servers do not show.
    pub fn notes(&self) -> Vec<String> {
        let counts = Vec::from_iter(self.counts.iter().filter_map(|(kind, count)| kind.counted(*count)));
        let compared = if counts.is_empty() { "nothing".to_owned() } else { counts.join(", ") };
        let hidden = self.hidden.iter().map(|it| format!("Not compared: {it}"));
        self.remarks.iter().cloned().chain([format!("Compared: {compared}")]).chain(hidden).collect()
    }

    /// The result for the record of a run.
    pub fn agreement(&self, target: String, options: &Options) -> Agreement {
        let count = |kind| self.counts.get(&kind).copied().unwrap_or_default();
        Agreement {
            target,
            outcome: self.outcome(),
            services: count(Kind::Service),
            instances: count(Kind::PersistentInstance) + count(Kind::EphemeralInstance),
            limit_ms: options.lasting.as_secs_f64() * 1e3,
            differing: self.differences.len() as u64,
            differences: self.differences.iter().take(RECORDED_MAX).map(Difference::one_line).collect(),
            notes: self.notes().into_iter().chain(options.access_log.iter().flat_map(AccessLog::notes)).collect(),
            ..Agreement::default()
        }
    }

    /// Notes that an address may have nodes behind it that were not compared.
    fn not_examined(&mut self, address: &str, reason: String) {
        self.unread.insert(format!("other nodes behind {address}"), (1, reason));
    }

    fn not_read(&mut self, topic: Topic, node: &str, reason: String) {
        self.unread.entry(format!("{} on {node}", topic.name())).or_insert((0, reason)).0 += 1;
    }
}

/// A comparison under way.
struct Comparison<'a> {
    readers: Vec<Reader>,
    options: &'a Options,
    progress: &'a dyn Progress,
}

/// Compares the nodes of one cluster, or of two.
///
/// # Errors
/// When no node can be read, one is named twice, or the nodes behind a load balancer cannot be addressed.
pub async fn verify(clusters: &[Vec<Node>], options: &Options, progress: &dyn Progress) -> Result<Verification> {
    let (sender, mut notices) = mpsc::channel::<String>(NOTICES_MAX);
    let mut comparing = Box::pin(compare(clusters, options, progress, &sender));
    loop {
        tokio::select! {
            biased;
            Some(notice) = notices.recv() => progress.line(&notice),
            found = &mut comparing => return found,
        }
    }
}

async fn compare(
    clusters: &[Vec<Node>],
    options: &Options,
    progress: &dyn Progress,
    notices: &mpsc::Sender<String>,
) -> Result<Verification> {
    let mut found = Verification::default();
    let readers = Roll { options, notices, found: &mut found }.call(clusters).await?;
    if let Some(reasons) = readers.iter().map(|reader| reader.lost()).collect::<Option<BTreeSet<_>>>() {
        bail!(Vec::from_iter(found.remarks.into_iter().chain(reasons)).join("; "));
    }
    let of_cluster = |cluster| readers.iter().filter(|it| it.cluster == cluster).map(|it| it.node.clone()).collect();
    found.clusters = (0..clusters.len()).map(of_cluster).collect();
    let comparison = Comparison { readers, options, progress };
    let units = comparison.units(&mut found).await;
    let suspects = comparison.read_once(units, &mut found).await;
    comparison.follow(suspects, &mut found).await;
    comparison.report_standalone_nodes(&mut found);
    roll::confirm(&comparison.readers, &mut found).await;
    for reader in &comparison.readers {
        found.unread.extend(reader.lost().map(|reason| (format!("the node {}", reader.node.address), (1, reason))));
        found.hidden.extend(comparison.without_api(reader).map(str::to_owned));
    }
    Ok(found)
}

impl Comparison<'_> {
    fn wants(&self, topic: Topic) -> bool {
        !self.options.skipped.contains(&topic)
    }

    /// Says once that standalone nodes are no cluster. It is the first difference, unless the members are left out.
    fn report_standalone_nodes(&self, found: &mut Verification) {
        let standalone = Vec::from_iter(self.readers.iter().filter(|reader| reader.is_apart));
        if standalone.is_empty() {
            return;
        }
        if self.wants(Topic::Members) {
            found.differences.insert(0, Difference::no_cluster(&standalone));
        } else {
            found.remarks.push(NO_CLUSTER.to_owned());
        }
    }

    /// What no API of this node lists.
    fn without_api(&self, reader: &Reader) -> impl Iterator<Item = &'static str> {
        let is_basic = reader.dialect == Dialect::Basic;
        let parts = [
            (
                Topic::GrayReleases,
                !reader.is_tandem,
                "tag releases that exist on no Tandem node, because no API lists them",
            ),
            (
                Topic::Listeners,
                !reader.is_tandem,
                "configurations that have neither a database row nor a gRPC listener, because no API lists them",
            ),
            (Topic::Instances, is_basic, "offline instances on r-nacos, because no API lists them"),
        ];
        let is_there = reader.lost().is_none();
        parts.into_iter().filter(move |(topic, applies, _)| is_there && *applies && self.wants(*topic)).map(|it| it.2)
    }

    /// All that any node tells of.
    async fn units(&self, found: &mut Verification) -> Vec<Unit> {
        let mut units = vec![
            Unit::Members,
            Unit::Leaders,
            Unit::GrpcPort,
            Unit::Switches,
            Unit::Users,
            Unit::Roles,
            Unit::Permissions,
        ];
        let wants_configs = self.wants(Topic::Configurations) || self.wants(Topic::GrayReleases);
        let wants_services = self.wants(Topic::Services) || self.wants(Topic::Instances);
        let listened = match wants_configs && self.wants(Topic::Listeners) {
            true => self.listed(Topic::Listeners, found, Reader::listened_keys).await,
            false => BTreeSet::new(),
        };
        let is_chosen = !self.options.namespaces.is_empty();
        let mut namespaces = BTreeSet::from_iter(self.options.namespaces.iter().map(|id| namespace_id(id)));
        if !is_chosen {
            units.push(Unit::Namespaces);
            namespaces = self.listed(Topic::Namespaces, found, async |it| it.namespace_ids().await).await;
            namespaces.extend(listened.iter().map(|it| it.namespace.clone()).chain([String::new()]));
        }
        for namespace in &namespaces {
            let (shown, before) = (shown_namespace(namespace), units.len());
            self.progress.status(&format!("listing the namespace {shown}"));
            if wants_configs {
                units.extend(self.config_units(namespace, &listened, found).await);
            }
            if wants_services {
                let keys =
                    self.listed(Topic::Services, found, async |it| it.service_list(namespace).await?.whole()).await;
                units.extend(keys.into_iter().filter(|it| self.is_kept(it)).map(Unit::Service));
            }
            if is_chosen && units.len() == before {
                found.not_read(Topic::Namespaces, "all nodes", format!("no node has anything to compare in {shown:?}"));
            }
        }
        units.extend(self.options.access_log.iter().flat_map(AccessLog::reads).cloned().map(Unit::Request));
        units.retain(|unit| unit.topics().iter().any(|topic| self.wants(*topic)));
        units
    }

    /// The configurations of a namespace that any node lists, holds or has listeners for, with their releases.
    async fn config_units(&self, namespace: &str, listened: &BTreeSet<Key>, found: &mut Verification) -> Vec<Unit> {
        let mut keys = self.listed(Topic::Configurations, found, async |it| it.config_keys(namespace).await).await;
        keys.extend(listened.iter().filter(|it| it.namespace == namespace).cloned());
        let mut tags = BTreeSet::new();
        for (key, its_tags) in self.listed(Topic::Configurations, found, async |it| it.held_keys(namespace).await).await
        {
            tags.extend(its_tags.into_iter().map(|tag| (key.clone(), tag)));
            keys.insert(key);
        }
        let configs =
            keys.into_iter().filter(|it| self.is_kept(it)).flat_map(|it| [Unit::Config(it.clone()), Unit::Gray(it)]);
        configs.chain(tags.into_iter().filter(|it| self.is_kept(&it.0)).map(|(key, tag)| Unit::Tag(key, tag))).collect()
    }

    fn is_kept(&self, key: &Key) -> bool {
        self.options.ignored_prefix.as_ref().is_none_or(|it| !key.name.starts_with(it))
    }

    /// The union of a list at all nodes.
    async fn listed<T: Ord>(
        &self,
        topic: Topic,
        found: &mut Verification,
        list: impl AsyncFn(&Reader) -> Result<Vec<T>>,
    ) -> BTreeSet<T> {
        let mut all = BTreeSet::new();
        for (reader, listed) in self.readers.iter().zip(join_all(self.readers.iter().map(|it| list(it))).await) {
            match listed {
                Ok(entries) => all.extend(entries),
                Err(_) if reader.lost().is_some() => {}
                Err(error) => found.not_read(topic, &reader.node.address, format!("{error:#}")),
            }
        }
        all
    }

    /// Reads a unit at all nodes. A `thorough` read also looks for the cause of a difference.
    async fn read(&self, unit: &Unit, thorough: bool) -> Vec<Result<Reading>> {
        let read = async |reader: &Reader| match unit {
            Unit::Namespaces => reader.namespaces().await,
            Unit::Config(key) => reader.config(key, thorough).await,
            Unit::Gray(key) => reader.gray_releases(key).await,
            Unit::Tag(key, tag) => reader.tag_release(key, tag).await,
            Unit::Service(key) => reader.service(key).await,
            Unit::Users => reader.users().await,
            Unit::Roles => reader.roles().await,
            Unit::Permissions => reader.permissions().await,
            Unit::Members => reader.members().await,
            Unit::Leaders => reader.leaders().await,
            Unit::GrpcPort => reader.grpc_port().await,
            Unit::Switches => reader.switches().await,
            Unit::Request(_) => Ok(Reading::default()),
        };
        let mut readings = match unit {
            Unit::Request(target) => replay::read(&self.readers, target).await,
            _ => join_all(self.readers.iter().map(read)).await,
        };
        // Within one cluster, the instance itself shows whether it is offline.
        let has_two_clusters = self.readers.iter().any(|it| it.cluster > 0);
        let counts = |kind: Kind| self.wants(kind.topic()) && (kind != Kind::Availability || has_two_clusters);
        readings.iter_mut().flatten().for_each(|it| it.values.retain(|item, _| counts(item.kind)));
        readings
    }

    /// Returns the units that differ or could not be read.
    async fn read_once(&self, units: Vec<Unit>, found: &mut Verification) -> Vec<Suspect> {
        let (total, mut suspects, mut shown) = (units.len(), Vec::new(), Instant::now());
        let read = async |unit: Unit| (self.read(&unit, false).await, unit);
        let mut reads = stream::iter(units).map(read).buffer_unordered(AT_ONCE).enumerate();
        while let Some((done, (readings, unit))) = reads.next().await {
            let items = BTreeSet::from_iter(readings.iter().flatten().flat_map(|it| it.values.keys()));
            items.into_iter().for_each(|item| *found.counts.entry(item.kind).or_default() += 1);
            if matches!(unit, Unit::Service(_)) && self.wants(Topic::Services) {
                *found.counts.entry(Kind::Service).or_default() += 1;
            }
            let hidden = readings.iter().filter_map(|it| it.as_ref().err()?.downcast_ref::<Hidden>());
            found.hidden.extend(hidden.map(|reason| format!("{}: {reason}", unit.topics()[0].name())));
            suspects.extend(Suspect::of(unit, &readings, &self.readers));
            if shown.elapsed() > Duration::from_millis(500) {
                self.progress.status(&format!("read {done} of {total} items; {} will be read again", suspects.len()));
                shown = Instant::now();
            }
        }
        suspects
    }

    /// Reads the suspects again and again. What is left in the end goes into the result.
    async fn follow(&self, mut suspects: Vec<Suspect>, found: &mut Verification) {
        for share in PAUSES {
            if suspects.is_empty() {
                return;
            }
            self.progress
                .status(&format!("reading {} items again, to see whether their differences persist", suspects.len()));
            sleep(self.options.lasting.mul_f64(share)).await;
            let again = async |suspect: Suspect| {
                let readings = self.read(&suspect.unit, true).await;
                suspect.after(&readings, &self.readers)
            };
            suspects =
                stream::iter(suspects).map(again).buffered(AT_ONCE).filter_map(std::future::ready).collect().await;
        }
        suspects.into_iter().for_each(|suspect| suspect.conclude(&self.readers, found));
        found.differences.sort_by(|one, other| one.item.cmp(&other.item));
    }
}
