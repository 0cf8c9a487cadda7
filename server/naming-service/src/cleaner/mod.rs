//! Ends what has outlived its instances: empty services, and an operator's changes to instances that have gone.
//!
//! An absence counts only as far as this node can be sure of it (`reachability`). What the Raft group holds is removed through the
//! group, and only while it is still as this node has found it.
//!
//! # Layout
//! - `reachability`: when an absence is believed
//! - `services`, `overrides`: the two kinds of removals
//! - `state_file`: what outlasts a restart

mod overrides;
mod reachability;
mod services;
mod state_file;

use std::path::PathBuf;

use futures::future::BoxFuture;

use self::reachability::Reachability;
use self::state_file::StateFile;
use crate::NamingService;

/// What both kinds of removals work with.
struct CleanerContext<'a> {
    naming: &'a NamingService,
    reachability: Reachability<'a>,
    state_file: StateFile,
}

impl NamingService {
    /// Cleans until dropped. A `file` lets the next start know which settings have had their instances.
    pub fn clean(&self, file: Option<PathBuf>) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // Until then, the log brings settings that have ended long ago.
            self.parts.status.wait_up().await;
            let cleaning = CleanerContext {
                naming: self,
                reachability: Reachability::of(&self.parts.members),
                state_file: StateFile::load(file),
            };
            futures::future::join3(cleaning.reachability.watch(), cleaning.end_overrides(), cleaning.end_services())
                .await;
        })
    }
}
