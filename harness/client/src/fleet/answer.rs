//! Reads pipelined HTTP/1.1 answers from a buffer, without allocating for each of them.

use httparse::{Header, Status};

/// Maximum length of an answer's head in bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// Maximum number of headers of an answer.
const HEADERS_MAX: usize = 64;

/// An answer in the buffer that [`read`] was given, which holds the body as well.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// Length of the whole answer in bytes.
    pub(super) length: usize,
    /// Whether the server closes the connection after this answer.
    pub(super) is_last: bool,
}

/// Reads the first answer in `bytes`, and writes its body to `body`. Returns `None` while the answer is incomplete.
///
/// # Errors
/// When the bytes are no answer that this client expects.
pub(super) fn read(bytes: &[u8], body: &mut Vec<u8>) -> Result<Option<Answer>, &'static str> {
    body.clear();
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let Status::Complete(start) = head.parse(bytes).map_err(|_| "a response with unreadable headers")? else {
        return if bytes.len() > HEAD_BYTES_MAX { Err("a response whose headers do not end") } else { Ok(None) };
    };
    let status = head.code.ok_or("no status")?;
    let rest = bytes.get(start..).unwrap_or_default();
    let (mut length, mut is_chunked, mut is_last) = (None, false, false);
    for Header { name, value } in head.headers {
        let value = value.trim_ascii();
        if name.eq_ignore_ascii_case("content-length") {
            let digits = std::str::from_utf8(value).ok().and_then(|it| it.parse().ok());
            length = Some(digits.ok_or("an unreadable Content-Length")?);
        } else if name.eq_ignore_ascii_case("transfer-encoding") {
            is_chunked = value.eq_ignore_ascii_case(b"chunked");
        } else if name.eq_ignore_ascii_case("connection") {
            is_last = value.eq_ignore_ascii_case(b"close");
        }
    }
    let used = match (is_chunked, length) {
        (true, _) => chunks(rest, body)?,
        (false, Some(length)) => rest.get(..length).map(|it| {
            body.extend_from_slice(it);
            length
        }),
        (false, None) => return Err("a response without a length"),
    };
    Ok(used.map(|used| Answer { status, length: start + used, is_last }))
}

/// Joins chunks. Returns their length with all framing, or `None` while the last one is missing.
fn chunks(bytes: &[u8], body: &mut Vec<u8>) -> Result<Option<usize>, &'static str> {
    let mut at = 0;
    loop {
        let rest = bytes.get(at..).unwrap_or_default();
        let parsed = httparse::parse_chunk_size(rest).map_err(|_| "an unreadable chunk size")?;
        let Status::Complete((data, size)) = parsed else { return Ok(None) };
        let size = usize::try_from(size).map_err(|_| "an unreadable chunk size")?;
        let next = data.checked_add(size).and_then(|it| it.checked_add(2)).ok_or("an unreadable chunk size")?;
        let Some(chunk) = rest.get(data..next) else { return Ok(None) };
        body.extend_from_slice(chunk.get(..size).unwrap_or_default());
        at += next;
        if size == 0 {
            return Ok(Some(at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNKED: &[u8] = b"HTTP/1.1 200 \r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n\
        3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n";
    const COUNTED: &[u8] = b"HTTP/1.1 503 x\r\ncontent-length: 2\r\nConnection: close\r\n\r\nno";

    #[test]
    fn answers_follow_each_other_in_the_buffer() {
        let both = [CHUNKED, COUNTED].concat();
        let mut body = Vec::new();
        let first = read(&both, &mut body).unwrap().unwrap();
        assert_eq!(first, Answer { status: 200, length: CHUNKED.len(), is_last: false });
        assert_eq!(body, b"abcde");
        let second = read(&both[first.length..], &mut body).unwrap().unwrap();
        assert_eq!(second, Answer { status: 503, length: COUNTED.len(), is_last: true });
        assert_eq!(body, b"no");
    }

    #[test]
    fn an_answer_is_complete_with_its_last_byte() {
        for whole in [CHUNKED, COUNTED] {
            for end in 0..whole.len() {
                assert_eq!(read(&whole[..end], &mut Vec::new()), Ok(None), "{end}");
            }
        }
    }

    #[test]
    fn rubbish_is_an_error() {
        let long = [b'x'; HEAD_BYTES_MAX + 1];
        let endless = b"HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n";
        for bytes in [&b"SSH-2.0\r\n\r\n"[..], b"HTTP/1.1 200 \r\n\r\n", endless, &long] {
            assert!(read(bytes, &mut Vec::new()).is_err());
        }
    }
}
