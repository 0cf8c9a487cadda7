//! The server as a process: killed when the test ends, asked over HTTP.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::process::Child;
use std::sync::Mutex;
use std::time::Duration;

use rand::seq::SliceRandom as _;
pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};
use tokio::net::TcpSocket;

/// Sends a signal to a process that the test started.
#[track_caller]
pub fn send_signal(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
}

/// A running node; killed when dropped.
pub struct Process(pub Child);

impl Process {
    /// As an operator stops it; waits until it ended.
    pub fn stop(mut self) {
        send_signal(self.0.id(), Signal::TERM);
        self.0.wait().unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A free HTTP port of a node. The port 1000 below, where members speak JRaft, and those 1000 and 1001 above, for
/// clients and members from 2.0 on, are free as well.
///
/// No port is given twice: that of a node that starts or restarts is free meanwhile.
fn port() -> u16 {
    static UNUSED: Mutex<Vec<u16>> = Mutex::new(Vec::new());
    let mut unused = UNUSED.lock().unwrap();
    loop {
        match unused.pop() {
            Some(port) if [port - 1000, port, port + 1000, port + 1001].into_iter().all(is_free) => return port,
            Some(_) => {}
            // Every second one, because the port for members would be the next node's port for clients.
            None => unused.extend(claim_block().skip(1).step_by(2)),
        }
    }
}

/// Ports that no other test program gets while this one runs. A UDP socket at the first of them marks the claim.
fn claim_block() -> Range<u16> {
    const BLOCK: u16 = 25;
    // Every node has three thousands of its own, so none of its ports is that of another node. The kernel gives ports from
    // 32,768 on to outgoing connections.
    let mut firsts: Vec<u16> =
        (13_000..29_000).step_by(3000).flat_map(|at| (at..at + 1000).step_by(BLOCK.into())).collect();
    firsts.shuffle(&mut rand::rng());
    let claim = |first: &u16| UdpSocket::bind(("127.0.0.1", *first)).map(std::mem::forget).is_ok();
    let first = firsts.into_iter().find(claim).unwrap_or_else(|| panic!("all ports for tests are taken"));
    first..first + BLOCK
}

/// Binds without listening. A child process of another test inherits the socket until its `exec`, and a listening
/// socket would block the port for that long.
fn is_free(port: u16) -> bool {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], port).into()).is_ok()
}

/// Free ports for nodes that are started and restarted as processes.
pub fn ports<const N: usize>() -> [u16; N] {
    std::array::from_fn(|_| port())
}

/// A listener on one of these [`ports`], for a node in this process.
pub fn async_listener() -> tokio::net::TcpListener {
    let listener = TcpListener::bind(("127.0.0.1", port())).unwrap();
    listener.set_nonblocking(true).unwrap();
    tokio::net::TcpListener::from_std(listener).unwrap()
}

/// Status and body; nothing when the node is not there or was killed meanwhile.
pub fn ask(port: u16, line: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
    write!(stream, "{line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let status = answer.split(' ').nth(1)?.parse().ok()?;
    Some((status, answer.split_once("\r\n\r\n")?.1.to_owned()))
}
