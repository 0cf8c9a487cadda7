//! Recognises members of a Nacos 2.x or 3.x cluster at a node that has not started as one of them. They replicate over
//! gRPC, so each side would serve only the instances that were registered there.

use http::{HeaderMap, Method};
use serde_json::Value;
use tandem_common::clock::now_ms;
use tandem_common::compat::MEMBER_KEY;
use tandem_common::peers::transport::Call;

use crate::member::{Member, TANDEM, VERSION};
use crate::members::Members;

/// The version in the reply to a report. From 2.1 on, its `data` is the member's own entry, as a text.
pub(crate) fn in_reply(body: &[u8]) -> Option<String> {
    let reply: Value = serde_json::from_slice(body).ok()?;
    let member: Value = serde_json::from_str(reply.get("data")?.as_str()?).ok()?;
    Some(member.get("extendInfo")?.get(VERSION)?.as_str()?.to_owned())
}

/// The requests for the state of a node that takes no report: 3.x takes none by HTTP, and 2.x none without its identity.
pub(crate) fn questions(address: &str, context_path: &str) -> [Call; 2] {
    ["/v3/admin/core/state", "/v1/console/server/state"].map(|path| {
        let url = format!("http://{address}{context_path}{path}");
        Call { method: Method::GET, url, headers: HeaderMap::new(), body: Default::default() }
    })
}

/// The version in the response to one of the [`questions`], unless it is that of a Tandem node with `tandem.compat`.
pub(crate) fn in_state(body: &[u8]) -> Option<String> {
    let state: Value = serde_json::from_slice(body).ok()?;
    let state = Some(state.get("data").unwrap_or(&state)).filter(|state| state.get(TANDEM).is_none())?;
    Some(state.get(VERSION)?.as_str()?.to_owned())
}

pub(crate) fn note(members: &Members, mut member: Member, version: String) {
    if is_later(&version) {
        member.extend_info.insert(VERSION.to_owned(), version.into());
        members.accept_report(member, now_ms());
    }
}

pub(crate) fn is_later(version: &str) -> bool {
    version.split('.').next().and_then(|major| major.parse::<u32>().ok()).is_some_and(|major| major >= 2)
}

impl Members {
    /// A sentence about a member that runs Nacos 2.x or later, with the way out.
    pub fn later_nacos(&self) -> Option<String> {
        self.own().filter(|own| !own.speaks_nacos_2())?;
        let peer = self.peers().into_iter().find(|peer| peer.speaks_nacos_2() && !peer.is_finishing())?;
        Some(format!(
            "the member {} belongs to a cluster of Nacos {}, but this node does not, so instances would not be \
             replicated. To join that cluster, start a node in a new home directory with {MEMBER_KEY} set to that \
             version (docs/move-from-nacos.md). Otherwise give this node a separate member list",
            peer.address,
            tandem_common::limits::truncated(peer.version()?, 32).escape_debug()
        ))
    }
}
