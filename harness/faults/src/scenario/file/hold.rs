//! The requirements of a scenario.

use std::fmt;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use tandem_targets::NodeKind;
use tandem_text::typos;

use super::Seconds;
use crate::check::{Check, FURTHER_NAMES, MUTUAL_EXCLUSION, NO_LOST_SETTING, NO_STALE_LIST};

/// Names of the checks.
pub(crate) fn checks() -> impl Iterator<Item = &'static str> {
    Check::ALL.into_iter().map(Check::name).chain(FURTHER_NAMES.map(|(name, _)| name))
}

/// Whether a check judges persistent data.
pub(super) fn is_about_registers(check: &str) -> bool {
    matches!(check, "no-lost-write" | "linearizable-writes" | "linearizable-reads" | "write-pause")
}

/// The kinds of nodes in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Only Tandem nodes.
    Tandem,
    /// No Tandem nodes: official Nacos or other servers.
    Nacos,
    /// Tandem and other nodes.
    Mixed,
}

impl Shape {
    /// The shape of a cluster whose nodes have these kinds.
    pub fn of<'a>(kinds: impl Iterator<Item = &'a str>) -> Self {
        let (tandem, others): (Vec<_>, Vec<_>) = kinds.partition(|kind| *kind == NodeKind::Tandem.name());
        match (tandem.len(), others.len()) {
            (0, _) => Self::Nacos,
            (_, 0) => Self::Tandem,
            _ => Self::Mixed,
        }
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A time limit for all targets, or one per shape.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(untagged)]
pub enum Bound {
    /// The limit for every target.
    All(Seconds),
    /// A limit per shape.
    Each {
        /// For clusters of Tandem nodes.
        tandem: Seconds,
        /// For clusters without Tandem nodes.
        nacos: Seconds,
        /// For mixed clusters.
        mixed: Seconds,
    },
}

impl Bound {
    /// The limit for the given shape.
    pub(crate) fn of(self, shape: Shape) -> Seconds {
        match (self, shape) {
            (Self::All(it), _) => it,
            (Self::Each { tandem, .. }, Shape::Tandem) => tandem,
            (Self::Each { nacos, .. }, Shape::Nacos) => nacos,
            (Self::Each { mixed, .. }, Shape::Mixed) => mixed,
        }
    }
}

/// The requirements of a scenario.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Hold {
    /// Names of the checks.
    pub checks: Vec<String>,
    /// Maximum time from the heal until all nodes agree.
    pub agree_within: Option<Bound>,
    /// Maximum time from the last heartbeat of a client until its instance is gone from every node.
    pub gone_within: Option<Bound>,
    /// Minimum share of client operations that must be answered after failover, in every phase from the first fault on.
    pub answered: Option<f64>,
    /// Maximum time until a client operation is answered after failover, from the first fault on.
    pub answered_within: Option<Seconds>,
    /// Maximum time without an acknowledged persistent write through a node without a fault.
    pub writes_within: Option<Bound>,
    /// Whether instances may be missing for no longer than at the official cluster of the same run.
    #[serde(default)]
    pub as_official: bool,
}

impl Hold {
    /// Whether an operator makes settings, which must stay.
    pub(in crate::scenario) fn has_settings(&self) -> bool {
        self.checks.iter().any(|it| it == NO_LOST_SETTING)
    }

    /// Whether the lists of gRPC subscribers are judged.
    pub(in crate::scenario) fn has_lists(&self) -> bool {
        self.checks.iter().any(|it| it == NO_STALE_LIST)
    }

    /// Whether refused publishes are judged.
    pub(in crate::scenario) fn has_refusals(&self) -> bool {
        self.checks.iter().any(|it| it == Check::NoRefusedConfig.name())
    }

    /// Whether clients contend for locks.
    pub(in crate::scenario) fn has_locks(&self) -> bool {
        self.checks.iter().any(|it| it == MUTUAL_EXCLUSION)
    }

    pub(super) fn check(&self) -> Result<()> {
        ensure!(!self.checks.is_empty(), "`checks` is empty, so the scenario could not fail");
        for check in &self.checks {
            ensure!(checks().any(|it| it == check), "there is no check {check:?}{}", typos::hint(check, checks()));
        }
        let names = |check: Check| self.checks.iter().any(|it| it == check.name());
        ensure!(
            self.writes_within.is_some() || !names(Check::WritePause),
            "the check write-pause needs a time limit; set `writes-within`"
        );
        let is_bounded = self.answered.is_some() || self.answered_within.is_some();
        ensure!(
            is_bounded || !names(Check::Availability),
            "the check availability needs a bound; set the fraction `answered` or the time `answered-within`"
        );
        ensure!(self.answered.is_none_or(|it| (0.0..=1.0).contains(&it)), "`answered` must be a fraction from 0 to 1");
        Ok(())
    }
}
