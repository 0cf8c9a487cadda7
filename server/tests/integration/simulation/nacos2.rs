//! A member of a cluster that came from Nacos 2.x. Its Raft groups are not simulated.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use tandem_cluster::reporter::Reporter;
use tandem_common::compat::{Compat, MEMBER_KEY, Version};
use tandem_nacos2::{MemberProtocol, Parts};
use tandem_node::Node;
use tandem_settings::Settings;
use tandem_settings::flags::Flags;

use super::network::Host;

fn compat() -> Compat {
    let flags = Flags {
        home: Some("/nowhere".into()),
        ip: Some("127.0.0.1".into()),
        members: Some("127.0.0.1".into()),
        define: vec![format!("{MEMBER_KEY}={}", Version::V2)],
        ..Flags::default()
    };
    Settings::load(&flags, BTreeMap::new()).unwrap().compat
}

pub(super) fn node(settings: Settings) -> Arc<Node> {
    Node::new(Settings { compat: compat(), ..settings })
}

/// Takes the steps of a real start.
pub(super) async fn start(Host { node, protocol, .. }: &Host) {
    let reporter = Reporter::new(Arc::clone(&node.members), &node.settings, node.tasks.clone());
    join_all(node.members.peers().iter().map(|peer| reporter.introduce(&peer.address))).await;
    node.start_reporter();
    node.start_upkeep();
    node.distro.replicate(&node.tasks, Arc::clone(&node.status)).await;
    let parts = Parts {
        members: Arc::clone(&node.members),
        callers: Arc::clone(&node.callers),
        registry: Arc::clone(&node.registry),
        clients: node.distro.shared_clients(),
        switches: Arc::clone(&node.switches),
        configs: Arc::clone(&node.configs),
    };
    let protocol = protocol.get_or_init(|| MemberProtocol::new(Version::V2, &node.settings, parts));
    node.tasks.keep("calls to members", Arc::clone(protocol).run());
    protocol.load().await;
    node.status.data_is_ready();
}
