//! Profiles: the amount of each experiment in a run, as data.
//!
//! A profile has a number of rounds, a budget for the whole run and, per round and target, a size and a time limit for
//! every experiment. Rates are equal for all targets and low enough for real Nacos on two cores. Above that, a server
//! would be compared with a queue.

use std::sync::Arc;
use std::time::Duration;

use crate::experiment::Experiment;
use crate::experiment::burst_convergence::Burst;
use crate::experiment::latency::{Change, Latency};
use crate::experiment::load::{Calls, Load, LoadPlan};
use crate::experiment::persistent::LoadPersistent;
use crate::results::OVERVIEW;

/// A plan for one run.
#[derive(Debug, Clone)]
pub(crate) struct Profile {
    /// `overview`, `quick`, `warm`, `standard`, `full`, or the name of a single-experiment command.
    pub name: String,
    /// How often every target is visited; a ratio needs three.
    pub rounds: usize,
    /// Wall time of the whole run, or of each cluster where it is started once. Single changes are cut (and say
    /// so) to keep it; load and bursts are not, so a slow machine takes longer.
    pub budget: Duration,
    /// Whether each visit starts its cluster and stops it afterwards, so that targets alternate and rounds
    /// do not share a start. Otherwise each cluster is started once.
    pub one_at_a_time: bool,
    /// Time for the byte-for-byte cases; none when the run has no conformance part.
    pub conformance: Option<Duration>,
    /// Experiments at a target with nodes of one kind.
    pub uniform: Vec<Planned>,
    /// Experiments at a target with nodes of several kinds.
    pub mixed: Vec<Planned>,
    /// Whether [`Self::mixed`] measures nothing that depends on the speed of real nodes, which can then
    /// [start sooner](crate::cluster::LaunchOptions::quick_java).
    pub quick_mixed: bool,
    /// Names of the fault scenarios after all rounds; their time comes on top of the budget. Where each cluster is started once,
    /// only the targets of the first protocol go through them.
    pub scenarios: &'static [&'static str],
}

/// An experiment at a target. The order keeps experiments from disturbing later ones: single changes come
/// first, and the burst last.
#[derive(Debug, Clone)]
pub(crate) struct Planned {
    /// The experiment with its size.
    pub experiment: Arc<dyn Experiment>,
    /// The time limit in one round, including set-up and clean-up.
    pub limit: Duration,
    /// Whether it runs in the last round only.
    pub is_only_last: bool,
}

impl Planned {
    /// Plans an experiment for every round.
    pub(crate) fn new(experiment: impl Experiment + 'static, limit: Duration) -> Self {
        Self { experiment: Arc::new(experiment), limit, is_only_last: false }
    }

    /// Plans an experiment for the last round, because it takes long.
    fn last(experiment: impl Experiment + 'static, limit: Duration) -> Self {
        Self { is_only_last: true, ..Self::new(experiment, limit) }
    }

    /// Plans so many single changes. The limit is generous: the slowest official answer is an error after ten seconds.
    pub(crate) fn single_changes(change: Change, samples: usize) -> Self {
        Self::new(Latency(change, samples), seconds(12) * samples as u32)
    }

    /// Name of the experiment.
    pub(crate) fn name(&self) -> &'static str {
        self.experiment.about().name
    }
}

/// The names a user can choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ProfileName {
    /// Minutes: a few samples of each measurement without warm-up, and one fault scenario.
    Quick,
    /// A quarter of an hour for each real cluster: started once, and warmed up for each kind of load.
    Warm,
    /// Up to 75 minutes: each target alone, started three times and warmed up.
    Standard,
    /// Hours: more samples and rounds, and four fault scenarios.
    Full,
}

/// Connections over all nodes for load; enough to saturate any target on two cores.
pub(crate) const LOAD_CONNECTIONS: usize = 64;

const fn seconds(value: u64) -> Duration {
    Duration::from_secs(value)
}

/// How long a target that has just started is warmed up before each kind of load, at most.
pub(crate) const WARM_UP: Duration = seconds(60);

/// The same in the profile `warm`. Three JVMs on two cores compile for minutes.
pub(crate) const LONG_WARM_UP: Duration = seconds(300);

fn load_plan(rate: u32, open_loop_ms: u64, saturation_ms: u64) -> LoadPlan {
    LoadPlan {
        rate,
        // Where a round has no time for ten seconds of load, it has none for a warm-up either.
        warm_up: if saturation_ms < 10_000 { Duration::ZERO } else { WARM_UP },
        open_loop: Duration::from_millis(open_loop_ms),
        saturation: Duration::from_millis(saturation_ms),
        connections: LOAD_CONNECTIONS,
    }
}

/// Registrations per second of the open loop. A real three-node cluster spends some 3 ms of processor time on one.
pub(crate) const REGISTER_RATE: u32 = 100;

/// Changes of persistent instances per second of the open loop. Each is a round trip to a majority and two disks.
pub(crate) const PERSISTENT_RATE: u32 = 50;

/// Heartbeats per second of the open loop; real nodes forward two of three.
const BEAT_RATE: u32 = 200;

/// Queries per second of the open loop.
const QUERY_RATE: u32 = 300;

/// The usual burst.
pub(crate) const BURST: Burst = Burst { instances: 5000, services: 500, connections: 48 };

/// A target with official nodes takes some ten minutes.
const SCENARIOS: &[&str] = &["join-10000", "leader-transfer", "leader-killed", "restart-under-load"];

impl Profile {
    /// The profile of that name.
    pub(crate) fn named(name: ProfileName) -> Self {
        match name {
            ProfileName::Quick => Self::quick(),
            ProfileName::Warm => Self::warm(),
            ProfileName::Standard => Self::standard(),
            ProfileName::Full => Self::full(),
        }
    }

    /// Compares with one version of Nacos in minutes. It has no load at full speed, which means nothing without a warm-up.
    pub(crate) fn overview() -> Self {
        let plan = vec![
            Planned::new(Latency(Change::Register, 7), seconds(20)),
            Planned::new(Latency(Change::Push, 4), seconds(15)),
            Planned::last(Burst { instances: 2000, ..BURST }, seconds(12)),
        ];
        Self { name: OVERVIEW.into(), uniform: plan.clone(), mixed: plan, quick_mixed: false, ..Self::quick() }
    }

    /// Tells whether a change broke something, in as little time as that takes. Most of the time goes to the start of
    /// official nodes. A single change takes them 1 to 2 s, so they give fewer samples than Tandem and say so.
    ///
    /// The last round also has the bursts, and lets the nodes of the mixed cluster agree: 6 s of operations, some 3 s until
    /// they agree and 11 s of watching, with changes along every pair of nodes meanwhile.
    fn quick() -> Self {
        Self {
            name: "quick".into(),
            rounds: 3,
            budget: seconds(420),
            one_at_a_time: false,
            conformance: Some(seconds(900)),
            uniform: vec![
                Planned::new(Latency(Change::Register, 20), seconds(16)),
                Planned::new(Latency(Change::Push, 8), seconds(3)),
                Planned::new(Load(Calls::Query, load_plan(QUERY_RATE, 1250, 750)), seconds(3)),
                Planned::new(Load(Calls::Beat, load_plan(BEAT_RATE, 1250, 750)), seconds(3)),
                Planned::new(Load(Calls::Register, load_plan(REGISTER_RATE, 1250, 750)), seconds(5)),
                Planned::last(Burst { instances: 2000, ..BURST }, seconds(12)),
            ],
            mixed: vec![Planned::new(Latency(Change::Register, 5), seconds(12))],
            quick_mixed: true,
            scenarios: &["dead-owner"],
        }
    }

    /// The comparison of throughput on a small machine, where a warm-up takes too long to repeat it in every round.
    fn warm() -> Self {
        let load = |calls, rate| {
            Planned::new(Load(calls, LoadPlan { warm_up: LONG_WARM_UP, ..load_plan(rate, 2000, 5000) }), seconds(30))
        };
        Self {
            name: "warm".into(),
            budget: seconds(4 * 3600),
            uniform: vec![
                Planned::new(Latency(Change::Register, 10), seconds(30)),
                Planned::new(Latency(Change::Push, 8), seconds(30)),
                load(Calls::Query, QUERY_RATE),
                load(Calls::Register, REGISTER_RATE),
                load(Calls::Publish, PERSISTENT_RATE),
                load(Calls::Read, QUERY_RATE),
            ],
            scenarios: &[],
            ..Self::quick()
        }
    }

    /// Three independent starts of each target, and load at full rate for ten seconds.
    fn standard() -> Self {
        let everything = vec![
            Planned::new(Latency(Change::Register, 20), seconds(60)),
            Planned::new(Latency(Change::Deregister, 10), seconds(30)),
            Planned::new(Latency(Change::Push, 8), seconds(30)),
            Planned::new(Load(Calls::Query, load_plan(QUERY_RATE, 4000, 10_000)), seconds(25)),
            Planned::new(Load(Calls::Beat, load_plan(BEAT_RATE, 4000, 10_000)), seconds(25)),
            Planned::new(Load(Calls::Register, load_plan(REGISTER_RATE, 4000, 10_000)), seconds(27)),
            Planned::new(Latency(Change::Persist, 10), seconds(20)),
            Planned::new(LoadPersistent(load_plan(PERSISTENT_RATE, 4000, 10_000)), seconds(45)),
            Planned::new(BURST, seconds(30)),
        ];
        Self {
            name: "standard".into(),
            rounds: 3,
            budget: seconds(75 * 60),
            one_at_a_time: true,
            conformance: Some(seconds(420)),
            uniform: everything.clone(),
            mixed: everything,
            quick_mixed: false,
            scenarios: &[],
        }
    }

    fn full() -> Self {
        let everything = vec![
            Planned::new(Latency(Change::Register, 100), seconds(240)),
            Planned::new(Latency(Change::Deregister, 50), seconds(120)),
            Planned::new(Latency(Change::Push, 30), seconds(130)),
            Planned::new(Load(Calls::Query, load_plan(QUERY_RATE, 30_000, 10_000)), seconds(50)),
            Planned::new(Load(Calls::Beat, load_plan(BEAT_RATE, 30_000, 10_000)), seconds(50)),
            Planned::new(Load(Calls::Register, load_plan(REGISTER_RATE, 30_000, 10_000)), seconds(60)),
            Planned::new(Latency(Change::Persist, 50), seconds(60)),
            Planned::new(LoadPersistent(load_plan(PERSISTENT_RATE, 30_000, 10_000)), seconds(100)),
            Planned::new(BURST, seconds(40)),
        ];
        Self {
            name: "full".into(),
            rounds: 5,
            budget: seconds(195 * 60),
            one_at_a_time: true,
            conformance: Some(seconds(600)),
            uniform: everything.clone(),
            mixed: everything,
            quick_mixed: false,
            scenarios: SCENARIOS,
        }
    }

    /// A command without experiments.
    pub(crate) fn none(name: &str) -> Self {
        Self::of(name, 1, Vec::new())
    }

    /// One experiment, at one target after the other, while no other cluster runs.
    pub(crate) fn alone(name: &str, plan: Planned) -> Self {
        Self { one_at_a_time: true, ..Self::of(name, 1, vec![plan]) }
    }

    /// Whether [`Self::scenarios`] run at the clusters that were measured, which saves their start.
    pub(crate) fn breaks_measured_clusters(&self) -> bool {
        !self.one_at_a_time && !self.scenarios.is_empty()
    }

    /// Whether instances without heartbeats must expire as usual for all that is planned.
    pub(crate) fn needs_expiry(&self) -> bool {
        self.uniform.iter().all(|it| it.experiment.needs_expiry())
    }

    /// These experiments alone, at every kind of target.
    pub(crate) fn of(name: &str, rounds: usize, plan: Vec<Planned>) -> Self {
        Self {
            name: name.into(),
            rounds,
            budget: Duration::from_secs(24 * 3600),
            one_at_a_time: false,
            conformance: None,
            uniform: plan.clone(),
            mixed: plan,
            quick_mixed: false,
            scenarios: &[],
        }
    }
}
