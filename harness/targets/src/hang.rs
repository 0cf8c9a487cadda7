//! A bug of Nacos: with embedded storage a node waits for the announcement of the leader of its config group. Its four
//! notifier threads block one after the other on events without a listener. If all are blocked before the announcement,
//! the node never starts (`compat/spec/membership.md` §8). The longer a start takes (much persistent data, busy cores),
//! the more likely this is.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{LogMark, procfs};

/// Time before the first check of a node that does not listen, and between checks.
const FIRST: Duration = Duration::from_secs(40);
const PAUSE: Duration = Duration::from_secs(20);

/// Number of consecutive checks after which a waiting process counts as hanging, even if notifier threads are free. A
/// leader is elected within seconds.
const LOOKS: u32 = 2;

/// The same number for containers. Only their port and their CPU time can be checked, not their threads.
const BLIND_LOOKS: u32 = 4;

/// A node that took this share of a core between two checks is still working on its start.
const BUSY_SHARE: f64 = 0.1;

/// Number of notifier threads.
const TELLERS: usize = 4;
const STOPS_IN: &str = "ThreadUtils.objectWait";
const TELLS_IN: &str = "Observable.notifyObservers";

/// Minimum age of a JVM for `SIGQUIT`. The signal makes it write a thread dump, but would end a JVM that is just
/// starting.
const CAN_BE_ASKED: Duration = Duration::from_secs(10);

/// Time limit for the thread dump.
const DUMP_LIMIT: Duration = Duration::from_secs(5);
const DUMP_PAUSE: Duration = Duration::from_millis(100);

/// The method in which a starting node waits for a leader.
const WAITS_IN: &str = "EmbeddedDumpService.init";

/// The state of a starting node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// The start is finished, or is busy with something else.
    GoesOn,
    /// The process wrote no thread dump, because it is stopped or too busy.
    Silent,
    /// The node waits for a leader.
    Waits,
    /// The node waits for a leader, and all notifier threads are blocked.
    Wedged,
    /// The node does not listen, and its state cannot be read.
    Unknown,
}

/// Checks official nodes that run but do not listen, while the harness waits for a cluster.
#[derive(Debug)]
pub struct HangWatch {
    next: Duration,
    /// Number of consecutive checks in which a node seemed to hang, by position.
    suspect: BTreeMap<usize, u32>,
    /// CPU time of each container at its last check, in seconds.
    cpu_seconds: BTreeMap<usize, f64>,
}

impl Default for HangWatch {
    fn default() -> Self {
        Self { next: FIRST, suspect: BTreeMap::new(), cpu_seconds: BTreeMap::new() }
    }
}

impl HangWatch {
    /// Whether the next check is due after this waiting time.
    pub fn is_due(&mut self, waited: Duration) -> bool {
        let is_due = waited > self.next;
        if is_due {
            self.next = waited + PAUSE;
        }
        is_due
    }

    /// The state of node `i` by its CPU time alone. On busy cores a start takes minutes, and a restart would only prolong it.
    pub(super) fn by_cpu_time(&mut self, i: usize, seconds: f64) -> Start {
        let before = self.cpu_seconds.insert(i, seconds).unwrap_or_default();
        if seconds - before > PAUSE.as_secs_f64() * BUSY_SHARE { Start::GoesOn } else { Start::Unknown }
    }

    /// Records the state of node `i`, and returns whether it hangs. If so, the count starts again for its next start.
    pub(super) fn hangs(&mut self, i: usize, start: Start) -> bool {
        let looks = match start {
            Start::GoesOn => {
                self.suspect.remove(&i);
                return false;
            }
            Start::Silent => return false,
            Start::Wedged => 1,
            Start::Waits => LOOKS,
            Start::Unknown => BLIND_LOOKS,
        };
        let seen = self.suspect.entry(i).or_default();
        *seen += 1;
        let hangs = *seen >= looks;
        if hangs {
            self.suspect.remove(&i);
        }
        hangs
    }
}

/// Reads the state of a starting node from a thread dump.
pub(super) async fn look_at(pid: u32, output: &Path) -> Start {
    let can_be_asked = procfs::age(pid).is_some_and(|age| age >= CAN_BE_ASKED);
    let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw).filter(|_| can_be_asked) else {
        return Start::GoesOn;
    };
    let output = LogMark::at_end_of(output.to_owned());
    if kill_process(pid, Signal::QUIT).is_err() {
        return Start::GoesOn;
    }
    let asked = tokio::time::Instant::now();
    while asked.elapsed() < DUMP_LIMIT {
        tokio::time::sleep(DUMP_PAUSE).await;
        if let Some(start) = output.written_since().as_deref().and_then(read) {
            return start;
        }
    }
    Start::Silent
}

/// Parses a thread dump; `None` while it is incomplete. The thread that starts a node ends with the start.
fn read(dump: &str) -> Option<Start> {
    let (_, threads) = dump.split_once("Full thread dump")?;
    let (threads, _) = threads.split_once("JNI global ref")?;
    let stacks = || threads.split("\n\n");
    let waits = stacks().any(|it| it.trim_start().starts_with("\"main\"") && it.contains(WAITS_IN));
    let stopped = stacks().filter(|it| it.contains(TELLS_IN) && it.contains(STOPS_IN)).count();
    Some(match (waits, stopped >= TELLERS) {
        (true, true) => Start::Wedged,
        (true, false) => Start::Waits,
        (false, _) => Start::GoesOn,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A dump of Nacos 1.4.1 that waited, most frames and threads left out.
    const DUMP: &str = include_str!("hang/dump.txt");

    #[test]
    fn they_are_looked_at_now_and_then() {
        let mut watch = HangWatch::default();
        let looks: Vec<u64> = (0..110).filter(|waited| watch.is_due(Duration::from_secs(*waited))).collect();
        assert_eq!(looks, [41, 62, 83, 104]);
    }

    #[test]
    fn who_waits_is_looked_at_twice_and_who_is_wedged_once() {
        let mut watch = HangWatch::default();
        assert!(!watch.hangs(0, Start::Waits), "a leader may be elected yet");
        assert!(!watch.hangs(1, Start::Waits));
        assert!(watch.hangs(0, Start::Waits));
        assert!(!watch.hangs(0, Start::Waits), "its second start");
        assert!(!watch.hangs(0, Start::GoesOn));
        assert!(!watch.hangs(0, Start::Waits), "it went on meanwhile");
        assert!(!watch.hangs(0, Start::Silent));
        assert!(watch.hangs(0, Start::Waits), "a look without an answer changes nothing");
        assert!(watch.hangs(3, Start::Wedged));
        let blind: Vec<bool> = (0..4).map(|_| watch.hangs(2, Start::Unknown)).collect();
        assert_eq!(blind, [false, false, false, true]);
    }

    #[test]
    fn a_container_that_takes_cpu_time_does_not_hang() {
        let mut watch = HangWatch::default();
        let mut hangs = |seconds| {
            let start = watch.by_cpu_time(0, seconds);
            watch.hangs(0, start)
        };
        assert_eq!([8.0, 12.0, 16.0, 20.0, 24.0].map(&mut hangs), [false; 5]);
        assert_eq!([24.5, 25.0, 25.5, 26.0].map(&mut hangs), [false, false, false, true]);
    }

    #[test]
    fn who_waits_for_a_leader_is_told_by_its_stack() {
        assert_eq!(read(DUMP), Some(Start::Wedged));
        assert_eq!(read(&DUMP.replacen(TELLS_IN, "Observable.addObserver", 1)), Some(Start::Waits), "one tells");
        assert_eq!(read(&DUMP.replacen(STOPS_IN, "ThreadUtils.sleep", 1)), Some(Start::Waits), "one goes on");
        assert_eq!(read(&DUMP.replace(WAITS_IN, "EmbeddedDumpService.dumpOperate")), Some(Start::GoesOn), "it reads");
        assert_eq!(read(&DUMP.replace("\"main\"", "\"other\"")), Some(Start::GoesOn), "it has started");
        let (begun, _) = DUMP.split_once("JNI").expect("an end");
        assert_eq!(read(begun), None, "it writes yet");
        assert_eq!(read("Nacos is starting..."), None);
    }

    #[tokio::test]
    async fn who_is_young_is_not_asked() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().expect("sleep");
        assert_eq!(look_at(child.id(), Path::new("/dev/null")).await, Start::GoesOn);
        assert!(child.try_wait().expect("its state").is_none(), "SIGQUIT would have ended it");
        let _ = child.kill();
        let _ = child.wait();
    }
}
