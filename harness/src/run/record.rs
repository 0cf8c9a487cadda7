//! The record of a run while it grows.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use tandem_faults::scenario::JudgedRun;
use tandem_report as report;
use tandem_results::history;
use tandem_results::host::{self, LoadWatch};
use tandem_results::ratios;
use tandem_results::rows::{GENERATOR_LAG_P99_MS_MAX, Rows};
use tandem_results::{Conformance, MachineLoad, Outcome, Results, Run, SCHEMA, Skipped, Target};
use tandem_targets::{Cluster, TargetSpec, secrets};

use super::commit;
use crate::compare::scenarios::Done;

/// Everything a run has found so far.
#[derive(Debug)]
pub struct Record {
    /// What was measured.
    pub rows: Rows,
    /// Verdicts, targets and skipped parts. The rows and everything that follows from them are added by
    /// [`Record::results`].
    pub found: Results,
    began: Instant,
    watch: LoadWatch,
    stamp: String,
    /// The names that the user has given to targets.
    names: Vec<Name>,
}

#[derive(Debug)]
struct Name {
    target: String,
    name: String,
}

impl Record {
    /// Begins the record of a run, and observes the load of the machine from now on.
    pub fn begin(id: &str, profile: &str, seed: u64) -> Self {
        let now = Timestamp::now();
        let stamp = now.strftime("%Y%m%d%H%M%S").to_string();
        let run = Run {
            id: id.to_owned(),
            started_at: now.to_string(),
            profile: profile.to_owned(),
            seed,
            command: secrets::shown(std::env::args_os()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            git_commit: commit::git_commit(),
            host: host::describe(),
            ..Run::default()
        };
        let found = Results { schema: SCHEMA.to_owned(), run, ..Results::default() };
        Self {
            rows: Rows::default(),
            found,
            began: Instant::now(),
            watch: LoadWatch::begin(),
            stamp,
            names: Vec::new(),
        }
    }

    /// Waits until the machine has settled, for a run that takes times.
    pub(crate) async fn settle(&mut self) {
        self.found.run.load.cpu_busy_share_before = host::settle().await;
        self.began = Instant::now();
        self.watch = LoadWatch::begin();
    }

    /// Has the results call these targets by the names that they were given.
    pub(super) fn take_names(&mut self, targets: &[TargetSpec]) -> Result<()> {
        for (position, target) in targets.iter().enumerate() {
            let Some(name) = &target.name else { continue };
            let others = targets.iter().enumerate().filter(|(other, _)| *other != position);
            for (_, other) in others {
                ensure!(other.shown() != *name, "two targets have the name {name:?}");
                ensure!(other.to_string() != target.to_string(), "{target} is specified twice");
            }
            self.names.push(Name { target: target.to_string(), name: name.clone() });
        }
        Ok(())
    }

    /// What the results call a target.
    pub(crate) fn name_of<'a>(&'a self, target: &'a str) -> &'a str {
        self.names.iter().find(|named| named.target == target).map_or(target, |named| &named.name)
    }

    /// Digits that are unique to the run; part of every service name.
    pub fn stamp(&self) -> &str {
        &self.stamp
    }

    /// Adds a cluster that was started. A restarted one keeps its entry.
    pub fn target(&mut self, cluster: &Cluster) {
        let started = cluster.described();
        match self.found.targets.iter_mut().find(|it| it.target == cluster.target) {
            Some(known) => {
                known.ready_ms.extend(started.ready_ms);
                // A node whose start was repeated in this round says so at the end of its description.
                for (known, node) in known.nodes.iter_mut().zip(started.nodes) {
                    if node.launch.starts_with(&known.launch) {
                        known.launch = node.launch;
                    }
                }
            }
            None => self.found.targets.push(started),
        }
    }

    /// Whether no cluster could be started.
    pub fn has_no_target(&self) -> bool {
        self.found.targets.is_empty()
    }

    /// Adds clusters that were started elsewhere and are gone.
    pub fn targets(&mut self, targets: impl IntoIterator<Item = Target>) {
        self.found.targets.extend(targets);
    }

    /// Adds the memory of a cluster's nodes before any load.
    pub fn idle_memory(&mut self, cluster: &Cluster, bytes: Vec<u64>) {
        if let Some(target) = self.found.targets.iter_mut().find(|it| it.target == cluster.target) {
            target.rss_bytes = bytes;
        }
    }

    /// Adds the API cases, with their verdicts at the level of the run.
    pub fn conformance(&mut self, mut conformance: Conformance, skipped: Vec<Skipped>) {
        conformance.settle();
        self.found.conformance = Some(conformance);
        self.found.skipped.extend(skipped);
    }

    /// Adds the result of a fault scenario, and writes its history to the folder of the results. For a skipped
    /// scenario, adds the reason.
    ///
    /// # Errors
    /// When the history cannot be written.
    pub(crate) fn faulted(&mut self, done: &Done, out: &Path) -> Result<()> {
        match done {
            Done::Ran(judged) => {
                let header = &judged.judgement.header;
                let target = header.target.replace(['/', ':', ','], "_");
                let file = format!("history/{}-{target}.jsonl", header.scenario);
                history::write(&out.join(&file), &judged.events)?;
                self.found.faults.push(judged.fault(&file));
            }
            Done::Skipped { scenario, target, reason, .. } => self.skip(&format!("{scenario} on {target}"), reason),
        }
        Ok(())
    }

    /// Replaces the verdict on a scenario after its comparison with the official cluster.
    pub fn compared(&mut self, judged: &JudgedRun) {
        let header = &judged.judgement.header;
        let fault =
            self.found.faults.iter_mut().find(|it| it.scenario == header.scenario && it.target == header.target);
        if let Some(it) = fault {
            *it = judged.fault(&it.history);
        }
    }

    /// Whether answers were not compared with a running real server.
    pub fn lacks_live_conformance(&self) -> bool {
        self.found.conformance.as_ref().is_none_or(|it| it.reference.starts_with("recordings"))
    }

    /// Adds a skipped part of the run, unless the same entry exists. Keeps only the first line of the reason, because
    /// the others are log output, which is in files.
    pub fn skip(&mut self, what: &str, reason: &str) {
        let reason = reason.lines().next().unwrap_or_default();
        if !self.found.skipped.iter().any(|it| it.what == what && it.reason == reason) {
            self.found.skipped.push(Skipped { what: what.to_owned(), reason: reason.to_owned() });
        }
    }

    /// Whether something failed at `target`, so that its logs are worth keeping.
    pub fn went_wrong(&self, target: &str) -> bool {
        let at = format!(" on {target}");
        self.rows.errors_at(target) > 0
            || self.found.faults.iter().any(|it| it.target == target && it.outcome != Outcome::Pass)
            || self.found.skipped.iter().any(|it| it.what.ends_with(&at) && it.reason != tandem_results::NOT_PLANNED)
    }

    /// All reasons so far, for an error message.
    pub fn reasons(&self) -> String {
        let reasons: Vec<_> = self.found.skipped.iter().map(|it| format!("{}: {}", it.what, it.reason)).collect();
        reasons.join("; ")
    }

    /// The results so far.
    pub fn results(&self) -> Results {
        let mut results = self.found.clone();
        let lag = self.rows.generator_lag_p99_ms();
        results.run.duration_s = self.began.elapsed().as_secs_f64();
        results.run.load = MachineLoad {
            cpu_busy_share_before: self.found.run.load.cpu_busy_share_before,
            generator_lag_p99_ms: lag,
            generator_kept_up: lag.is_none_or(|it| it <= GENERATOR_LAG_P99_MS_MAX),
            ..self.watch.so_far()
        };
        results.skipped.extend(self.rows.without_values());
        results.measurements = self.rows.measurements();
        results.ratios = ratios::ratios(&self.rows, &results.targets, results.run.seed);
        results.mark_inconclusive();
        for Name { target, name } in &self.names {
            results.rename(target, name);
        }
        results.coverage = report::coverage(&results);
        results
    }
}
