//! A cluster scales and restarts while clients that never retry work with it.
//!
//! # Layout
//! - `load`: those clients, and what they must find at the end
//! - `processes`: nodes on loopback, behind a stand-in for a load balancer
//! - `kubernetes`: the Helm chart on a real Kubernetes; `deploy/check-chart` runs it

mod kubernetes;
mod load;
mod processes;
