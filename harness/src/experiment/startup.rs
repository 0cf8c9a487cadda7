//! `startup`: time from the start of the first process until the cluster was usable on every node, and the processor
//! time each node had used by then. The launcher measures both. Processor time is comparable between machines.

use super::Observation;
use super::about::{About, Shape};
use crate::cluster::Cluster;
use crate::results::stats::Round;

/// Name in the record.
pub(crate) const NAME: &str = "startup";

/// Texts of the report.
pub(crate) const ABOUT: About = About {
    name: NAME,
    title: "Start-up",
    does: "has a start-up time of",
    shape: Shape::Bars,
    method: "From the start of the first process until every node takes writes and they show on all nodes.",
    ..About::TIME
};

/// One value for the start of `cluster`, and one per node for its processor time. The result is empty for a cluster
/// that the harness did not start.
pub(crate) fn observe(cluster: &Cluster) -> Vec<Observation> {
    if cluster.ready.is_zero() {
        return Vec::new();
    }
    let mut wall = Round::new();
    wall.record_duration(cluster.ready);
    let mut observations = vec![Observation::new(NAME, "ms", wall).with("clock", "wall")];
    if !cluster.cpu_seconds.is_empty() {
        let values = Round::of(cluster.cpu_seconds.iter().map(|it| it * 1000.0));
        let mut row = Observation::new(NAME, "ms", values).with("clock", "processor, per node");
        row.notes.push("the system counts CPU time in steps of 10 ms".to_owned());
        observations.push(row);
    }
    observations
}
