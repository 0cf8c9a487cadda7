//! A keep-alive connection with several requests in flight. It never blocks.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with};

use super::answer;
use crate::nacos::CALL_LIMIT;

/// Size of the receive buffer. It grows for larger answers.
const BUFFER_BYTES: usize = 32 << 10;

/// Maximum size of an answer in bytes.
const ANSWER_BYTES_MAX: usize = 32 << 20;

/// The purpose of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Register,
    Deregister,
    Beat,
    /// A read of a service; the number of the request is that of the service.
    Look,
}

/// A request in flight. Times are relative to the start of the fleet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Request {
    pub(super) kind: Kind,
    /// Number of the instance or service.
    pub(super) index: u32,
    /// Position of the node that was chosen for it.
    pub(super) node: usize,
    pub(super) due: Duration,
    pub(super) sent: Duration,
}

/// The end of a request.
pub(super) enum End<'a> {
    /// An answer: its status and body.
    Answered(u16, &'a [u8]),
    /// The server closed the connection as announced, without reading the request. It must be sent again.
    Unread,
    /// No answer, with the reason.
    Failed(&'a str),
}

/// A connection to one node.
#[derive(Debug)]
pub(super) struct Pipe {
    address: SocketAddr,
    stream: Option<TcpStream>,
    /// Number of answers on this stream.
    answers: usize,
    outgoing: Vec<u8>,
    written: usize,
    incoming: Vec<u8>,
    filled: usize,
    in_flight: VecDeque<Request>,
    body: Vec<u8>,
}

impl Pipe {
    pub(super) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            stream: None,
            answers: 0,
            outgoing: Vec::new(),
            written: 0,
            incoming: vec![0; BUFFER_BYTES],
            filled: 0,
            in_flight: VecDeque::new(),
            body: Vec::new(),
        }
    }

    /// Number of requests in flight.
    pub(super) fn load(&self) -> usize {
        self.in_flight.len()
    }

    /// Queues a request, whose bytes are the given parts.
    pub(super) fn queue(&mut self, request: Request, parts: [&[u8]; 2]) {
        self.in_flight.push_back(request);
        parts.iter().for_each(|it| self.outgoing.extend_from_slice(it));
    }

    /// Sends and receives what is possible now, and reports every request that ended.
    pub(super) fn exchange(&mut self, now: Duration, mut ended: impl FnMut(Request, End<'_>)) {
        let Some(oldest) = self.in_flight.front() else { return };
        if now.saturating_sub(oldest.sent) > CALL_LIMIT {
            return self.fail("no response in time", &mut ended);
        }
        if let Err(error) = self.write().and_then(|()| self.read()) {
            // Answers that arrived before the error still count.
            let is_last = self.take_answers(&mut ended);
            return match is_last {
                Ok(true) => self.reopen(&mut ended),
                // The server may close an idle connection at any time.
                Ok(false) if self.answers > 0 => self.reopen(&mut ended),
                Ok(false) => self.fail(&error.to_string(), &mut ended),
                Err(what) => self.fail(what, &mut ended),
            };
        }
        match self.take_answers(&mut ended) {
            Ok(false) => {}
            Ok(true) => self.reopen(&mut ended),
            Err(what) => self.fail(what, &mut ended),
        }
    }

    fn write(&mut self) -> io::Result<()> {
        if self.stream.is_none() {
            self.stream = Some(open(self.address)?);
        }
        let Some(stream) = &mut self.stream else { return Ok(()) };
        while self.written < self.outgoing.len() {
            match stream.write(self.outgoing.get(self.written..).unwrap_or_default()) {
                Ok(count) => self.written += count,
                // Also while the connection is being opened.
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        self.outgoing.clear();
        self.written = 0;
        Ok(())
    }

    fn read(&mut self) -> io::Result<()> {
        let Some(stream) = &mut self.stream else { return Ok(()) };
        loop {
            if self.filled == self.incoming.len() {
                if self.filled >= ANSWER_BYTES_MAX {
                    return Err(io::Error::other("a larger response than expected"));
                }
                self.incoming.resize(self.filled * 2, 0);
            }
            let free = self.incoming.get_mut(self.filled..).unwrap_or_default();
            let room = free.len();
            match stream.read(free) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => {
                    self.filled += count;
                    if count < room {
                        return Ok(());
                    }
                }
                // A connection that is being opened is not connected yet.
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Reports all complete answers. Returns whether the server closes the connection after the last of them.
    fn take_answers(&mut self, ended: &mut impl FnMut(Request, End<'_>)) -> Result<bool, &'static str> {
        let mut at = 0;
        let mut is_last = false;
        while at < self.filled && !is_last {
            let bytes = self.incoming.get(at..self.filled).unwrap_or_default();
            let Some(answer) = answer::read(bytes, &mut self.body)? else { break };
            let request = self.in_flight.pop_front().ok_or("a response without a request")?;
            ended(request, End::Answered(answer.status, &self.body));
            self.answers += 1;
            at += answer.length;
            is_last = answer.is_last;
        }
        self.incoming.copy_within(at..self.filled, 0);
        self.filled -= at;
        Ok(is_last)
    }

    fn reopen(&mut self, ended: &mut impl FnMut(Request, End<'_>)) {
        self.close().into_iter().for_each(|it| ended(it, End::Unread));
    }

    fn fail(&mut self, reason: &str, ended: &mut impl FnMut(Request, End<'_>)) {
        self.close().into_iter().for_each(|it| ended(it, End::Failed(reason)));
    }

    /// Closes the connection, and returns the requests in flight. The next request opens another connection.
    fn close(&mut self) -> VecDeque<Request> {
        self.stream = None;
        self.outgoing.clear();
        (self.answers, self.written, self.filled) = (0, 0, 0);
        std::mem::take(&mut self.in_flight)
    }
}

/// Begins to open a connection.
fn open(address: SocketAddr) -> io::Result<TcpStream> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC, None)?;
    match connect(&socket, &address) {
        Ok(()) | Err(rustix::io::Errno::INPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }
    let stream = TcpStream::from(socket);
    stream.set_nodelay(true)?;
    Ok(stream)
}
