//! The cluster as this node sees it: members, the Raft leader, replication, clients and backups.

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action};
use tandem_cluster::member::Member;
use tandem_common::telemetry::metrics;
use tandem_persistent::entries::GROUP;
use tandem_persistent::member::peer_of_member;
use tandem_persistent::replica::digest::Digest;

use super::services::client_list;
use super::{Outcome, Reply};
use crate::visit::Visit;

/// Whether a member's replicas agree with this node's. Only hashes of the same log entry and data format compare.
fn agreement(own: &Member, member: &Member) -> Option<bool> {
    let is_comparable = member.state.is_healthy() && own.data_format() == member.data_format();
    let compare = |(ours, theirs): (Option<Digest>, Option<Digest>)| {
        let both = ours.zip(theirs).filter(|(ours, theirs)| is_comparable && ours.index == theirs.index);
        both.map(|(ours, theirs)| ours.agrees(&theirs))
    };
    let groups: Vec<_> = Digest::reported_by(own).into_iter().zip(Digest::reported_by(member)).map(compare).collect();
    if groups.contains(&Some(false)) { Some(false) } else { groups.into_iter().min()? }
}

pub(super) fn show(visit: &Visit<'_>) -> Outcome {
    visit.need(resource::ADMIN, Action::Read)?;
    let (members, own) = (visit.host.members().all(), visit.host.members().own());
    let group =
        own.as_ref().and_then(|own| own.extend_info.get("raftMetaData")).map(|data| &data["metaDataMap"][GROUP]);
    let leader = group.and_then(|group| group["leader"].as_str());
    let is_own = |member: &Member| member.address == visit.host.members().self_address();
    let leads = |member: &&Member| match leader {
        Some(leader) => peer_of_member(member).is_some_and(|peer| peer.as_str() == leader),
        // A standalone node reports no Raft group.
        None => is_own(member) && visit.host.is_leader(),
    };
    let agrees = |member: &Member| agreement(own.as_ref()?, member);
    let backlogs = if members.len() > 1 { metrics::backlogs() } else { Default::default() };
    let row = |member: &Member| {
        let lag = backlogs.get(&member.address).filter(|_| !is_own(member));
        context! {
            address => &member.address, is_own => is_own(member), leads => leads(&member), agrees => agrees(member),
            state => format!("{:?}", member.state).to_uppercase(), phase => member.extend_text("tandemPhase"),
            is_tandem => is_own(member) || member.is_tandem(), version => member.extend_text("version"),
            lag => lag.map(|it| context! { ms => (it.oldest_s * 1000.0) as u64, services => it.services }),
        }
    };
    let verdicts: Vec<_> = members.iter().filter(|member| !is_own(member)).map(agrees).collect();
    let count = |verdict| verdicts.iter().filter(|it| **it == verdict).count();
    let page = context! {
        members => members.iter().map(row).collect::<Value>(), size => members.len(),
        up => members.iter().filter(|member| member.state == tandem_cluster::member::MemberState::Up).count(),
        leader => members.iter().find(leads).map(|member| member.address.as_str()).or(leader),
        term => group.and_then(|group| group["term"].as_u64()),
        differing => count(Some(false)), unknown => count(None),
        compared_at => own.as_ref().and_then(|own| *Digest::reported_by(own).first()?).map(|digest| digest.index),
        clients => visit.host.clients().len(), plots => visit.host.trends().plots(), version => env!("CARGO_PKG_VERSION"),
    };
    Ok(Reply::Page("cluster", page))
}

pub(super) fn clients(visit: &Visit<'_>) -> Outcome {
    visit.need(resource::ADMIN, Action::Read)?;
    Ok(Reply::Page("clients", context! { list => client_list(visit, visit.host.clients())? }))
}

/// Nothing but the frame with its banners, for the script of pages that are not live themselves.
pub(super) fn alarms(visit: &Visit<'_>) -> Outcome {
    visit.need(resource::ADMIN, Action::Read)?;
    Ok(Reply::Page("alarms", context! {}))
}

pub(super) async fn backup(visit: &Visit<'_>) -> Outcome {
    visit.need_admin()?;
    visit.host.send_backup(visit.checked_user()).await?;
    Ok(Reply::Download)
}

#[cfg(test)]
mod tests {
    use tandem_cluster::member::MemberState;

    use tandem_cluster::member::DIGEST;

    use super::*;

    #[test]
    fn replicas_agree_only_by_equal_hashes_of_one_entry() {
        let member = |digest: &str| {
            let mut member = Member { state: MemberState::Up, ..Member::own("h", 8848) };
            member.extend_info.insert(DIGEST.to_owned(), digest.into());
            member
        };
        let verdicts = ["7:1:2", "7:1:3", "6:1:2", ""].map(|digest| agreement(&member("7:1:2"), &member(digest)));
        assert_eq!(verdicts, [Some(true), Some(false), None, None]);
        assert_eq!(agreement(&member("7:1:2"), &Member { state: MemberState::Down, ..member("7:1:2") }), None);
    }
}
