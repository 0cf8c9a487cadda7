//! Asks the other members for their subscribers. A subscription is known only to the node that the client asked.

use futures::future::join_all;
use tandem_java::jackson::{self, bean};

use super::Distro;

/// A subscriber at another member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct RemoteSubscriber {
    pub addr_str: String,
    pub agent: String,
    pub app: String,
    pub ip: String,
    pub namespace_id: String,
    pub service_name: String,
}

bean!(RemoteSubscriber = RemoteSubscriber::default();
    "addrStr" => addr_str, "agent" => agent, "app" => app, "ip" => ip, "namespaceId" => namespace_id,
    "serviceName" => service_name);

#[derive(Default)]
struct Answer {
    subscribers: Vec<RemoteSubscriber>,
}

bean!(Answer = Answer::default(); "subscribers" => subscribers);

impl Distro {
    /// Subscribers at the other members, of the services that match. Members that do not answer in time are left out.
    pub async fn remote_subscribers(&self, namespace: &str, name: &str) -> Vec<RemoteSubscriber> {
        if self.members.is_standalone() {
            return Vec::new();
        }
        let ring = self.members.ring();
        let peers = self.members.peers();
        let asked = peers.iter().filter(|peer| ring.contains(&peer.address));
        let answers = join_all(asked.map(|peer| async move {
            let body = self.client.subscribers(&peer.address, namespace, name).await;
            let answer = body
                .map_err(|error| error.to_string())
                .and_then(|body| jackson::read_bytes::<Answer>(&body).map_err(|error| error.to_string()));
            answer.map(|answer| answer.subscribers).unwrap_or_else(|error| {
                tracing::debug!(peer = peer.address, error, "subscribers of a peer are unknown");
                Vec::new()
            })
        }))
        .await;
        answers.into_iter().flatten().collect()
    }
}
