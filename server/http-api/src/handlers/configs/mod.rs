//! Configurations (compat/spec/config-auth-console.md §2, §3).
//!
//! # Layout
//! - `parameters`: how each API names a configuration
//! - `content`: what clients read; `long_poll`: how they wait for changes; `write`: publishes and removes
//! - `detail`, `lists`, `history`: what operators read; `gray`: releases by labels
//! - `export`, `import`, `upload`: archives and clones
//! - `listeners`, `client_metrics`: who listens, and which content they have
//! - `capacity`: quotas; `upkeep`: the cache of this node

pub(crate) mod capacity;
pub(crate) mod client_metrics;
pub(crate) mod content;
pub(crate) mod detail;
pub(crate) mod export;
pub(crate) mod gray;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod listeners;
pub(crate) mod lists;
pub(crate) mod long_poll;
pub(crate) mod parameters;
pub(crate) mod upkeep;
mod upload;
pub(crate) mod write;
