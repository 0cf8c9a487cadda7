//! Starts and ends faults.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::network::OUTSIDE;
use super::plan::Kind;
use super::world::World;

/// Longer than an instance lives without a beat.
const PAST_EXPIRY: Duration = Duration::from_secs(40);

impl World {
    /// Runs one fault after the other, according to the plan.
    pub(super) async fn trouble(self: Arc<Self>) {
        loop {
            self.pause(200, self.plan.fault_pause_ms_max).await;
            if self.network.is_calm() {
                return;
            }
            let kind = self.plan.kinds[self.network.random(0..self.plan.kinds.len())];
            let (node, other) = (self.network.random(0..self.plan.victims), self.network.random(1..self.plan.nodes));
            let fault = Arc::clone(&self).fault(kind, node, (node + other) % self.plan.nodes);
            self.network.spawn(fault);
        }
    }

    async fn pause(&self, least: u64, most: u64) {
        sleep(Duration::from_millis(self.network.random(least..=most))).await;
    }

    /// Waits for the duration of a fault, at most until all faults end.
    async fn last(&self) {
        self.pause(200, self.plan.fault_ms_max).await;
    }

    async fn fault(self: Arc<Self>, kind: Kind, node: usize, other: usize) {
        self.network.record(|| format!("{kind:?} {node} {other}"));
        let concerned = if kind.concerns_all() { 0..self.plan.nodes } else { node..node + 1 };
        self.network.checks.connections.fault(concerned.clone(), true);
        self.apply(kind, node, other).await;
        self.network.checks.connections.fault(concerned, false);
        self.network.record(|| format!("end of {kind:?} {node} {other}"));
    }

    async fn apply(&self, kind: Kind, node: usize, other: usize) {
        match kind {
            Kind::Isolate => {
                let others = (0..self.plan.nodes).filter(|one| *one != node);
                let mut cuts: Vec<_> = others.flat_map(|one| [(one, node), (node, one)]).collect();
                if self.network.random(0..2) == 0 {
                    cuts.extend([(OUTSIDE, node), (node, OUTSIDE)]);
                }
                self.cut(cuts).await;
            }
            Kind::Split => {
                let first: Vec<bool> = (0..self.plan.nodes).map(|_| self.network.random(0..2) == 0).collect();
                let pairs = (0..self.plan.nodes).flat_map(|one| (0..self.plan.nodes).map(move |two| (one, two)));
                self.cut(pairs.filter(|(one, two)| first[*one] != first[*two]).collect()).await;
            }
            Kind::OneWay => self.cut(vec![(node, other)]).await,
            Kind::Clients => self.cut(vec![(OUTSIDE, node), (node, OUTSIDE)]).await,
            Kind::OnePort(port) => {
                let others = (0..self.plan.nodes).filter(|one| *one != node);
                let ways = [0..1, 1..2, 0..2][self.network.random(0..3)].clone();
                let cuts = Vec::from_iter(
                    others.flat_map(|one| [(port, node, one), (port, one, node)][ways.clone()].to_vec()),
                );
                cuts.iter().for_each(|cut| self.network.cut_port(*cut, true));
                self.pause(5_000, 90_000).await;
                cuts.iter().for_each(|cut| self.network.cut_port(*cut, false));
            }
            Kind::Crash => {
                self.kill(node);
                self.last().await;
                self.boot(node);
            }
            Kind::Restart => {
                self.kill(node);
                self.pause(5, 1_000).await;
                self.boot(node);
            }
            Kind::Pause => {
                let Some(host) = self.network.host(node) else { return };
                host.process.pause();
                self.last().await;
                host.process.resume();
            }
            Kind::Slow => {
                self.network.slow(node, self.network.random(50..=1_500));
                self.last().await;
                self.network.slow(node, 0);
            }
            Kind::Replace => {
                self.kill(node);
                self.list(node, false).await;
                self.last().await;
                self.list(node, true).await;
                self.boot(node);
            }
            Kind::Leave => {
                let Some(host) = self.network.host(node) else { return };
                let leaving = Arc::clone(&host.process).run(async move { host.node.leave().await });
                // The node may be killed or paused meanwhile.
                let _ = timeout(Duration::from_secs(5), leaving).await;
                // A node that has left always ends, also when the faults are over by now.
                if self.network.host(node).is_some_and(|host| host.node.is_leaving()) {
                    self.stop(node);
                }
                self.kill(node);
                if !self.network.is_calm() {
                    self.last().await;
                }
                self.boot(node);
            }
            Kind::Unlist => {
                self.list(node, false).await;
                self.cut_for(vec![(OUTSIDE, node), (node, OUTSIDE)], PAST_EXPIRY).await;
                self.list(node, true).await;
                self.boot(node);
            }
            Kind::Unready => {
                self.kill(node);
                self.boot_with_delay(node, PAST_EXPIRY);
            }
        }
    }

    async fn cut(&self, cuts: Vec<(usize, usize)>) {
        self.cut_for(cuts, Duration::from_millis(self.network.random(200..=self.plan.fault_ms_max))).await;
    }

    async fn cut_for(&self, cuts: Vec<(usize, usize)>, time: Duration) {
        if self.network.is_calm() {
            return;
        }
        cuts.iter().for_each(|(from, to)| self.network.cut(*from, *to));
        sleep(time).await;
        cuts.iter().for_each(|(from, to)| self.network.mend(*from, *to));
    }

    /// Removes a node from the member list or adds it. Each node learns of that at a different time.
    pub(super) async fn list(&self, node: usize, present: bool) {
        {
            let mut listed = self.listed.lock();
            if present {
                listed.insert(node);
            } else if listed.len() > 2 {
                listed.remove(&node);
            }
        }
        for one in 0..self.plan.nodes {
            self.pause(0, 700).await;
            self.tell_members(one);
        }
    }
}
