//! Reads start time, processor time, resident memory and environment of a process from the kernel.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use procfs::process::{Process, Stat, Status};
use procfs::{Current as _, FromRead as _, Uptime};
use tandem_results::host::TICKS_PER_SECOND;

/// Name of the variable that marks every process of a run, so that none can be lost between its birth and its entry
/// in the guard's list.
pub(crate) const RUN_VARIABLE: &str = "TANDEM_RUN";

pub(super) fn process(pid: u32) -> Option<Process> {
    Process::new(pid.try_into().ok()?).ok()
}

fn stat(pid: u32) -> Option<Stat> {
    process(pid)?.stat().ok()
}

fn cpu_seconds_in(stat: &Stat) -> f64 {
    (stat.utime + stat.stime) as f64 / TICKS_PER_SECOND
}

/// The state letter and the CPU time in the text of a `stat` file, which may come from another machine.
pub(crate) fn state_and_cpu_seconds(text: &str) -> Option<(char, f64)> {
    Stat::from_read(text.as_bytes()).ok().map(|stat| (stat.state, cpu_seconds_in(&stat)))
}

/// Start time in ticks since boot: together with the pid it names one process for ever.
pub fn start_time(pid: u32) -> Option<u64> {
    Some(stat(pid)?.starttime)
}

/// How long ago a process of this machine was started.
pub(crate) fn age(pid: u32) -> Option<Duration> {
    let seconds = Uptime::current().ok()?.uptime - start_time(pid)? as f64 / TICKS_PER_SECOND;
    Some(Duration::from_secs_f64(seconds.max(0.0)))
}

/// Whether a process of this pid and start time exists and is not a zombie.
pub fn is_alive(pid: u32, started: u64) -> bool {
    stat(pid).is_some_and(|stat| stat.starttime == started && !matches!(stat.state, 'Z' | 'X'))
}

/// The state of a process as the letter of the kernel: `T` for a stopped one.
pub(crate) fn state(pid: u32) -> Option<char> {
    Some(stat(pid)?.state)
}

/// The file that a process executes.
pub(crate) fn program(pid: u32) -> Option<PathBuf> {
    process(pid)?.exe().ok()
}

/// User and system time used so far, seconds.
pub fn cpu_seconds(pid: u32) -> Option<f64> {
    stat(pid).as_ref().map(cpu_seconds_in)
}

/// The CPU time of the threads in which a JVM compiles, seconds. 0 for any other process.
pub fn compiler_seconds(pid: u32) -> f64 {
    let threads = process(pid).and_then(|it| it.tasks().ok()).into_iter().flatten().flatten().flat_map(|it| it.stat());
    threads.filter(|it| it.comm.contains("CompilerThre")).map(|it| cpu_seconds_in(&it)).sum()
}

/// Resident memory (`VmRSS`), bytes.
pub fn rss_bytes(pid: u32) -> Option<u64> {
    status_bytes(pid, |status| status.vmrss)
}

/// Resident memory that no file backs (`RssAnon`), bytes.
pub(crate) fn anonymous_bytes(pid: u32) -> Option<u64> {
    status_bytes(pid, |status| status.rssanon)
}

/// The most resident memory so far (`VmHWM`), bytes.
pub(crate) fn peak_rss_bytes(pid: u32) -> Option<u64> {
    status_bytes(pid, |status| status.vmhwm)
}

fn status_bytes(pid: u32, kibibytes: fn(Status) -> Option<u64>) -> Option<u64> {
    Some(kibibytes(process(pid)?.status().ok()?)? * 1024)
}

/// The process with the most resident memory among `root` and its descendants. That is the server, where `root` is a
/// shell or an init process that has started it.
pub(crate) fn largest_of_tree(root: u32) -> u32 {
    let all: Vec<Stat> =
        procfs::process::all_processes().into_iter().flatten().flatten().flat_map(|it| it.stat()).collect();
    let mut tree: Vec<&Stat> = all.iter().filter(|stat| u32::try_from(stat.pid) == Ok(root)).collect();
    let mut next = 0;
    while let Some(parent) = tree.get(next).map(|stat| stat.pid) {
        tree.extend(all.iter().filter(|stat| stat.ppid == parent && u32::try_from(stat.pid) != Ok(root)));
        next += 1;
    }
    let largest = tree.into_iter().max_by_key(|stat| stat.rss);
    largest.and_then(|stat| u32::try_from(stat.pid).ok()).unwrap_or(root)
}

/// All running processes whose environment marks them as part of a run.
pub(crate) fn processes_of_run(run: &str) -> Vec<u32> {
    let is_marked = |it: &Process| {
        it.environ().is_ok_and(|all| all.get(OsStr::new(RUN_VARIABLE)).is_some_and(|value| value == run))
    };
    let all = procfs::process::all_processes().into_iter().flatten().flatten();
    all.filter(is_marked).flat_map(|it| it.pid.try_into()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_this_very_process() {
        let pid = std::process::id();
        let started = start_time(pid).unwrap();
        assert!(is_alive(pid, started));
        assert!(!is_alive(pid, started + 1));
        assert!(age(pid).unwrap().as_secs() < 3600);
        assert!(rss_bytes(pid).unwrap() > 1024 * 1024);
        assert!(cpu_seconds(pid).unwrap() >= 0.0);
    }

    #[test]
    fn a_process_that_is_not_there_answers_nothing() {
        let gone = u32::MAX;
        assert_eq!((start_time(gone), rss_bytes(gone), cpu_seconds(gone)), (None, None, None));
    }
}
