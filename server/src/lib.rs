//! A Nacos node as a library. Create a [`node::Node`] from its [`settings::Settings`].
//!
//! The program is in `main.rs`, and its parts are the crates in the directories beside this one.

#[cfg(any(test, fuzzing))]
pub mod fuzz;

pub use tandem_node as node;
pub use tandem_settings as settings;
