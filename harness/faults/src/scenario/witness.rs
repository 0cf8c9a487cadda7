//! Follows each node beside the load: its view of the cluster, and the growth of its logs.
//!
//! A log line gets the time at which the harness first saw it. So all lines are on the clock of the history, whatever the
//! zones and clocks of the nodes are.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_client::grpc::PORT_OFFSET;
use tandem_client::raft::peer_of;
use tandem_results::LogLine;
use tandem_results::history::{Event, Recorder, Us, View};
use tandem_results::secrets;
use tandem_targets::membership::Membership;
use tandem_targets::{Cluster, Node};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Pause between two reads of a member list.
const VIEW_PAUSE: Duration = Duration::from_millis(500);
/// Pause between two looks at the sizes of logs, which is the resolution of their times.
const LOG_PAUSE: Duration = Duration::from_millis(200);
/// Lines are quoted from so long before a moment to so long after it.
const BEFORE: Us = 3_000_000;
const AFTER: Us = 1_000_000;
/// The most lines of one node around one moment.
const LINES_MAX: usize = 5;
/// The most that is read of one growth of a log.
const GROWTH_BYTES_MAX: u64 = 256 << 10;
/// The longest quoted line.
const LINE_CHARS_MAX: usize = 300;

/// What a log grew by between two looks.
#[derive(Debug)]
struct Growth {
    at: Us,
    node: usize,
    file: PathBuf,
    bytes: Range<u64>,
}

/// The witness of one run.
#[derive(Debug)]
pub(super) struct Witness {
    recorder: Arc<Recorder>,
    raft_group: &'static str,
    /// The nodes as they are now. A scenario may replace them.
    nodes: Mutex<Vec<Node>>,
    growths: Mutex<Vec<Growth>>,
}

impl Witness {
    pub(super) fn new(cluster: &Cluster, recorder: Arc<Recorder>) -> Self {
        let nodes = Mutex::new(cluster.nodes.clone());
        Self { recorder, raft_group: cluster.raft_group(), nodes, growths: Mutex::default() }
    }

    /// Takes over the nodes of a cluster in which one may have been replaced.
    pub(super) fn follow(&self, cluster: &Cluster) {
        self.nodes.lock().clone_from(&cluster.nodes);
    }

    /// Starts the tasks that watch until `over` is cancelled.
    pub(super) fn start(self: &Arc<Self>, tasks: &mut JoinSet<()>, over: &CancellationToken) {
        for position in 0..self.nodes.lock().len() {
            let watching = over.clone().run_until_cancelled_owned(self.clone().watch_view(position));
            tasks.spawn(async { watching.await.unwrap_or_default() });
        }
        let watching = over.clone().run_until_cancelled_owned(self.clone().watch_logs());
        tasks.spawn(async { watching.await.unwrap_or_default() });
    }

    async fn watch_view(self: Arc<Self>, position: usize) {
        let mut recorded = None;
        loop {
            let nodes = self.nodes.lock().clone();
            let Some(node) = nodes.get(position) else { return };
            let view = node.membership(self.raft_group).await.map(|membership| view(&membership, &nodes));
            if view != recorded {
                recorded.clone_from(&view);
                self.recorder.add(Event::View { at: self.recorder.now(), node: position, view });
            }
            sleep(VIEW_PAUSE).await;
        }
    }

    async fn watch_logs(self: Arc<Self>) {
        let mut sizes: BTreeMap<PathBuf, u64> = self.logs().into_iter().map(|(_, file)| with_size(file)).collect();
        loop {
            sleep(LOG_PAUSE).await;
            for (node, file) in self.logs() {
                let (file, size) = with_size(file);
                let before = sizes.insert(file.clone(), size).unwrap_or_default();
                if size > before {
                    self.growths.lock().push(Growth { at: self.recorder.now(), node, file, bytes: before..size });
                }
            }
        }
    }

    /// The logs of all nodes, each with the position of its node.
    fn logs(&self) -> Vec<(usize, PathBuf)> {
        let folders: Vec<Option<PathBuf>> = self.nodes.lock().iter().map(|node| node.logs.clone()).collect();
        let mut logs = Vec::new();
        for (position, folder) in folders.into_iter().enumerate() {
            let entries = folder.and_then(|folder| folder.read_dir().ok()).into_iter().flatten().flatten();
            let files = entries.map(|entry| entry.path()).filter(|file| file.extension().is_some_and(|it| it == "log"));
            logs.extend(files.map(|file| (position, file)));
        }
        logs
    }

    /// The lines of each node around these moments, in order of time. Warnings go first, then the nearest lines.
    pub(super) fn quote(&self, moments: &[Us]) -> Vec<LogLine> {
        let (nodes, growths) = (self.nodes.lock(), self.growths.lock());
        let mut quoted: Vec<LogLine> = Vec::new();
        for moment in moments {
            for node in 0..nodes.len() {
                let window = moment.saturating_sub(BEFORE)..=moment + AFTER;
                let mut near: Vec<&Growth> =
                    growths.iter().filter(|it| it.node == node && window.contains(&it.at)).collect();
                near.sort_by_key(|growth| growth.at.abs_diff(*moment));
                let mut lines: Vec<LogLine> = near.into_iter().flat_map(|growth| lines(growth, &nodes)).collect();
                lines.sort_by_key(|line| !line.text.starts_with("WARN") && !line.text.starts_with("ERROR"));
                lines.truncate(LINES_MAX);
                lines.retain(|line| !quoted.contains(line));
                quoted.extend(lines);
            }
        }
        quoted.sort_by(|one, other| one.at_ms.total_cmp(&other.at_ms));
        quoted
    }
}

fn with_size(file: PathBuf) -> (PathBuf, u64) {
    let size = file.metadata().map_or(0, |metadata| metadata.len());
    (file, size)
}

fn view(membership: &Membership, nodes: &[Node]) -> View {
    let leads = |node: &Node| {
        let peers = membership.leader.as_ref().zip(peer_of(&node.address).ok());
        peers.is_some_and(|(leader, peer)| leader.peer == peer)
    };
    let missed = nodes.iter().enumerate().filter(|(_, node)| !membership.up.contains(&node.address));
    View { leader: nodes.iter().position(leads), missed: missed.map(|(position, _)| position).collect() }
}

/// The lines of a growth that begin with a time. The others are parts of stack traces.
fn lines(growth: &Growth, nodes: &[Node]) -> Vec<LogLine> {
    let text = secrets::masked(&read(growth).unwrap_or_default());
    let home = growth.file.parent().and_then(Path::parent).unwrap_or(&growth.file).to_string_lossy();
    let line = |line: &str| LogLine {
        at_ms: growth.at as f64 / 1000.0,
        node: growth.node,
        file: growth.file.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        text: with_names(without_time(line).replace(home.as_ref(), "HOME"), nodes)
            .chars()
            .take(LINE_CHARS_MAX)
            .collect(),
    };
    text.lines().filter(|line| line.starts_with("20")).map(line).collect()
}

fn read(growth: &Growth) -> io::Result<String> {
    let mut file = File::open(&growth.file)?;
    file.seek(SeekFrom::Start(growth.bytes.start))?;
    let mut bytes = Vec::new();
    file.take((growth.bytes.end - growth.bytes.start).min(GROWTH_BYTES_MAX)).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn without_time(line: &str) -> &str {
    let is_of_time = |c: char| c.is_ascii_digit() || "-:.,+TZ".contains(c);
    let after_date = line.trim_start_matches(is_of_time).trim_start();
    after_date.trim_start_matches(|c: char| c.is_ascii_digit() || ":.,|".contains(c)).trim_start()
}

/// Calls each node by its name, at whichever of its ports.
fn with_names(mut text: String, nodes: &[Node]) -> String {
    for (position, node) in nodes.iter().enumerate() {
        let Some((host, port)) = node.address.rsplit_once(':') else { continue };
        let port: i32 = port.parse().unwrap_or_default();
        let offset = i32::from(PORT_OFFSET);
        for port in [port, port - offset, port + offset, port + offset + 1] {
            text = text.replace(&format!("{host}:{port}"), &format!("node {position}"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_both_servers_is_taken_off() {
        for line in ["2027-01-06 06:28:05,123 WARN node down", "2027-01-06T06:28:05.123456Z  WARN node down"] {
            assert_eq!(without_time(line), "WARN node down");
        }
    }

    #[test]
    fn a_token_that_nacos_logs_is_not_quoted() {
        let logged = "2027-01-06 06:28:05,123 ERROR request =ConfigPublishRequest{headers={accessToken=eyJ.a.b}}\n";
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, logged).unwrap();
        let growth = Growth { at: 0, node: 0, file: log.path().to_owned(), bytes: 0..logged.len() as u64 };
        let quoted = Vec::from_iter(lines(&growth, &[]).into_iter().map(|line| line.text));
        assert_eq!(quoted, ["ERROR request =ConfigPublishRequest{headers={***}}"]);
    }
}
