//! The members of the cluster: their list, their health, and the owner of each service.
//!
//! # Layout
//! - [`members`]: the list with the state of each member
//! - [`member`]: one member, and when it counts as down
//! - [`reach`]: whether this node reaches a majority
//! - [`ring`]: maps services to their owner
//! - [`conf_syntax`]: the grammar of member lists
//! - [`lookup`]: sources of the list
//! - [`readiness`]: when this node serves clients
//! - [`phase`]: members that join or leave own no services
//! - [`report`]: a report and its reply; [`reporter`]: sends reports to the other members and learns their state
//! - `later_nacos`: members whose protocol this node does not speak
//! - [`leave`]: announces departures to the other members
//! - [`callers`]: tells members and operators from other callers; [`secret`]: the proofs of members from DNS

pub mod callers;
pub mod conf_syntax;
mod later_nacos;
pub mod leave;
pub mod lookup;
pub mod member;
pub mod members;
pub mod phase;
pub mod reach;
pub mod readiness;
pub mod report;
pub mod reporter;
pub mod ring;
pub mod secret;
