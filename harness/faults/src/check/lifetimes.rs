//! The periods in which nodes must or must not show each instance, derived from the operations of its client.
//!
//! An instance is *owed* from an acknowledged registration or heartbeat on, while its client goes on sending
//! heartbeats. This ends when the client begins to deregister the instance, does its last operation, or has had no
//! heartbeat acknowledged for [`KEPT_FOR`]. Where clients fall silent, the last operation counts as a heartbeat.
//! An instance is *departed* from the acknowledgement of its deregistration
//! until its client registers it again or sends a heartbeat. It is *abandoned* when its client ends without an
//! acknowledged deregistration.
//!
//! A request without an answer, or with a server error, may take effect later: a paused server continues when it is
//! resumed, and the request may have been forwarded to such a server. The request is *open* until [`OPEN_FOR`] after
//! its end, and after the heal of every fault that was in force meanwhile. An instance that it registers lives until it
//! expires.

use tandem_results::history::{Ended, Event, Header, Op, OpKind, Try, Us};

use super::history_index::{Line, Spell};

/// The usual time in which an acknowledged change must reach every node. Nacos needs 2.2 s (`compat/spec/distro.md` §7.7).
pub(super) const VISIBLE_WITHIN: Us = 5_000_000;

/// Time until an acknowledged change must be visible on every node in this run.
pub(super) fn settling_time(header: &Header) -> Us {
    header.visible_within_us.unwrap_or(VISIBLE_WITHIN)
}

/// How long an instance is owed after an acknowledged heartbeat: official nodes mark it unhealthy then.
pub(super) const KEPT_FOR: Us = 15_000_000;

/// How much later a request without an answer may take effect.
const OPEN_FOR: Us = 10_000_000;

/// A period in which nodes must serve an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Owed {
    /// Time of the acknowledgement.
    pub(super) from: Us,
    /// Line of the acknowledgement.
    pub(super) line: Line,
    /// End of the period.
    pub(super) until: Us,
    /// Node that acknowledged the request.
    pub(super) by: Option<usize>,
}

/// A period in which nodes must not serve an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Departed {
    /// Time at which the deregistration was acknowledged.
    pub(super) at: Us,
    /// Line of the acknowledgement.
    pub(super) line: Line,
    /// Node that acknowledged the request.
    pub(super) by: Option<usize>,
    /// Time from which nothing excuses a node that shows the instance: the [`settling_time`] has passed, and
    /// registrations by open requests have expired.
    pub(super) forbidden_from: Us,
    /// End of the period.
    pub(super) until: Us,
}

/// An instance whose client ended without an acknowledged deregistration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Abandoned {
    /// Latest time at which a request of the client may have taken effect.
    pub(super) at: Us,
    /// Line of the client's last operation.
    pub(super) line: Line,
}

/// The history of an instance.
#[derive(Debug, Clone, Default)]
pub(super) struct Lifetime {
    /// Periods in order of time.
    pub(super) owed: Vec<Owed>,
    /// Periods in order of time.
    pub(super) departed: Vec<Departed>,
    /// Set if the instance is abandoned at the end.
    pub(super) abandoned: Option<Abandoned>,
}

impl Lifetime {
    /// The departed period that contains the given time.
    pub(super) fn departed_at(&self, at: Us) -> Option<&Departed> {
        self.departed.iter().rev().find(|it| it.at <= at && at < it.until)
    }
}

pub(super) fn lifetimes(events: &[Event], header: &Header, faults: &[Spell<'_>], end: Us) -> Vec<Lifetime> {
    let settled = settling_time(header);
    let mut ops: Vec<Vec<(Line, &Op)>> = Vec::new();
    for (position, event) in events.iter().enumerate() {
        if let Event::Op(op) = event
            && op.kind != OpKind::Query
        {
            let index = op.instance as usize;
            if ops.len() <= index {
                ops.resize_with(index + 1, Vec::new);
            }
            if let Some(it) = ops.get_mut(index) {
                it.push((position + 1, op));
            }
        }
    }
    ops.into_iter()
        .map(|mut ops| {
            ops.sort_by_key(|it| it.1.sent);
            let mut course = Course {
                gone_within: header.gone_within_us,
                falls_silent: header.clients_fall_silent,
                settled,
                faults,
                ..Course::default()
            };
            ops.iter().for_each(|(line, op)| course.step(*line, op));
            course.finish(end)
        })
        .collect()
}

/// The state of an instance while its operations are processed in order.
#[derive(Default)]
struct Course<'a> {
    gone_within: Us,
    falls_silent: bool,
    settled: Us,
    faults: &'a [Spell<'a>],
    lifetime: Lifetime,
    /// The current owed period, and the time of the last acknowledgement.
    open: Option<(Owed, Us)>,
    /// Until when an earlier registration or heartbeat may take effect.
    may_come: Us,
    /// Until when an earlier deregistration may take effect.
    may_go: Us,
    /// When the last registration or heartbeat ended.
    kept: Us,
}

impl Course<'_> {
    fn step(&mut self, line: Line, op: &Op) {
        let by = op.tries.last().map(|it| it.node);
        let is_acknowledged = op.ended == Ended::Acknowledged;
        match op.kind {
            OpKind::Query => {}
            OpKind::Register | OpKind::Beat => {
                self.lifetime.abandoned = None;
                if let Some(departed) = self.lifetime.departed.last_mut() {
                    departed.until = departed.until.min(op.sent);
                }
                if is_open(op) {
                    self.may_come = self.may_come.max(self.open_until(op));
                }
                self.kept = self.kept.max(op.done);
                if is_acknowledged && op.sent >= self.may_go {
                    if self.open.is_some_and(|(_, ack)| ack + KEPT_FOR < op.done) {
                        self.close(Us::MAX);
                    }
                    let owed = self.open.map_or(Owed { from: op.done, line, until: Us::MAX, by }, |it| it.0);
                    self.open = Some((owed, op.done));
                }
                if op.last {
                    self.close(if self.falls_silent { Us::MAX } else { op.sent });
                    self.lifetime.abandoned = Some(Abandoned { at: op.done.max(self.may_come), line });
                }
            }
            OpKind::Deregister => {
                self.close(op.sent);
                if is_open(op) {
                    self.may_go = self.may_go.max(self.open_until(op));
                }
                // A concurrent registration or heartbeat may have taken effect after the deregistration.
                let beside = if self.kept > op.sent { self.kept } else { 0 };
                let may_come = self.may_come.max(beside);
                if is_acknowledged {
                    let expired = if may_come > 0 { may_come.saturating_add(self.gone_within) } else { 0 };
                    let forbidden_from = (op.done + self.settled).max(expired);
                    self.lifetime.departed.push(Departed { at: op.done, line, by, forbidden_from, until: Us::MAX });
                    self.lifetime.abandoned = None;
                } else {
                    self.lifetime.abandoned = Some(Abandoned { at: op.done.max(may_come), line });
                }
            }
        }
    }

    fn close(&mut self, until: Us) {
        if let Some((owed, ack)) = self.open.take() {
            let until = until.min(ack + KEPT_FOR);
            if until > owed.from {
                self.lifetime.owed.push(Owed { until, ..owed });
            }
        }
    }

    fn finish(mut self, end: Us) -> Lifetime {
        // A client that still sends heartbeats at the end is alive until then.
        let until = match self.open {
            Some((_, ack)) if ack + KEPT_FOR > end => end + 1,
            _ => Us::MAX,
        };
        self.close(until);
        self.lifetime
    }

    fn open_until(&self, op: &Op) -> Us {
        // A request that is held up by a fault without a heal never takes effect.
        let over = self.faults.iter().filter(|it| it.fault.at <= op.done).map(Spell::over);
        over.filter(|it| *it >= op.sent).fold(op.done, Us::max).saturating_add(OPEN_FOR)
    }
}

/// Whether a server that was tried may still apply the operation.
fn is_open(op: &Op) -> bool {
    let is_open = |it: &Try| match it.status {
        None => !it.unreached,
        // A server that is not ready answers 503 and does nothing. Any other server error may come from a node to which
        // the request was forwarded.
        Some(status) => status >= 500 && status != 503,
    };
    op.indefinite || op.tries.iter().any(is_open)
}
