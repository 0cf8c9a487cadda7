//! Assigns members to the roles of a case. The same steps run with several assignments, which differ only in the role
//! of the subject.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use serde::Deserialize;
use tandem_targets::ring::responsible;

use super::case::WireFile;
use crate::case::Case;

/// A role in a case.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The member that receives the harness' request.
    Asked,
    /// The other party of that member: the owner of the service, or the sender of a message.
    #[default]
    Peer,
    /// The remaining member.
    Third,
    /// The harness in the role of a member.
    Foreign,
}

/// Roles that the subject takes in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SubjectRoles {
    /// The subject first receives the harness' requests, then owns the service.
    Forward,
    /// The subject receives the harness' requests.
    Member,
    /// The harness sends no requests. The subject is first the sender of the members' own traffic, then the receiver.
    Traffic,
}

/// An assignment of members to roles. Members are identified by their index.
#[derive(Debug, Clone)]
pub struct Assignment {
    /// The part of a result's id after the `@`; empty for the reference.
    pub name: &'static str,
    /// Indexes of the members in the roles `asked`, `peer` and `third`.
    pub roles: [usize; 3],
    /// Addresses of all members by index.
    pub members: Vec<String>,
    /// Address of the harness in its role as a member.
    pub foreign: String,
    /// Names of services by placeholder.
    services: BTreeMap<String, String>,
}

impl SubjectRoles {
    /// The assignments of a file: first the reference's, then those with the subject. `real` are the indexes of the two
    /// real nodes.
    pub fn assignments(self, real: [usize; 2], subject: usize) -> Vec<(&'static str, [usize; 3])> {
        let [one, two] = real;
        let mut assignments = vec![("", [one, two, subject])];
        match self {
            Self::Forward => {
                assignments.push(("tandem-asked", [subject, two, one]));
                assignments.push(("tandem-owner", [one, subject, two]));
            }
            Self::Member => assignments.push(("mixed", [subject, two, one])),
            Self::Traffic => {
                assignments.push(("tandem-sends", [subject, two, one]));
                assignments.push(("tandem-receives", [one, subject, two]));
            }
        }
        assignments
    }
}

impl Assignment {
    /// Assigns the roles and chooses a name for every service of the file. `names` is a counter for the whole run.
    pub fn new(
        (name, roles): (&'static str, [usize; 3]),
        members: &[String],
        foreign: &str,
        file: &WireFile,
        names: &mut u32,
    ) -> Result<Self> {
        let mut assigned =
            Self { name, roles, members: members.to_vec(), foreign: foreign.to_owned(), services: BTreeMap::new() };
        for (key, rule) in &file.services {
            let owner = assigned.address(rule.owner).to_owned();
            let name = assigned.name_owned_by(&owner, &rule.group, names);
            assigned.services.insert(key.clone(), name.with_context(|| format!("no service is owned by {owner}"))?);
        }
        Ok(assigned)
    }

    /// An assignment without services and without the harness as a member.
    pub fn bare((name, roles): (&'static str, [usize; 3]), members: &[String]) -> Self {
        Self { name, roles, members: members.to_vec(), foreign: "-".to_owned(), services: BTreeMap::new() }
    }

    /// Index of the member in a role; `None` for the harness.
    pub fn index(&self, role: Role) -> Option<usize> {
        let [asked, peer, third] = self.roles;
        match role {
            Role::Asked => Some(asked),
            Role::Peer => Some(peer),
            Role::Third => Some(third),
            Role::Foreign => None,
        }
    }

    /// Address of the member in a role.
    pub fn address(&self, role: Role) -> &str {
        self.index(role).map_or(self.foreign.as_str(), |at| self.members.get(at).map_or("", String::as_str))
    }

    /// Addresses of the members in the order of the roles.
    pub fn addresses(&self) -> Vec<String> {
        [Role::Asked, Role::Peer, Role::Third].iter().map(|role| self.address(*role).to_owned()).collect()
    }

    /// Finds a service name with the wanted owner. All names have the same length, so that lengths in answers are
    /// comparable.
    pub fn name_owned_by(&self, owner: &str, group: &str, names: &mut u32) -> Option<String> {
        (0..1000).find_map(|_| {
            *names += 1;
            let name = format!("wire-{names:06}");
            (self.owner(&format!("{group}@@{name}")) == owner).then_some(name)
        })
    }

    /// The member that owns a service, by its name with group (`compat/spec/distro.md` §4).
    pub(crate) fn owner(&self, grouped: &str) -> &str {
        let members: Vec<&str> = self.members.iter().map(String::as_str).collect();
        responsible(grouped, &members).unwrap_or_default()
    }

    /// Replaces the placeholders of a text: `{asked}`, `{asked_ip}`, `{asked_port}` and so on, `{now}` (ms since the
    /// epoch), and the file's services.
    pub fn fill(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (role, name) in
            [(Role::Asked, "{asked}"), (Role::Peer, "{peer}"), (Role::Third, "{third}"), (Role::Foreign, "{foreign}")]
        {
            let address = self.address(role);
            let (ip, port) = address.rsplit_once(':').unwrap_or((address, ""));
            let bare = name.trim_end_matches('}');
            text = text.replace(name, address);
            text = text.replace(&format!("{bare}_ip}}"), ip).replace(&format!("{bare}_port}}"), port);
        }
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        text = text.replace("{now}", &since_epoch.as_millis().to_string());
        self.services.iter().fold(text, |text, (key, name)| text.replace(&format!("{{{key}}}"), name))
    }

    /// Replaces all placeholders of a case.
    pub fn fill_case(&self, case: &Case) -> Case {
        let mut case = case.clone();
        let fill = |text: &mut String| *text = self.fill(text);
        fill(&mut case.path);
        case.params.values_mut().for_each(fill);
        case.headers.values_mut().for_each(fill);
        case.raw_query.iter_mut().chain(&mut case.body).chain(&mut case.shows).for_each(fill);
        if let Some(contains) = case.wire.as_mut().and_then(|wire| wire.contains.as_mut()) {
            fill(contains);
        }
        case.foreign.iter_mut().for_each(|scripted| fill(&mut scripted.body));
        case
    }

    /// Replaces names and addresses by their placeholders. Percent-encoded addresses are replaced as well.
    pub fn normal(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (role, name) in
            [(Role::Asked, "{asked}"), (Role::Peer, "{peer}"), (Role::Third, "{third}"), (Role::Foreign, "{foreign}")]
        {
            let address = self.address(role);
            text = text.replace(address, name).replace(&address.replace(':', "%3A"), name);
        }
        self.services.iter().fold(text, |text, (key, name)| text.replace(name.as_str(), &format!("{{{key}}}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned() -> Assignment {
        let members = ["127.0.0.1:9203", "127.0.0.1:9201", "127.0.0.1:9202"].map(str::to_owned).to_vec();
        let services = BTreeMap::from([("a".to_owned(), "wire-000001".to_owned())]);
        Assignment { name: "x", roles: [2, 1, 0], members, foreign: "127.0.0.1:1".to_owned(), services }
    }

    #[test]
    fn owners_are_those_that_real_nodes_named() {
        // The owners that real nodes reported: compat/spec/membership.md §3.3
        let owners =
            ["h2d1", "h2d2", "h2d3", "h2d4"].map(|name| assigned().owner(&format!("DEFAULT_GROUP@@{name}")).to_owned());
        assert_eq!(owners, ["127.0.0.1:9203", "127.0.0.1:9202", "127.0.0.1:9201", "127.0.0.1:9203"]);
    }

    #[test]
    fn what_is_filled_in_comes_out_again() {
        let text = "x={asked}&y={peer}&z={third}&f={foreign}&s={a}";
        let filled = assigned().fill(text);
        assert_eq!(filled, "x=127.0.0.1:9202&y=127.0.0.1:9201&z=127.0.0.1:9203&f=127.0.0.1:1&s=wire-000001");
        assert_eq!(assigned().normal(&filled), text);
        assert_eq!(assigned().normal("127.0.0.1%3A9202"), "{asked}");
    }
}
