//! How much memory this process may use.

use std::path::Path;

use procfs::process::Process;
use procfs::{Current as _, Meminfo};

/// The least limit of its control groups, or else the memory of the host, in bytes. 0 where Linux does not tell.
pub fn available() -> u64 {
    let groups = Process::myself().and_then(|process| process.cgroups()).map(|groups| groups.0).unwrap_or_default();
    // Version 2 of control groups has one hierarchy, with the number 0.
    let own_group = groups.iter().find(|group| group.hierarchy == 0).map_or("", |group| &group.pathname);
    let limit = least_limit(own_group, |path| std::fs::read_to_string(path).ok());
    let of_host = Meminfo::current().ok().map(|memory| memory.mem_total);
    limit.into_iter().chain(of_host).min().unwrap_or_default()
}

fn least_limit(own_group: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let root = Path::new("/sys/fs/cgroup");
    let groups = Path::new(own_group.trim_start_matches('/')).ancestors();
    let files = groups.map(|group| root.join(group).join("memory.max"));
    let files = files.chain([root.join("memory/memory.limit_in_bytes")]);
    files.filter_map(|file| read(&file)?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_limit_of_a_container_a_service_and_the_host_counts() {
        let with = |file: &str, limit: &str| {
            least_limit("/system.slice/a.service", |path| (path == Path::new(file)).then(|| limit.to_owned()))
        };
        assert_eq!(with("/sys/fs/cgroup/memory.max", "max\n"), None);
        assert_eq!(with("/sys/fs/cgroup/memory.max", "100\n"), Some(100));
        assert_eq!(with("/sys/fs/cgroup/system.slice/memory.max", "200\n"), Some(200));
        assert_eq!(with("/sys/fs/cgroup/memory/memory.limit_in_bytes", "300\n"), Some(300));
        assert!((1..=Meminfo::current().unwrap().mem_total).contains(&available()));
    }
}
