//! The data formats that members can apply. A write of a format enters the log only when all of them can.
//!
//! A voter that has not reported counts as able only if the format is in force: the log has an entry of it, or this
//! program founded the group.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tandem_cluster::member::{DATA_FORMAT, Member};
use tandem_cluster::members::Members;
use tandem_raft::Configuration;
use tandem_raft::format::{FORMAT, Format};

use super::{listed, peer_of_member};
use crate::replica::Replica;

/// Adds the newest format that this node can apply to its reports. Call it before the port is served.
pub fn announce(members: &Members) {
    if !members.is_standalone() {
        members.say(DATA_FORMAT, FORMAT.to_string().into());
    }
}

/// Knows the formats of the members.
#[derive(Debug)]
pub(crate) struct Formats {
    members: Arc<Members>,
    replica: Arc<Replica>,
    has_founded: AtomicBool,
}

impl Formats {
    pub(super) fn new(members: Arc<Members>, replica: Arc<Replica>) -> Self {
        Formats { members, replica, has_founded: AtomicBool::new(false) }
    }

    /// This node founds the group.
    pub(super) fn founded(&self) {
        self.has_founded.store(true, Ordering::Relaxed);
    }

    /// Why an entry of this format must not be written.
    pub(crate) fn obstacle(&self, format: Format, voters: &Configuration) -> Option<String> {
        let is_in_force = self.replica.format() >= format || self.has_founded.load(Ordering::Relaxed);
        let of_members = self.members.peers().iter().find_map(|member| obstacle(member, format, is_in_force, voters));
        // A member from DNS is not in the list while it restarts.
        if of_members.is_some() || is_in_force || self.members.secret().is_none() {
            return of_members;
        }
        let listed = listed(&self.members);
        let away = voters.voters().find(|voter| !listed.contains(voter))?;
        Some(format!(
            "it needs data format {format}, but the voter {away} has not reported its format: start that member"
        ))
    }
}

fn obstacle(member: &Member, format: Format, is_in_force: bool, voters: &Configuration) -> Option<String> {
    let address = &member.address;
    match member.data_format() {
        Some(its) if its < format => {
            Some(format!("it needs data format {format}, but the member {address} has {its}: upgrade that member"))
        }
        None if !is_in_force && peer_of_member(member).is_some_and(|peer| voters.contains(&peer)) => Some(format!(
            "it needs data format {format}, but the member {address} has not reported its format: start that member, \
             or remove it from the member list"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_waits_for_every_voter() {
        let saying = |said: &[(&str, &str)]| {
            let mut member = Member::own("h", 8848);
            member.extend_info.extend(said.iter().map(|(key, value)| ((*key).to_owned(), (*value).into())));
            member
        };
        let (first, second) = (saying(&[]), saying(&[(DATA_FORMAT, "2")]));
        let (third, silent) = (saying(&[(DATA_FORMAT, "3")]), Member::listed("h", 8848));
        let voters = Configuration::of(peer_of_member(&silent));
        for (member, format, is_in_force, is_written) in [
            (&first, 2, true, false),
            (&second, 2, false, true),
            (&second, 3, true, false),
            (&third, 3, false, true),
            (&silent, 2, false, false),
            (&silent, 3, true, true),
        ] {
            let obstacle = obstacle(member, format, is_in_force, &voters);
            assert_eq!(obstacle.is_none(), is_written, "{member:?} {format}");
            assert!(obstacle.is_none_or(|why| why.contains("h:8848")));
        }
        assert_eq!(obstacle(&silent, 3, false, &Configuration::default()), None, "it does not vote yet");
    }
}
