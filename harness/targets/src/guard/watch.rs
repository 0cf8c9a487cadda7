//! The guard process itself.

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group, setsid};

use crate::{docker, kubernetes, procfs};

/// Time limit for the end of killed processes. Afterwards, their directories are removed anyway.
const DEATH_TIMEOUT: Duration = Duration::from_secs(10);

/// The resources to release.
#[derive(Debug, Default, PartialEq, Eq)]
struct Holdings {
    run: Option<String>,
    /// Start time by pid of a group leader.
    groups: BTreeMap<u32, u64>,
    dirs: Vec<PathBuf>,
    containers: bool,
    /// Kubernetes namespaces: name and context.
    namespaces: Vec<(String, String)>,
}

impl Holdings {
    fn read(&mut self, line: &str) {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "run" => self.run = Some(rest.to_owned()),
            "pid" => {
                if let Some((pid, started)) = rest.split_once(' ')
                    && let (Ok(pid), Ok(started)) = (pid.parse(), started.parse())
                {
                    self.groups.insert(pid, started);
                }
            }
            "forget" => {
                if let Ok(pid) = rest.parse() {
                    self.groups.remove(&pid);
                }
            }
            "dir" => self.dirs.push(PathBuf::from(rest)),
            "containers" => self.containers = true,
            "namespace" => self.namespaces.extend(rest.split_once(' ').map(|it| (it.0.to_owned(), it.1.to_owned()))),
            _ => {}
        }
    }

    /// Releases all resources. Processes come first, because they would write into the directories.
    fn give_back(&self) {
        for (&pid, &started) in &self.groups {
            if procfs::is_alive(pid, started)
                && let Some(group) = to_pid(pid)
            {
                let _ = kill_process_group(group, Signal::KILL);
            }
        }
        if let Some(run) = &self.run {
            kill_strays(run);
        }
        if self.containers
            && let Some(run) = &self.run
        {
            docker::remove_containers_of(run);
        }
        for (name, context) in &self.namespaces {
            kubernetes::remove_namespace(context, name);
        }
        for dir in &self.dirs {
            let _ = std::fs::remove_dir_all(dir);
        }
    }
}

/// Kills the processes that carry the mark of the run but are not registered. They were started just before the harness
/// died. Returns when none is left.
fn kill_strays(run: &str) {
    let deadline = Instant::now() + DEATH_TIMEOUT;
    loop {
        let strays = procfs::processes_of_run(run);
        if strays.is_empty() || Instant::now() > deadline {
            return;
        }
        for pid in strays.into_iter().filter_map(to_pid) {
            let _ = kill_process(pid, Signal::KILL);
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(pid).ok()?)
}

/// Runs the guard until its standard input ends. Called by the hidden subcommand only.
pub fn watch() -> anyhow::Result<()> {
    // In its own session, the guard survives Ctrl-C and the end of the terminal.
    setsid()?;
    let mut stdout = std::io::stdout();
    writeln!(stdout, "{}", super::READY)?;
    stdout.flush()?;

    let mut holdings = Holdings::default();
    for line in std::io::stdin().lock().lines() {
        match line {
            Ok(line) => holdings.read(&line),
            Err(_) => break,
        }
    }
    holdings.give_back();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_lines_of_the_pipe() {
        let mut holdings = Holdings::default();
        for line in ["run 1-2-0", "pid 10 77", "pid 11 78", "forget 10", "dir /tmp/a b", "pid x", "pid 1", "", "?"] {
            holdings.read(line);
        }
        holdings.read("namespace tandem-1 my cluster");
        let expected = Holdings {
            run: Some("1-2-0".into()),
            groups: BTreeMap::from([(11, 78)]),
            dirs: vec![PathBuf::from("/tmp/a b")],
            containers: false,
            namespaces: vec![("tandem-1".into(), "my cluster".into())],
        };
        assert_eq!(holdings, expected);
    }
}
