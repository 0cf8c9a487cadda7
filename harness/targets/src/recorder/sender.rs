//! Finds the process that opened a connection. The kernel's socket table contains the inode of the socket, and the
//! process has a descriptor for this inode.

use std::net::SocketAddr;

use procfs::process::FDTarget;

use crate::procfs::process;

/// The kernel writes a table page by page, and can skip a socket when another one closes between two pages.
const READINGS_MAX: usize = 3;

/// The process among `pids` that owns the socket connected from `from` to `to`.
///
/// Ports alone do not identify the socket. The recorder connects to the same port at the member's other address, and the
/// kernel may give both connections the same local port.
pub(super) fn owner(from: SocketAddr, to: SocketAddr, pids: &[u32]) -> Option<u32> {
    // The sockets of a JVM are in the IPv6 table, also when they connect to an IPv4 address.
    let tables = std::iter::repeat_n([procfs::net::tcp, procfs::net::tcp6], READINGS_MAX).flatten();
    let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let mut sockets = tables.flat_map(|read| read().unwrap_or_default()).filter(|it| it.inode != 0);
    let inode = sockets.find(|it| (canonical(it.local_address), canonical(it.remote_address)) == (from, to))?.inode;
    let descriptors = |pid: u32| process(pid).and_then(|it| it.fd().ok()).into_iter().flatten().flatten();
    pids.iter()
        .copied()
        .find(|pid| descriptors(*pid).any(|it| matches!(it.target, FDTarget::Socket(held) if held == inode)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_owns_its_own_connection() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let to = listener.local_addr().unwrap();
        let client = std::net::TcpStream::connect(to).unwrap();
        let from = client.local_addr().unwrap();
        let own = std::process::id();
        assert_eq!(owner(from, to, &[1, own]), Some(own));
        assert_eq!(owner(from, to, &[u32::MAX]), None);
        assert_eq!(owner(from, ([127, 0, 0, 2], to.port()).into(), &[own]), None, "the ports alone are equal");
    }
}
