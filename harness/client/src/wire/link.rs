//! A connection at the level of bytes: sends any data and returns every answer unchanged.

use std::io;
use std::time::Duration;

use rustix::net::sockopt::set_socket_linger;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use super::{Limits, Parser, Response, Side, WireError};
use crate::tls::Tls;
use crate::{Access, Exchange};

/// A connection to a server.
///
/// The connection sends and receives at the same time, because a server may answer and close before it has received the
/// whole request.
#[derive(Debug)]
pub struct Link {
    address: String,
    limits: Limits,
    deadline: Instant,
    stream: Either<TcpStream, Box<TlsStream<TcpStream>>>,
    /// Queued bytes, and the number of those already sent.
    outgoing: Vec<u8>,
    sent: usize,
    /// Whether TLS may still hold sent bytes back.
    is_unflushed: bool,
    /// Received bytes that are not parsed yet.
    incoming: Vec<u8>,
    parser: Parser,
    /// Whether the server has closed its side.
    is_ended: bool,
}

/// The operation that [`Link::advance`] completed first.
enum Advance {
    Sent(io::Result<usize>),
    Received(io::Result<usize>),
    Flushed,
    Nothing,
}

impl Link {
    /// Opens a connection. The time limit starts now, and again with every [`Self::renew`].
    pub fn open(address: &str, limits: Limits) -> Exchange<'_, Self, WireError> {
        Self::open_with(address, None, limits)
    }

    /// As [`Self::open`], with the TLS of an access if it has that.
    pub fn open_by<'a>(address: &'a str, access: &'a Access, limits: Limits) -> Exchange<'a, Self, WireError> {
        Self::open_with(address, access.tls.as_ref(), limits)
    }

    pub(super) fn open_with<'a>(
        address: &'a str,
        tls: Option<&'a Tls>,
        limits: Limits,
    ) -> Exchange<'a, Self, WireError> {
        Box::pin(async move {
            let deadline = Instant::now() + limits.time;
            let connecting = async {
                let stream = TcpStream::connect(address).await?;
                let _ = stream.set_nodelay(true);
                Ok(match tls {
                    Some(tls) => {
                        Either::Right(Box::new(tls.for_http(address, stream).await.map_err(io::Error::other)?))
                    }
                    None => Either::Left(stream),
                })
            };
            let late = |_| WireError::Timeout { address: address.to_owned(), after: limits.time };
            let stream = timeout_at(deadline, connecting)
                .await
                .map_err(late)?
                .map_err(|source| WireError::Connect { address: address.to_owned(), source })?;
            Ok(Self {
                address: address.to_owned(),
                limits,
                deadline,
                stream,
                outgoing: Vec::new(),
                sent: 0,
                is_unflushed: false,
                incoming: Vec::new(),
                parser: Parser::new(Side::Answers, limits.head, limits.body),
                is_ended: false,
            })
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
            while !self.outgoing.is_empty() || self.is_unflushed {
                match self.advance().await {
                    Err(WireError::Broken { .. }) => {
                        self.outgoing.clear();
                        (self.is_ended, self.is_unflushed) = (true, false);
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
        let socket = match &self.stream {
            Either::Left(plain) => plain,
            Either::Right(encrypted) => encrypted.get_ref().0,
        };
        // The call fails only on a broken socket, which needs no reset.
        let _ = set_socket_linger(socket, Some(Duration::ZERO));
    }

    async fn next_answer(&mut self, method: &str) -> Result<Response, WireError> {
        loop {
            let mut unread = self.incoming.as_slice();
            let answer = self.parser.next(&mut unread, method).map_err(|what| self.protocol(what))?;
            self.incoming.drain(..self.incoming.len() - unread.len());
            if answer.as_ref().map_or(self.parser.body_bytes(), |it| it.body_bytes) > self.limits.body {
                return Err(self.protocol(format!("a body of more than {} bytes", self.limits.body)));
            }
            if let Some(answer) = answer {
                return Ok(answer.into());
            }
            if self.is_ended {
                let early = || io::Error::new(io::ErrorKind::UnexpectedEof, "closed before the response was complete");
                return self.parser.close().map(Response::from).ok_or_else(|| self.broken(early()));
            }
            self.advance().await?;
        }
    }

    /// Sends or receives some bytes, whichever is possible first.
    async fn advance(&mut self) -> Result<(), WireError> {
        let mut piece = [0; 8192];
        let is_encrypted = matches!(self.stream, Either::Right(_));
        let (mut read, mut write) = tokio::io::split(&mut self.stream);
        let rest = self.outgoing.get(self.sent..).unwrap_or_default();
        let send = async {
            if !rest.is_empty() {
                return Advance::Sent(write.write(rest).await);
            }
            // After a failure, the read shows why.
            let _ = write.flush().await;
            Advance::Flushed
        };
        let either = async {
            tokio::select! {
                count = read.read(&mut piece), if !self.is_ended => Advance::Received(count),
                sent = send, if !rest.is_empty() || self.is_unflushed => sent,
                else => Advance::Nothing,
            }
        };
        let advance = timeout_at(self.deadline, either).await;
        let late = |_| WireError::Timeout { address: self.address.clone(), after: self.limits.time };
        let advance = advance.map_err(late)?;
        self.is_unflushed |= is_encrypted && matches!(advance, Advance::Sent(Ok(_)));
        match advance {
            Advance::Flushed => self.is_unflushed = false,
            // Many servers close without the last message of TLS.
            Advance::Received(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => self.is_ended = true,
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

    fn broken(&self, source: io::Error) -> WireError {
        WireError::Broken { address: self.address.clone(), source }
    }

    fn protocol(&self, what: String) -> WireError {
        WireError::Protocol { address: self.address.clone(), what }
    }
}
