//! A report of a member about itself, and the reply to it (compat/spec/membership.md §3).
//!
//! A Tandem node adds its own entry to the reply for another Tandem node, so that a member never counts as `UP` with
//! the properties of its former process. Members from DNS add their proofs ([`crate::secret`]) and the places of the
//! members that they know.

use std::net::SocketAddr;

use serde::Serialize;
use tandem_common::clock::now_ms;
use tandem_common::peers::headers;
use tandem_common::peers::transport::Call;
use tandem_java::jackson::{self, bean};

use crate::member::{Member, Outcome};
use crate::members::Members;
use crate::secret::PROOF;

/// The body of a reply: the official fields, and the addition of a Tandem node.
#[derive(Debug, Default, Serialize)]
pub struct Reply {
    code: u32,
    message: Option<String>,
    /// Whether the sender is a member, as text.
    data: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    tandem: Option<Addition>,
}

bean!(Reply = Reply::default(); "tandem" => tandem);

#[derive(Debug, Default, Serialize)]
struct Addition {
    member: Option<Member>,
    proof: Option<String>,
    places: Vec<String>,
}

bean!(Addition = Addition::default(); "member" => member, "proof" => proof, "places" => places);

impl Reply {
    /// The official reply.
    pub fn plain(is_member: bool) -> Self {
        Reply { code: 200, data: is_member.to_string(), ..Reply::default() }
    }

    /// Applies the report of a caller that is known to be a member, or that has proved the secret from this address.
    pub fn accepting(members: &Members, report: Member, from: SocketAddr) -> Self {
        let takes_addition = report.phase().is_some() || members.secret().is_some();
        members.note_call(&report.address);
        let is_member = match (members.secret(), u16::try_from(report.port)) {
            (Some(_), Ok(port)) => members.join(report, SocketAddr::new(from.ip().to_canonical(), port)),
            _ => members.accept_report(report, now_ms()),
        };
        let tandem = takes_addition.then(|| Addition {
            member: members.own(),
            proof: members.secret().map(|secret| secret.proof()),
            places: members.places().iter().map(SocketAddr::to_string).collect(),
        });
        Reply { tandem, ..Reply::plain(is_member) }
    }
}

/// The report of this node to the one at this host and port.
pub(crate) fn call(members: &Members, to: &str, context_path: &str) -> Call {
    let mut headers = headers::report();
    if let Some(Ok(proof)) = members.secret().map(|secret| secret.proof().try_into()) {
        headers.insert(PROOF, proof);
    }
    let body = serde_json::to_vec(&members.own()).unwrap_or_default().into();
    Call { method: http::Method::POST, url: format!("http://{to}{context_path}/v1/core/cluster/report"), headers, body }
}

fn addition(body: &[u8]) -> Option<Addition> {
    jackson::read_bytes::<Reply>(body).ok()?.tandem
}

/// Applies the reply of the listed member with this address.
pub(crate) fn replied(members: &Members, address: &str, status: u16, body: &[u8]) -> Outcome {
    let outcome = Outcome::of_answer(status, body);
    let entry = addition(body).and_then(|it| it.member).filter(|it| it.address == address);
    if let Some(entry) = entry.filter(|_| outcome == Outcome::Accepted) {
        members.accept_report(entry, now_ms());
    }
    outcome
}

/// Applies the reply from a place, if it proves the secret. Returns the address of the member there, and the places of
/// the members that it knows.
pub(crate) fn proved(members: &Members, place: SocketAddr, body: &[u8]) -> Option<(String, Vec<SocketAddr>)> {
    let Addition { member, proof, places } = addition(body)?;
    let member = member.filter(Member::is_valid)?;
    let address = member.address.clone();
    let has_joined = members.secret()?.accepts(proof?.as_bytes(), place.ip()) && members.join(member, place);
    has_joined.then(|| (address, places.iter().filter_map(|place| place.parse().ok()).collect()))
}
