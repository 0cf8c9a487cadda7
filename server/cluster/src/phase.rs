//! The phase of a Tandem node's life, which it reports to the members. Only members that serve own services, so a
//! node takes its share when it is ready, and hands it over before it stops.
//!
//! All members must compute the same ring. Phases therefore count only while every healthy member reports one:
//! official nodes and earlier releases do not.

use crate::member::Member;

/// `extendInfo` key with the phase.
pub(crate) const PHASE: &str = "tandemPhase";

/// Where a node is between its start and its stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The node does not have the data of the cluster yet.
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

/// The addresses of the members that own services. If none serves, all healthy ones do.
pub(crate) fn owners<'a>(members: impl Iterator<Item = &'a Member>) -> Vec<String> {
    let mut owners: Vec<_> = members.filter(|member| member.state.is_healthy()).collect();
    let serves = |member: &&Member| member.phase() == Some(Phase::Serving);
    if owners.iter().all(|member| member.phase().is_some()) && owners.iter().any(serves) {
        owners.retain(serves);
    }
    owners.into_iter().map(|member| member.address.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::Phase::{Joining, Leaving, Serving};
    use super::*;

    #[test]
    fn only_serving_members_own_services_if_all_report_a_phase() {
        for (phases, expected) in [
            ([Some(Serving), Some(Joining), Some(Leaving)], "h:0"),
            ([Some(Serving), Some(Joining), None], "h:0 h:1 h:2"),
            ([Some(Joining), Some(Joining), Some(Leaving)], "h:0 h:1 h:2"),
        ] {
            let member = |(port, phase): (u16, Option<Phase>)| {
                let mut member = Member::listed("h", port);
                member.extend_info.extend(phase.map(|phase| (PHASE.to_owned(), phase.as_str().into())));
                member
            };
            let members: Vec<_> = (0..).zip(phases).map(member).collect();
            assert_eq!(owners(members.iter()).join(" "), expected, "{phases:?}");
        }
    }
}
