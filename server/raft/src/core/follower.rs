//! The follower: accepts entries and snapshots of a leader (compat/spec/jraft.md §5, "AppendEntries, receiver").

use super::member::{Member, Part};
use super::message::{AppendKind, AppendRequest, CallId, Output, RaftError, Response};
use super::store::Change;
use super::types::{Entry, PeerId, SnapshotMeta, Term};

impl Member {
    /// Accepts the sender as the leader of its term. Returns `None` if it is the leader, and otherwise the term for the
    /// answer.
    fn follow(&mut self, from: &PeerId, term: Term) -> Option<Term> {
        if term < self.hard.term {
            return Some(self.hard.term);
        }
        if term > self.hard.term || matches!(self.part, Part::Candidate { .. }) {
            self.step_down(term, "there is a leader");
        }
        if self.leader.as_ref().is_some_and(|leader| leader != from) {
            // Two leaders in one term are possible if a peer has lost its vote. Both must step down.
            self.step_down(term + 1, "there are two leaders in one term");
            return Some(term + 1);
        }
        if self.leader.is_none() {
            self.drop_pre_votes();
            self.leader = Some(from.clone());
        }
        self.leader_heard_ms = self.now_ms;
        self.leaderless_terms = 0;
        self.log_survey = None;
        self.rearm_election();
        None
    }

    fn drop_pre_votes(&mut self) {
        if let Part::Follower { pre_votes } = &mut self.part {
            *pre_votes = None;
        }
    }

    pub(super) fn on_append(&mut self, call: CallId, append: AppendRequest) {
        let AppendRequest { from, term, prev, entries, committed, kind } = append;
        if let Some(term) = self.follow(&from, term) {
            return self.reply(call, Response::Append { term, success: false, last_log_index: None });
        }
        if !entries.is_empty() && self.installing.is_some() {
            return self.reply_error(call, RaftError::EBUSY, format!("Node {} is installing snapshot.", self.me));
        }
        let agrees = match self.log.term_at(prev.index) {
            Some(term) => term == prev.term,
            // The entry is compacted here. Committed entries are the same on all members.
            None => prev.index <= self.commit,
        };
        if !agrees {
            let last_log_index = Some(self.log.last());
            return self.reply(call, Response::Append { term, success: false, last_log_index });
        }
        // Entries after the sent ones may differ from those of the leader.
        let reached = prev.index + u64::try_from(entries.len()).unwrap_or_default();
        let last_log_index = entries.is_empty().then(|| self.log.last());
        self.take_entries(entries);
        self.commit = self.commit.max(committed.min(reached).min(self.log.last()));
        self.known_commit = self.known_commit.max(committed);
        self.check_caught_up();
        // The response to a heartbeat confirms the term and no entry. If it waited for the sync of entries, a slow disk
        // would look like a dead follower, and the leader would step down.
        let after = if kind == AppendKind::Heartbeat { self.term_ticket } else { self.ticket };
        self.out.push(Output::Reply(call, Response::Append { term, success: true, last_log_index }, after));
    }

    /// Appends new entries, and drops conflicting ones of an earlier leader. Those are never committed, see
    /// `plausible`.
    fn take_entries(&mut self, mut entries: Vec<Entry>) {
        let same = |entry: &&Entry| match self.log.term_at(entry.index) {
            Some(term) => term == entry.term,
            None => entry.index < self.log.first(),
        };
        let known = entries.iter().take_while(same).count();
        let new = entries.split_off(known);
        let Some(first) = new.first() else { return };
        debug_assert!(first.index > self.commit, "something committed would be dropped");
        if first.index <= self.log.last() {
            let from = first.index;
            self.log.truncate_suffix(from);
            self.persist(Change::TruncateSuffix(from));
        }
        for entry in &new {
            self.log.push(entry.clone());
        }
        self.persist(Change::Append(new));
    }

    pub(super) fn on_install(&mut self, call: CallId, from: &PeerId, term: Term, meta: SnapshotMeta, uri: String) {
        if let Some(term) = self.follow(from, term) {
            return self.reply(call, Response::InstallSnapshot { term, success: false });
        }
        if meta.last_included_index <= self.commit {
            // This member has everything that the snapshot contains.
            return self.reply(call, Response::InstallSnapshot { term, success: true });
        }
        if self.installing.is_some() {
            return self.reply_error(call, RaftError::EBUSY, "A former snapshot is under installing");
        }
        self.installing = Some((call, meta.clone()));
        self.out.push(Output::InstallSnapshot { meta, uri });
    }

    pub(super) fn on_snapshot_installed(&mut self, result: Result<SnapshotMeta, RaftError>) {
        let Some((call, _)) = self.installing.take() else { return };
        let meta = match result {
            Ok(meta) => meta,
            Err(error) => return self.reply(call, Response::Error(error)),
        };
        let index = meta.last_included_index;
        if self.log.term_at(index) == Some(meta.last_included_term) {
            // The log continues after the snapshot. As with an own snapshot, some entries before it are kept.
            self.compact(meta);
        } else {
            self.log.reset(meta.clone());
            self.persist(Change::Reset(meta));
        }
        self.applied_by_snapshot(index);
        self.reply(call, Response::InstallSnapshot { term: self.hard.term, success: true });
    }

    pub(super) fn on_snapshot_saved(&mut self, meta: SnapshotMeta) {
        if meta.last_included_index > self.log.snapshot().last_included_index {
            self.compact(meta);
        }
    }

    fn compact(&mut self, meta: SnapshotMeta) {
        self.persist(Change::Snapshot(meta.clone()));
        if let Some(first) = self.log.compact(meta) {
            self.persist(Change::TruncatePrefix(first));
        }
    }
}
