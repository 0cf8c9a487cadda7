//! `startup`: time from the start of the first process until the cluster was usable on every node, and the processor
//! time each node had used by then. The launcher measures both. Processor time is comparable between machines.

use tandem_results::experiments::startup::NAME;
use tandem_results::stats::Round;
use tandem_targets::Cluster;

use super::Observation;

/// One value for the start of `cluster`, and one per node for its processor time. The result is empty for a cluster
/// that the harness did not start.
pub fn observe(cluster: &Cluster) -> Vec<Observation> {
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
