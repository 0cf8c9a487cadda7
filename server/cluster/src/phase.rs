//! The phase of a Tandem node's life, which it reports to the members. Only members that serve own services, so a
//! node takes its share when it is ready, and hands it over before it stops.
//!
//! All members must compute the same ring. Phases therefore count only while every healthy member reports one:
//! official nodes do not. A listed member that was never heard is left out of that, and owns nothing:
//! the members would find out at different times that it does not run yet.

use crate::member::Member;

/// `extendInfo` key with the phase.
pub(crate) const PHASE: &str = "tandemPhase";

/// Where a node is between its start and its stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The node does not have the data of the cluster: it starts, or is isolated.
    Joining,
    /// The node is a full member.
    Serving,
    /// The node was asked to stop.
    Leaving,
}

impl Phase {
    /// The text in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Phase::Joining => "joining",
            Phase::Serving => "serving",
            Phase::Leaving => "leaving",
        }
    }
}

impl Member {
    /// The phase that the member last reported.
    pub fn phase(&self) -> Option<Phase> {
        let said = self.extend_text(PHASE)?;
        [Phase::Joining, Phase::Serving, Phase::Leaving].into_iter().find(|phase| phase.as_str() == said)
    }
}

/// The addresses of the members that own services. If none serves, all healthy ones do. `answers` says whether a member
/// responds to reports.
pub(crate) fn owners<'a>(members: impl Iterator<Item = &'a Member>, answers: impl Fn(&str) -> bool) -> Vec<String> {
    let healthy: Vec<_> = members.filter(|member| member.state.is_healthy()).collect();
    let heard: Vec<_> = healthy.iter().filter(|member| member.has_reported() || answers(&member.address)).collect();
    let serves = |member: &&Member| member.phase() == Some(Phase::Serving);
    // A node that has heard nobody may be the only Tandem node among official ones.
    let phases_count =
        heard.len() > 1 && heard.iter().all(|member| member.phase().is_some()) && healthy.iter().any(serves);
    healthy.into_iter().filter(|member| !phases_count || serves(member)).map(|it| it.address.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::Phase::{Joining, Leaving, Serving};
    use super::*;

    fn owners_of(phases: [Option<Phase>; 3], all_answer: bool) -> String {
        let member = |(port, phase): (u16, Option<Phase>)| {
            let Some(phase) = phase else { return Member::listed("h", port) };
            let mut member = Member::own("h", port);
            member.extend_info.insert(PHASE.to_owned(), phase.as_str().into());
            member
        };
        let members: Vec<_> = (0..).zip(phases).map(member).collect();
        owners(members.iter(), |_| all_answer).join(" ")
    }

    #[test]
    fn only_serving_members_own_services_if_all_report_a_phase() {
        assert_eq!(owners_of([Some(Serving), Some(Joining), Some(Leaving)], true), "h:0");
        assert_eq!(owners_of([Some(Serving), Some(Joining), None], true), "h:0 h:1 h:2");
        assert_eq!(owners_of([Some(Joining), Some(Joining), Some(Leaving)], true), "h:0 h:1 h:2");
    }

    #[test]
    fn among_tandem_nodes_a_member_that_was_never_heard_owns_nothing() {
        assert_eq!(owners_of([Some(Serving), Some(Serving), None], false), "h:0 h:1");
        assert_eq!(owners_of([Some(Serving), None, None], false), "h:0 h:1 h:2");
    }
}
