//! Decides which member applies a write to an instance. The *ring* of healthy members assigns an *owner* to each service. In a
//! cluster of Nacos 2.x or 3.x, it assigns an owner to each client address instead.
//!
//! | the instance is | and | so the write goes to |
//! |---|---|---|
//! | persistent | no member is Nacos 1.4 | the Raft group, from this node |
//! | ephemeral | addresses have owners | the owner of its address |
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
    /// Returns the member that must apply a write, or `None` if that is this node.
    pub(crate) fn route(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        instance: &Instance,
        is_ephemeral: bool,
    ) -> Option<SmolStr> {
        if !is_ephemeral && rules.is_2x() {
            return None;
        }
        if is_ephemeral && self.parts.members.owns_by_address() {
            return self.other_owner_of_address(&instance.ip, instance.port);
        }
        self.other_owner(&id.name)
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

    /// Returns the owner of an HTTP client's address. Returns `None` if that is this node, or if addresses have no owners.
    pub fn other_owner_of_address(&self, ip: &str, port: i32) -> Option<SmolStr> {
        let members = &self.parts.members;
        if !members.owns_by_address() {
            return None;
        }
        members.owner(&format!("{ip}:{port}")).filter(|owner| owner != members.self_address()).map(SmolStr::from)
    }

    /// Forwards a write with `send` to the member that `route` returns. If that member turns out not to be the owner, it asks `route`
    /// again and retries. Returns the status and the body of the response, or `None` if this node must apply the write.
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

/// Turns the error status of a forwarded write into an error. `None`, for a write that was not forwarded, is passed on.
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
