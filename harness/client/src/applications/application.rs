//! What one application knows, and how it learns of changes.

use parking_lot::Mutex;
use serde::Deserialize;

use super::Fleet;
use super::plan::{FleetPlan, LEAD, Phase};

/// An application.
#[derive(Debug)]
pub(super) struct Application {
    pub(super) port: u16,
    pub(super) subscriptions: Vec<Subscription>,
    /// Whether it has the changed configuration. `None` while it does not listen.
    has_change: Mutex<Option<bool>>,
}

#[derive(Debug)]
pub(super) struct Subscription {
    service: u16,
    pub(super) name: String,
    /// The time of the list, and the sorted ports of its healthy instances.
    list: Mutex<Option<(i64, Vec<u16>)>>,
}

/// A push, or the response to a subscription.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WithList {
    service_info: List,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct List {
    name: String,
    last_ref_time: i64,
    hosts: Option<Vec<Host>>,
}

#[derive(Deserialize)]
struct Host {
    port: u16,
    healthy: bool,
}

impl Application {
    pub(super) fn new(plan: &FleetPlan, port: u16) -> Self {
        let subscription = |service| Subscription { service, name: plan.service_name(service), list: Mutex::default() };
        Self { port, subscriptions: plan.subscribed_by(port).map(subscription).collect(), has_change: Mutex::default() }
    }

    /// Takes the list in a message, and counts the changes that it brings. Like most SDKs, it ignores one that is not later.
    pub(super) fn take_list(&self, fleet: &Fleet, json: &[u8]) {
        let Ok(WithList { service_info: list }) = serde_json::from_slice(json) else { return };
        let Some(subscription) = self.subscriptions.iter().find(|it| list.name.ends_with(&it.name)) else { return };
        let mut ports: Vec<u16> = list.hosts.iter().flatten().filter(|it| it.healthy).map(|it| it.port).collect();
        ports.sort_unstable();
        ports.dedup();
        let mut known = subscription.list.lock();
        if let Some((time, before)) = &*known {
            if *time >= list.last_ref_time {
                return;
            }
            let added = ports.iter().filter(|it| before.binary_search(it).is_err());
            let removed = before.iter().filter(|it| ports.binary_search(it).is_err());
            let registrations = added.map(|port| fleet.plan.registration(*port));
            let ends = removed.filter_map(|port| fleet.plan.end(*port));
            fleet.arrived(Some(subscription.service), registrations.chain(ends));
        }
        *known = Some((list.last_ref_time, ports));
    }

    /// Takes the content of the shared configuration.
    pub(super) fn take_content(&self, fleet: &Fleet, content: &str) {
        let has_change = content == FleetPlan::content(Phase::Configuration);
        if self.has_change.lock().replace(has_change) != Some(true) && has_change {
            fleet.arrived(None, std::iter::once((Phase::Configuration, LEAD)));
        }
    }

    pub(super) fn stop_listening(&self) {
        *self.has_change.lock() = None;
    }

    /// What it lacks at the end of a phase that has these lists, in words.
    pub(super) fn lack(&self, phase: Phase, lists: &[Vec<u16>]) -> Option<String> {
        let of_list = |it: &Subscription| {
            let (known, right) = (it.list.lock(), lists.get(usize::from(it.service))?);
            let Some((_, ports)) = &*known else { return Some(format!("has no instance list for {}", it.name)) };
            let only_in = |one: &[u16], other: &[u16]| one.iter().filter(|it| other.binary_search(it).is_err()).count();
            let (missing, extra) = (ports != right).then(|| (only_in(right, ports), only_in(ports, right)))?;
            Some(format!("is missing {missing} instances of {}, and has {extra} that should be gone", it.name))
        };
        let is_current = *self.has_change.lock() == Some(phase >= Phase::Configuration);
        let of_content = || (!is_current).then(|| "does not have the current shared configuration".to_owned());
        self.subscriptions.iter().find_map(of_list).or_else(of_content).map(|it| format!("one application {it}"))
    }
}
