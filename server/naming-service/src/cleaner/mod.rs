//! Ends what has outlived its instances: empty services, and an operator's changes to instances that have gone.
//!
//! An absence counts only as far as this node can be sure of it (`certainty`). What the Raft group holds is removed through the
//! group, and only while it is still as this node has found it.
//!
//! # Layout
//! - `certainty`: when an absence is believed
//! - `services`, `overrides`: the two kinds of removals
//! - `memory`: what outlasts a restart

mod certainty;
mod memory;
mod overrides;
mod services;

use std::path::PathBuf;

use futures::future::BoxFuture;

use self::certainty::Certainty;
use self::memory::Memory;
use crate::NamingService;

/// What both kinds of removals work with.
struct Cleaning<'a> {
    naming: &'a NamingService,
    certainty: Certainty<'a>,
    memory: Memory,
}

impl NamingService {
    /// Cleans until dropped. A `file` lets the next start know which settings have had their instances.
    pub fn clean(&self, file: Option<PathBuf>) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // Until then, the log brings settings that have ended long ago.
            self.parts.status.wait_up().await;
            let cleaning =
                Cleaning { naming: self, certainty: Certainty::of(&self.parts.members), memory: Memory::load(file) };
            futures::future::join3(cleaning.certainty.watch(), cleaning.end_overrides(), cleaning.end_services()).await;
        })
    }
}
