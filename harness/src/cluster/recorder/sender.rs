//! Finds the process that opened a connection. The kernel's socket table contains the inode of the socket, and the
//! process has a descriptor for this inode.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

/// The sockets of a JVM are in the IPv6 table, also when they connect to an IPv4 address.
const TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];
/// The kernel writes a table page by page, and can skip a socket when another one closes between two pages.
const READINGS_MAX: usize = 3;

/// The process among `pids` that owns the socket connected from `from` to `to`.
///
/// Ports alone do not identify the socket. The recorder connects to the same port at the member's other address, and the
/// kernel may give both connections the same local port.
pub(super) fn owner(from: SocketAddr, to: SocketAddr, pids: &[u32]) -> Option<u32> {
    let inode = std::iter::repeat_n(TABLES, READINGS_MAX).flatten().find_map(|table| {
        let text = std::fs::read_to_string(table).ok()?;
        text.lines().skip(1).find_map(|line| inode_of(line, from, to))
    })?;
    let link = format!("socket:[{inode}]");
    pids.iter().copied().find(|pid| holds(*pid, &link))
}

/// The inode of the socket on this line of the table, if both ends match.
fn inode_of(line: &str, from: SocketAddr, to: SocketAddr) -> Option<u64> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let end = |at: usize| address(fields.get(at)?);
    (end(1)? == from && end(2)? == to).then(|| fields.get(9)?.parse().ok())?.filter(|inode| *inode != 0)
}

/// Reads `ADDRESS:PORT` in hexadecimal. The address consists of 32-bit words in the byte order of the machine.
fn address(field: &str) -> Option<SocketAddr> {
    let (words, port) = field.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(words.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let bytes = (0..words.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let ip = match <[u8; 16]>::try_from(bytes) {
        Ok(long) => IpAddr::from(long).to_canonical(),
        Err(short) => IpAddr::from(<[u8; 4]>::try_from(short).ok()?),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

fn holds(pid: u32, link: &str) -> bool {
    let Ok(entries) = std::fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    entries.flatten().any(|entry| std::fs::read_link(entry.path()).is_ok_and(|target| target == Path::new(link)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_with_the_same_ports_are_told_apart_by_their_addresses() {
        let line = |from, to| format!("   0: {from}:9C40 {to}:3A98 01 0:0 00:0 0  1000 0 778899 1 0");
        let (from, to) = ("127.0.0.1:40000".parse().unwrap(), "127.0.0.2:15000".parse().unwrap());
        let of_jvm = line("0000000000000000FFFF00000100007F", "0000000000000000FFFF00000200007F");
        for line in [line("0100007F", "0200007F"), of_jvm] {
            assert_eq!(inode_of(&line, from, to), Some(778_899));
            assert_eq!(inode_of(&line, to, from), None);
        }
        assert_eq!(inode_of(&line("0100007F", "0100007F"), from, to), None);
        assert_eq!(inode_of("", from, to), None);
    }

    #[test]
    fn this_process_owns_its_own_connection() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let to = listener.local_addr().unwrap();
        let client = std::net::TcpStream::connect(to).unwrap();
        let from = client.local_addr().unwrap();
        let own = std::process::id();
        assert_eq!(owner(from, to, &[1, own]), Some(own));
        assert_eq!(owner(from, to, &[u32::MAX]), None);
    }
}
