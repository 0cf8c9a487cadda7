//! Request heads, read by the rules of Tomcat 9 (compat/spec/naming-api.md §1).
//!
//! Neither hyper nor its parser `httparse` can do this: both accept a bare LF as the end of a line and refuse folded
//! headers. If a proxy and a server disagree about that, a request can be smuggled inside another one.
//!
//! [`Limits::head_bytes`](tandem_common::limits::Limits::head_bytes) bounds the size of a head. The connection checks it, and
//! answers 400 as to every malformed head.

use std::net::Ipv6Addr;

use http::{Method, Version};
use tandem_common::limits::HEADER_LINES_MAX;

use super::body::Transfer;
use crate::headers::{self, Headers};

/// The head of a request.
#[derive(Debug, Clone)]
pub struct Head {
    /// Method, in the case in which it was sent.
    pub method: Method,
    /// Path as sent, undecoded.
    pub path: String,
    /// Query as sent, if any.
    pub query: Option<String>,
    /// HTTP/0.9, 1.0 or 1.1. Any other version is read as HTTP/2 and refused.
    pub version: Version,
    /// Headers, in order.
    pub headers: Headers,
}

/// A refused head: the status of the answer. The connection ends after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Refusal(pub u16);

const BAD: Refusal = Refusal(400);

/// Reads the head at the beginning of `bytes`. Returns it with its length in bytes, or `None` while it is incomplete.
///
/// # Errors
/// The refusal, if Tomcat would refuse the head.
pub fn parse(bytes: &[u8]) -> Result<Option<(Head, Transfer, usize)>, Refusal> {
    Reader::default().read(bytes)
}

impl Head {
    /// A head in HTTP/1.1 with this path and query.
    pub fn new(method: Method, target: &str, headers: Headers) -> Self {
        let (path, query) = split_query(target);
        Head { method, path: path.to_owned(), query: query.map(str::to_owned), version: Version::HTTP_11, headers }
    }

    /// Whether the `Connection` header has this token.
    pub(super) fn has_connection_token(&self, token: &str) -> bool {
        list(&self.headers, "connection").flatten().any(|found| found.eq_ignore_ascii_case(token))
    }

    /// Whether the connection may serve another request after this one.
    pub(super) fn keeps_alive(&self) -> bool {
        let by_default = matches!(self.version, Version::HTTP_11 | Version::HTTP_2);
        !self.has_connection_token("close") && (by_default || self.has_connection_token("keep-alive"))
    }

    /// Whether the client waits for `100 Continue` before it sends the body.
    pub fn expects_continue(&self) -> bool {
        self.version == Version::HTTP_11 && self.headers.get("expect").is_some()
    }

    /// Checks the rules that involve several headers. The last error determines the status, as in Tomcat.
    fn check(&mut self) -> Result<Transfer, Refusal> {
        let is_11 = self.version == Version::HTTP_11;
        let mut refused = (self.version == Version::HTTP_2).then_some(Refusal(505));
        if is_11 && self.headers.get("expect").is_some_and(|it| !it.eq_ignore_ascii_case(b"100-continue")) {
            refused = Some(Refusal(417));
        }
        let hosts = self.headers.get_all("host").count();
        if hosts > 1 || (is_11 && hosts == 0) || self.drop_authority().is_err() {
            refused = Some(BAD);
        }
        let mut transfer = Transfer::sized(0);
        if is_11 {
            for encoding in list(&self.headers, "transfer-encoding") {
                match encoding.map(str::to_ascii_lowercase).as_deref() {
                    Some("chunked") => transfer = Transfer::chunked(),
                    Some("identity") => {}
                    Some(_) => refused = Some(Refusal(501)),
                    None => refused = Some(BAD),
                }
            }
        }
        let mut lengths = self.headers.get_all("content-length");
        match (lengths.next().map(length), lengths.next()) {
            (None, _) => {}
            // If the request has both, the chunks count and not the length.
            (Some(Some(length)), None) if transfer.left().is_some() => transfer = Transfer::sized(length),
            (Some(Some(_)), None) => {}
            _ => refused = Some(BAD),
        }
        if self.headers.get("host").is_some_and(|host| !is_host(host)) {
            refused = Some(BAD);
        }
        refused.map_or(Ok(transfer), Err)
    }

    /// Reduces a target in absolute form to its path. The authority must be that of the `Host` header.
    fn drop_authority(&mut self) -> Result<(), Refusal> {
        if !self.path.get(..4).is_some_and(|scheme| scheme.eq_ignore_ascii_case("http")) {
            return Ok(());
        }
        let (scheme, rest) = self.path.split_once("://").ok_or(BAD)?;
        if !["http", "https"].contains(&scheme.to_ascii_lowercase().as_str()) {
            return Err(BAD);
        }
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let host = authority.split_once('@').map_or(authority, |(_, host)| host);
        let is_same = self.headers.get("host") == Some(host.as_bytes());
        let host = host.to_owned();
        self.path = if path.is_empty() { "/".to_owned() } else { path.to_owned() };
        match self.version {
            Version::HTTP_11 if !is_same => return Err(BAD),
            Version::HTTP_11 => {}
            _ => self.headers.set("host", &host),
        }
        Ok(())
    }
}

/// Reads a head while it arrives. It looks at every byte once, whatever the size of the pieces.
#[derive(Debug, Default)]
pub(super) struct Reader {
    head: Option<Head>,
    /// Whether the next line may continue the value of the last header.
    may_fold: bool,
    headers: usize,
    /// Bytes of complete lines.
    read: usize,
    /// Bytes that were already searched for the end of a line.
    searched: usize,
}

impl Reader {
    /// Continues with `bytes`, which must contain all input since the previous request.
    pub(super) fn read(&mut self, bytes: &[u8]) -> Result<Option<(Head, Transfer, usize)>, Refusal> {
        while let Some(found) = memchr::memchr(b'\n', bytes.get(self.searched..).unwrap_or_default()) {
            let end = self.searched + found + 1;
            let line = bytes.get(self.read..end).unwrap_or_default();
            (self.read, self.searched) = (end, end);
            match &self.head {
                None => self.head = request_line(line)?,
                Some(_) if line == b"\r\n" => {}
                Some(_) => {
                    self.header(line)?;
                    continue;
                }
            }
            let is_complete = |head: &mut Head| line == b"\r\n" || head.version == Version::HTTP_09;
            if let Some(mut head) = self.head.take_if(is_complete) {
                let transfer = head.check()?;
                return Ok(Some((head, transfer, end)));
            }
        }
        self.searched = bytes.len();
        // Clients that speak TLS here wait for an answer before they send a complete line.
        match bytes.get(self.read) {
            Some(byte) if self.head.is_none() && !is_token(*byte) && !b" \r".contains(byte) => Err(BAD),
            _ => Ok(None),
        }
    }

    /// Whether no byte of a request has arrived yet.
    pub(super) fn is_idle(&self) -> bool {
        self.head.is_none() && self.read == self.searched
    }

    fn header(&mut self, line: &[u8]) -> Result<(), Refusal> {
        let line = trim_end(line.strip_suffix(b"\r\n").ok_or(BAD)?, b"\r");
        let headers = &mut self.head.as_mut().ok_or(BAD)?.headers;
        if let (true, Some(space @ (b' ' | b'\t'))) = (self.may_fold, line.first()) {
            let more = value(line)?;
            if !more.is_empty() {
                headers.extend_last(&[*space]);
                headers.extend_last(more);
            }
            return Ok(());
        }
        self.headers += 1;
        let (name, rest) = line.split_at(line.iter().take_while(|byte| is_token(**byte)).count());
        let rest = rest.strip_prefix(b":").filter(|_| self.headers <= HEADER_LINES_MAX).ok_or(BAD)?;
        // Tomcat accepts a header without a name and ignores it.
        self.may_fold = !name.is_empty();
        if !name.is_empty() {
            headers.append(name, value(rest)?);
        }
        Ok(())
    }
}

/// The value of a header, trimmed. Tomcat refuses control characters in it.
fn value(sent: &[u8]) -> Result<&[u8], Refusal> {
    let is_legal = sent.iter().all(|byte| VALUE.contains(*byte));
    if is_legal { Ok(sent.trim_ascii()) } else { Err(BAD) }
}

/// Reads the first line, which ends with LF. `None` if it is blank: clients may send blank lines before a request.
fn request_line(line: &[u8]) -> Result<Option<Head>, Refusal> {
    let is_space = |byte: &u8| matches!(byte, b' ' | b'\t');
    let line = trim_start(line, b"\r\n");
    if line.is_empty() {
        return Ok(None);
    }
    let (method, rest) = line.split_at(line.iter().position(is_space).ok_or(BAD)?);
    let rest = trim_start(rest, b" \t");
    let (target, protocol) = rest.split_at(memchr::memchr2(b' ', b'\t', rest).unwrap_or(rest.len()));
    let (target, version) = match protocol {
        [] => {
            let target = target.strip_suffix(b"\n").ok_or(BAD)?;
            (target.strip_suffix(b"\r").unwrap_or(target), Version::HTTP_09)
        }
        _ => (target, version(trim_start(protocol, b" \t").strip_suffix(b"\r\n").ok_or(BAD)?)?),
    };
    let method = Method::from_bytes(method).map_err(|_| BAD)?;
    let target = std::str::from_utf8(target).map_err(|_| BAD)?;
    let (path, query) = split_query(target);
    if !target.bytes().all(|byte| TARGET.contains(byte)) {
        return Err(BAD);
    }
    let headers = Headers::with_usual_capacity();
    Ok(Some(Head { method, path: path.to_owned(), query: query.map(str::to_owned), version, headers }))
}

fn version(protocol: &[u8]) -> Result<Version, Refusal> {
    let is_legal = |byte: &u8| byte.is_ascii_digit() || b"HTP/.\r".contains(byte);
    match protocol {
        b"HTTP/1.1" => Ok(Version::HTTP_11),
        b"HTTP/1.0" => Ok(Version::HTTP_10),
        [_, ..] if protocol.iter().all(is_legal) => Ok(Version::HTTP_2),
        _ => Err(BAD),
    }
}

/// The elements of a comma-separated header. `None` for an element that is not a token.
fn list<'a>(headers: &'a Headers, name: &str) -> impl Iterator<Item = Option<&'a str>> {
    headers.get_all(name).flat_map(|value| {
        let value = trim(value);
        value.strip_suffix(b",").unwrap_or(value).split(|byte| *byte == b',').map(|element| {
            let element = trim(element);
            let is_legal = !element.is_empty() && element.iter().copied().all(is_token);
            std::str::from_utf8(element).ok().filter(|_| is_legal)
        })
    })
}

fn length(value: &[u8]) -> Option<u64> {
    let digits = headers::ascii(value).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()))?;
    digits.parse::<i64>().ok()?.try_into().ok()
}

/// Whether a `Host` is valid: Tomcat's rule, but names may contain `_`, as in compose networks and nginx upstreams
/// (compat/DIFFERENCES.md, B30).
fn is_host(host: &[u8]) -> bool {
    let Ok(host) = std::str::from_utf8(host) else { return false };
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    if let Some(address) = host.strip_prefix('[') {
        let Some((address, rest)) = address.split_once(']') else { return false };
        return address.parse::<Ipv6Addr>().is_ok() && (rest.is_empty() || rest.strip_prefix(':').is_some_and(is_port));
    }
    let (name, port) = host.split_once(':').unwrap_or((host, ""));
    let is_label = |label: &str| {
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        !label.is_empty() && !label.starts_with('-') && !label.ends_with('-') && label.bytes().all(is_legal)
    };
    host.is_empty() || (is_port(port) && name.strip_suffix('.').unwrap_or(name).split('.').all(is_label))
}

fn split_query(target: &str) -> (&str, Option<&str>) {
    target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query)))
}

/// The bytes that may appear in a path or a query. Other bytes must be encoded.
static TARGET: ByteSet = ByteSet::alphanumeric_and(b"!$%&'()*+,-./:;=?@_~");
static TOKEN: ByteSet = ByteSet::alphanumeric_and(b"!#$%&'*+-.^_`|~");
/// The bytes that may appear in the value of a header.
static VALUE: ByteSet = ByteSet::all_but_controls();

/// A table with an entry for each byte. Every byte of a head is looked up, and a lookup takes one instruction.
struct ByteSet([bool; 256]);

impl ByteSet {
    const fn alphanumeric_and(mut others: &[u8]) -> Self {
        let mut table = [false; 256];
        let mut byte: u8 = 0;
        while byte.is_ascii() {
            table[byte as usize] = byte.is_ascii_alphanumeric();
            byte += 1;
        }
        while let [other, rest @ ..] = others {
            table[*other as usize] = true;
            others = rest;
        }
        ByteSet(table)
    }

    /// All bytes except the control characters. A tab does not count as one.
    const fn all_but_controls() -> Self {
        let mut table = [true; 256];
        let mut byte: u8 = 0;
        while byte.is_ascii() {
            table[byte as usize] = byte == b'\t' || !byte.is_ascii_control();
            byte += 1;
        }
        ByteSet(table)
    }

    fn contains(&self, byte: u8) -> bool {
        self.0[usize::from(byte)]
    }
}

/// Whether a byte may be part of a token, such as the name of a header.
pub fn is_token(byte: u8) -> bool {
    TOKEN.contains(byte)
}

fn trim(text: &[u8]) -> &[u8] {
    trim_start(trim_end(text, b" \t"), b" \t")
}

fn trim_start<'a>(text: &'a [u8], what: &[u8]) -> &'a [u8] {
    text.get(text.iter().take_while(|byte| what.contains(byte)).count()..).unwrap_or_default()
}

fn trim_end<'a>(text: &'a [u8], what: &[u8]) -> &'a [u8] {
    text.get(..text.len() - text.iter().rev().take_while(|byte| what.contains(byte)).count()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    /// The parsed head as text, or the status of its refusal. `pieces` is the number of bytes that arrive at a time.
    fn read(text: &[u8], pieces: usize) -> Result<Option<String>, Refusal> {
        let mut reader = Reader::default();
        let ends = (0..text.len()).step_by(pieces).chain([text.len()]);
        for end in ends {
            if let Some((head, transfer, length)) = reader.read(&text[..end])? {
                return Ok(Some(format!("{head:?} {transfer:?} {length}")));
            }
        }
        Ok(None)
    }

    #[test]
    fn a_head_reads_the_same_however_it_is_cut() {
        for (text, is_read) in [
            ("\r\n\nPOST /a?b HTTP/1.1\r\nHost: x\r\nA: b\r\n c\r\n\td\r\nContent-Length: 3\r\n\r\nabcd", Ok(true)),
            ("GET http://x/a HTTP/1.0\r\nConnection: close\r\n\r\n", Ok(true)),
            ("GET /a\r\nHost: x\r\n\r\n", Ok(true)),
            ("GET /a HTTP/1.1\r\nHost: x\r\n", Ok(false)),
            ("GET /a HTTP/1.1\r\nHost: x\n\r\n", Err(BAD)),
            ("GET /a HTTP/1.1\r\nHost: x\r\nExpect: y\r\n\r\n", Err(Refusal(417))),
            ("GET /a HTTP/1.1\r\nHost: x\r\nA: b\r\n c\0\r\n\r\n", Err(BAD)),
            ("GET /a HTTP/1.1\r\nHost: x\r\n: b\r\n c\r\n\r\n", Err(BAD)),
            ("\u{16}\u{3}\u{1}", Err(BAD)),
        ] {
            let whole = read(text.as_bytes(), usize::MAX);
            assert_eq!(whole.as_ref().map(Option::is_some), is_read.as_ref().copied(), "{text:?}");
            assert!((1..text.len()).all(|pieces| read(text.as_bytes(), pieces) == whole), "{text:?}");
        }
    }

    #[test]
    fn folded_and_repeated_headers_are_kept() {
        let text = b"GET /a?b?c HTTP/1.1\r\nHost: x\r\nA:  b \r\n \t c \r\n \r\nA: d\r\nB:\r\n\r\n";
        let (head, transfer, length) = parse(text).unwrap().unwrap();
        assert_eq!((head.path.as_str(), head.query.as_deref(), length), ("/a", Some("b?c"), text.len()));
        assert_eq!(head.headers.get_all("a").collect::<Vec<_>>(), [&b"b c"[..], b"d"]);
        assert_eq!((head.headers.text("b"), transfer.left()), (Some(""), Some(0)));
    }

    #[test]
    fn names_and_values_may_contain_what_http_allows() {
        for byte in (0..=u8::MAX).filter(|byte| *byte != b':') {
            let text = [b'a', byte, b'z'];
            let is_read =
                |name, value| parse(&[&b"GET / HTTP/1.0\r\n"[..], name, b":", value, b"\r\n\r\n"].concat()).is_ok();
            assert_eq!(is_read(&text, b"v"), http::HeaderName::from_bytes(&text).is_ok(), "{byte} in a name");
            assert_eq!(is_read(b"n", &text), http::HeaderValue::from_bytes(&text).is_ok(), "{byte} in a value");
        }
    }

    /// Each of these is sent a byte at a time. Reading from the beginning again would take minutes.
    #[test]
    fn hostile_heads_are_read_in_linear_time() {
        const BYTES: usize = 512 * 1024;
        let begin = "GET / HTTP/1.1\r\nHost: x\r\nA: b\r\n";
        for (before, repeated) in
            [("", "\r"), ("", "\n"), ("G", "G"), ("GET /", "a"), (begin, "a"), (begin, " b\r\n"), (begin, " \r\n")]
        {
            let text = [before, &repeated.repeat(BYTES / repeated.len())].concat();
            let began = Instant::now();
            assert_eq!(read(text.as_bytes(), 1), Ok(None), "{before:?} {repeated:?}");
            assert!(began.elapsed() < Duration::from_secs(5), "{before:?} {repeated:?}: {:?}", began.elapsed());
        }
    }
}
