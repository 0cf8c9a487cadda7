//! The version of Nacos that a node stands in for (`tandem.compat`), and all that depends on it.
//!
//! | from | [`Behaviour`] | before |
//! |---|---|---|
//! | 2.0 | `/v1` has the responses of 2.x, and the rules that `/v2` and gRPC have in every mode | those of 1.4 |
//! | 2.0 | an HTTP client has one instance of a service, whatever its cluster | one in each cluster |
//! | 2.0 | the paths of clients before 1.0, `/v1/ns/api`, are gone | they are served |
//! | 2.2 | the paths by which members of 1.x inform and inspect each other are gone | they are served |
//! | 2.2 | lists of users, roles and permissions need `search`, and an entry of the history its configuration | neither |
//! | 2.3 | names have the alphabets and lengths of [`Parameter`], and metadata has a limit | wider limits |
//! | 2.5 | the history of `/v1` and `/v2` has beta and gray releases | it has only contents for all clients |
//! | 3.0 | operators must log in, unless a setting says otherwise | nobody must |
//! | 3.0 | of `/v1` and `/v2`, only the [`Api`] of clients is served, unless a setting says otherwise | all are served |
//! | 3.0 | the console has a port of its own, with `/v3/console` | there is no such port |
//! | 3.0 | a path of `/v1/ns` has no slash at its end, and responses forbid caches | from 2.0 on it may, and they vary by origin |
//! | 3.0 | a data id never names an aggregate | such a data id cannot be published |
//! | 3.1 | switches and the catalog also have the names `pushVersionOf…` and `useIpPort4Check` | only the former names |
//! | 3.2 | without `clusterName`, `/v3` lists the instances of all clusters | those of `DEFAULT` |
//! | 3.2 | `/v2` and `/v3` reject a parameter in their envelope | in plain text |
//! | 3.2 | `.` and `..` are no data id, group or name of a gray release | they are |
//! | 3.2 | details and histories of `/v3` have `schema` | they do not |
//! | 3.2 | an export by ids stays within its namespace | ids of all namespaces count |
//! | 3.2 | cards of agents also have the fields of A2A 1.0, and clients are told so | they have the fields that were sent |
//! | 3.2 | the name of an MCP server has up to 128 characters, also `.` and `/` | 64, and neither |
//! | 3.3 | a deletion or a clone by ids that names no source namespace stays within the default or the target namespace | ids of all namespaces count |
//! | 3.3 | a client's release of an MCP version becomes the latest only with `is_latest` | unless `is_latest` is false |
//! | 3.3 | clients must log in, unless a setting says otherwise | they need not |
//! | 3.3 | every lock needs a permission | only a lock with an owner does |
//!
//! The format of a node's own files does not depend on it. The rows in a database server are those that the version
//! would write, and that of the members counts before the stated one:
//!
//! | from | [`Behaviour`] | before |
//! |---|---|---|
//! | 2.1 | without `serverTimezone`, times are in the zone of the JVM | in that of the database |
//! | 2.4 | the clock of the database dates configurations | that of the node |
//! | 3.0 | the default tenant is `public` | it is empty |
//!
//! These depend on the version of the cluster that a node is a member of:
//!
//! | from | [`Behaviour`] |
//! |---|---|
//! | 2.2 | members have no mode for Nacos 1.x, so Tandem can join them |
//! | 2.2.1 | members report by gRPC |
//! | 2.3 | members store the revision of every change of a client |
//! | 2.3.1 | members accept a batch where a client had a single instance |
//! | 2.5 | members name a gray release in their notices |
//! | 3.0 | members send the identity in every call |
//! | 3.0 | members have a Raft group for locks |
//! | 3.2 | members speak a protocol that Tandem does not know |
//! | 3.2 | members keep prompts, skills and agent specifications in tables of their own |
//! | 3.3 | so they do with agents |

mod parameters;

use std::fmt;

pub use self::parameters::Parameter;
pub use self::parameters::{METADATA_CHARS, METADATA_KEY};

/// The key of the setting.
pub const KEY: &str = "tandem.compat";
/// The key with the version of the 2.x or 3.x cluster that a node is a member of.
pub const MEMBER_KEY: &str = "tandem.cluster.nacos";

/// A version of Nacos.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version([u8; 3]);

impl Version {
    /// The reference for 1.x.
    pub const V1: Version = Version([1, 4, 1]);
    /// The reference for 2.x.
    pub const V2: Version = Version([2, 3, 2]);
    /// The version of a node that nothing tells another one.
    pub const DEFAULT: Version = Self::V2;
    /// The first version with the table of gray releases.
    pub const V2_5: Version = Version([2, 5, 0]);
    /// The reference for 2.x before 2.3.
    pub const V2_2: Version = Version([2, 2, 3]);
    /// The reference for 3.x.
    pub const V3: Version = Version([3, 1, 0]);
    /// The oldest version that a node can emulate.
    pub const FIRST: Version = Version([1, 4, 0]);
    /// The first version with tables for the AI registries.
    pub const V3_2: Version = Version([3, 2, 0]);
    /// The first version of the series 3.3.
    pub const V3_3: Version = Version([3, 3, 0]);

    /// Parses `2.3` or `2.3.2`, from 1.4 on. Without its third number, a version that has a reference is that reference.
    pub fn parse(text: &str) -> Option<Self> {
        let numbers: Vec<u8> = text.split('.').map(|part| part.parse().ok()).collect::<Option<_>>()?;
        let version = match numbers[..] {
            [major, minor] => {
                let first = Version([major, minor, 0]);
                [Self::V1, Self::V2].into_iter().find(|reference| reference.is_like(first)).unwrap_or(first)
            }
            // Some releases have a fourth number.
            [major, minor, patch] | [major, minor, patch, _] => Version([major, minor, patch]),
            _ => return None,
        };
        (version.is_like(Self::V1) || version >= Version([2, 0, 0])).then_some(version)
    }

    /// Whether this version has a behaviour.
    pub fn has(self, behaviour: Behaviour) -> bool {
        self >= behaviour.since()
    }

    /// Whether [`MEMBER_KEY`] may have this version.
    pub fn is_joinable(self) -> bool {
        self.has(Behaviour::Joinable)
    }

    /// Whether both have the same first two numbers, which alone decide how a node responds.
    pub fn is_like(self, other: Version) -> bool {
        self.0[..2] == other.0[..2]
    }

    /// The line for the settings, such as `tandem.compat=2.3`.
    pub fn setting(self) -> String {
        format!("{KEY}={}.{}", self.0[0], self.0[1])
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version([major, minor, patch]) = self;
        write!(formatter, "{major}.{minor}.{patch}")
    }
}

/// The rows of the tables of this module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the table explains them")]
pub enum Behaviour {
    LaterV1,
    InstancePerAddress,
    NoLegacyPaths,
    NoPathsOfFirstMembers,
    MoreRequiredParameters,
    SpringBoot3,
    ParameterCheck,
    OperatorsLogIn,
    RetiredApis,
    NoAggregates,
    ClientsLogIn,
    ReportsByGrpc,
    GrayNames,
    GrayHistory,
    ExplicitLatestMcpVersion,
    MembersSendIdentity,
    PublicTenant,
    Locks,
    UnknownMembers,
    ZoneOfJvm,
    DatabaseClock,
    Joinable,
    StoredRevisions,
    LaterBatches,
    ConsolePort,
    AllClusters,
    EnvelopedParameterErrors,
    NoDotNames,
    Schemas,
    ExportsOfOneNamespace,
    IdsOfOneNamespace,
    RenamedFields,
    LaterCards,
    LongMcpNames,
    AgentsInTables,
    Library,
    LockPermissions,
}

impl Behaviour {
    /// The first version with this behaviour.
    pub const fn since(self) -> Version {
        Version(match self {
            Behaviour::LaterV1 | Behaviour::InstancePerAddress | Behaviour::NoLegacyPaths => [2, 0, 0],
            Behaviour::NoPathsOfFirstMembers | Behaviour::MoreRequiredParameters => [2, 2, 0],
            Behaviour::ParameterCheck => [2, 3, 0],
            Behaviour::OperatorsLogIn | Behaviour::RetiredApis | Behaviour::NoAggregates => [3, 0, 0],
            Behaviour::ConsolePort | Behaviour::SpringBoot3 => [3, 0, 0],
            Behaviour::AllClusters | Behaviour::EnvelopedParameterErrors | Behaviour::NoDotNames => [3, 2, 0],
            Behaviour::Schemas | Behaviour::ExportsOfOneNamespace => [3, 2, 0],
            Behaviour::LaterCards | Behaviour::LongMcpNames | Behaviour::Library => [3, 2, 0],
            Behaviour::AgentsInTables | Behaviour::IdsOfOneNamespace => [3, 3, 0],
            Behaviour::RenamedFields => [3, 1, 0],
            Behaviour::ClientsLogIn | Behaviour::LockPermissions => [3, 3, 0],
            Behaviour::ReportsByGrpc => [2, 2, 1],
            Behaviour::GrayNames | Behaviour::GrayHistory => [2, 5, 0],
            Behaviour::ExplicitLatestMcpVersion => [3, 3, 0],
            Behaviour::MembersSendIdentity | Behaviour::PublicTenant | Behaviour::Locks => [3, 0, 0],
            Behaviour::UnknownMembers => [3, 2, 0],
            Behaviour::ZoneOfJvm => [2, 1, 0],
            Behaviour::DatabaseClock => [2, 4, 0],
            Behaviour::Joinable => [2, 2, 0],
            Behaviour::StoredRevisions => [2, 3, 0],
            Behaviour::LaterBatches => [2, 3, 1],
        })
    }
}

/// A part of `/v1` and `/v2` that Nacos 3 switches on and off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Api {
    /// What the SDKs of 1.x send.
    Client,
    /// What the console of 2.x sends.
    Console,
    /// The rest.
    Admin,
}

impl Api {
    /// The key of its switch.
    pub const fn key(self) -> &'static str {
        match self {
            Api::Client => "nacos.core.api.compatibility.client.enabled",
            Api::Console => "nacos.core.api.compatibility.console.enabled",
            Api::Admin => "nacos.core.api.compatibility.admin.enabled",
        }
    }
}

/// How a node responds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compat {
    /// The emulated version.
    pub version: Version,
    /// Whether the operator has set that version.
    pub is_stated: bool,
    /// The version of the Nacos 2.x or 3.x cluster of which the node is a member.
    pub member_of: Option<Version>,
    /// The older APIs that the node no longer serves.
    pub retired: Vec<Api>,
    /// The limit on metadata, characters. `None` while parameters are not checked.
    pub metadata_max: Option<usize>,
}

impl Compat {
    /// How a node responds without any setting.
    pub const DEFAULT: Compat = Compat {
        version: Version::DEFAULT,
        is_stated: false,
        member_of: None,
        retired: Vec::new(),
        metadata_max: Some(METADATA_CHARS),
    };

    /// The rules of Nacos 1.4, which has no switches for them.
    pub const OF_1_4: Compat =
        Compat { version: Version::V1, is_stated: false, member_of: None, retired: Vec::new(), metadata_max: None };

    /// The version in the settings.
    pub fn stated(&self) -> Option<Version> {
        self.is_stated.then_some(self.version)
    }

    /// The version of the 2.x or 3.x cluster that the node is a member of.
    pub fn member_of(&self) -> Option<Version> {
        self.member_of
    }

    /// The version that the node reports to clients. Members are told [`crate::peers::headers::VERSION`].
    pub fn version(&self) -> Version {
        self.version
    }

    /// Whether that version has a behaviour.
    pub fn has(&self, behaviour: Behaviour) -> bool {
        self.version().has(behaviour)
    }

    /// Whether a part of `/v1` and `/v2` is served.
    pub fn serves(&self, api: Api) -> bool {
        !self.retired.contains(&api)
    }

    /// Whether [`Self::check`] rejects anything: the version checks parameters, and no setting has switched that off.
    pub fn checks_parameters(&self) -> bool {
        self.metadata_max.is_some()
    }

    /// Validates a parameter as it was sent. A blank one is valid.
    ///
    /// # Errors
    /// The official message.
    pub fn check(&self, parameter: Parameter, text: &str) -> Result<(), String> {
        if matches!(parameter, Parameter::DataId | Parameter::Group) {
            self.check_dots(if parameter == Parameter::Group { "group" } else { "dataId" }, text)?;
        }
        if self.checks_parameters() { parameter.check(text, self.version) } else { Ok(()) }
    }

    /// Rejects `.` and `..` as the value of a parameter, if the version does.
    ///
    /// # Errors
    /// A message with the name of the parameter.
    pub fn check_dots(&self, name: &str, text: &str) -> Result<(), String> {
        match self.has(Behaviour::NoDotNames) && matches!(text.trim(), "." | "..") {
            true => Err(format!("Param '{name}' is illegal, it must not be '.' or '..'.")),
            false => Ok(()),
        }
    }

    /// Maximum characters of the names and values of metadata together, if this version has one.
    pub fn metadata_max(&self) -> Option<usize> {
        self.metadata_max
    }

    /// Validates the names and values of metadata.
    ///
    /// # Errors
    /// The official message, with the setting that raises the limit.
    pub fn check_metadata<'a>(&self, texts: impl Iterator<Item = &'a str>) -> Result<(), String> {
        self.metadata_max.map_or(Ok(()), |max| parameters::check_metadata(texts, max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_has_two_numbers_or_more() {
        for (text, version) in [
            ("1.4", Some("1.4.1")),
            ("1.4.8", Some("1.4.8")),
            ("2.3", Some("2.3.2")),
            ("2.3.0", Some("2.3.0")),
            ("2.4.0.1", Some("2.4.0")),
            ("3.1", Some("3.1.0")),
            ("4.0", Some("4.0.0")),
            ("1.3", None),
            ("1.5", None),
            ("2", None),
            ("2.x", None),
            ("v2.3", None),
            ("2.300", None),
        ] {
            assert_eq!(Version::parse(text).map(|it| it.to_string()).as_deref(), version, "{text}");
        }
    }
}
