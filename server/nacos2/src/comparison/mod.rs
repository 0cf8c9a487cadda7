//! Compares the settings of this node with what the running members do. Nothing here changes a member or the database.
//! A member that does not respond, or responds in an unknown way, shows no difference.
//!
//! # Layout
//! - `access`: authentication and the signing key
//! - `database`: whether the members use this node's database
//! - `clocks`: their time, and the zone in which they write it
//! - `names`: the member lists

mod access;
pub(crate) mod clocks;
mod database;
mod names;

use futures::future::join_all;
use tandem_cluster::lookup;
use tandem_common::compat::Version;
use tandem_common::settings::Settings;
use tandem_common::settings::exceptions::Topic;
use tandem_database::Database;

pub use self::access::is_open;
use crate::questions::Asked;
use crate::survey::{Cluster, Seen};

/// What a difference leads to, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The operator should know of it.
    Warning,
    /// Applications that work at the members fail at this node.
    Lockout,
    /// The node would open or split the cluster, and does not start.
    Refusal,
}

/// A difference between this node and its members.
#[derive(Debug, Clone)]
pub struct Difference {
    /// What differs.
    pub topic: Topic,
    /// What that leads to.
    pub effect: Effect,
    /// One sentence with the way out.
    pub text: String,
}

/// What one member has shown about one topic.
enum Finding {
    Agrees(Topic),
    Differs(Difference),
}

impl Finding {
    fn differs(topic: Topic, effect: Effect, text: String) -> Self {
        Finding::Differs(Difference { topic, effect, text: text.replace(char::is_control, " ") })
    }
}

/// This node as a member of a cluster of Nacos 2.x or 3.x.
#[derive(Clone, Copy)]
pub(crate) struct Own<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) version: Version,
    /// `None` while it cannot be read.
    pub(crate) database: Option<&'a Database>,
    /// The addresses in its member list.
    pub(crate) listed: &'a [String],
}

impl<'a> Own<'a> {
    fn ask(self, member: &'a Seen) -> Asked<'a> {
        Asked { settings: self.settings, address: &member.address }
    }

    async fn findings(self, member: &Seen) -> Vec<Finding> {
        let (of_access, of_database, of_clocks, of_names) = tokio::join!(
            access::compare(self, member),
            database::compare(self, member),
            clocks::compare(self, member),
            names::compare(self, member)
        );
        of_access.into_iter().chain(of_database).chain(of_clocks).chain(of_names).collect()
    }

    pub(crate) async fn differences(self, member: &Seen) -> Vec<Difference> {
        weigh(self.findings(member).await, self.settings)
    }
}

/// Compares a node that is about to start with the listed members. In a cluster that is not one of Nacos 2.x or 3.x,
/// members find the other differences by their own protocol, so only authentication and the list itself are compared.
pub async fn differences(settings: &Settings, cluster: Option<&Cluster>) -> Vec<Difference> {
    let listed = lookup::listed(settings).unwrap_or_default();
    let mut findings = Vec::from_iter(names::listed_twice(settings));
    match cluster {
        Some(cluster) if cluster.members.is_empty() => {}
        Some(Cluster { version, members, .. }) => {
            let opened = Database::look_at(settings, Some(*version)).await;
            let database = opened.as_ref().ok().and_then(|it| it.as_deref());
            findings.extend(database::use_by_others(opened.as_ref().ok().map(|it| it.as_deref()), members).await);
            let own = Own { settings, version: *version, database, listed: &listed };
            findings.extend(join_all(members.iter().map(|member| own.findings(member))).await.into_iter().flatten());
        }
        None => {
            let others = listed.iter().filter(|address| **address != settings.address());
            let asked = others.map(|address| access::in_any_cluster(Asked { settings, address }));
            findings.extend(join_all(asked).await.into_iter().flatten());
        }
    }
    weigh(findings, settings)
}

/// A member that differs from this node and from another member must not keep this node from starting. Authentication is
/// the exception: one closed member shows that the data is not for everybody.
fn weigh(findings: Vec<Finding>, settings: &Settings) -> Vec<Difference> {
    let (mut agreed, mut differences) = (Vec::new(), Vec::new());
    for finding in findings {
        match finding {
            Finding::Agrees(topic) => agreed.push(topic),
            Finding::Differs(difference) => differences.push(difference),
        }
    }
    for Difference { topic, effect, .. } in &mut differences {
        if settings.members.tolerated.contains(topic) || agreed.contains(topic) && *topic != Topic::Authentication {
            *effect = Effect::Warning;
        }
    }
    differences
}

/// Checks that no difference prevents the start.
///
/// # Errors
/// The first one that does, with the line that permits it.
pub fn admit(differences: &[Difference]) -> anyhow::Result<()> {
    match differences.iter().find(|it| it.effect == Effect::Refusal) {
        Some(Difference { topic, text, .. }) => {
            anyhow::bail!("{text}. While all members change one by one, {} lets this node start", topic.line())
        }
        None => Ok(()),
    }
}
