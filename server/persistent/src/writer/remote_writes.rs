//! Writes and reads that other members send to this node as the leader (compat/spec/jraft.md §3, §8, §9).

use prost::Message as _;
use tandem_naming::datum::keys::Key;
use tandem_naming::datum::record;

use super::service_lock::Record;
use super::write_attempt::NotApplied;
use super::{CHANGED_MEANWHILE, EXPECTED, Writer, apart_if_large};
use crate::entries::GROUP;
use crate::messages::{ReadRequest, Response, WriteRequest};
use crate::state::command::{Command, read_answer, read_keys};

fn failed(err_msg: impl Into<String>) -> Response {
    Response { err_msg: err_msg.into(), ..Response::default() }
}

fn no_leader() -> Response {
    failed(format!("Could not find leader : {GROUP}"))
}

impl Writer {
    /// Handles a write of another member. The answer has `success` only when the write is committed and applied.
    pub async fn on_write(&self, mut request: WriteRequest) -> Response {
        if request.group != GROUP {
            return failed(format!("Could not find the corresponding Raft Group : {}", request.group));
        }
        // A follower answers this before it looks at the request.
        if !self.is_leader(&self.consensus.status()) {
            return no_leader();
        }
        let command = match apart_if_large(request.encoded_len(), || Command::of(&request)) {
            Ok(command) => command,
            // Such an entry would stop official members for good.
            Err(skipped) => return failed(skipped.to_string()),
        };
        if let Some(reason) = harm(&command) {
            return failed(reason);
        }
        let expected = request.extend_info.remove(EXPECTED);
        let subjects = command.keys().into_iter().map(|key| Record::of(key));
        let (mut subjects, is_change): (Vec<_>, _) = (subjects.collect(), matches!(command, Command::Instance(_)));
        let _shared = match subjects.pop_if(|_| is_change) {
            Some(service) => Some(self.locks.shared(service).await),
            None => None,
        };
        let _locks = self.locks.all(subjects).await;
        let status = self.consensus.status();
        if !self.is_leader(&status) {
            return no_leader();
        }
        if expected.is_some() && *self.caught_up.lock() != status.term {
            if self.consensus.read().await.is_err() {
                return no_leader();
            }
            *self.caught_up.lock() = status.term;
        }
        if let Some(expected) = &expected
            && !is_change
            && !self.is_expected(&command, expected)
        {
            return failed(CHANGED_MEANWHILE);
        }
        match self.propose(&request).await {
            Ok((index, answer)) => {
                // Tandem members wait for this index. Official members get the answer of an official leader.
                let data = expected.map_or_else(|| answer.to_vec(), |_| index.to_string().into_bytes());
                // The data of a transaction are its outcome, so its index takes the field that a success leaves empty.
                let err_msg = matches!(command, Command::Transaction(_)).then(|| index.to_string()).unwrap_or_default();
                Response { success: true, data, err_msg }
            }
            Err(NotApplied::NotLogged(_)) => no_leader(),
            // The answer of an official leader that steps down.
            Err(NotApplied::Unknown(_)) => failed(""),
            Err(NotApplied::Refused(reason)) => failed(reason),
        }
    }

    /// Whether the records that a write was planned from are still current: both records of a service, or the switches.
    fn is_expected(&self, command: &Command, expected: &str) -> bool {
        let id = command.keys().into_iter().find_map(|key| match Key::of(key) {
            Key::Meta(id) | Key::List(id) => Some(id),
            Key::Switches | Key::Other => None,
        });
        match id {
            Some(id) => self.data.base(&id).fingerprint == expected,
            None => self.data.fingerprint(&command.keys()) == expected,
        }
    }

    /// Handles a read of another member without a log entry, which would stop official followers.
    pub(crate) async fn on_read(&self, request: ReadRequest) -> Response {
        if request.group != GROUP {
            return failed(format!("Could not find the corresponding Raft Group : {}", request.group));
        }
        if !self.is_leader(&self.consensus.status()) {
            return no_leader();
        }
        let keys = match read_keys(&request.data) {
            Ok(keys) => keys,
            Err(skipped) => return failed(skipped.to_string()),
        };
        match self.consensus.read().await {
            Ok(()) => Response { success: true, data: read_answer(&self.data.get(&keys)), ..Response::default() },
            Err(error) => {
                let message = "The conformance protocol is temporarily unavailable for reading, ";
                failed(format!("{message}{error}"))
            }
        }
    }
}

/// Why a write would damage members for good, if it would.
fn harm(command: &Command) -> Option<String> {
    let Command::Write(pairs) = command else { return None };
    pairs.iter().find_map(|(key, value)| {
        let Key::Meta(_) = Key::of(key) else { return None };
        match record::meta(value) {
            Ok(meta) if meta.clusters.values().any(|cluster| cluster.check_port == 0) => {
                Some("a cluster has port 0, which no member can read back".to_owned())
            }
            Ok(_) => None,
            Err(error) => Some(format!("no member could read it back: {error}")),
        }
    })
}
