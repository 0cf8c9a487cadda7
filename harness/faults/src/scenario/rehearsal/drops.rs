//! Notices when a node of Nacos 2.2 drops a live gRPC client of another official node (`compat/spec/members-2.md` §3). Such a node
//! rejects every verification of a client that has changed, until its copy expires. Only its logs tell that.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use tandem_targets::{LogMark, Node};
use tokio::time::Instant;

const VERIFICATION_FAILED: [&str; 2] = ["[DISTRO-VERIFY-FAILED] ConnectionBasedClient[", "]"];
const CLIENT_ENDED: [&str; 2] = ["Client connection ", " disconnect,"];

/// A copy expires after 180 s. The watch begins some seconds after the clients have moved.
const FAILING_MIN: Duration = Duration::from_secs(120);
/// A holder verifies its clients every 5 s, so it still had this one.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// A client that a node has dropped.
pub(super) struct Dropped {
    pub(super) node: usize,
    pub(super) connection: String,
}

/// The logs of all nodes.
#[derive(Default)]
pub(super) struct DropWatch(Vec<NodeLogs>);

struct NodeLogs {
    distro: LogMark,
    server: LogMark,
    failures: Failures,
}

/// The first and the last failed verification of each connection.
#[derive(Default)]
struct Failures(HashMap<String, RangeInclusive<Instant>>);

impl DropWatch {
    /// Watches nothing unless all nodes are of Nacos 2.2: the clients of a Tandem node must never be dropped.
    pub(super) fn of(nodes: &[Node]) -> Self {
        let logs_of = |node: &Node| {
            let folder = node.logs.as_ref().filter(|_| node.is_nacos_2_before_2_3())?;
            Some(NodeLogs {
                distro: LogMark::at_end_of(folder.join("naming-distro.log")),
                server: LogMark::at_end_of(folder.join("naming-server.log")),
                failures: Failures::default(),
            })
        };
        let all: Option<Vec<NodeLogs>> = nodes.iter().map(logs_of).collect();
        Self(all.unwrap_or_default())
    }

    /// The clients that were dropped since the last call.
    pub(super) fn dropped(&mut self) -> Vec<Dropped> {
        let mut dropped = Vec::new();
        for (node, logs) in self.0.iter_mut().enumerate() {
            logs.failures.note(&logs.distro.take_lines());
            let connections = logs.failures.expired_in(&logs.server.take_lines());
            dropped.extend(connections.into_iter().map(|connection| Dropped { node, connection }));
        }
        dropped
    }
}

impl Failures {
    fn note(&mut self, distro_log: &str) {
        let now = Instant::now();
        for connection in connections(distro_log, VERIFICATION_FAILED) {
            let first = self.0.get(connection).map_or(now, |failing| *failing.start());
            self.0.insert(connection.to_owned(), first..=now);
        }
    }

    /// The connections that have ended in this log while their holder still verified them.
    fn expired_in(&mut self, server_log: &str) -> Vec<String> {
        let ended = connections(server_log, CLIENT_ENDED).filter_map(|connection| self.0.remove_entry(connection));
        ended
            .filter(|(_, failing)| failing.start().elapsed() >= FAILING_MIN && failing.end().elapsed() <= SILENCE_MAX)
            .map(|(connection, _)| connection)
            .collect()
    }
}

/// The ids between these two texts.
fn connections<'a>(log: &'a str, [before, after]: [&'static str; 2]) -> impl Iterator<Item = &'a str> {
    log.lines().filter_map(move |line| Some(line.split_once(before)?.1.split_once(after)?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_copy_that_expires_under_failing_verifications_is_dropped() {
        let failed =
            |id| format!("INFO [DISTRO-VERIFY-FAILED] ConnectionBasedClient[{id}] revision local=0, remote=2\n");
        let ended = |id| format!("INFO Client connection {id} disconnect, remove instances and subscribers\n");
        let mut failures = Failures::default();
        failures.note(&["live", "of-a-stopped-node"].map(failed).concat());
        tokio::time::advance(Duration::from_secs(175)).await;
        failures.note(&["live", "new"].map(failed).concat());
        let log = ["live", "of-a-stopped-node", "new", "verified"].map(ended).concat();
        assert_eq!(failures.expired_in(&log), ["live"]);
        assert_eq!(failures.expired_in(&log), [""; 0]);
    }
}
