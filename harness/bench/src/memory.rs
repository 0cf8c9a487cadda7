//! `memory`: resident set size of every node, in bytes. It is read once when the cluster is idle and empty, and again
//! at the end of every round.

use tandem_results::experiments::memory::NAME;
use tandem_results::stats::Round;
use tandem_targets::Cluster;

use super::Observation;

/// One value per node; `None` if no value can be read.
pub fn observe(cluster: &Cluster, state: &str) -> Option<Observation> {
    of(cluster.rss_bytes(), state)
}

/// The memory of an idle cluster, also without the pages of files: how many of them Linux maps depends on its cache.
pub fn observe_idle(cluster: &Cluster) -> impl Iterator<Item = Observation> {
    observe(cluster, "idle and empty").into_iter().chain(of(cluster.anonymous_bytes(), "idle, without files"))
}

fn of(mut bytes: Vec<u64>, state: &str) -> Option<Observation> {
    // A stopped node reports 0 bytes, which would distort the figures.
    bytes.retain(|it| *it > 0);
    if bytes.is_empty() {
        return None;
    }
    let values = Round::of(bytes.iter().map(|it| *it as f64));
    Some(Observation::new(NAME, "bytes", values).with("state", state))
}
