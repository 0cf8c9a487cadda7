//! Profiles: the amount of each experiment in a run, as data.
//!
//! Rates are equal for all targets, and low enough for real Nacos on two cores. Above that, a server would be compared with a queue.

use std::sync::Arc;
use std::time::Duration;

use tandem_results::OVERVIEW;

use crate::Experiment;
use crate::burst_convergence::Burst;
use crate::configs::notify::Notify;
use crate::latency::{Change, Latency};
use crate::load::{Calls, Load, LoadPlan};

/// Connections over all nodes for load; enough to saturate any target on two cores.
pub const LOAD_CONNECTIONS: usize = 64;

/// The longest warm-up before each kind of load.
pub const WARM_UP: Duration = seconds(60);

/// Registrations per second of the open loop. A real three-node cluster spends some 3 ms of processor time on one.
pub const REGISTER_RATE: u32 = 100;

/// The usual burst.
pub const BURST: Burst = Burst { instances: 5000, services: 500, connections: 48 };

/// A plan for one run.
#[derive(Debug, Clone)]
pub struct Profile {
    /// `overview`, `full`, or the name of a command.
    pub name: String,
    /// How often every target is visited; a ratio needs three.
    pub rounds: usize,
    /// Whether each visit starts its cluster, so that targets alternate. Otherwise each cluster is started once.
    pub starts_each_round: bool,
    /// The experiments of a visit. Their order keeps them from disturbing each other: single changes first, the burst last.
    pub experiments: Vec<Planned>,
    /// Names of the fault scenarios after all rounds.
    pub scenarios: &'static [&'static str],
    /// Whether the run ends with the API cases.
    pub has_conformance: bool,
}

/// An experiment at a target.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The experiment with its size.
    pub experiment: Arc<dyn Experiment>,
    /// The time limit in one round, including set-up and clean-up.
    pub limit: Duration,
    /// Whether it runs in the last round only.
    pub is_only_last: bool,
}

impl Planned {
    /// Plans an experiment for every round.
    pub fn new(experiment: impl Experiment + 'static, limit: Duration) -> Self {
        Self { experiment: Arc::new(experiment), limit, is_only_last: false }
    }

    /// Plans so many single changes. The limit is generous: the slowest official answer is an error after ten seconds.
    pub fn single_changes(change: Change, samples: usize) -> Self {
        Self::new(Latency(change, samples), seconds(12) * samples as u32)
    }

    /// Name of the experiment.
    pub fn name(&self) -> &'static str {
        self.experiment.about().name
    }
}

const fn seconds(value: u64) -> Duration {
    Duration::from_secs(value)
}

impl Profile {
    /// Compares with one version of Nacos in minutes. It has no load at full speed, which means nothing without a warm-up.
    pub fn overview() -> Self {
        let experiments = vec![
            Planned::new(Latency(Change::Register, 7), seconds(20)),
            Planned::new(Latency(Change::Push, 4), seconds(15)),
            Planned::new(Notify(2), seconds(15)),
            Planned { is_only_last: true, ..Planned::new(Burst { instances: 2000, ..BURST }, seconds(12)) },
        ];
        Self { scenarios: &["leader-with-clients"], has_conformance: true, ..Self::of(OVERVIEW, 3, experiments) }
    }

    /// Three independent starts of each target, with a warm-up for each kind of load.
    pub fn full() -> Self {
        let load = |calls, rate| {
            let connections = LOAD_CONNECTIONS;
            let plan = LoadPlan { rate, warm_up: WARM_UP, open_loop: seconds(4), saturation: seconds(10), connections };
            Planned::new(Load(calls, plan), seconds(45))
        };
        let experiments = vec![
            Planned::new(Latency(Change::Register, 20), seconds(60)),
            Planned::new(Latency(Change::Deregister, 10), seconds(30)),
            Planned::new(Latency(Change::Push, 8), seconds(30)),
            Planned::new(Latency(Change::Persist, 10), seconds(20)),
            Planned::new(Notify(4), seconds(30)),
            load(Calls::Query, 300),
            load(Calls::Beat, 200),
            load(Calls::Register, REGISTER_RATE),
            load(Calls::Publish, 50),
            load(Calls::Read, 300),
            Planned::new(BURST, seconds(30)),
        ];
        Self {
            starts_each_round: true,
            scenarios: &["agreement", "expiry", "leader-with-clients", "leader-killed"],
            has_conformance: true,
            ..Self::of("full", 3, experiments)
        }
    }

    /// These experiments alone, at clusters that are started once.
    pub fn of(name: &str, rounds: usize, experiments: Vec<Planned>) -> Self {
        Self {
            name: name.into(),
            rounds,
            starts_each_round: false,
            experiments,
            scenarios: &[],
            has_conformance: false,
        }
    }

    /// One experiment, which has a start of the cluster to itself in each round.
    pub fn alone(name: &str, rounds: usize, experiment: Planned) -> Self {
        Self { starts_each_round: true, ..Self::of(name, rounds, vec![experiment]) }
    }

    /// The experiments of a round at a target. Tuned timers concern single changes alone.
    pub fn due(&self, round: usize, is_tuned: bool) -> Vec<&Planned> {
        let is_last = round + 1 == self.rounds;
        let has_changes = self.experiments.iter().any(|planned| planned.experiment.times_single_changes());
        let fits = |planned: &&Planned| !(is_tuned && has_changes) || planned.experiment.times_single_changes();
        self.experiments.iter().filter(|planned| is_last || !planned.is_only_last).filter(fits).collect()
    }

    /// Whether instances without heartbeats must expire as usual for all that is planned.
    pub fn needs_expiry(&self) -> bool {
        self.experiments.iter().all(|planned| planned.experiment.needs_expiry())
    }
}
