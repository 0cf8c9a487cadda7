//! A connection at the level of bytes: sends any data and returns every answer unchanged.

use std::io;
use std::time::Duration;

use rustix::net::sockopt::set_socket_linger;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::{Framing, Limits, Response, WireError};
use crate::Exchange;

/// A connection to a server.
///
/// The connection sends and receives at the same time, because a server may answer and close before it has received the
/// whole request.
#[derive(Debug)]
pub struct Link {
    address: String,
    limits: Limits,
    deadline: Instant,
    stream: TcpStream,
    /// Queued bytes, and the number of those already sent.
    outgoing: Vec<u8>,
    sent: usize,
    /// Received bytes. The part before `at` has been parsed.
    incoming: Vec<u8>,
    at: usize,
    /// Whether the server has closed its side.
    is_ended: bool,
}

/// The operation that [`Link::advance`] completed first.
enum Advance {
    Sent(io::Result<usize>),
    Received(io::Result<usize>),
    Nothing,
}

impl Link {
    /// Opens a connection. The time limit starts now, and again with every [`Self::renew`].
    pub fn open(address: &str, limits: Limits) -> Exchange<'_, Self, WireError> {
        Box::pin(async move {
            let deadline = Instant::now() + limits.time;
            let late = |_| WireError::Timeout { address: address.to_owned(), after: limits.time };
            let stream = timeout_at(deadline, TcpStream::connect(address))
                .await
                .map_err(late)?
                .map_err(|source| WireError::Connect { address: address.to_owned(), source })?;
            let _ = stream.set_nodelay(true);
            let address = address.to_owned();
            let (outgoing, incoming) = (Vec::new(), Vec::new());
            Ok(Self { address, limits, deadline, stream, outgoing, sent: 0, incoming, at: 0, is_ended: false })
        })
    }

    /// Restarts the time limit.
    pub fn renew(&mut self) {
        self.deadline = Instant::now() + self.limits.time;
    }

    /// Queues bytes. They are sent while an answer is read, or by [`Self::flush`].
    pub fn queue(&mut self, bytes: &[u8]) {
        self.outgoing.extend_from_slice(bytes);
    }

    /// Sends all queued bytes. A broken connection is not an error here, because the server's answer may have arrived
    /// already.
    pub fn flush(&mut self) -> Exchange<'_, (), WireError> {
        Box::pin(async move {
            while !self.outgoing.is_empty() {
                match self.advance().await {
                    Err(WireError::Broken { .. }) => {
                        self.outgoing.clear();
                        self.is_ended = true;
                    }
                    other => other?,
                }
            }
            Ok(())
        })
    }

    /// Reads the next answer, which may be an interim one such as `100 Continue`. `method` is the method of the
    /// request.
    pub fn answer<'a>(&'a mut self, method: &'a str) -> Exchange<'a, Response, WireError> {
        Box::pin(self.next_answer(method))
    }

    /// Closes the sending side. Answers of the server can still be read.
    pub fn half_close(&mut self) -> Exchange<'_, (), WireError> {
        Box::pin(async move {
            self.flush().await?;
            // The call fails only when the server has already closed the connection.
            let _ = self.stream.shutdown().await;
            Ok(())
        })
    }

    /// Closes the connection with a reset, so that the server's kernel drops unread data.
    pub fn reset(self) {
        // The call fails only on a broken socket, which needs no reset.
        let _ = set_socket_linger(&self.stream, Some(Duration::ZERO));
    }

    async fn next_answer(&mut self, method: &str) -> Result<Response, WireError> {
        let mut response = self.head().await?;
        if response.header_values("transfer-encoding").any(|v| v.to_ascii_lowercase().contains("chunked")) {
            response.framing = Framing::Chunked;
        } else if response.header_values("content-length").next().is_some() {
            response.framing = Framing::Length;
        }
        if method == "HEAD" || matches!(response.status, 100..200 | 204 | 304) {
            return Ok(response);
        }
        response.body = match response.framing {
            Framing::Chunked => self.chunks().await?,
            Framing::Length => {
                let text = response.header_values("content-length").next().unwrap_or_default().trim().to_owned();
                let length = text.parse().map_err(|_| self.protocol(format!("Content-Length `{text}`")))?;
                self.check(length)?;
                self.exactly(length).await?
            }
            Framing::None => self.rest().await?,
        };
        Ok(response)
    }

    async fn head(&mut self) -> Result<Response, WireError> {
        let line = self.line(self.limits.head).await?;
        let mut response = status_line(&line).ok_or_else(|| self.protocol(format!("status line `{line}`")))?;
        let mut size = line.len();
        loop {
            let line = self.line(self.limits.head).await?;
            size += line.len();
            if size > self.limits.head {
                return Err(self.protocol(format!("more than {} bytes of headers", self.limits.head)));
            }
            if line.is_empty() {
                return Ok(response);
            }
            let (name, value) = line.split_once(':').ok_or_else(|| self.protocol(format!("header line `{line}`")))?;
            response.headers.push((name.to_owned(), value.trim().to_owned()));
        }
    }

    async fn chunks(&mut self) -> Result<Vec<u8>, WireError> {
        let mut body = Vec::new();
        loop {
            let line = self.line(1024).await?;
            let digits = line.split(';').next().unwrap_or_default().trim().to_owned();
            let size = usize::from_str_radix(&digits, 16).map_err(|_| self.protocol(format!("chunk size `{line}`")))?;
            self.check(body.len().saturating_add(size))?;
            if size == 0 {
                while !self.line(self.limits.head).await?.is_empty() {}
                return Ok(body);
            }
            body.extend(self.exactly(size).await?);
            if !self.line(2).await?.is_empty() {
                return Err(self.protocol("chunk without its line end".to_owned()));
            }
        }
    }

    async fn rest(&mut self) -> Result<Vec<u8>, WireError> {
        while self.fill().await? {
            self.check(self.incoming.len() - self.at)?;
        }
        Ok(self.incoming.split_off(self.at))
    }

    async fn exactly(&mut self, length: usize) -> Result<Vec<u8>, WireError> {
        while self.incoming.len() - self.at < length {
            self.fill_or_break().await?;
        }
        let taken = self.incoming.get(self.at..self.at + length).unwrap_or_default().to_vec();
        self.at += length;
        Ok(taken)
    }

    /// Reads a line of at most `limit` bytes, without its end.
    async fn line(&mut self, limit: usize) -> Result<String, WireError> {
        let mut from = self.at;
        loop {
            let unread = self.incoming.get(from..).unwrap_or_default();
            if let Some(end) = unread.iter().position(|b| *b == b'\n').map(|i| from + i) {
                let line = self.incoming.get(self.at..end).unwrap_or_default();
                let line = line.strip_suffix(b"\r").unwrap_or(line);
                let text = line.iter().map(|b| char::from(*b)).collect();
                self.at = end + 1;
                return Ok(text);
            }
            from = self.incoming.len();
            if from - self.at > limit {
                return Err(self.protocol(format!("a line of more than {limit} bytes")));
            }
            self.fill_or_break().await?;
        }
    }

    async fn fill_or_break(&mut self) -> Result<(), WireError> {
        if self.fill().await? {
            return Ok(());
        }
        Err(self.broken(io::Error::new(io::ErrorKind::UnexpectedEof, "closed before the answer was complete")))
    }

    /// Receives more bytes. Returns false at the end of the stream.
    async fn fill(&mut self) -> Result<bool, WireError> {
        let before = self.incoming.len();
        while !self.is_ended && self.incoming.len() == before {
            self.advance().await?;
        }
        Ok(self.incoming.len() > before)
    }

    /// Sends or receives some bytes, whichever is possible first.
    async fn advance(&mut self) -> Result<(), WireError> {
        let mut piece = [0; 8192];
        let (mut read, mut write) = self.stream.split();
        let rest = self.outgoing.get(self.sent..).unwrap_or_default();
        let either = async {
            tokio::select! {
                count = read.read(&mut piece), if !self.is_ended => Advance::Received(count),
                count = write.write(rest), if !rest.is_empty() => Advance::Sent(count),
                else => Advance::Nothing,
            }
        };
        let advance = timeout_at(self.deadline, either).await;
        let late = |_| WireError::Timeout { address: self.address.clone(), after: self.limits.time };
        match advance.map_err(late)? {
            Advance::Received(count) => {
                let count = count.map_err(|source| self.broken(source))?;
                self.is_ended = count == 0;
                self.incoming.extend_from_slice(piece.get(..count).unwrap_or_default());
            }
            Advance::Sent(Ok(count)) if count > 0 && self.sent + count < self.outgoing.len() => self.sent += count,
            Advance::Sent(_) | Advance::Nothing => {
                self.outgoing.clear();
                self.sent = 0;
            }
        }
        Ok(())
    }

    fn check(&self, length: usize) -> Result<(), WireError> {
        if length <= self.limits.body {
            return Ok(());
        }
        Err(self.protocol(format!("a body of more than {} bytes", self.limits.body)))
    }

    fn broken(&self, source: io::Error) -> WireError {
        WireError::Broken { address: self.address.clone(), source }
    }

    fn protocol(&self, what: String) -> WireError {
        WireError::Protocol { address: self.address.clone(), what }
    }
}

/// Parses a status line into an answer without headers and body.
fn status_line(line: &str) -> Option<Response> {
    let (version, rest) = line.split_once(' ')?;
    version.strip_prefix("HTTP/1.")?;
    let (code, reason) = rest.split_once(' ').unwrap_or((rest, ""));
    Some(Response {
        version: version.to_owned(),
        status: code.parse().ok()?,
        reason: (!reason.is_empty()).then(|| reason.to_owned()),
        headers: Vec::new(),
        framing: Framing::None,
        body: Vec::new(),
    })
}
