//! Notices when a starting official node of 2.x or 3.x has loaded the clients of another member. It does so long before it answers a
//! look, so only its log tells.

use tandem_targets::nemesis::Action as Deed;
use tandem_targets::{DISTRO_LOADED, DISTRO_LOG, LogMark, Node, NodeKind};

/// The logs of starting nodes that have not loaded their snapshot yet.
#[derive(Debug, Default)]
pub(super) struct SnapshotWatch(Vec<(usize, LogMark)>);

impl SnapshotWatch {
    /// Watches the nodes that these deeds are about to start.
    pub(super) fn before(deeds: &[Deed], nodes: &[Node]) -> Self {
        let started = deeds.iter().flat_map(|it| if let Deed::Start { nodes } = it { nodes.as_slice() } else { &[] });
        let mark = |position: &usize| {
            let node = nodes.get(*position).filter(|it| it.kind == NodeKind::Nacos && it.serves_grpc())?;
            Some((*position, LogMark::at_end_of(node.logs.as_ref()?.join(DISTRO_LOG))))
        };
        Self(started.filter_map(mark).collect())
    }

    /// The nodes that have loaded their snapshot since the last call.
    pub(super) fn loaded(&mut self) -> Vec<usize> {
        let has_loaded =
            |(_, log): &mut (usize, LogMark)| log.written_since().is_some_and(|it| it.contains(DISTRO_LOADED));
        self.0.extract_if(.., has_loaded).map(|(node, _)| node).collect()
    }
}
