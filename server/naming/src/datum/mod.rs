//! A datum: the key and the JSON value of what members exchange about a service.
//!
//! Distro sends lists of ephemeral instances (compat/spec/distro.md §2). The log of the consensus group holds
//! everything persistent: services, lists of persistent instances, and the switches (compat/spec/jraft.md §7).
//!
//! # Layout
//! - [`keys`]: what a key names
//! - [`instances`]: writes and reads instance lists
//! - [`brief`]: writes instances for Tandem nodes
//! - [`overrides`]: an operator's changes to instances; [`health`]: a health that was set by hand
//! - [`record`]: writes and reads the other values

pub mod brief;
pub mod health;
mod instance_key;
pub mod instances;
pub mod keys;
pub mod overrides;
pub mod record;
