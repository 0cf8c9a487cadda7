//! A newcomer is a member without a log: it starts for the first time, or lost its disk. In the second case it may have
//! acknowledged entries that it no longer has, and a vote could make a member leader that lacks them, too.
//!
//! | a newcomer | |
//! |---|---|
//! | votes | only for candidates without a log, which is how a group begins |
//! | stands for election | only as long as it has no log at all |
//! | is an ordinary member again | once its log reaches everything that any leader has reported as committed, and ends with an entry of the present term |
//!
//! If these rules leave a group without a leader, a [survey of all logs](super::log_survey) relaxes the first two.

use super::member::Member;
use super::store::Change;

impl Member {
    /// Checks after each append whether a newcomer has everything again. A leader has all entries that were committed
    /// before its term, and reports what it committed since.
    pub(super) fn check_caught_up(&mut self) {
        if self.log.last_id().term == self.hard.term && self.log.last() >= self.known_commit {
            self.has_caught_up();
        }
    }

    /// Makes a newcomer an ordinary member.
    pub(super) fn has_caught_up(&mut self) {
        self.log_survey = None;
        if self.hard.newcomer {
            self.hard.newcomer = false;
            self.persist(Change::HardState(self.hard.clone()));
        }
    }
}
