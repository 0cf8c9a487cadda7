//! Requests by which a node learns about a member without changing it (compat/spec/members-2.md §8).

use std::sync::Arc;

use http::{HeaderMap, HeaderName, Method};
use serde_json::Value;
use tandem_cluster::members::Members;
use tandem_cluster::secret::PROOF;
use tandem_common::peers::tls::PeerTls;
use tandem_common::peers::transport::{Call, PeerHttp};
use tandem_settings::Settings;

use crate::link::CALL_MAX;

/// With `userAgentAuthWhite`, official members know each other by this header alone.
const AGENT: (&str, &str) = ("user-agent", "Nacos-Server:tandem");

/// A member to ask.
#[derive(Clone, Copy)]
pub(crate) struct Asked<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) address: &'a str,
}

impl Asked<'_> {
    /// Status and JSON of the response to a request without credentials. Other bodies are `null`.
    pub(crate) async fn as_stranger(self, path: &str) -> Option<(u16, Value)> {
        self.get(path, HeaderMap::new(), None).await
    }

    /// The same with the headers of a member.
    pub(crate) async fn as_member(self, path: &str) -> Option<(u16, Value)> {
        self.get(path, member_headers(self.settings.identities()), None).await
    }

    /// The same as Tandem members call each other: with their certificates, and with a proof among members from DNS.
    /// `members` are those of the running node.
    pub(crate) async fn as_peer(self, members: Option<&Members>, path: &str) -> Option<(u16, Value)> {
        let tls = self.settings.members.tls.clone();
        let Some((members, secret)) = members.and_then(|members| Some((members, members.secret()?))) else {
            return self.get(path, member_headers(self.settings.identities()), tls).await;
        };
        let place = members.place(self.address)?.to_string();
        Asked { address: &place, ..self }.get(path, member_headers([(PROOF.to_owned(), secret.proof())]), tls).await
    }

    /// The payload of a successful response to a member, without its envelope.
    pub(crate) async fn payload(self, path: &str) -> Option<Value> {
        let (_, mut body) = self.as_member(path).await.filter(|(status, _)| *status == 200)?;
        Some(body.get_mut("data").map(Value::take).unwrap_or(body))
    }

    /// The members as this one sees them.
    pub(crate) async fn members(self) -> Option<Value> {
        match self.payload("/v1/core/cluster/nodes").await {
            None => self.payload("/v3/admin/core/cluster/node/list").await,
            nodes => nodes,
        }
    }

    async fn get(self, path: &str, headers: HeaderMap, tls: Option<Arc<PeerTls>>) -> Option<(u16, Value)> {
        let url = format!("http://{}{}{path}", self.address, self.settings.context_path);
        let call = Call { method: Method::GET, url, headers, body: Default::default() };
        let (status, body) =
            tokio::time::timeout(CALL_MAX, PeerHttp::new(2 * CALL_MAX, tls).ask(call)).await.ok()?.ok()?;
        Some((status, serde_json::from_slice(&body).unwrap_or_default()))
    }
}

pub(crate) fn member_headers(identities: impl IntoIterator<Item = (String, String)>) -> HeaderMap {
    let header = |(name, value): (String, String)| Some((HeaderName::try_from(name).ok()?, value.try_into().ok()?));
    identities.into_iter().chain([(AGENT.0.to_owned(), AGENT.1.to_owned())]).filter_map(header).collect()
}
