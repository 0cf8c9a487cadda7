//! CPU time and memory of each node in a scenario. The figures come from the processes, not from the history.

use tandem_targets::Cluster;
use tokio::time::Instant;

use crate::check::Figure;

/// Share of one core from the last heal to the end. Starts and faults are left out, so that all nodes are comparable.
const CPU: &str = "CPU use after the faults";
/// The most resident memory since the last start of the node.
const MEMORY: &str = "peak memory";

/// The CPU time of each node at one moment.
pub(super) struct Meter {
    at: Instant,
    cpu_seconds: Vec<f64>,
}

impl Meter {
    pub(super) fn start(cluster: &Cluster) -> Self {
        Self { at: Instant::now(), cpu_seconds: cluster.cpu_seconds() }
    }

    /// The figures of each node that is a process of this machine.
    pub(super) fn read(&self, cluster: &Cluster) -> Vec<Figure> {
        let seconds = self.at.elapsed().as_secs_f64();
        let nodes = cluster.cpu_seconds().into_iter().zip(&self.cpu_seconds).zip(cluster.peak_rss_bytes()).enumerate();
        let figures = nodes.filter(|(_, (_, bytes))| *bytes > 0).flat_map(|(node, ((now, before), bytes))| {
            let percent = 100.0 * (now - before).max(0.0) / seconds;
            [Figure::new(CPU, "%", vec![percent]), Figure::new(MEMORY, "bytes", vec![bytes as f64])]
                .map(|it| it.at(node))
        });
        figures.collect()
    }
}

/// These figures in one line: `node 0: 12 % of a core, 640 MiB; …`. Empty without any.
pub(super) fn summary(figures: &[Figure]) -> String {
    let of = |what| figures.iter().filter(move |it| it.what == what).filter_map(|it| it.node.zip(it.values.first()));
    let node = |((node, percent), (_, bytes)): ((usize, &f64), (usize, &f64))| {
        format!("node {node}: {percent:.0} % of a core, {:.0} MiB", bytes / f64::from(1 << 20))
    };
    of(CPU).zip(of(MEMORY)).map(node).collect::<Vec<_>>().join("; ")
}
