//! Ends a stall in which the members without a complete log are needed for a majority.
//!
//! A [newcomer](super::newcomer) does not vote for a candidate with a log, because it may have acknowledged an entry that
//! the candidate lacks. That rule can stall a group: the first leader may die before a majority has its first entry, or
//! a majority may lose its disks.
//!
//! The rule is not needed once the newcomer knows how far the log of every other member reaches. A candidate whose log is
//! at least as new as all of those has every committed entry that still exists. The newcomer learns about the logs from
//! pre-votes, which every member without a leader sends. A newcomer that may not stand for election sends pre-votes as
//! well during a survey, and ignores the responses.

use std::collections::BTreeMap;

use super::member::Member;
use super::message::{LogId, VoteRequest};
use super::types::{PeerId, Term};

/// What the other members have reported since the survey began.
#[derive(Debug, Default)]
pub(super) struct LogSurvey {
    /// The other members that may have a log.
    members: Vec<PeerId>,
    /// The last entry of each member that has sent a pre-vote.
    last_entries: BTreeMap<PeerId, LogId>,
    /// The highest term in these pre-votes. The newcomer may have voted in any earlier term, and forgotten that.
    highest_term: Term,
}

impl Member {
    /// Begins a survey of these members, or changes the members of a running one. A member with a complete log needs none.
    pub(super) fn survey_logs(&mut self, mut members: Vec<PeerId>) {
        let has_complete_log = !self.hard.newcomer && self.log.last() > 0;
        if has_complete_log {
            return;
        }
        members.extend(self.voters_but_me());
        members.retain(|member| *member != self.me);
        members.sort();
        members.dedup();
        self.log_survey.get_or_insert_default().members = members;
    }

    /// The members that must hear about the log of this member. Empty without a survey.
    pub(super) fn surveyed_members(&self) -> Vec<PeerId> {
        self.log_survey.iter().flat_map(|survey| survey.members.clone()).collect()
    }

    /// Records what a pre-vote says about the log of its sender.
    pub(super) fn note_pre_vote(&mut self, vote: &VoteRequest) {
        if let Some(survey) = &mut self.log_survey
            && survey.members.contains(&vote.from)
        {
            survey.last_entries.insert(vote.from.clone(), vote.last);
            survey.highest_term = survey.highest_term.max(vote.term);
        }
    }

    /// Whether every other member has reported, and no log is newer than one that ends with this entry.
    pub(super) fn is_newest_log(&self, last: LogId) -> bool {
        let Some(survey) = &self.log_survey else { return false };
        let is_not_newer = |member: &PeerId| survey.last_entries.get(member).is_some_and(|reported| *reported <= last);
        last >= self.log.last_id() && survey.members.iter().all(is_not_newer)
    }

    /// Whether the survey shows that this candidate may lead.
    pub(super) fn survey_supports(&self, vote: &VoteRequest) -> bool {
        let Some(survey) = &self.log_survey else { return false };
        survey.members.contains(&vote.from) && vote.term >= survey.highest_term && self.is_newest_log(vote.last)
    }
}
