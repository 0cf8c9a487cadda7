//! Writes answers as Tomcat 9 does: order and case of the headers, length or chunks, and whether the connection ends.

use std::cell::RefCell;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::{Method, Version};
use tandem_common::clock::{HTTP_DATE, format_utc};

use super::head::Head;
use crate::response::Response;
use crate::tomcat::TOMCAT_HTML;

/// Properties of the request that determine the form of its answer.
#[derive(Debug, Clone, Copy)]
pub struct AnswerForm {
    pub(super) version: Version,
    pub(super) is_head: bool,
    /// Whether the connection may serve another request.
    pub keep_alive: bool,
    /// Whether the client sent `Connection: keep-alive`. The answer then tells how long the connection may idle.
    pub(super) says_keep_alive: bool,
}

impl AnswerForm {
    /// The form of the answer to this request.
    pub fn by(head: &Head) -> Self {
        AnswerForm {
            version: head.version,
            is_head: head.method == Method::HEAD,
            keep_alive: head.keeps_alive(),
            says_keep_alive: head.has_connection_token("keep-alive"),
        }
    }

    /// For a refused request. The connection ends, but Tomcat announces it only with some statuses.
    pub(super) fn refused(is_head: bool) -> Self {
        AnswerForm { version: Version::HTTP_11, is_head, keep_alive: true, says_keep_alive: false }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    Length,
    Chunks,
    /// The body ends with the connection.
    Unframed,
}

/// Writes an answer up to its body into `text`. Returns the bytes after the body, and whether the connection stays
/// open.
pub(super) fn frame(
    text: &mut Vec<u8>,
    response: &Response,
    form: AnswerForm,
    idle: Duration,
) -> (&'static [u8], bool) {
    text.clear();
    if form.version == Version::HTTP_09 {
        return (b"", false);
    }
    // To `HEAD`, Tomcat sends the length of answers of Spring, but not that of its own pages.
    let is_counted = response.content_type.as_ref().is_some_and(|content_type| content_type != TOMCAT_HTML);
    let framing = match form.version {
        _ if !response.chunked && (!form.is_head || is_counted) => Framing::Length,
        Version::HTTP_10 => Framing::Unframed,
        _ => Framing::Chunks,
    };
    let drops = matches!(response.status, 400 | 408 | 411 | 413 | 414 | 500 | 501 | 503);
    let keep = form.keep_alive && !drops && (framing != Framing::Unframed || form.is_head);

    number::<10>(text, "HTTP/1.1 ", response.status.into(), " \r\n");
    text.extend_from_slice(response.header_lines.as_bytes());
    let language = "content-language";
    for (name, value) in response.headers.iter().filter(|(name, _)| *name != language) {
        header(text, name, value);
    }
    if let Some(content_type) = &response.content_type {
        header(text, "Content-Type", content_type);
    }
    for (name, value) in response.headers.iter().filter(|(name, _)| *name == language) {
        header(text, name, value);
    }
    let length = response.download.as_ref().and_then(|it| it.length).unwrap_or(response.body.len() as u64);
    match framing {
        Framing::Length => number::<10>(text, "Content-Length: ", length, "\r\n"),
        Framing::Chunks => text.extend_from_slice(b"Transfer-Encoding: chunked\r\n"),
        Framing::Unframed => {}
    }
    date(text);
    let idle = idle.as_secs();
    match (keep, form.version) {
        (false, _) => text.extend_from_slice(b"Connection: close\r\n"),
        (true, Version::HTTP_10) => number::<10>(text, "Connection: keep-alive\r\nKeep-Alive: timeout=", idle, "\r\n"),
        (true, _) if form.says_keep_alive => {
            number::<10>(text, "Keep-Alive: timeout=", idle, "\r\nConnection: keep-alive\r\n")
        }
        (true, _) => {}
    }
    text.extend_from_slice(b"\r\n");
    match framing {
        _ if form.is_head => (b"", keep),
        Framing::Chunks if response.body.is_empty() => (b"0\r\n\r\n", keep),
        Framing::Chunks => {
            number::<16>(text, "", response.body.len() as u64, "\r\n");
            (b"\r\n0\r\n\r\n", keep)
        }
        _ => (b"", keep),
    }
}

/// Writes a number between two texts. Every answer has several, and `write!` is much slower.
fn number<const BASE: u64>(text: &mut Vec<u8>, before: &str, value: u64, after: &str) {
    text.extend_from_slice(before.as_bytes());
    let places = (0..=value.max(1).ilog(BASE)).rev();
    text.extend(places.filter_map(|place| b"0123456789abcdef".get((value / BASE.pow(place) % BASE) as usize)));
    text.extend_from_slice(after.as_bytes());
}

/// Writes a header in Tomcat's case, or in that of a name with capitals. A value that could end the line is left out.
fn header(text: &mut Vec<u8>, name: &str, value: &str) {
    if value.bytes().any(|byte| byte.is_ascii_control()) {
        return;
    }
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        text.extend_from_slice(name.as_bytes());
    } else {
        let before = std::iter::once(b'-').chain(name.bytes());
        text.extend(
            before.zip(name.bytes()).map(|(before, it)| if before == b'-' { it.to_ascii_uppercase() } else { it }),
        );
    }
    text.extend_from_slice(b": ");
    text.extend_from_slice(value.as_bytes());
    text.extend_from_slice(b"\r\n");
}

/// Writes the `Date` header, which is computed once a second.
fn date(text: &mut Vec<u8>) {
    thread_local! {
        static LAST: RefCell<(u64, String)> = const { RefCell::new((0, String::new())) };
    }
    let now = SystemTime::now();
    let present = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    LAST.with_borrow_mut(|(second, line)| {
        if *second != present {
            *second = present;
            *line = format!("Date: {}", format_utc(present.cast_signed() * 1000, HTTP_DATE));
        }
        text.extend_from_slice(line.as_bytes());
    });
    text.extend_from_slice(b"\r\n");
}
