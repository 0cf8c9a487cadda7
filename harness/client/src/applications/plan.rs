//! The shape of a fleet, and when each change is due. Everything follows from the plan, so processes that share a fleet need no
//! common clock.
//!
//! Instances are numbered by their ports: those of the applications, then those of the shared service before its deployment,
//! those after it, one that joins when a node is lost, and those of the quiet service.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Instance;

/// Time from the beginning of a phase to its first change, in which new clients connect.
pub const LEAD: Duration = Duration::from_millis(500);

/// Instances that join a quiet service during the deployment. Only the first application subscribes to it.
const QUIET_INSTANCES: u16 = 10;

/// Most applications. The limits leave a port for every instance.
pub const APPLICATIONS_MAX: u16 = 50_000;
/// Most instances of a service.
pub const INSTANCES_MAX: u16 = 5000;
/// Most subscriptions of an application.
pub const SUBSCRIPTIONS_MAX: u16 = 1000;
/// The longest of each time.
pub const TIME_MAX: Duration = Duration::from_secs(3600);

/// A phase of the life of a fleet, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Phase {
    /// The shared service and then the applications start.
    Start,
    /// Nothing changes.
    Rest,
    /// Every instance of the shared service is replaced, and a quiet service gets a few.
    Deployment,
    /// The shared configuration changes.
    Configuration,
    /// A node is killed, and the shared service gets one more instance.
    Loss,
}

impl Phase {
    /// The name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Rest => "rest",
            Self::Deployment => "deployment",
            Self::Configuration => "shared configuration",
            Self::Loss => "loss of a node",
        }
    }
}

/// A fleet. The default is that of the manual.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FleetPlan {
    /// The beginning of all names.
    pub tag: String,
    /// Applications, each with two connections and one instance.
    pub applications: u16,
    /// Applications in a service.
    pub service_size: u16,
    /// Subscriptions of each application, with that of the shared service.
    pub subscriptions: u16,
    /// Instances of the shared service.
    pub instances: u16,
    /// Time between two starts.
    pub start_pace: Duration,
    /// Length of the rest.
    pub rest: Duration,
    /// Time between two replacements in the deployment.
    pub pace: Duration,
    /// Time after the last change of a phase until every application must have it.
    pub patience: Duration,
}

impl Default for FleetPlan {
    fn default() -> Self {
        Self {
            tag: "fleet".to_owned(),
            applications: 2000,
            service_size: 20,
            subscriptions: 10,
            instances: 100,
            start_pace: Duration::from_millis(4),
            rest: Duration::from_secs(10),
            pace: Duration::from_millis(50),
            patience: Duration::from_secs(60),
        }
    }
}

impl FleetPlan {
    /// Whether every size and time is within its limit.
    #[must_use]
    pub fn is_within_limits(&self) -> bool {
        (1..=APPLICATIONS_MAX).contains(&self.applications)
            && [self.service_size, self.instances].iter().all(|it| (1..=INSTANCES_MAX).contains(it))
            && (1..=SUBSCRIPTIONS_MAX).contains(&self.subscriptions)
            && [self.start_pace, self.rest, self.pace, self.patience].iter().all(|it| *it <= TIME_MAX)
    }

    /// The time from the beginning of a phase to its last change.
    #[must_use]
    pub fn length(&self, phase: Phase) -> Duration {
        match phase {
            Phase::Start => self.start_of(self.applications),
            Phase::Rest => self.rest,
            Phase::Deployment => LEAD + self.pace * u32::from(self.instances - 1),
            Phase::Configuration | Phase::Loss => LEAD,
        }
    }

    /// The time between two points of the timeline of a phase.
    #[must_use]
    pub fn step(&self, phase: Phase) -> Duration {
        Duration::from_millis(500) * (self.length(phase).as_secs() as u32 / 15 + 1)
    }

    /// The most connections at a time.
    #[must_use]
    pub fn connections(&self) -> usize {
        2 * usize::from(self.applications + self.instances + 1) + usize::from(QUIET_INSTANCES)
    }

    /// The id of the shared configuration.
    #[must_use]
    pub fn data_id(&self) -> String {
        format!("{}-shared", self.tag)
    }

    /// Its content in a phase, of 2 KB.
    #[must_use]
    pub fn content(phase: Phase) -> String {
        format!("{}changed={}", "key=value\n".repeat(200), phase >= Phase::Configuration)
    }

    /// The number of the shared service. Those of the applications have the numbers below.
    pub(super) fn shared(&self) -> u16 {
        self.applications.div_ceil(self.service_size)
    }

    /// The number of the quiet service.
    pub(super) fn quiet(&self) -> u16 {
        self.shared() + 1
    }

    pub(super) fn service_name(&self, service: u16) -> String {
        format!("{}-service{service}", self.tag)
    }

    /// The services that the application with this port subscribes to.
    pub(super) fn subscribed_by(&self, port: u16) -> impl Iterator<Item = u16> {
        let others = (1..self.subscriptions.min(self.shared() + 1)).map(move |it| (port + it) % self.shared());
        std::iter::once(self.shared()).chain(others).chain((port == 1).then_some(self.quiet()))
    }

    pub(super) fn application_ports(&self) -> Range<u16> {
        1..self.applications + 1
    }

    pub(super) fn former_ports(&self) -> Range<u16> {
        self.applications + 1..self.applications + 1 + self.instances
    }

    pub(super) fn deployed_ports(&self) -> Range<u16> {
        self.former_ports().end..self.former_ports().end + self.instances
    }

    pub(super) fn last_port(&self) -> u16 {
        self.deployed_ports().end
    }

    pub(super) fn quiet_ports(&self) -> Range<u16> {
        self.last_port() + 1..self.last_port() + 1 + QUIET_INSTANCES
    }

    /// The instance with this port, with the metadata of Spring Cloud.
    pub(super) fn instance(&self, port: u16) -> Instance {
        let service = match port {
            _ if port <= self.applications => port % self.shared(),
            _ if port <= self.last_port() => self.shared(),
            _ => self.quiet(),
        };
        let [high, low] = port.to_be_bytes();
        let metadata = r#"{"preserved.register.source":"SPRING_CLOUD","version":"1"}"#.to_owned();
        Instance { service: self.service_name(service), ip: format!("127.96.{high}.{low}"), port, metadata }
    }

    /// The ports in the list of every service at the end of a phase, sorted.
    pub(super) fn lists(&self, phase: Phase) -> Vec<Vec<u16>> {
        let mut lists = vec![Vec::new(); usize::from(self.shared())];
        self.application_ports().for_each(|port| lists[usize::from(port % self.shared())].push(port));
        let shared = if phase < Phase::Deployment { self.former_ports() } else { self.deployed_ports() };
        lists.push(shared.chain((phase == Phase::Loss).then_some(self.last_port())).collect());
        lists.push(self.quiet_ports().filter(|_| phase >= Phase::Deployment).collect());
        lists
    }

    /// When an instance registers: the phase, and the time since its beginning.
    pub(super) fn registration(&self, port: u16) -> (Phase, Duration) {
        let (former, deployed) = (self.former_ports(), self.deployed_ports());
        match port {
            _ if port < former.start => (Phase::Start, self.start_of(port)),
            _ if port < former.end => (Phase::Start, self.start_pace * u32::from(port - former.start)),
            _ if port < deployed.end => (Phase::Deployment, LEAD + self.pace * u32::from(port - deployed.start)),
            _ if port == self.last_port() => (Phase::Loss, LEAD),
            _ => {
                let spacing = (self.length(Phase::Deployment) - LEAD) / u32::from(QUIET_INSTANCES);
                (Phase::Deployment, LEAD + spacing * u32::from(port - self.last_port()))
            }
        }
    }

    /// When an instance ends, which is when its successor registers.
    pub(super) fn end(&self, port: u16) -> Option<(Phase, Duration)> {
        self.former_ports().contains(&port).then(|| self.registration(port + self.instances))
    }

    fn start_of(&self, port: u16) -> Duration {
        LEAD + self.start_pace * (u32::from(self.instances) + u32::from(port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_hold_what_has_registered_and_not_ended() {
        let largest = FleetPlan { applications: APPLICATIONS_MAX, instances: INSTANCES_MAX, ..FleetPlan::default() };
        let smallest = FleetPlan { applications: 1, instances: 1, ..FleetPlan::default() };
        for plan in [FleetPlan::default(), FleetPlan { service_size: 1, ..largest }, smallest] {
            for phase in [Phase::Start, Phase::Deployment, Phase::Loss] {
                let is_over = |(of, time)| of < phase || of == phase && time <= plan.length(phase);
                let is_live = |port: &u16| is_over(plan.registration(*port)) && !plan.end(*port).is_some_and(is_over);
                let mut listed = plan.lists(phase).concat();
                listed.sort_unstable();
                assert_eq!(listed, Vec::from_iter((1..plan.quiet_ports().end).filter(is_live)));
            }
            let subscribed = std::collections::BTreeSet::from_iter(plan.subscribed_by(plan.applications));
            let quiet = u16::from(plan.applications == 1);
            assert_eq!(subscribed.len(), usize::from(plan.subscriptions.min(plan.shared() + 1) + quiet));
        }
    }
}
