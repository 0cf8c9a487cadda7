//! Where the write of an instance is applied.
//!
//! | the instance | the members | the write goes to |
//! |---|---|---|
//! | persistent | all follow the rules of Nacos 2.x | the Raft group, from this node |
//! | ephemeral | [own by address](tandem_cluster::members::Members::owns_by_address) | the owner of its address |
//! | any other | | the owner of its service |

use bytes::Bytes;
use smol_str::SmolStr;
use tandem_common::peers::PeerError;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, ServiceId};

use crate::NamingService;
use crate::forward::{Forwarded, MISDIRECTED_STATUS, OwnerSearch, WriteEffect};
use crate::rules::RequestRules;

impl NamingService {
    /// Follows the table of this module. `None` stands for this node.
    pub(crate) fn route(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        instance: &Instance,
        is_ephemeral: bool,
    ) -> Option<SmolStr> {
        match is_ephemeral {
            false if rules.is_2x() => None,
            true if self.parts.members.owns_by_address() => self.other_owner_of_address(&instance.ip, instance.port),
            _ => self.other_owner(&id.name),
        }
    }

    /// Whether this node owns the service with this grouped name. While addresses have owners, every node owns every service.
    pub fn owns(&self, name: &str) -> bool {
        self.is_standalone || self.parts.members.owns_by_address() || self.parts.distro.responsible(name)
    }

    /// The member that the ring names for a service. `None` while no member is healthy.
    pub fn owner(&self, name: &str) -> Option<SmolStr> {
        self.parts.members.ring().owner(name).map(SmolStr::from)
    }

    /// The owner of a service, unless that is this node.
    pub fn other_owner(&self, name: &str) -> Option<SmolStr> {
        if self.owns(name) { None } else { self.owner(name) }
    }

    /// The other member that takes the ephemeral writes of the HTTP client at this address, while addresses have owners.
    pub fn other_owner_of_address(&self, ip: &str, port: i32) -> Option<SmolStr> {
        let members = Some(&self.parts.members).filter(|members| members.owns_by_address())?;
        members.owner(&format!("{ip}:{port}")).filter(|owner| owner != members.self_address()).map(SmolStr::from)
    }

    /// Sends a write to the member that `route` names, until that is its owner. Returns status and body of the response, or
    /// `None` if this node must apply the write.
    pub async fn search_owner<F: Future<Output = Result<(u16, Bytes), PeerError>>>(
        &self,
        route: impl Fn() -> Option<SmolStr>,
        effect: impl Fn() -> WriteEffect,
        send: impl Fn(SmolStr) -> F,
    ) -> Option<(u16, Bytes)> {
        let mut search = OwnerSearch::default();
        loop {
            let owner = route()?;
            // Boxed, because this future is large and many clients wait for one.
            match Box::pin(self.forward(&owner, effect(), &mut search, send(owner.clone()))).await {
                Forwarded::Again => {}
                Forwarded::AlsoHere => return None,
                Forwarded::Answered(status, body) => return Some((status, body)),
            }
        }
    }
}

/// The body of an owner's success.
pub(crate) fn success_body(response: Option<(u16, Bytes)>) -> Result<Option<Bytes>, NamingError> {
    match response {
        None => Ok(None),
        Some((200, body)) => Ok(Some(body)),
        Some((status, body)) => {
            let status = if status == MISDIRECTED_STATUS { 503 } else { status };
            Err(NamingError::Nacos(status, String::from_utf8_lossy(&body).into()))
        }
    }
}
