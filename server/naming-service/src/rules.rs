//! Decides whether a request follows the rules of Nacos 1.4 or those of Nacos 2.x (compat/spec/grpc.md §4).
//!
//! Requests by gRPC, `/v2` and `/v3` follow the rules of 2.x. For `/v1`, the rules depend on the version that the node emulates
//! ([`tandem_common::compat`]). That version may also allow fewer characters in names.
//!
//! | | Nacos 1.4 | Nacos 2.x |
//! |---|---|---|
//! | name of a service | letters, digits and `. : _ -` | anything but white space, Chinese, `@@` and `##` |
//! | port | any number | 0 to 65,535 |
//! | weight | 0, or 0.01 to 10,000 | as registered |
//! | id | made by the server | the client's, if it has one |
//! | health of an ephemeral instance | by its heartbeats | as its connection says |
//! | kinds of instances in a service | both | ephemeral or persistent |
//! | an operator's change | replaces the record | [is stored as an override](crate::overrides) |
//! | registrations at one address | one | [one for each client](tandem_naming::write::registrations) |
//!
//! A Nacos 1.4 member cannot store instances by the rules of 2.x. While the cluster has such a member, all requests follow the
//! rules of 1.4. If only those rules reject a request, the error names that member.

use tandem_common::compat::Behaviour;
use tandem_java as java;
use tandem_naming::error::NamingError;

use crate::NamingService;

pub use crate::validator::by_address;

/// The official message for an invalid port.
pub const ILLEGAL_PORT: &str = "Param 'port' is illegal, the value should be between 0 and 65535.";

/// Why a request is rejected. Each protocol renders the kinds in its own way.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// A parameter is outside its alphabet or its limit.
    #[error("{0}")]
    Parameter(String),
    /// The fields of the instance contradict each other.
    #[error("{0}")]
    Instance(String),
    /// The instance is ephemeral and the service has persistent instances, or the reverse.
    #[error("errCode: 400, errMsg: {0} ")]
    Kind(String),
    /// A Nacos 1.4 member of the cluster could not store the result.
    #[error("{0}")]
    MixedCluster(String),
    /// The write itself failed.
    #[error(transparent)]
    Failed(#[from] NamingError),
}

/// Returns the namespace that a request names. A blank text means the default namespace.
pub fn namespace(text: &str) -> &str {
    if java::is_blank(text) { "public" } else { java::trim(text) }
}

/// Returns the group that a request names. A blank text means the default group.
pub fn group(text: &str) -> &str {
    if java::is_blank(text) { "DEFAULT_GROUP" } else { java::trim(text) }
}

/// The rules for one request. A write determines them once, so that all its steps agree even if the members change meanwhile.
#[derive(Debug)]
pub(crate) struct RequestRules {
    /// The address of a member that supports only the rules of Nacos 1.4, if there is one.
    member_of_v1: Option<String>,
    /// Whether the emulated version identifies an HTTP client by its address and port alone.
    responds_by_address: bool,
}

impl RequestRules {
    /// Whether the rules of Nacos 2.x hold.
    pub(crate) fn is_2x(&self) -> bool {
        self.member_of_v1.is_none()
    }

    /// Fails unless the rules of Nacos 2.x hold. `problem` says what the rules of 1.4 do not allow.
    pub(crate) fn require_2x(&self, problem: impl std::fmt::Display) -> Result<(), Rejection> {
        let Some(member) = &self.member_of_v1 else { return Ok(()) };
        Err(Rejection::MixedCluster(format!("the member {member} follows the rules of Nacos 1.4: {problem}")))
    }

    /// Whether an HTTP client is known by its address alone, whatever cluster it names.
    pub(crate) fn knows_clients_by_address(&self) -> bool {
        self.responds_by_address && self.is_2x()
    }
}

impl NamingService {
    /// The rules for a request that begins now.
    pub(crate) fn rules(&self) -> RequestRules {
        let member_of_v1 = if self.is_standalone { None } else { self.parts.members.member_of_v1() };
        RequestRules { member_of_v1, responds_by_address: self.compat.has(Behaviour::InstancePerAddress) }
    }

    /// Whether all members can hold instances by the rules of Nacos 2.x.
    pub fn follows_2x_rules(&self) -> bool {
        self.rules().is_2x()
    }
}
