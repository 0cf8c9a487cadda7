//! What is compared: units, which are read at once, and their items.

use std::collections::BTreeMap;
use std::fmt;

use tandem_results::named;
use tandem_targets::inventory::Key;

/// The state of a leader at a node that knows none. It is wrong even where all nodes agree on it.
pub(super) const NO_LEADER: &str = "none";

named! {
    /// The parts of a comparison that can be left out.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Topic {
        /// Members, leaders, switches and the gRPC port.
        Members = "members",
        /// The list of namespaces.
        Namespaces = "namespaces",
        /// Contents, types and data keys.
        Configurations = "configurations",
        /// Beta, tag and gray releases.
        GrayReleases = "gray-releases",
        /// Configurations that only the listeners of a node tell of.
        Listeners = "listeners",
        /// The settings of services and their clusters.
        Services = "services",
        /// Ephemeral and persistent instances.
        Instances = "instances",
        /// Users, roles and permissions.
        Users = "users",
        /// The responses to the requests of an access log.
        Requests = "requests",
    }
}

named! {
    /// The kinds of items.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub(super) enum Kind {
        Member = "member",
        Leader = "leader",
        GrpcPort = "port",
        Switch = "switch",
        Namespace = "namespace",
        Configuration = "configuration",
        Attribute = "attribute",
        GrayRelease = "gray release",
        Service = "service",
        ServiceSetting = "setting",
        PersistentInstance = "persistent instance",
        EphemeralInstance = "ephemeral instance",
        Availability = "availability",
        User = "user",
        Password = "password",
        Role = "role",
        Permission = "permission",
        Request = "request",
    }
}

impl Kind {
    pub(super) fn topic(self) -> Topic {
        match self {
            Self::Member | Self::Leader | Self::GrpcPort | Self::Switch => Topic::Members,
            Self::Namespace => Topic::Namespaces,
            Self::Configuration | Self::Attribute => Topic::Configurations,
            Self::GrayRelease => Topic::GrayReleases,
            Self::Service | Self::ServiceSetting => Topic::Services,
            Self::PersistentInstance | Self::EphemeralInstance | Self::Availability => Topic::Instances,
            Self::User | Self::Password | Self::Role | Self::Permission => Topic::Users,
            Self::Request => Topic::Requests,
        }
    }

    /// Whether two clusters with the same data may differ in it.
    pub(super) fn is_per_cluster(self) -> bool {
        matches!(self, Self::Member | Self::Leader | Self::GrpcPort | Self::EphemeralInstance | Self::Password)
    }

    /// Whether a node without such an item just does not tell it.
    pub(super) fn is_optional(self) -> bool {
        matches!(
            self,
            Self::Leader | Self::GrpcPort | Self::Switch | Self::Attribute | Self::Availability | Self::Password
        )
    }

    /// A number of such items in words, unless they are parts of others.
    pub(super) fn counted(self, count: u64) -> Option<String> {
        let is_part = self == Self::ServiceSetting || self.is_optional() && self != Self::Leader;
        (!is_part).then(|| format!("{count} {}{}", self.name(), if count == 1 { "" } else { "s" }))
    }
}

/// What is read at once.
#[derive(Debug)]
pub(super) enum Unit {
    Members,
    Leaders,
    GrpcPort,
    Switches,
    Namespaces,
    Config(Key),
    /// The beta release of a configuration, and those by labels.
    Gray(Key),
    /// The release of a configuration for a tag.
    Tag(Key, String),
    /// The settings of a service, and its instances.
    Service(Key),
    Users,
    Roles,
    Permissions,
    /// A path below the context path, with its query.
    Request(String),
}

impl Unit {
    pub(super) fn topics(&self) -> &'static [Topic] {
        match self {
            Self::Members | Self::Leaders | Self::GrpcPort | Self::Switches => &[Topic::Members],
            Self::Namespaces => &[Topic::Namespaces],
            Self::Config(_) => &[Topic::Configurations],
            Self::Gray(_) | Self::Tag(..) => &[Topic::GrayReleases],
            Self::Service(_) => &[Topic::Services, Topic::Instances],
            Self::Users | Self::Roles | Self::Permissions => &[Topic::Users],
            Self::Request(_) => &[Topic::Requests],
        }
    }
}

/// One thing that nodes can differ in.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Item {
    pub(super) kind: Kind,
    pub(super) name: String,
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.name)
    }
}

/// A unit at one node.
#[derive(Debug, Default)]
pub(super) struct Reading {
    /// Each item with its state in words. Equal states have equal words.
    pub(super) values: BTreeMap<Item, String>,
    /// For a configuration that the node serves otherwise than its database has it.
    pub(super) stored: Option<Stored>,
}

impl Reading {
    pub(super) fn add(&mut self, kind: Kind, name: impl fmt::Display, value: impl Into<String>) {
        self.values.insert(Item { kind, name: name.to_string() }, value.into());
    }
}

/// The row of a configuration.
#[derive(Debug, Clone, Default)]
pub(super) struct Stored {
    /// As in [`Reading::values`]; `None` without a row.
    pub(super) value: Option<String>,
    /// The time of the row, and that of the node's copy, ms since the epoch.
    pub(super) modified_ms: Option<i64>,
    pub(super) copy_ms: Option<i64>,
}
