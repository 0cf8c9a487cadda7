//! Parts of the official console: namespaces and static files. The built-in console is the crate `tandem-console`.
//!
//! # Layout
//! - [`namespaces`]: namespaces in the database
//! - [`files`]: the static files of an official console that the operator has

pub mod files;
pub use tandem_config::namespaces;
