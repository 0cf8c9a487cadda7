//! Fault scenarios: the same timeline of faults under the same load at every target, recorded first and judged later.
//!
//! - `file`: a scenario as written in its file: steps, load and requirements
//! - [`run()`]: runs a scenario at a cluster; `timeline`: its steps; `inject`: beginning and end of a fault
//! - `rehearsal`: what an operator does and checks while the nodes of Nacos 2.x or 3.x are replaced
//! - `witness`: each node's view of the cluster, and its log
//! - `official_subscribers`: the lists in real SDKs; `program`: the process of such an SDK
//! - `choose`, `leader`: selection of nodes; `costs`: their CPU time and memory; `snapshot_watch`: when an official one loads its clients
//! - [`JudgedRun`]: the judgement of the history ([`check`](crate::check)), and the requirements for the target;
//!   `beside`: comparison with the official cluster

mod beside;
mod choose;
mod costs;
pub mod file;
mod inject;
pub mod leader;
mod official_subscribers;
mod program;
mod rehearsal;
mod run;
mod sides;
mod snapshot_watch;
mod timeline;
mod verdict;
mod witness;

pub use beside::compare_runs;
pub use file::{Action, Scenario, Setting, Shape};
pub use program::Program;
pub use rehearsal::{Attendants, Inspection, Settings, Stated};
pub use run::{Context, is_rehearsal, run, unsuitable};
pub use verdict::JudgedRun;
