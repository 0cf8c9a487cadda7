//! The member lists. Members know each other by the texts in them, and sort these texts to find the owner of a client.

use std::net::SocketAddr;

use futures::future::join_all;
use tandem_cluster::lookup;
use tandem_settings::Settings;
use tandem_settings::exceptions::Topic;

use super::{Effect, Finding, Own};
use crate::link::CALL_MAX;
use crate::survey::Seen;

/// Maximum number of addresses that are taken from a member's list.
const LISTED_MAX: usize = 256;

pub(super) fn listed_twice(settings: &Settings) -> Option<Finding> {
    let alias = lookup::own_aliases(settings).pop()?;
    let text = format!(
        "the member list contains this node twice, as {} and as {alias}: keep only the line that the other members \
         have",
        settings.address()
    );
    Some(Finding::differs(Topic::MemberList, Effect::Refusal, text))
}

async fn resolved(address: &str) -> Vec<SocketAddr> {
    let found = tokio::time::timeout(CALL_MAX, tokio::net::lookup_host(address)).await;
    found.into_iter().flatten().flatten().collect()
}

pub(super) async fn compare(own: Own<'_>, member: &Seen) -> Option<Finding> {
    let asked = own.ask(&member.address);
    let nodes = asked.members().await?;
    let there: Vec<_> = nodes.as_array()?.iter().filter_map(|it| it["address"].as_str()).take(LISTED_MAX).collect();
    let own_address = own.settings.address();
    let here: Vec<_> =
        own.listed.iter().map(String::as_str).filter(|it| *it != own_address).chain([&*own_address]).collect();
    let only = async |one: &[&str], other: &[&str]| {
        let missing = one.iter().filter(|it| !other.contains(it));
        join_all(missing.map(async |it| ((*it).to_owned(), resolved(it).await))).await
    };
    let (only_here, only_there) = (only(&here, &there).await, only(&there, &here).await);
    for (name, places) in &only_here {
        if let Some((its_name, _)) = only_there.iter().find(|(_, its)| its.iter().any(|it| places.contains(it))) {
            let text = format!(
                "the member {} lists {its_name}, which this node lists as {name}, so the nodes would disagree about \
                 the members: write {its_name} into this node's member list",
                member.address
            );
            return Some(Finding::differs(Topic::MemberList, Effect::Refusal, text));
        }
    }
    let text = match (only_here.first(), only_there.first()) {
        (Some((name, _)), _) => format!("the member {} does not list {name}", member.address),
        (_, Some((name, _))) => format!("the member {} lists {name}, and this node does not", member.address),
        (None, None) => return Some(Finding::Agrees(Topic::MemberList)),
    };
    Some(Finding::differs(Topic::MemberList, Effect::Warning, format!("{text}: give all members the same list")))
}
