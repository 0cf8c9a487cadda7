//! Decides from the comparisons with its members whether a node may take part in its cluster.
//!
//! The settings of the cluster are those of its admitted members. If none responds, they are those of the members that
//! have data or were members before. In a new cluster they are those of the majority, once every member has responded.
//! Authentication is the exception: one member that requires it shows that the data is not for everybody.

use tandem_common::compat::Version;
use tandem_settings::exceptions::Topic;

use super::profile::{Position, Standing};
use super::{Comparison, Difference, Effect};

/// What a node must do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It matches its cluster, and may get data and serve clients.
    Admitted,
    /// It must compare again later.
    Wait,
    /// It has guessed another API version than this one of its cluster, and must start again.
    AdoptVersion(Version),
    /// It must stop because of these differences. There is at least one.
    Refused(Vec<Difference>),
}

/// A node that wants to be admitted.
#[derive(Debug, Clone, Copy)]
pub struct Applicant<'a> {
    /// Where it stands.
    pub position: Position,
    /// Its API version.
    pub version: Version,
    /// The differences that the operator permits.
    pub tolerated: &'a [Topic],
    /// The number of members of the cluster, including this node. `None` if that is unknown, so that only admitted members count.
    pub cluster_size: Option<usize>,
}

fn with_standing<'a>(members: &[&'a Comparison], standing: Standing) -> Vec<&'a Comparison> {
    members.iter().copied().filter(|member| member.position.standing == standing).collect()
}

impl Applicant<'_> {
    /// The verdict after these comparisons, one for each member that has responded.
    pub fn verdict(self, comparisons: &[Comparison]) -> Verdict {
        let mut members: Vec<&Comparison> = comparisons.iter().collect();
        if let Some(version) = self.version_to_adopt(&members) {
            return Verdict::AdoptVersion(version);
        }
        members.retain(|member| !self.is_version_unsettled(member));
        let opened = self.opened_data(&members);
        if !opened.is_empty() {
            return Verdict::Refused(opened);
        }
        let admitted = with_standing(&members, Standing::Admitted);
        if !admitted.is_empty() {
            return self.verdict_of_admitted(&admitted);
        }
        match self.position.standing {
            Standing::New => self.verdict_for_new_node(&members),
            Standing::Returning | Standing::Admitted => self.verdict_for_returning_node(&members),
        }
    }

    fn is_everyone(self, members: &[&Comparison]) -> bool {
        self.cluster_size.is_some_and(|size| members.len() + 1 >= size)
    }

    /// The differences from a member that keep this node out. A former member may roll some changes out.
    fn obstacles(self, member: &Comparison) -> impl Iterator<Item = &Difference> {
        let least_effect = if self.position.standing == Standing::New { Effect::Rollout } else { Effect::Refusal };
        let is_obstacle = move |it: &&Difference| it.effect >= least_effect && !self.tolerated.contains(&it.topic);
        member.differences.iter().filter(is_obstacle)
    }

    fn all_obstacles(self, members: &[&Comparison]) -> Vec<Difference> {
        members.iter().flat_map(|member| self.obstacles(member)).cloned().collect()
    }

    fn matches(self, member: &Comparison) -> bool {
        self.obstacles(member).next().is_none()
    }

    fn matches_majority(self, members: &[&Comparison]) -> bool {
        let matching = members.iter().filter(|member| self.matches(member)).count();
        self.cluster_size.is_some_and(|size| (matching + 1) * 2 > size)
    }

    /// The version of the cluster, if this node has guessed another one.
    fn version_to_adopt(self, members: &[&Comparison]) -> Option<Version> {
        if !self.position.is_version_guessed {
            return None;
        }
        let versions_of = |members: Vec<&Comparison>| members.iter().filter_map(|member| member.version).collect();
        let mut versions: Vec<Version> = versions_of(with_standing(members, Standing::Admitted));
        if versions.is_empty() {
            versions = versions_of(with_standing(members, Standing::Returning));
        }
        if versions.is_empty() && self.is_everyone(members) {
            versions = versions_of(members.iter().copied().filter(|it| !it.position.is_version_guessed).collect());
            if versions.is_empty() {
                // All members have guessed. The latest guess wins, because later versions open less by default.
                versions.extend(members.iter().filter_map(|member| member.version).chain([self.version]).max());
            }
        }
        if versions.iter().any(|version| version.is_like(self.version)) {
            return None;
        }
        versions.into_iter().min()
    }

    /// Whether this node or a new member may still adopt the version of the other one.
    fn is_version_unsettled(self, member: &Comparison) -> bool {
        let may_change = member.position.is_version_guessed || self.position.is_version_guessed;
        let differs = member.version.is_some_and(|version| !version.is_like(self.version));
        member.position.standing == Standing::New && may_change && differs
    }

    /// Where this node would serve without a login what a member protects. A new member cannot impose its authentication
    /// on a former member.
    fn opened_data(self, members: &[&Comparison]) -> Vec<Difference> {
        let counts =
            |member: &&Comparison| member.position.standing != Standing::New || self.position.standing == Standing::New;
        let members: Vec<&Comparison> = members.iter().copied().filter(counts).collect();
        let mut obstacles = self.all_obstacles(&members);
        obstacles.retain(|it| it.topic == Topic::Authentication && it.effect == Effect::Refusal);
        obstacles
    }

    /// Admitted members differ from each other while a change is rolled out. It is enough to match one of them in each topic.
    fn verdict_of_admitted(self, admitted: &[&Comparison]) -> Verdict {
        let mut obstacles = self.all_obstacles(admitted);
        obstacles.retain(|obstacle| !admitted.iter().any(|member| member.confirmed.contains(&obstacle.topic)));
        if obstacles.is_empty() { Verdict::Admitted } else { Verdict::Refused(obstacles) }
    }

    fn verdict_for_new_node(self, members: &[&Comparison]) -> Verdict {
        let returning = with_standing(members, Standing::Returning);
        if returning.iter().any(|member| self.matches(member)) {
            return Verdict::Admitted;
        }
        if !self.is_everyone(members) {
            return Verdict::Wait;
        }
        if !returning.is_empty() {
            return Verdict::Refused(self.all_obstacles(&returning));
        }
        let mut obstacles = self.all_obstacles(members);
        // New members without authentication refuse to start, so this node waits for them to be corrected.
        let lack_authentication = obstacles.iter().any(|obstacle| obstacle.effect == Effect::Lockout);
        obstacles.retain(|obstacle| obstacle.effect != Effect::Lockout);
        match (self.matches_majority(members), lack_authentication && obstacles.is_empty()) {
            (true, _) => Verdict::Admitted,
            (false, true) => Verdict::Wait,
            (false, false) => Verdict::Refused(obstacles),
        }
    }

    fn verdict_for_returning_node(self, members: &[&Comparison]) -> Verdict {
        if self.matches_majority(members) {
            return Verdict::Admitted;
        }
        // New members that differ from this node refuse to start.
        let obstacles = self.all_obstacles(&with_standing(members, Standing::Returning));
        if self.is_everyone(members) && !obstacles.is_empty() { Verdict::Refused(obstacles) } else { Verdict::Wait }
    }
}

#[cfg(test)]
mod tests {
    use super::Standing::{Admitted, New, Returning};
    use super::*;

    const OPEN_HERE: (Topic, Effect) = (Topic::Authentication, Effect::Refusal);
    const OPEN_THERE: (Topic, Effect) = (Topic::Authentication, Effect::Lockout);
    const VERSION: (Topic, Effect) = (Topic::Version, Effect::Rollout);
    const DATABASE: (Topic, Effect) = (Topic::Database, Effect::Refusal);

    fn member(standing: Standing, difference: Option<(Topic, Effect)>) -> Comparison {
        let mut confirmed = vec![Topic::Authentication, Topic::Version, Topic::Database];
        confirmed.retain(|topic| difference.is_none_or(|(differing, _)| differing != *topic));
        Comparison {
            position: Position { standing, is_version_guessed: false },
            version: Some(if difference == Some(VERSION) { Version::V3 } else { Version::V2 }),
            differences: Vec::from_iter(difference.map(|(topic, effect)| Difference {
                topic,
                effect,
                text: String::new(),
            })),
            confirmed,
        }
    }

    fn applicant(standing: Standing) -> Applicant<'static> {
        let position = Position { standing, is_version_guessed: false };
        Applicant { position, version: Version::V2, tolerated: &[], cluster_size: Some(3) }
    }

    fn outcome(standing: Standing, members: &[Comparison]) -> &'static str {
        match applicant(standing).verdict(members) {
            Verdict::Admitted => "admitted",
            Verdict::Wait => "wait",
            Verdict::AdoptVersion(_) => "adopt",
            Verdict::Refused(differences) => {
                assert!(!differences.is_empty());
                "refused"
            }
        }
    }

    #[test]
    fn a_new_cluster_needs_every_member_and_follows_the_majority() {
        assert_eq!(outcome(New, &[member(New, None)]), "wait");
        assert_eq!(outcome(New, &[member(New, None), member(New, Some(DATABASE))]), "admitted");
        assert_eq!(outcome(New, &[member(New, Some(VERSION)), member(New, Some(VERSION))]), "refused");
    }

    #[test]
    fn one_member_with_authentication_keeps_open_nodes_out() {
        assert_eq!(outcome(New, &[member(New, None), member(New, Some(OPEN_HERE))]), "refused");
        assert_eq!(outcome(Returning, &[member(Admitted, None), member(Admitted, Some(OPEN_HERE))]), "refused");
        assert_eq!(outcome(New, &[member(New, Some(OPEN_THERE)), member(New, Some(OPEN_THERE))]), "wait");
        assert_eq!(outcome(Returning, &[member(Returning, None), member(New, Some(OPEN_HERE))]), "admitted");
    }

    #[test]
    fn only_a_former_member_may_roll_a_change_out() {
        for change in [OPEN_THERE, VERSION] {
            assert_eq!(outcome(Returning, &[member(Admitted, Some(change))]), "admitted");
            assert_eq!(outcome(New, &[member(Admitted, Some(change))]), "refused");
            assert_eq!(outcome(New, &[member(Admitted, Some(change)), member(Admitted, None)]), "admitted");
        }
        let other_database = [member(Admitted, Some(DATABASE))];
        assert_eq!(outcome(Returning, &other_database), "refused");
        let tolerant = Applicant { tolerated: &[Topic::Database], ..applicant(Returning) };
        assert_eq!(tolerant.verdict(&other_database), Verdict::Admitted);
    }

    #[test]
    fn after_a_restart_of_all_members_the_majority_decides() {
        assert_eq!(outcome(Returning, &[]), "wait");
        assert_eq!(outcome(Returning, &[member(Returning, Some(DATABASE))]), "wait");
        assert_eq!(outcome(Returning, &[member(Returning, Some(DATABASE)), member(Returning, None)]), "admitted");
        let others = [member(Returning, Some(DATABASE)), member(Returning, Some(DATABASE))];
        assert_eq!(outcome(Returning, &others), "refused");
    }

    #[test]
    fn a_guessed_version_gives_way_to_the_member_with_data() {
        let guess = Position { standing: New, is_version_guessed: true };
        let guessing = Applicant { position: guess, ..applicant(New) };
        let also_guessing = || Comparison { position: guess, ..member(New, None) };
        assert_eq!(guessing.verdict(&[also_guessing()]), Verdict::Wait);
        for standing in [New, Returning, Admitted] {
            let members = [also_guessing(), member(standing, Some(VERSION))];
            assert_eq!(guessing.verdict(&members), Verdict::AdoptVersion(Version::V3));
        }
        let about_to_adopt = || Comparison { position: guess, ..member(New, Some(VERSION)) };
        assert_eq!(outcome(New, &[about_to_adopt(), about_to_adopt()]), "wait");
    }
}
