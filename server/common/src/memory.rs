//! How much memory this process may use.

use std::path::Path;

/// The least limit of its control groups, or else the memory of the host, in bytes. 0 where Linux does not tell.
pub(crate) fn available() -> u64 {
    available_in(|path| std::fs::read_to_string(path).unwrap_or_default())
}

fn available_in(read: impl Fn(&Path) -> String) -> u64 {
    let (groups, root) = (read("/proc/self/cgroup".as_ref()), Path::new("/sys/fs/cgroup"));
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let files = Path::new(own).ancestors().map(|group| root.join(group).join("memory.max"));
    let files = files.chain([root.join("memory/memory.limit_in_bytes")]);
    let limits = files.filter_map(|file| read(&file).trim().parse().ok());
    limits.chain(status_bytes(&read("/proc/meminfo".as_ref()), "MemTotal:")).min().unwrap_or_default()
}

/// A size in `/proc/self/status` or `/proc/meminfo`, in bytes.
pub(crate) fn status_bytes(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_limit_of_a_container_a_service_and_the_host_counts() {
        let with = |limits: &[(&str, &str)]| {
            let host = [("/proc/meminfo", "MemTotal:  8 kB\n"), ("/proc/self/cgroup", "0::/system.slice/a.service\n")];
            let file = |path: &Path| host.iter().chain(limits).find(|it| Path::new(it.0) == path).map(|it| it.1.into());
            available_in(|path| file(path).unwrap_or_default())
        };
        assert_eq!(with(&[("/sys/fs/cgroup/memory.max", "max\n")]), 8192);
        assert_eq!(with(&[("/sys/fs/cgroup/memory.max", "100\n")]), 100);
        assert_eq!(with(&[("/sys/fs/cgroup/system.slice/memory.max", "200\n")]), 200);
        assert_eq!(with(&[("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n")]), 8192);
        assert_eq!(available_in(|_| String::new()), 0);
    }
}
