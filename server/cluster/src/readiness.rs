//! When a node serves clients: the official server status (compat/spec/membership.md §7.3).
//!
//! | status | until | requests of clients |
//! |---|---|---|
//! | `STARTING` | the member list is known and the peers were asked for their lists (`distro::load`) | refused |
//! | `DOWN` | persistent data is up to date (`GroupMember::catch_up`), peers that were missing at the start are asked again, and with `nacos.naming.data.warmup` the lists of a peer are here | refused |
//! | `UP` | the node stops | served |
//!
//! The switch `overriddenServerStatus` replaces this status. Members are always answered. `/actuator/health` and the
//! health check of containers say UP when clients are served, no background task has failed, and the node is not
//! leaving (`Node::is_ready`).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use tokio::sync::Notify;

/// Status of naming on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the official names")]
pub enum ServerStatus {
    Starting,
    Up,
    Down,
    Paused,
    ReadOnly,
    WriteOnly,
}

impl ServerStatus {
    /// The official name.
    pub fn as_str(self) -> &'static str {
        match self {
            ServerStatus::Starting => "STARTING",
            ServerStatus::Up => "UP",
            ServerStatus::Down => "DOWN",
            ServerStatus::Paused => "PAUSED",
            ServerStatus::ReadOnly => "READ_ONLY",
            ServerStatus::WriteOnly => "WRITE_ONLY",
        }
    }

    /// The status of an official name.
    pub fn named(name: &str) -> Option<Self> {
        use ServerStatus::{Down, Paused, ReadOnly, Starting, Up, WriteOnly};
        [Starting, Up, Down, Paused, ReadOnly, WriteOnly].into_iter().find(|status| status.as_str() == name)
    }

    /// Whether a request passes. `from_member` looks for a user agent that begins with `Nacos-Server`, which a node that is
    /// up need not know.
    pub fn admits(self, is_get: bool, from_member: impl FnOnce() -> bool) -> bool {
        match self {
            ServerStatus::Up => true,
            ServerStatus::ReadOnly => is_get || from_member(),
            ServerStatus::WriteOnly => !is_get || from_member(),
            ServerStatus::Starting | ServerStatus::Down | ServerStatus::Paused => from_member(),
        }
    }

    /// Whether clients can read or write.
    pub fn serves_clients(self) -> bool {
        self.admits(true, || false) || self.admits(false, || false)
    }
}

/// The status of one node, computed for every request. Official nodes compute it every 5 s.
#[derive(Debug)]
pub struct Status {
    has_started: AtomicBool,
    /// Notified when a part of the start is done.
    start: Notify,
    data_ready: AtomicBool,
    consensus_ready: AtomicBool,
    is_held: AtomicBool,
    overridden: RwLock<Option<ServerStatus>>,
}

impl Status {
    /// The status is STARTING, then DOWN until [`Status::consensus_is_ready`] was called. With `wait_for_data`
    /// (`nacos.naming.data.warmup`) also until [`Status::data_is_ready`] was called.
    pub fn new(wait_for_data: bool) -> Self {
        Status {
            has_started: AtomicBool::new(false),
            start: Notify::new(),
            data_ready: AtomicBool::new(!wait_for_data),
            consensus_ready: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            overridden: RwLock::new(None),
        }
    }

    /// Ends the status STARTING.
    pub fn started(&self) {
        self.has_started.store(true, Ordering::Release);
        self.start.notify_waiters();
    }

    /// Waits until the status is no longer STARTING. Returns false if that takes longer than `limit`.
    pub async fn wait_started(&self, limit: Duration) -> bool {
        let has_started = || self.has_started.load(Ordering::Acquire);
        has_started() || tokio::time::timeout(limit, self.until(has_started)).await.is_ok()
    }

    /// Waits until the node has all its data, whatever the switch says.
    pub async fn wait_up(&self) {
        self.until(|| self.computed() == ServerStatus::Up).await;
    }

    async fn until(&self, holds: impl Fn() -> bool) {
        loop {
            // Created before the check, so that no notification is missed.
            let step = self.start.notified();
            if holds() {
                return;
            }
            step.await;
        }
    }

    /// The consensus group has a leader, and all committed entries are applied here.
    pub fn consensus_is_ready(&self) {
        self.consensus_ready.store(true, Ordering::Release);
        self.start.notify_waiters();
    }

    /// Waits for [`Status::consensus_is_ready`].
    pub async fn wait_consensus(&self) {
        self.until(|| self.consensus_ready.load(Ordering::Acquire)).await;
    }

    /// Keeps the status DOWN, or ends that.
    pub fn hold(&self, is_held: bool) {
        self.is_held.store(is_held, Ordering::Release);
        self.start.notify_waiters();
    }

    /// The lists of a peer were loaded.
    pub fn data_is_ready(&self) {
        self.data_ready.store(true, Ordering::Release);
        self.start.notify_waiters();
    }

    /// Sets the switch `overriddenServerStatus`. A missing, blank or unknown name ends the override. Official nodes
    /// never compute their status again after an unknown name.
    pub fn overrides(&self, name: Option<&str>) {
        *self.overridden.write() = name.and_then(ServerStatus::named);
    }

    /// The status now.
    pub fn current(&self) -> ServerStatus {
        self.overridden.read().unwrap_or_else(|| self.computed())
    }

    fn computed(&self) -> ServerStatus {
        let ready = self.data_ready.load(Ordering::Acquire)
            && self.consensus_ready.load(Ordering::Acquire)
            && !self.is_held.load(Ordering::Acquire);
        match (self.has_started.load(Ordering::Acquire), ready) {
            (false, _) => ServerStatus::Starting,
            (true, false) => ServerStatus::Down,
            (true, true) => ServerStatus::Up,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admission_table() {
        // compat/spec/membership.md §7.3, M24: GET, other method, member's GET, member's other
        for (name, passes) in [
            ("UP", [true, true, true, true]),
            ("READ_ONLY", [true, false, true, true]),
            ("WRITE_ONLY", [false, true, true, true]),
            ("DOWN", [false, false, true, true]),
            ("STARTING", [false, false, true, true]),
            ("PAUSED", [false, false, true, true]),
        ] {
            let status = ServerStatus::named(name).unwrap();
            let seen =
                [(true, false), (false, false), (true, true), (false, true)].map(|(g, m)| status.admits(g, || m));
            assert_eq!(seen, passes, "{name}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_continue_after_the_start() {
        let status = Status::new(false);
        assert!(!status.wait_started(Duration::from_secs(1)).await);
        let (served, ()) = tokio::join!(status.wait_started(Duration::from_secs(1)), async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            status.started();
        });
        assert!(served && status.wait_started(Duration::ZERO).await);
    }

    #[test]
    fn worked_out_at_once() {
        let status = Status::new(true);
        assert_eq!(status.current(), ServerStatus::Starting);
        status.started();
        assert_eq!(status.current(), ServerStatus::Down);
        status.overrides(Some("PAUSED"));
        assert_eq!(status.current(), ServerStatus::Paused);
        status.overrides(Some("nonsense"));
        assert_eq!(status.current(), ServerStatus::Down);
        status.overrides(None);
        status.data_is_ready();
        assert_eq!(status.current(), ServerStatus::Down);
        status.consensus_is_ready();
        assert_eq!(status.current(), ServerStatus::Up);
        let status = Status::new(false);
        status.consensus_is_ready();
        status.started();
        assert_eq!(status.current(), ServerStatus::Up);
    }
}
