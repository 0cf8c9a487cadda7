//! Parses HTTP/1.1 requests or answers from bytes that arrive in any pieces.
//!
//! `httparse` would reject what the harness must see: the status 40301, and request targets with illegal characters.
//! `Content-Encoding` is ignored on purpose: real Nacos puts `gzip` on plain bodies (`compat/spec/distro.md` §6.1), so
//! bodies are kept as they arrived.

use tokio::time::Instant;

use super::{Framing, Response, values};

/// A request or an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// Request line or status line. Bytes above 127 are read as Latin-1.
    pub start: String,
    /// Header lines in order, with their original names.
    pub headers: Vec<(String, String)>,
    /// The body without its framing, as far as the parser keeps it.
    pub body: Vec<u8>,
    /// Length of the whole body in bytes.
    pub body_bytes: usize,
    /// The unchanged head, including the empty line.
    pub raw_head: Vec<u8>,
    /// Time of the first byte.
    pub begun: Instant,
    /// Time of the last byte.
    pub ended: Instant,
}

impl Message {
    /// Values of all lines of a header, in order.
    pub fn header_values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        values(&self.headers, name)
    }

    /// Method of a request.
    pub fn method(&self) -> &str {
        self.start.split(' ').next().unwrap_or_default()
    }

    /// Target of a request: the unchanged path and query.
    pub fn target(&self) -> &str {
        self.start.split_once(' ').map_or("", |(_, rest)| rest.rsplit_once(' ').map_or(rest, |(target, _)| target))
    }

    /// Status of an answer; 0 for invalid status lines.
    pub fn status(&self) -> u32 {
        self.start.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or(0)
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    fn framing(&self) -> Framing {
        if self.header_values("transfer-encoding").any(|it| it.to_ascii_lowercase().contains("chunked")) {
            return Framing::Chunked;
        }
        self.header_values("content-length").next().map_or(Framing::None, |_| Framing::Length)
    }
}

impl From<Message> for Response {
    fn from(answer: Message) -> Self {
        let mut parts = answer.start.splitn(3, ' ').map(str::to_owned);
        let (version, reason) = (parts.next().unwrap_or_default(), parts.nth(1).filter(|it| !it.is_empty()));
        let (status, framing) = (answer.status(), answer.framing());
        Self { version, status, reason, headers: answer.headers, framing, body: answer.body }
    }
}

/// The direction of the messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// From the client to the server.
    Requests,
    /// From the server to the client. Interim answers such as `100 Continue` are messages of their own.
    Answers,
}

/// The part of a message that is parsed next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    Header,
    /// A body with this many bytes left.
    Length(usize),
    ChunkSize,
    Chunk(usize),
    ChunkEnd,
    Trailer,
    /// A body that ends with the connection.
    UntilClose,
}

/// Parser for one direction of a connection.
#[derive(Debug)]
pub struct Parser {
    side: Side,
    head_max: usize,
    body_kept: usize,
    state: State,
    /// Bytes of an incomplete line.
    line: Vec<u8>,
    message: Option<Message>,
}

impl Parser {
    /// Creates a parser that refuses heads of more than `head_max` bytes, and keeps the first `body_kept` bytes of a body.
    #[must_use]
    pub fn new(side: Side, head_max: usize, body_kept: usize) -> Self {
        Self { side, head_max, body_kept, state: State::Start, line: Vec::new(), message: None }
    }

    /// Consumes `bytes` up to the end of the next message and returns it; `None` if more bytes are needed. For an answer,
    /// `method` is that of its request.
    ///
    /// # Errors
    /// A description of what is not HTTP/1.x or too long. The parser is of no use afterwards.
    pub fn next(&mut self, bytes: &mut &[u8], method: &str) -> Result<Option<Message>, String> {
        while !bytes.is_empty() {
            self.state = match self.state {
                State::Length(left) => State::Length(left - self.keep(bytes, left)),
                State::Chunk(left) => match left - self.keep(bytes, left) {
                    0 => State::ChunkEnd,
                    left => State::Chunk(left),
                },
                State::UntilClose => {
                    self.keep(bytes, usize::MAX);
                    State::UntilClose
                }
                _ => self.read_line(bytes, method)?,
            };
            if self.state == State::Length(0) {
                return Ok(self.finish());
            }
        }
        Ok(None)
    }

    /// Handles the end of the connection. Returns a pending message without a stated length.
    pub fn close(&mut self) -> Option<Message> {
        if self.state == State::UntilClose { self.finish() } else { None }
    }

    /// Length of the incomplete body in bytes, including those that are announced and have not arrived.
    pub(super) fn body_bytes(&self) -> usize {
        let left = if let State::Length(left) | State::Chunk(left) = self.state { left } else { 0 };
        self.message.as_ref().map_or(0, |it| it.body_bytes).saturating_add(left)
    }

    /// Consumes bytes up to the end of a line, and returns the next state.
    fn read_line(&mut self, bytes: &mut &[u8], method: &str) -> Result<State, String> {
        let (piece, rest) = bytes.split_at(memchr::memchr(b'\n', bytes).map_or(bytes.len(), |end| end + 1));
        *bytes = rest;
        self.line.extend_from_slice(piece);
        let message = self.message.get_or_insert_with(|| {
            let (start, headers, body, raw_head) = Default::default();
            Message { start, headers, body, body_bytes: 0, raw_head, begun: Instant::now(), ended: Instant::now() }
        });
        if matches!(self.state, State::Start | State::Header) {
            message.raw_head.extend_from_slice(piece);
        }
        if message.raw_head.len().max(self.line.len()) > self.head_max {
            return Err(format!("more than {} bytes of headers", self.head_max));
        }
        let Some(line) = self.line.strip_suffix(b"\n") else { return Ok(self.state) };
        let line: String = line.strip_suffix(b"\r").unwrap_or(line).iter().map(|byte| char::from(*byte)).collect();
        self.line.clear();
        Ok(match (self.state, self.side) {
            // Servers ignore empty lines before a request.
            (State::Start, Side::Requests) if line.is_empty() => {
                self.message = None;
                State::Start
            }
            (State::Start, Side::Requests) if !line.contains(" HTTP/1.") => {
                return Err(format!("request line `{line}`"));
            }
            (State::Start, Side::Answers) if !is_status_line(&line) => return Err(format!("status line `{line}`")),
            (State::Start, _) => {
                message.start = line;
                State::Header
            }
            (State::Header, side) if line.is_empty() => body_of(message, side, method)?,
            (State::Header, _) => {
                let (name, value) = line.split_once(':').ok_or_else(|| format!("header line `{line}`"))?;
                message.headers.push((name.to_owned(), value.trim().to_owned()));
                State::Header
            }
            (State::ChunkSize, _) => match usize::from_str_radix(line.split(';').next().unwrap_or_default().trim(), 16)
            {
                Ok(0) => State::Trailer,
                Ok(size) => State::Chunk(size),
                Err(_) => return Err(format!("chunk size `{line}`")),
            },
            (State::ChunkEnd, _) if line.is_empty() => State::ChunkSize,
            (State::ChunkEnd, _) => return Err("chunk without its line end".to_owned()),
            (State::Trailer, _) if line.is_empty() => State::Length(0),
            (state, _) => state,
        })
    }

    /// Consumes at most `most` bytes of a body, and returns their number.
    fn keep(&mut self, bytes: &mut &[u8], most: usize) -> usize {
        let (body, rest) = bytes.split_at(most.min(bytes.len()));
        *bytes = rest;
        if let Some(message) = &mut self.message {
            message.body_bytes += body.len();
            let room = self.body_kept.saturating_sub(message.body.len());
            message.body.extend_from_slice(body.get(..room).unwrap_or(body));
        }
        body.len()
    }

    fn finish(&mut self) -> Option<Message> {
        self.state = State::Start;
        self.message.take().map(|message| Message { ended: Instant::now(), ..message })
    }
}

fn is_status_line(line: &str) -> bool {
    line.starts_with("HTTP/1.") && line.split(' ').nth(1).is_some_and(|code| code.parse::<u32>().is_ok())
}

/// The state in which the body after a complete head is read.
fn body_of(head: &Message, side: Side, method: &str) -> Result<State, String> {
    if side == Side::Answers && (method == "HEAD" || matches!(head.status(), 100..200 | 204 | 304)) {
        return Ok(State::Length(0));
    }
    Ok(match head.framing() {
        Framing::Chunked => State::ChunkSize,
        Framing::Length => {
            let text = head.header_values("content-length").next().unwrap_or_default();
            State::Length(text.parse().map_err(|_| format!("Content-Length `{text}`"))?)
        }
        Framing::None if side == Side::Requests => State::Length(0),
        Framing::None => State::UntilClose,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD_MAX: usize = 100;
    const BODY_KEPT: usize = 10;

    /// Parses the text in pieces of different sizes. The result must not depend on the size.
    fn read(side: Side, text: &[u8], methods: &[&str]) -> Result<Vec<Message>, String> {
        let mut all = [1, 2, 7, text.len()].map(|size| {
            let (mut out, mut parser) = (Vec::new(), Parser::new(side, HEAD_MAX, BODY_KEPT));
            for mut piece in text.chunks(size) {
                while let Some(message) = parser.next(&mut piece, methods.get(out.len()).unwrap_or(&"GET"))? {
                    out.push(message);
                }
            }
            out.extend(parser.close());
            Ok(out)
        });
        let now = Instant::now();
        all.iter_mut().flatten().flatten().for_each(|it| (it.begun, it.ended) = (now, now));
        assert!(all.iter().all(|other| *other == all[0]));
        all[0].clone()
    }

    #[test]
    fn requests_one_behind_the_other_are_told_apart() {
        let text = b"PUT /a?x=%20 HTTP/1.1\r\nhost: h\r\nContent-Encoding: gzip\r\nContent-Length: 2\r\n\r\n{}\r\n\
            GET /b HTTP/1.1\r\nContent-Length: 4\r\n\r\nbodyDELETE /c HTTP/1.1\r\n\r\n";
        let found = read(Side::Requests, text, &[]).unwrap();
        let lines: Vec<_> = found.iter().map(|m| (m.method(), m.target(), m.text())).collect();
        assert_eq!(
            lines,
            [("PUT", "/a?x=%20", "{}".into()), ("GET", "/b", "body".into()), ("DELETE", "/c", "".into())]
        );
        assert_eq!(found[0].headers[1], ("Content-Encoding".to_owned(), "gzip".to_owned()));
        assert_eq!(found[1].raw_head, b"GET /b HTTP/1.1\r\nContent-Length: 4\r\n\r\n");
    }

    #[test]
    fn chunks_trailers_and_answers_without_a_body_are_told_apart() {
        let text = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n3;x=y\r\nabc\r\n\
            2\r\n\r\n\r\n0\r\nT: v\r\n\r\nHTTP/1.1 40301\r\nContent-Length: 9\r\n\r\nHTTP/1.1 204 \r\n\r\n\
            HTTP/1.1 500 x\r\n\r\nto the end";
        let found = read(Side::Answers, text, &["POST", "POST", "HEAD", "PUT", "GET"]).unwrap();
        let seen: Vec<_> = found.iter().map(|m| format!("{} {}", m.status(), m.text())).collect();
        assert_eq!(seen, ["100 ", "200 abc\r\n", "40301 ", "204 ", "500 to the end"]);
    }

    #[test]
    fn large_bodies_are_counted_whole_and_kept_in_part() {
        let found = read(Side::Requests, b"PUT / HTTP/1.1\r\nContent-Length: 12\r\n\r\n0123456789ab", &[]).unwrap();
        assert_eq!((found[0].body_bytes, found[0].text().as_str()), (12, "0123456789"));
    }

    #[test]
    fn what_is_not_http_is_named() {
        assert_eq!(read(Side::Requests, b"PRI * HTTP/2.0\r\n", &[]).unwrap_err(), "request line `PRI * HTTP/2.0`");
        let chunked = "HTTP/1.1 200\r\nTransfer-Encoding: chunked\r\n\r\n";
        for (text, error) in [
            ("nonsense\r\n", "status line `nonsense`"),
            ("\r\nHTTP/1.1 200\r\n", "status line ``"),
            ("HTTP/1.1 200\r\nno colon\r\n", "header line `no colon`"),
            ("HTTP/1.1 200\r\nContent-Length: x\r\n\r\n", "Content-Length `x`"),
            (&format!("{chunked}x\r\n"), "chunk size `x`"),
            (&format!("{chunked}1\r\nab\r\n"), "chunk without its line end"),
            (&"x".repeat(HEAD_MAX + 1), "more than 100 bytes of headers"),
        ] {
            assert_eq!(read(Side::Answers, text.as_bytes(), &[]).unwrap_err(), error);
        }
    }
}
