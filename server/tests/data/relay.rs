//! A TCP relay before a database or a member, which can stand for a host that hangs and is then replaced.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use super::node::{Node, start_cluster};

/// Starts a cluster whose members reach each other through relays: first those of all HTTP ports, then those of Raft.
pub(super) fn behind_relays<const N: usize>(nodes: [Node; N]) -> ([Node; N], Vec<Relay>) {
    let mut nodes = nodes.map(|node| Node { address: "127.0.0.2", ..node });
    let ports = [0, -1000, 1000, 1001].map(|offset| nodes.each_ref().map(|node| node.port.strict_add_signed(offset)));
    let relays = ports.as_flattened().iter().map(|port| Relay::between(*port, ("127.0.0.2", *port))).collect();
    start_cluster(&mut nodes);
    (nodes, relays)
}

pub(super) struct Relay {
    port: u16,
    /// Odd while the host hangs. A connection passes bytes only in the even era in which it began.
    era: Arc<AtomicUsize>,
}

impl Relay {
    pub(super) fn open(port: u16, to: u16) -> Self {
        Relay::between(port, ("127.0.0.1", to))
    }

    pub(super) fn between(port: u16, to: (&'static str, u16)) -> Self {
        Relay::at(TcpListener::bind(("127.0.0.1", port)).unwrap(), to)
    }

    pub(super) fn at(listener: TcpListener, to: (&'static str, u16)) -> Self {
        let (port, era) = (listener.local_addr().unwrap().port(), Arc::new(AtomicUsize::new(0)));
        let shared = Arc::clone(&era);
        thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| shared.load(SeqCst) != usize::MAX) {
                let Ok(server) = TcpStream::connect(to) else { continue };
                let (back, born) = ((server.try_clone().unwrap(), client.try_clone().unwrap()), shared.load(SeqCst));
                for (from, to) in [(client, server), back] {
                    let era = Arc::clone(&shared);
                    thread::spawn(move || pass(from, to, || born % 2 == 0 && era.load(SeqCst) == born));
                }
            }
        });
        Relay { port, era }
    }

    /// Begins or ends the hang. The connections of its time never get a byte again.
    pub(super) fn switch(&self) {
        self.era.fetch_add(1, SeqCst);
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, is_open: impl Fn() -> bool) {
    let mut bytes = [0; 16 * 1024];
    while let Ok(length @ 1..) = from.read(&mut bytes) {
        if is_open() && to.write_all(&bytes[..length]).is_err() {
            break;
        }
    }
    if is_open() {
        let _ = to.shutdown(Shutdown::Both);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.era.store(usize::MAX, SeqCst);
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}
