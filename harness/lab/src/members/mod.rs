//! Conformance between members, in a cluster of two real nodes and one node of the subject. The requests between the
//! members are recorded and compared.
//!
//! Every case runs several times with the same steps and different roles (`roles`). The first run uses only the real
//! nodes and gives the expectation. One more run follows for each role of the subject. Three things are compared: the
//! answer to the harness, the request between members that the harness' request caused, and the other member's answer
//! to it.
//!
//! - [`tandem_conformance::members`]: the case files (`compat/cases/cluster`), and the roles of the members
//! - `foreign`: the harness in the role of a member
//! - `request`: the compared parts of a request between members
//! - `play`: runs the cases of a file
//! - `traffic`: requests that members send on their own
//! - `consensus`: requests to the Raft port in every role
//! - `failures`: owners that hang or are dead
//! - `membership`: edits of the member list, and a member that the harness plays
//! - [`session`]: the whole run

pub(crate) mod command;
pub(crate) mod consensus;
pub(crate) mod failures;
pub(crate) mod foreign;
pub(crate) mod group;
pub(crate) mod membership;
pub(crate) mod play;
pub(crate) mod request;
pub(crate) mod session;
pub(crate) mod traffic;
