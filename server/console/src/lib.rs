//! The built-in web console: one more adapter over the services of a node, with the permissions of the APIs. Pages are
//! rendered here, and every action is a form. The crate knows neither the connection nor the node.
//!
//! # Layout
//! - [`host`]: what the console needs from the node
//! - [`exchange`]: requests and responses; [`failure`], `alarms`: what went wrong, in both languages
//! - `serve`: the stages of a request; `visit`: its user, permissions and parameters
//! - `basis`: what a form was based on; `once`: repeated submissions; `cookies`: the login and the preferences
//! - `pages`: what each page shows and does; the HTML is in `templates/`, which `render` fills
//! - `assets`: the style sheet and the scripts
//! - `diff`, `line_ends`, `syntax`: what the editor does with contents
//! - [`trends`]: the figures of the last minutes

mod alarms;
mod assets;
mod basis;
mod cookies;
mod diff;
pub mod exchange;
pub mod failure;
pub mod host;
mod line_ends;
mod once;
mod pages;
mod render;
mod serve;
mod syntax;
pub mod trends;
mod visit;

pub use pages::{HOME, routes, takes_contents};
pub use serve::{is_cross_origin, serve};
