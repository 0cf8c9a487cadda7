//! A node without its connections, and what must not outlive a service.

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::conf_syntax::Entry;
use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_common::peers::client::PeerClient;
use tandem_naming::model::{ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_settings::Settings;
use tokio::time::{sleep, timeout};

use crate::{Distro, sync};

/// Nodes in a cluster of tests.
pub(crate) const NODES: usize = 3;

/// The parts of a node that replicate.
pub(crate) struct Node {
    pub(crate) registry: Arc<Registry>,
    pub(crate) members: Arc<Members>,
    pub(crate) distro: Arc<Distro>,
}

/// A node among [`NODES`] that all speak the stream.
pub(crate) fn node(index: usize) -> Arc<Node> {
    node_among(index, Member::streaming)
}

fn node_among(index: usize, kind: impl Fn(Member) -> Member) -> Arc<Node> {
    let settings = Settings { standalone: false, ..Settings::loopback("/nowhere", port(index)) };
    let (registry, members) = (Arc::new(Registry::new()), Arc::new(Members::new(&settings)));
    let client = PeerClient::new(members.self_address(), Box::new(|_| true), "", &[]);
    let distro =
        Distro::new(Arc::clone(&registry), Arc::clone(&members), Arc::new(client), settings.distro, Arc::default());
    let node = Node { registry, members, distro };
    let entries: Vec<_> = (0..NODES).map(|one| Entry { host: "127.0.0.1".to_owned(), port: port(one) }).collect();
    node.members.replace(&entries);
    for one in 0..NODES {
        node.members.accept_report(kind(Member::own("127.0.0.1", port(one))), 1);
    }
    Arc::new(node)
}

fn port(index: usize) -> u16 {
    9001 + index as u16
}

#[tokio::test]
async fn removed_services_are_not_transferred() {
    for kind in [Member::streaming, std::convert::identity] {
        let node = node_among(0, kind);
        let sending = tokio::spawn(sync::run(Arc::clone(&node.distro)));
        let gone = ServiceId::new("public", "DEFAULT_GROUP@@gone");
        node.distro.ownership_transfer.answer(&format!("127.0.0.1:{}", port(1)), gone);
        assert_eq!(node.distro.ownership_transfer.waiting(), 1);
        let forgotten = async {
            while node.distro.ownership_transfer.waiting() > 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(Duration::from_secs(5), forgotten).await.expect("the transfer of a removed service ends");
        sending.abort();
    }
}

#[test]
fn receipts_go_with_their_services() {
    let Node { registry, distro, .. } = &*node(0);
    let id = ServiceId::new("public", "DEFAULT_GROUP@@receipt");
    registry.get_or_create(&id, || ServiceState::new("DEFAULT_GROUP"));
    distro.received(&id);
    distro.forget_receipts();
    assert!(distro.receipt(&id).is_some());
    registry.remove(&id);
    distro.forget_receipts();
    assert!(distro.receipt(&id).is_none());
}
