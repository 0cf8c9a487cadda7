//! The history of scripted instances: their updates, their health, and the ports that servers check. These events are a type
//! of their own.

use std::path::Path;

use anyhow::Result;
use serde::Serialize;

use super::{Outcome, Us};

/// The events of one run of scripts. Each list is in the order of time.
#[derive(Debug, Default)]
pub(crate) struct UpdateHistory {
    pub(crate) requests: Vec<SentRequest>,
    pub(crate) updates: Vec<Update>,
    pub(crate) sights: Vec<Sight>,
    /// Why a script ended early, by its number.
    pub(crate) failures: Vec<(usize, String)>,
    /// Why a node's pushes were not received.
    pub(crate) unwatched: Vec<String>,
}

/// One attempt at one node.
#[derive(Debug, Serialize)]
pub(crate) struct SentRequest {
    /// Position of the operation in its script.
    pub(crate) operation: usize,
    pub(crate) sent_ms: f64,
    pub(crate) answered_ms: f64,
    /// Address of the node.
    pub(crate) node: String,
    pub(crate) action: &'static str,
    pub(crate) namespace: String,
    /// Grouped name of the service.
    pub(crate) service: String,
    pub(crate) instance: String,
    /// The request line without the version.
    pub(crate) request: String,
    pub(crate) outcome: Outcome,
    /// HTTP status; absent without an answer.
    pub(crate) status: Option<u16>,
    /// The start of the answer, or why there was none.
    pub(crate) answer: String,
}

/// An operation of a script: requests, or a port that closes or opens.
#[derive(Debug, Serialize)]
pub(crate) struct Update {
    pub(crate) script: usize,
    /// Position of the operation in its script.
    pub(crate) operation: usize,
    /// The start of its last attempt. A server's own timer starts between this time and `done`.
    pub(crate) sent: Us,
    pub(crate) done: Us,
    /// Requests that were repeated.
    pub(crate) retries: u64,
    pub(crate) outcome: Outcome,
}

/// A node shows an instance differently than before.
#[derive(Debug, Serialize)]
pub(crate) struct Sight {
    pub(crate) script: usize,
    pub(crate) node: usize,
    pub(crate) is_pushed: bool,
    /// When the last read that showed the former state was sent.
    pub(crate) not_before: Us,
    pub(crate) seen: Us,
    /// `None` if the instance is not listed.
    pub(crate) listed: Option<ListedInstance>,
}

/// An instance as a node shows it.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct ListedInstance {
    pub(crate) is_healthy: bool,
    /// The weight, `enabled` and metadata as text, if the response has them.
    pub(crate) record: Option<String>,
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Line<'a> {
    Request(&'a SentRequest),
    Update(&'a Update),
    Sight(&'a Sight),
}

impl UpdateHistory {
    /// Writes the events as JSON lines, one kind after the other.
    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        let (requests, updates) = (self.requests.iter().map(Line::Request), self.updates.iter().map(Line::Update));
        super::write(path, &Vec::from_iter(requests.chain(updates).chain(self.sights.iter().map(Line::Sight))))
    }
}
