//! The rules of a request. Those of Nacos 2.x hold for gRPC, `/v2` and `/v3` (compat/spec/grpc.md §4). Which of the two
//! columns holds for `/v1` depends on [`tandem_common::compat`], which may also narrow the alphabets.
//!
//! | | Nacos 1.4 | Nacos 2.x |
//! |---|---|---|
//! | name of a service | letters, digits and `. : _ -` | anything but white space, Chinese, `@@` and `##` |
//! | port | any number | 0 to 65,535 |
//! | weight | 0, or 0.01 to 10,000 | as registered |
//! | id | made by the server | the client's, if it has one |
//! | health of an ephemeral instance | by its heartbeats | as its connection says |
//! | kinds of instances in a service | both | ephemeral or persistent |
//! | an operator's change | replaces the record | [a layer over it](crate::overrides) |
//! | registrations at one address | one | [one for each client](tandem_naming::write::registrations) |
//!
//! Official 1.4 members cannot hold the right column. While the cluster has one, the left column
//! applies, and a request that it would reject names that member.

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
    /// The instance contradicts itself.
    #[error("{0}")]
    Instance(String),
    /// The service has instances of the other kind.
    #[error("errCode: 400, errMsg: {0} ")]
    Kind(String),
    /// A member could not hold the result.
    #[error("{0}")]
    MixedCluster(String),
    /// The write itself failed.
    #[error(transparent)]
    Failed(#[from] NamingError),
}

/// The namespace that a client means by a text.
pub fn namespace(text: &str) -> &str {
    if java::is_blank(text) { "public" } else { java::trim(text) }
}

/// The group that a client means by a text.
pub fn group(text: &str) -> &str {
    if java::is_blank(text) { "DEFAULT_GROUP" } else { java::trim(text) }
}

/// What the members and this node's settings allow. A write takes it once, so that all its steps follow the same column.
#[derive(Debug)]
pub(crate) struct RequestRules {
    /// A member that can hold instances only by the rules of Nacos 1.4.
    member_of_v1: Option<String>,
    responds_by_address: bool,
}

impl RequestRules {
    /// Whether the rules of Nacos 2.x hold.
    pub(crate) fn is_2x(&self) -> bool {
        self.member_of_v1.is_none()
    }

    /// Rejects `what` unless they do.
    pub(crate) fn require_2x(&self, what: impl std::fmt::Display) -> Result<(), Rejection> {
        let Some(member) = &self.member_of_v1 else { return Ok(()) };
        Err(Rejection::MixedCluster(format!("the member {member} follows the rules of Nacos 1.4: {what}")))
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
