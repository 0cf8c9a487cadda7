//! The first start of one to five new members, with crashes, partitions and wiped disks.
//!
//! Here the test plays the hosts of the members. As in a node, a host founds the group only when no member has a log, and
//! begins a survey of the logs when all members run and none has a leader.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tandem_test_support::sweep;

use super::checks::Violation;
use super::plan::Plan;
use super::world::World;
use super::{RECOVERY_MS, is_well};
use crate::core::message::{Input, Status};
use crate::core::{Configuration, PeerId};

/// Time between two actions of the hosts, ms.
const HOST_PERIOD_MS: u64 = 10;
/// How long the hosts wait without a leader before they begin a survey, ms.
const LEADERLESS_MS: u64 = 1_000;
/// How long it takes to replace a disk, ms. No message of the node is under way after that time.
const REPLACEMENT_MS: u64 = 2_000;

/// What may happen in a world.
#[derive(Debug, Clone, Copy)]
struct Rules {
    members: usize,
    wipes_disks: bool,
    surveys_logs: bool,
}

struct FirstStart {
    world: World,
    rules: Rules,
    /// The last time at which a member was down or knew a leader.
    leaderless_since_ms: u64,
}

impl FirstStart {
    fn new(seed: u64, rules: Rules) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        // Without first voters, every node begins as a newcomer. The faults come from this file alone.
        let plan = Plan { nodes: rules.members, voters: 0, fault_pause_ms_max: u64::MAX / 2, ..Plan::draw(&mut rng) };
        FirstStart { world: World::of_plan(plan, rng, None, false), rules, leaderless_since_ms: 0 }
    }

    /// The status of every member, if all of them run and reach each other.
    fn all_statuses(&self) -> Option<Vec<Status>> {
        if (0..self.rules.members).any(|node| self.world.is_cut(0, node)) {
            return None;
        }
        self.world.nodes.iter().map(|node| Some(node.process.as_ref()?.member.status())).collect()
    }

    fn act_as_hosts(&mut self) -> Result<(), Violation> {
        let statuses = self.all_statuses();
        let Some(statuses) = statuses.filter(|all| all.iter().all(|status| status.leader.is_none())) else {
            self.leaderless_since_ms = self.world.now_ms;
            return Ok(());
        };
        let members: Vec<PeerId> = self.world.nodes.iter().map(|node| node.peer.clone()).collect();
        let node = self.world.rng.random_range(0..members.len());
        if statuses.iter().all(|status| !status.has_entries) {
            return self.world.input(node, Input::Found(Configuration::of(members)));
        }
        if self.rules.surveys_logs && self.world.now_ms - self.leaderless_since_ms >= LEADERLESS_MS {
            return self.world.input(node, Input::SurveyLogs(members));
        }
        Ok(())
    }

    fn run_for(&mut self, duration_ms: u64) -> Result<(), Violation> {
        let end_ms = self.world.now_ms + duration_ms;
        while self.world.now_ms < end_ms {
            self.world.run_until(end_ms.min(self.world.now_ms + HOST_PERIOD_MS))?;
            self.act_as_hosts()?;
        }
        Ok(())
    }

    fn some_nodes(&mut self) -> Vec<usize> {
        (0..self.rules.members).filter(|_| self.world.rng.random_bool(0.5)).collect()
    }

    /// Lets a leader reach only some members with its first entries.
    fn isolate_next_leader(&mut self) -> Result<(), Violation> {
        let end_ms = self.world.now_ms + 3 * LEADERLESS_MS;
        while self.world.leader().is_none() && self.world.now_ms < end_ms {
            self.run_for(1)?;
        }
        self.world.island = self.some_nodes().into_iter().chain(self.world.leader()).collect();
        Ok(())
    }

    /// Crashes some members at a random moment, and starts them again.
    fn crash_some(&mut self) -> Result<(), Violation> {
        if self.world.rng.random_bool(0.7) {
            self.isolate_next_leader()?;
        }
        let pause_ms = self.world.rng.random_range(0..150);
        self.run_for(pause_ms)?;
        let mut has_wiped = false;
        for node in self.some_nodes() {
            self.world.crash(node);
            if self.rules.wipes_disks && self.world.rng.random_bool(0.6) {
                self.world.nodes[node].wipe_disk();
                has_wiped = true;
            }
        }
        if has_wiped {
            self.run_for(REPLACEMENT_MS)?;
        }
        if self.rules.wipes_disks {
            let logs: Vec<_> = self.world.nodes.iter().map(|node| node.whole_log()).collect();
            self.world.checks.forget_wiped(&logs);
        }
        self.world.island.clear();
        for node in 0..self.rules.members {
            if self.world.nodes[node].process.is_none() {
                self.world.start(node);
            }
        }
        Ok(())
    }

    /// Returns whether the group works again in time.
    fn run(mut self) -> Result<bool, Violation> {
        for _ in 0..self.world.rng.random_range(1..=3) {
            self.crash_some()?;
        }
        self.world.heal();
        let writes_before = self.world.checks.writes_answered;
        let end_ms = self.world.now_ms + RECOVERY_MS;
        while !is_well(&self.world, writes_before) && self.world.now_ms < end_ms {
            if let Some(leader) = self.world.leader()
                && self.world.is_idle(leader)
                && self.world.checks.writes_answered == writes_before
            {
                self.world.propose(leader)?;
            }
            self.run_for(50)?;
        }
        Ok(is_well(&self.world, writes_before))
    }
}

/// The seeds of the worlds that stay without a working group.
fn stalled_seeds(rules: Rules) -> Vec<u64> {
    let stalls = |seed: &u64| match FirstStart::new(*seed, rules).run() {
        Ok(recovers) => !recovers,
        Err(violation) => panic!("seed {seed} with {rules:?}: {violation:?}"),
    };
    (0..sweep::size(60, 1_000)).filter(stalls).collect()
}

#[test]
fn new_members_elect_a_leader_after_any_crash() {
    for members in 1..=5 {
        for wipes_disks in [false, true] {
            let rules = Rules { members, wipes_disks, surveys_logs: true };
            assert_eq!(stalled_seeds(rules), [0; 0], "{rules:?}");
        }
    }
}

/// Shows that these worlds contain the stalls which the survey ends.
#[test]
fn without_a_survey_of_the_logs_some_first_starts_stall() {
    for (members, wipes_disks) in [(4, false), (3, true)] {
        let rules = Rules { members, wipes_disks, surveys_logs: false };
        assert!(!stalled_seeds(rules).is_empty(), "{rules:?}");
    }
}
