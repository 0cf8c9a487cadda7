//! Removes what has outlived its instances: empty services, and the operators' overrides for instances that have gone.
//!
//! A node that cannot reach the other members does not see their instances. So an absence counts only for the time in which this
//! node has reached enough members. Data in the Raft group is removed through the group, and only if it has not changed since
//! this node looked at it.
//!
//! # Layout
//! - `reachability`: decides whether an absence counts
//! - `services`, `overrides`: the two kinds of removals
//! - `state_file`: what the cleaner remembers across restarts

mod overrides;
mod reachability;
mod services;
mod state_file;

use std::path::PathBuf;

use futures::future::BoxFuture;

use self::reachability::Reachability;
use self::state_file::StateFile;
use crate::NamingService;

/// The state that both kinds of removals share.
struct CleanerContext<'a> {
    naming: &'a NamingService,
    reachability: Reachability<'a>,
    state_file: StateFile,
}

impl NamingService {
    /// Runs the cleaner until the future is dropped. It keeps its state in `file`, if one is given.
    pub fn clean(&self, file: Option<PathBuf>) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // While the node starts, replaying the Raft log shows data that was removed long ago.
            self.parts.status.wait_up().await;
            let cleaning = CleanerContext {
                naming: self,
                reachability: Reachability::new(&self.parts.members),
                state_file: StateFile::load(file),
            };
            futures::future::join3(
                cleaning.reachability.keep_updating(),
                cleaning.keep_removing_overrides(),
                cleaning.keep_removing_services(),
            )
            .await;
        })
    }
}
