//! Active checks of persistent instances (compat/spec/health-and-push.md §4). Ephemeral instances are never checked.
//!
//! | question | rule | decided in |
//! |---|---|---|
//! | which node checks? | the owner of the service, unless the switch `healthCheckEnabled` is off | `schedule` |
//! | how often? | every 1 to 5 s by TCP: the interval follows the response times | `check_rt` |
//! | when does the health change? | after 3 equal results in a row; a refused connection counts at once | `status` |
//! | which results count? | those of checks that the settings of the cluster still ask for | `schedule` |
//! | what is a failure? | depends on the kind of check | `tcp`, `http`, `mysql` |
//!
//! The numbers are defaults of the switches ([`crate::switches`]).
//!
//! One task does everything: it keeps a heap of clusters by due time, the results of each instance, and the running
//! checks. Running checks and open connections are limited, so ten thousand instances cost only their connects.
//!
//! # Layout
//! - `schedule`: decides when each cluster is checked, and by which node
//! - `check_rt`: adapts the interval to the response times
//! - `status`: decides after how many equal results the health changes
//! - `probe`: one check of any kind, with its limits
//! - `tcp`, `http`, `mysql`: the three kinds of checks; `lookup`: the addresses of a host name

mod check_rt;
mod http;
mod lookup;
mod mysql;
mod probe;
mod schedule;
mod status;
mod tcp;

pub use schedule::{ByAddress, HealthCheck};

pub use self::http::{unsafe_http_check, unusable_header};
