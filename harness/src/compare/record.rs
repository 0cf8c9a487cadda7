//! The record of a run while it grows.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::Ending;
use super::ratios;
use super::rows::{GENERATOR_LAG_P99_MS_MAX, Rows};
use super::scenarios::Done;
use crate::cluster::{Cluster, secrets};
use crate::history;
use crate::report;
use crate::results::host::{self, LoadWatch};
use crate::results::{Conformance, MachineLoad, Outcome, Results, Run, SCHEMA, Skipped, Target};
use crate::scenario::JudgedRun;

/// Everything a run has found so far.
#[derive(Debug)]
pub(crate) struct Record {
    /// What was measured.
    pub rows: Rows,
    /// Verdicts, targets and skipped parts. The rows and everything that follows from them are added by
    /// [`Record::results`].
    pub found: Results,
    began: Instant,
    watch: LoadWatch,
    stamp: String,
}

impl Record {
    /// Begins the record of a run, and observes the load of the machine from now on.
    pub(crate) fn begin(id: &str, profile: &str, seed: u64) -> Self {
        let now = Timestamp::now();
        let stamp = now.strftime("%Y%m%d%H%M%S").to_string();
        let run = Run {
            id: id.to_owned(),
            started_at: now.to_string(),
            profile: profile.to_owned(),
            seed,
            command: secrets::shown(std::env::args_os()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            git_commit: host::git_commit(),
            host: host::describe(),
            ..Run::default()
        };
        let found = Results { schema: SCHEMA.to_owned(), run, ..Results::default() };
        Self { rows: Rows::default(), found, began: Instant::now(), watch: LoadWatch::begin(), stamp }
    }

    /// Like [`Self::begin`], for a run that measures times: waits for the machine to settle first.
    pub(crate) async fn begin_settled(id: &str, profile: &str, seed: u64) -> Self {
        let share = host::settle().await;
        let mut record = Self::begin(id, profile, seed);
        record.found.run.load.cpu_busy_share_before = share;
        record
    }

    /// Digits that are unique to the run; part of every service name.
    pub(crate) fn stamp(&self) -> &str {
        &self.stamp
    }

    /// Adds a cluster that was started. A restarted one keeps its entry.
    pub(crate) fn target(&mut self, cluster: &Cluster) {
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
    pub(crate) fn has_no_target(&self) -> bool {
        self.found.targets.is_empty()
    }

    /// Adds clusters that were started elsewhere and are gone.
    pub(crate) fn targets(&mut self, targets: impl IntoIterator<Item = Target>) {
        self.found.targets.extend(targets);
    }

    /// Adds the memory of a cluster's nodes before any load.
    pub(crate) fn idle_memory(&mut self, cluster: &Cluster, bytes: Vec<u64>) {
        if let Some(target) = self.found.targets.iter_mut().find(|it| it.target == cluster.target) {
            target.rss_bytes = bytes;
        }
    }

    /// Adds the byte-for-byte cases.
    pub(crate) fn conformance(&mut self, conformance: Conformance, skipped: Vec<Skipped>) {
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
            Done::Skipped { scenario, target, reason, .. } => self.skip(&format!("{scenario} at {target}"), reason),
        }
        Ok(())
    }

    /// Replaces the verdict on a scenario after its comparison with the official cluster.
    pub(crate) fn compared(&mut self, judged: &JudgedRun) {
        let header = &judged.judgement.header;
        let fault =
            self.found.faults.iter_mut().find(|it| it.scenario == header.scenario && it.target == header.target);
        if let Some(it) = fault {
            *it = judged.fault(&it.history);
        }
    }

    /// Whether answers were not compared with a running real server.
    pub(crate) fn lacks_live_conformance(&self) -> bool {
        self.found.conformance.as_ref().is_none_or(|it| it.reference.starts_with("recordings"))
    }

    /// Adds a skipped part of the run, unless the same entry exists. Keeps only the first line of the reason, because
    /// the others are log output, which is in files.
    pub(crate) fn skip(&mut self, what: &str, reason: &str) {
        let reason = reason.lines().next().unwrap_or_default();
        if !self.found.skipped.iter().any(|it| it.what == what && it.reason == reason) {
            self.found.skipped.push(Skipped { what: what.to_owned(), reason: reason.to_owned() });
        }
    }

    /// Whether something failed at `target`, so that its logs are worth keeping.
    pub(crate) fn went_wrong(&self, target: &str) -> bool {
        let at = format!(" at {target}");
        self.rows.errors_at(target) > 0
            || self.found.faults.iter().any(|it| it.target == target && it.outcome != Outcome::Pass)
            || self.found.skipped.iter().any(|it| it.what.ends_with(&at) && it.reason != crate::results::NOT_PLANNED)
    }

    /// All reasons so far, for an error message.
    pub(crate) fn reasons(&self) -> String {
        let reasons: Vec<_> = self.found.skipped.iter().map(|it| format!("{}: {}", it.what, it.reason)).collect();
        reasons.join("; ")
    }

    /// Writes the results so far to a folder.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn save(&self, out: &Path) -> Result<()> {
        report::write_results(&self.results(), out).map(drop)
    }

    /// Writes the results and their reports to a folder.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn report(&self, out: &Path) -> Result<Results> {
        let results = self.results();
        report::write_results(&results, out)?;
        report::render(&results, None, out)?;
        Ok(results)
    }

    /// Ends a run that the user may have stopped, and writes its results and reports.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn end(&mut self, out: &Path, stop: &CancellationToken) -> Result<(Results, Ending)> {
        let ending = if stop.is_cancelled() { Ending::Interrupted } else { Ending::Complete };
        if ending == Ending::Interrupted {
            self.skip("the rest of the run", "it was interrupted");
        }
        Ok((self.report(out)?, ending))
    }

    /// The results so far.
    pub(crate) fn results(&self) -> Results {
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
        results.coverage = report::coverage(&results);
        results
    }
}
