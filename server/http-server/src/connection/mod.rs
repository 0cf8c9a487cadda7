//! HTTP/1 as Tomcat 9 speaks it. Clients of real Nacos talk to Tomcat, so even the details must be equal: which
//! malformed requests are served, and after which answer the connection ends.
//!
//! # Layout
//! - [`head`]: request line and headers
//! - `body`: lengths and chunks
//! - `answer`: status line, headers and framing of answers
//! - `streamed`: bodies that are too large for memory
//! - this file: the connection, with its timeouts and its memory

mod answer;
pub mod body;
pub mod head;
mod streamed;

use std::io;
use std::pin::{Pin, pin};

use bytes::{Buf, Bytes, BytesMut};
use futures::future::BoxFuture;
use tandem_common::budget::Share;
use tandem_common::limits::Limits;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, Sleep, sleep_until};
use tokio_util::sync::CancellationToken;

pub use self::answer::AnswerForm;
use self::body::{Piece, Transfer};
use self::head::{Head, Reader, Refusal};
use crate::response::Response;
use crate::tomcat;

/// Memory of an idle connection, bytes. It grows for larger requests and shrinks after them.
const INPUT_BYTES: usize = 4096;
/// Minimum free space for one read, bytes.
const READ_BYTES_MIN: usize = 1024;
/// Bytes of a large body that are read at a time.
const PIECE_BYTES: usize = 16 * 1024;
/// A body of up to this size is copied behind its head and sent in one piece, bytes.
const COPIED_BYTES_MAX: usize = 256;

/// Why a body was not read to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unread {
    /// The body is larger than its path allows.
    TooLarge,
    /// The memory for bodies is in use by other requests.
    NoMemory,
    /// The body arrived too slowly.
    TooSlow,
    /// The connection broke, or the framing of the body is malformed.
    Broken,
}

impl Unread {
    /// The status of the answer.
    pub fn status(self) -> u16 {
        match self {
            Unread::TooLarge => 413,
            Unread::NoMemory => 503,
            Unread::TooSlow => 400,
            Unread::Broken => 500,
        }
    }
}

/// A connection of one client.
pub struct Connection<'a, S> {
    stream: S,
    limits: &'a Limits,
    /// Received bytes that were not processed yet.
    input: BytesMut,
    /// The head of the last answer. Its memory is reused for the next one.
    output: Vec<u8>,
    timer: Timer,
    stop: CancellationToken,
    stopped: BoxFuture<'static, ()>,
    answers_left: usize,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Connection<'a, S> {
    /// Serves this stream. The connection ends once `stop` is cancelled and no request is in progress.
    pub fn new(stream: S, limits: &'a Limits, stop: CancellationToken) -> Self {
        Connection {
            stream,
            limits,
            input: BytesMut::new(),
            output: Vec::new(),
            timer: Timer(Box::pin(sleep_until(Instant::now() + limits.idle))),
            stopped: Box::pin(stop.clone().cancelled_owned()),
            stop,
            answers_left: limits.answers_per_connection,
        }
    }

    /// Reads the next head. Returns `None` if the client closed the connection. `memory` counts the bytes beyond a
    /// small request.
    pub async fn head(&mut self, memory: &mut Share) -> Result<Option<(Head, Transfer)>, Refusal> {
        let mut reader = Reader::default();
        let mut due = None;
        if self.input.is_empty() && self.input.capacity() > INPUT_BYTES {
            self.input = BytesMut::new();
        }
        loop {
            let read = reader.read(&self.input)?;
            if read.as_ref().map_or(self.input.len() + 1, |(.., length)| *length) > self.limits.head_bytes {
                return Err(Refusal(400));
            }
            if let Some((head, transfer, length)) = read {
                self.input.advance(length);
                return Ok(Some((head, transfer)));
            }
            self.make_room(memory).await?;
            let is_idle = reader.is_idle();
            let end = *due.get_or_insert_with(|| Instant::now() + self.limits.idle);
            let Connection { stream, input, timer, stopped, .. } = self;
            let received = tokio::select! {
                biased;
                received = timer.within(end, stream.read_buf(input)) => received,
                () = stopped, if is_idle => return Ok(None),
            };
            if !matches!(received, Ok(1..)) {
                return Ok(None);
            }
            if is_idle {
                // The first byte of a request starts the time again.
                due = None;
            }
        }
    }

    /// Makes room for more of a head.
    async fn make_room(&mut self, memory: &mut Share) -> Result<(), Refusal> {
        let room = self.input.capacity() - self.input.len();
        // Replacing an empty buffer costs nothing.
        let more = match self.input.is_empty() || room < READ_BYTES_MIN {
            true => self.input.len().max(INPUT_BYTES),
            false => 0,
        };
        let counted = (self.input.len() + more).saturating_sub(self.limits.small_bytes.max(INPUT_BYTES));
        let missing = counted.saturating_sub(memory.amount());
        if missing > 0 && !memory.grow_within(missing, self.limits.patience).await {
            return Err(Refusal(503));
        }
        self.input.reserve(more);
        Ok(())
    }

    /// Sends `100 Continue`, for which some clients wait with their body.
    pub async fn go_on(&mut self) -> io::Result<()> {
        self.send(&b"HTTP/1.1 100 \r\n\r\n"[..]).await
    }

    /// Reads a body of at most `bytes_max`. Its memory belongs to `memory` until the last copy is dropped.
    pub async fn body(&mut self, mut transfer: Transfer, bytes_max: usize, mut memory: Share) -> Result<Bytes, Unread> {
        let declared = transfer.left().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        if declared.is_some_and(|bytes| bytes > bytes_max) {
            return Err(Unread::TooLarge);
        }
        let (began, of_head) = (Instant::now(), memory.amount());
        let mut body: Vec<u8> = Vec::new();
        loop {
            match transfer.next(&mut self.input).map_err(|_| Unread::Broken)? {
                Piece::End => return Ok(memory.hold(body.into())),
                Piece::Missing => {
                    self.input.reserve(body.len().clamp(INPUT_BYTES, PIECE_BYTES));
                    let due = began + self.limits.pace.time_for(body.len());
                    match self.timer.within(due, self.stream.read_buf(&mut self.input)).await {
                        Ok(1..) => {}
                        Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(Unread::TooSlow),
                        _ => return Err(Unread::Broken),
                    }
                }
                Piece::Data(here) => {
                    let bytes = body.len() + here;
                    if bytes > bytes_max {
                        return Err(Unread::TooLarge);
                    }
                    if bytes > body.capacity() {
                        // The buffer grows with the received bytes, because a declared length costs the client nothing.
                        let capacity = (body.capacity() * 2).min(declared.unwrap_or(bytes_max)).max(bytes);
                        // Small bodies need no share, so beats are accepted even while large bodies use all the memory.
                        let counted = of_head + capacity.saturating_sub(self.limits.small_bytes);
                        let missing = counted.saturating_sub(memory.amount());
                        if missing > 0 && !memory.grow_within(missing, self.limits.patience).await {
                            return Err(Unread::NoMemory);
                        }
                        body.reserve_exact(capacity - body.len());
                    }
                    body.extend_from_slice(self.input.get(..here).unwrap_or_default());
                    self.input.advance(here);
                }
            }
        }
    }

    /// Waits for an answer that comes later; `None` when the node stops or the client leaves first. The connection
    /// needs little memory meanwhile.
    pub async fn wait(&mut self, response: Response) -> Option<Response> {
        if self.input.is_empty() {
            self.input = BytesMut::new();
        }
        self.output = Vec::new();
        let Connection { stream, input, stop, .. } = self;
        let (mut answer, mut next) = (pin!(response.complete()), [0]);
        loop {
            tokio::select! {
                answer = &mut answer => return Some(answer),
                () = stop.cancelled() => return None,
                received = stream.read(&mut next), if input.is_empty() => match received {
                    // The next request comes early. It is read after this one is answered.
                    Ok(1..) => input.extend_from_slice(&next),
                    _ => return None,
                },
            }
        }
    }

    /// Sends an answer. Returns whether the connection stays open.
    pub async fn answer(&mut self, response: &Response, mut form: AnswerForm) -> io::Result<bool> {
        self.answers_left = self.answers_left.saturating_sub(1);
        form.keep_alive &= self.answers_left > 0 && !self.stop.is_cancelled();
        let mut output = std::mem::take(&mut self.output);
        let (end, keep) = answer::frame(&mut output, response, form, self.limits.idle);
        let body = if form.is_head { &[][..] } else { &response.body[..] };
        let sent = if body.len() <= COPIED_BYTES_MAX {
            output.extend_from_slice(body);
            output.extend_from_slice(end);
            self.send(&output[..]).await
        } else {
            self.send(Buf::chain(Buf::chain(&output[..], body), end)).await
        };
        self.output = output;
        sent.map(|()| keep)
    }

    /// Answers a request whose head is refused.
    pub async fn refuse(&mut self, refusal: Refusal) -> io::Result<()> {
        // A client that begins with HTTP/2 could not read the answer. Tomcat does not answer it either.
        if !self.input.starts_with(b"PRI * HTTP/2.0\r\n") {
            let form = AnswerForm::refused(self.input.starts_with(b"HEAD "));
            self.answer(&tomcat::error_page(refusal.0), form).await?;
        }
        Ok(())
    }

    /// Closes the connection. If it were closed while the client still sends, the client could lose the answer.
    /// Therefore input is read and dropped for a moment.
    pub async fn close(mut self) {
        let due = Instant::now() + self.limits.patience;
        let mut is_open = self.timer.within(due, self.stream.shutdown()).await.is_ok();
        while is_open {
            self.input.clear();
            self.input.reserve(INPUT_BYTES);
            is_open = matches!(self.timer.within(due, self.stream.read_buf(&mut self.input)).await, Ok(1..));
        }
    }

    /// Sends all data, as long as the client reads it fast enough.
    async fn send(&mut self, mut data: impl Buf) -> io::Result<()> {
        let (began, all) = (Instant::now(), data.remaining());
        while data.has_remaining() {
            let due = began + self.limits.pace.time_for(all - data.remaining());
            if self.timer.within(due, write(&mut self.stream, &mut data)).await? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        // TLS keeps the last bytes for a slow client.
        self.timer.within(began + self.limits.pace.time_for(all), self.stream.flush()).await
    }
}

/// Writes some of the data. A single piece takes a shorter way through the kernel than several.
async fn write(stream: &mut (impl AsyncWrite + Unpin), data: &mut impl Buf) -> io::Result<usize> {
    if data.chunk().len() < data.remaining() {
        return stream.write_buf(data).await;
    }
    let piece = data.chunk();
    let written = stream.write(piece).await?;
    data.advance(written);
    Ok(written)
}

/// The timeout of the connection. It costs nothing while the connection does not wait.
struct Timer(Pin<Box<Sleep>>);

impl Timer {
    async fn within<T>(&mut self, due: Instant, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        tokio::select! {
            biased;
            done = work => done,
            () = self.wait(due) => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    /// Waits until `due`. A timer with an earlier time is not set again before it fires, because that would cost more
    /// than firing once.
    async fn wait(&mut self, due: Instant) {
        if self.0.deadline() > due {
            self.0.as_mut().reset(due);
        }
        loop {
            self.0.as_mut().await;
            if Instant::now() >= due {
                return;
            }
            self.0.as_mut().reset(due);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tandem_common::budget::{Asker, Budget};
    use tokio::io::DuplexStream;

    use super::*;

    fn memory(limits: &Limits) -> Share {
        Budget::new(limits.bodies).open(Asker { address: Ipv4Addr::LOCALHOST.into(), is_member: true })
    }

    fn connected(limits: &Limits, bytes: usize) -> (DuplexStream, Connection<'_, DuplexStream>, CancellationToken) {
        let (client, server) = tokio::io::duplex(bytes);
        let stop = CancellationToken::new();
        (client, Connection::new(server, limits, stop.clone()), stop)
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_must_read_its_answer_at_some_pace() {
        let limits = Limits::default();
        for (bytes_a_second, expected) in [(0, Err(20)), (32 * 1024, Err(41)), (128 * 1024, Ok(()))] {
            let (mut client, mut connection, _) = connected(&limits, 32 * 1024);
            let reading = tokio::spawn(async move {
                let mut read = vec![0; bytes_a_second];
                while bytes_a_second == 0 || client.read_exact(&mut read).await.is_ok() {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            });
            let began = Instant::now();
            let sent = connection.send(&vec![b'x'; 8 * 1024 * 1024][..]).await.map_err(|error| {
                assert_eq!(error.kind(), io::ErrorKind::TimedOut);
                began.elapsed().as_secs()
            });
            assert_eq!(sent, expected, "{bytes_a_second}");
            reading.abort();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_may_idle_and_a_head_may_take_as_long() {
        let limits = Limits::default();
        let (mut client, mut connection, _) = connected(&limits, 1024);
        let began = Instant::now();
        let sending = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(50)).await;
            client.write_all(b"\r\nGET / HTTP/1.1\r\n").await.unwrap();
            tokio::time::sleep(Duration::from_secs(50)).await;
            client.write_all(b"Host: x\r\n\r\nGET / HTTP/1.1\r\n").await.unwrap();
            client
        });
        assert!(connection.head(&mut memory(&limits)).await.unwrap().is_some());
        assert_eq!(began.elapsed().as_secs(), 100);
        assert!(connection.head(&mut memory(&limits)).await.unwrap().is_none());
        assert_eq!(began.elapsed().as_secs(), 160);
        drop(sending);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_ends_idle_connections_and_lets_requests_finish() {
        let limits = Limits::default();
        for (sent, is_served) in [("", false), ("\r\n", false), ("GET / HTTP/1.1\r\n", true)] {
            let (mut client, mut connection, stop) = connected(&limits, 1024);
            client.write_all(sent.as_bytes()).await.unwrap();
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_secs(1)).await;
                stop.cancel();
                tokio::time::sleep(Duration::from_secs(1)).await;
                let _ = client.write_all(b"Host: x\r\n\r\n").await;
                std::future::pending::<()>().await;
            });
            let head = connection.head(&mut memory(&limits)).await.unwrap();
            assert_eq!(head.is_some(), is_served, "{sent:?}");
            if let Some((head, _)) = head {
                assert!(!connection.answer(&tomcat::error_page(404), AnswerForm::by(&head)).await.unwrap());
            }
        }
    }
}
