//! Compares the settings of a node with those of its members, in every kind of cluster. `tandem-server check`, the start
//! of a node and its alarms all use this comparison.
//!
//! A Tandem member describes itself in its [`profile`]. Official members and Tandem 0.3.0 have no profile, so the node
//! watches how they respond to harmless requests. What such a member does not show counts as no difference.
//!
//! # Layout
//! - [`profile`]: what a Tandem member tells about itself
//! - [`verdict`]: whether the node may take part, given all comparisons
//! - `access`: authentication and the signing key
//! - `database`: whether the members use this node's database; `mark`: the exact test for that among Tandem members
//! - `clocks`: their time, and the zone in which they write it
//! - `names`: the member lists

mod access;
pub(crate) mod clocks;
mod database;
mod mark;
mod names;
pub mod profile;
pub mod verdict;

use futures::future::join_all;
use tandem_cluster::lookup;
use tandem_cluster::members::Members;
use tandem_common::compat::{Behaviour, KEY, Version};
use tandem_database::Database;
use tandem_settings::Settings;
use tandem_settings::exceptions::Topic;
use tandem_settings::storage::StorageSettings;

pub use self::access::is_open;
use self::profile::{Position, Profile};
use self::verdict::{Applicant, Verdict};
use crate::questions::Asked;
use crate::survey::{self, Seen};

/// What a difference leads to, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The operator should know of it.
    Warning,
    /// Clients meet different rules. Former members may change this node by node, but a new node does not start.
    Rollout,
    /// As `Rollout`, and applications that work at the members fail at this node.
    Lockout,
    /// The node would open or split the cluster, and does not start.
    Refusal,
}

/// A difference between this node and a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// What differs.
    pub topic: Topic,
    /// What that leads to.
    pub effect: Effect,
    /// One sentence with the way out.
    pub text: String,
}

impl Difference {
    /// The message of a node that stops because of this difference.
    pub fn refusal(&self) -> String {
        format!(
            "{}. To change this setting on one member after another, {} lets this node start",
            self.text,
            self.topic.line()
        )
    }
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

/// The outcome of the comparison with one member.
#[derive(Debug)]
pub struct Comparison {
    /// Where the member stands.
    pub position: Position,
    /// Its API version. `None` for official members from 2.0 on, which differ during their own upgrades.
    version: Option<Version>,
    /// In what it differs from this node.
    pub differences: Vec<Difference>,
    /// The topics in which it is known to match this node.
    confirmed: Vec<Topic>,
}

impl Comparison {
    fn new(position: Position, version: Option<Version>, findings: Vec<Finding>) -> Self {
        let mut comparison = Comparison { position, version, differences: Vec::new(), confirmed: Vec::new() };
        for finding in findings {
            match finding {
                Finding::Agrees(topic) => comparison.confirmed.push(topic),
                Finding::Differs(difference) => comparison.differences.push(difference),
            }
        }
        comparison
    }
}

/// This node, as the comparison needs it.
#[derive(Clone, Copy)]
pub struct Own<'a> {
    /// Its settings, with the changes since its start.
    pub settings: &'a Settings,
    /// Its database server. `None` for an embedded database, and while the server cannot be read.
    pub database: Option<&'a Database>,
    /// The addresses in its member list.
    pub listed: &'a [String],
    /// The members of the running node. `None` before the start, when nothing may be written.
    pub members: Option<&'a Members>,
}

impl<'a> Own<'a> {
    fn ask(self, address: &'a str) -> Asked<'a> {
        Asked { settings: self.settings, address }
    }

    /// The version whose routes and rows a member has.
    fn version_of(self, member: &Seen) -> Version {
        self.settings.compat.member_of().or(member.responds_as).unwrap_or(Version::V1)
    }

    /// Compares this node with the member at this address. `None` if the member does not respond, or cannot tell yet
    /// which database it has.
    pub async fn compare(self, address: &str) -> Option<Comparison> {
        let token = access::test_token(&self.settings.auth.key);
        let path = format!("{}?{}={token}", profile::PATH, profile::TOKEN);
        let (status, body) = self.ask(address).as_peer(self.members, &path).await?;
        if let Ok(profile) = serde_json::from_value(body) {
            return self.compare_by_profile(address, &profile).await;
        }
        match survey::ask(self.settings, address).await {
            Some(member) => Some(self.compare_by_behaviour(&member).await),
            // A member of 0.3.0 with HTTPS responds to members alone, and so shows nothing.
            None if status == 404 => Some(Comparison::new(Position::ADMITTED, None, Vec::new())),
            None => None,
        }
    }

    async fn compare_by_profile(self, address: &str, profile: &Profile) -> Option<Comparison> {
        let version = profile.version()?;
        let mut findings = database::compare_by_profile(self, address, profile).await?;
        findings.push(self.compare_version(address, version));
        findings.extend(access::compare_by_profile(self, address, profile));
        if self.settings.compat.member_of().is_some() {
            findings.extend(self.findings_of_nacos_2(&survey::ask(self.settings, address).await?).await);
        }
        Some(Comparison::new(profile.position, Some(version), findings))
    }

    async fn compare_by_behaviour(self, member: &Seen) -> Comparison {
        let version = member.responds_as.filter(|version| member.is_tandem || !version.has(Behaviour::LaterV1));
        let (mut findings, of_database, of_nacos_2) = tokio::join!(
            access::compare_by_behaviour(self, member, version),
            database::compare_by_sample(self, member),
            self.findings_of_nacos_2(member)
        );
        findings.extend(version.map(|version| self.compare_version(&member.address, version)));
        findings.extend(of_database);
        findings.extend(of_nacos_2);
        Comparison::new(Position::ADMITTED, version, findings)
    }

    /// Members of other clusters find differences in clocks and member lists by their own protocol.
    async fn findings_of_nacos_2(self, member: &Seen) -> Vec<Finding> {
        if self.settings.compat.member_of().is_none() {
            return Vec::new();
        }
        let (mut findings, of_names) = tokio::join!(clocks::compare(self, member), names::compare(self, member));
        findings.extend(of_names);
        findings
    }

    fn compare_version(self, address: &str, version: Version) -> Finding {
        let own = self.settings.compat.version();
        if version.is_like(own) {
            return Finding::Agrees(Topic::Version);
        }
        let text = format!(
            "the member {address} emulates the API of Nacos {version}, but this node emulates {own}, so clients \
             would get different behaviour: give all members the same {KEY}"
        );
        Finding::differs(Topic::Version, Effect::Rollout, text)
    }
}

/// Compares a node that is about to start with the members that respond, and writes nothing. The differences that keep
/// the node out have the effect [`Effect::Refusal`].
pub async fn differences(settings: &Settings, position: Position, responding: &[Seen]) -> Vec<Difference> {
    let listed = lookup::listed(settings).unwrap_or_default();
    let mut findings = Vec::from_iter(names::listed_twice(settings));
    let mut opened = None;
    if !responding.is_empty() && settings.storage != StorageSettings::Embedded {
        let looked = Database::look_at(settings, settings.compat.member_of().or(settings.compat.stated())).await;
        if settings.compat.member_of().is_some() {
            findings.extend(database::use_by_others(looked.as_ref().ok().map(Option::as_deref), responding).await);
        }
        opened = looked.ok().flatten();
    }
    let own = Own { settings, database: opened.as_deref(), listed: &listed, members: None };
    let comparisons = join_all(responding.iter().map(|member| own.compare(&member.address))).await;
    let comparisons: Vec<Comparison> = comparisons.into_iter().flatten().collect();

    let tolerated = &settings.members.tolerated;
    // Only the running node knows all its members, so it alone judges a cluster in which no member is admitted.
    let applicant = Applicant { position, version: settings.compat.version(), tolerated, cluster_size: None };
    let mut refusals = match applicant.verdict(&comparisons) {
        Verdict::Refused(differences) => differences,
        Verdict::Admitted | Verdict::Wait | Verdict::AdoptVersion(_) => Vec::new(),
    };
    let mut differences = Comparison::new(position, None, findings).differences;
    refusals.extend(
        differences.iter().filter(|it| it.effect == Effect::Refusal && !tolerated.contains(&it.topic)).cloned(),
    );
    differences.extend(comparisons.into_iter().flat_map(|comparison| comparison.differences));
    for difference in &mut differences {
        difference.effect = match difference.effect {
            _ if refusals.contains(difference) => Effect::Refusal,
            Effect::Lockout if !tolerated.contains(&difference.topic) => Effect::Lockout,
            _ => Effect::Warning,
        };
    }
    differences
}

/// Checks that no difference prevents the start.
///
/// # Errors
/// The first one that does, with the line that permits it.
pub fn admit(differences: &[Difference]) -> anyhow::Result<()> {
    match differences.iter().find(|it| it.effect == Effect::Refusal) {
        Some(difference) => anyhow::bail!(difference.refusal()),
        None => Ok(()),
    }
}
