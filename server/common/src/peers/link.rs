//! Reads an HTTP/1 answer. The node does not use this: it stays because it is a released function.

use std::io;

use httparse::Status;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

use super::transport::ANSWER_BYTES_MAX;

/// Maximum size of the head of an answer, and of a line between its chunks, bytes.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of headers in an answer. Proxies add some to those of the node.
const HEADERS_MAX: usize = 64;

/// An answer of a peer.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer {
    status: u16,
    body: Vec<u8>,
    /// Whether the connection may carry another call.
    keeps_alive: bool,
}

/// Reads one answer. The body has a length, comes in chunks, or ends with the connection.
///
/// # Errors
/// If the answer is malformed, breaks off, or is larger than [`ANSWER_BYTES_MAX`].
pub async fn read_answer(stream: impl AsyncBufRead + Unpin) -> io::Result<Answer> {
    let stream = &mut stream.take(ANSWER_BYTES_MAX as u64);
    let head = read_lines(stream, b"\r\n\r\n").await?;
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head_parts = httparse::Response::new(&mut headers);
    let (Ok(Status::Complete(_)), Some(status)) = (head_parts.parse(&head), head_parts.code) else {
        return Err(malformed());
    };
    let header = |name: &str| Some(head_parts.headers.iter().find(|it| it.name.eq_ignore_ascii_case(name))?.value);
    let mut keeps_alive = !header("connection").is_some_and(|value| value.eq_ignore_ascii_case(b"close"));
    let mut body = Vec::new();
    if header("transfer-encoding").is_some() {
        read_chunks(stream, &mut body).await?;
    } else if let Some(length) = header("content-length") {
        let length = str::from_utf8(length).ok().and_then(|text| text.parse().ok()).ok_or_else(malformed)?;
        read_bytes(stream, length, &mut body).await?;
    } else {
        keeps_alive = false;
        stream.read_to_end(&mut body).await?;
        if stream.limit() == 0 {
            return Err(malformed());
        }
    }
    Ok(Answer { status, body, keeps_alive })
}

async fn read_chunks(stream: &mut (impl AsyncBufRead + Unpin), body: &mut Vec<u8>) -> io::Result<()> {
    loop {
        let Ok(Status::Complete((_, length))) = httparse::parse_chunk_size(&read_lines(stream, b"\r\n").await?) else {
            return Err(malformed());
        };
        read_bytes(stream, length, body).await?;
        if read_lines(stream, b"\r\n").await? != b"\r\n" {
            return Err(malformed());
        }
        if length == 0 {
            return Ok(());
        }
    }
}

/// Reads lines until they end with `end`.
async fn read_lines(stream: &mut (impl AsyncBufRead + Unpin), end: &[u8]) -> io::Result<Vec<u8>> {
    let (mut stream, mut lines) = (stream.take(HEAD_BYTES_MAX as u64), Vec::with_capacity(256));
    while !lines.ends_with(end) {
        if stream.read_until(b'\n', &mut lines).await? == 0 {
            return Err(malformed());
        }
    }
    Ok(lines)
}

/// Appends `length` bytes to `body`. Memory grows with the received bytes, because a declared length costs the peer nothing.
async fn read_bytes(stream: &mut (impl AsyncBufRead + Unpin), length: u64, body: &mut Vec<u8>) -> io::Result<()> {
    let read = stream.take(length).read_to_end(body).await?;
    if read as u64 == length { Ok(()) } else { Err(malformed()) }
}

fn malformed() -> io::Error {
    io::Error::other("the answer is incomplete, malformed or too large")
}

#[cfg(test)]
mod tests {
    use tokio::io::BufReader;

    use super::*;

    const OK: &str = "HTTP/1.1 200 \r\nContent-Length: 2\r\n\r\n[]";
    const CHUNKED: &str = "HTTP/1.1 501 \r\nTransfer-Encoding: chunked\r\n\r\n1\r\n[\r\n1;x=y\r\n]\r\n0\r\n\r\n";

    #[tokio::test]
    async fn answers_are_read_in_every_framing_and_in_pieces_of_any_size() {
        for (sent, status, keeps_alive) in [
            (OK, 200, true),
            (CHUNKED, 501, true),
            ("HTTP/1.1 200 OK\r\nconnection: Close\r\ncontent-length: 2\r\n\r\n[]", 200, false),
            ("HTTP/1.0 502 Bad Gateway\r\n\r\n[]", 502, false),
        ] {
            for piece in 1..=sent.len() {
                let answer = read_answer(BufReader::with_capacity(piece, sent.as_bytes())).await.unwrap();
                assert_eq!(answer, Answer { status, body: b"[]".to_vec(), keeps_alive }, "{sent:?} by {piece}");
            }
        }
    }

    #[tokio::test]
    async fn incomplete_and_malformed_answers_are_errors() {
        let incomplete = [OK, CHUNKED].into_iter().flat_map(|whole| (0..whole.len()).map(|end| &whole[..end]));
        let long_head = format!("HTTP/1.1 200 \r\nA: {}\r\n\r\n", "a".repeat(HEAD_BYTES_MAX));
        let malformed = [
            "SSH-2.0\r\n\r\n",
            "HTTP/1.1 200 \r\nContent-Length: -1\r\n\r\n",
            "HTTP/1.1 200 \r\nContent-Length: 18446744073709551615\r\n\r\n[]",
            "HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
            "HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n1\r\n[]\r\n0\r\n\r\n",
            &long_head,
        ];
        for sent in incomplete.chain(malformed) {
            assert!(read_answer(sent.as_bytes()).await.is_err(), "{sent:?}");
        }
    }

    #[tokio::test]
    async fn an_endless_answer_is_an_error() {
        let endless = b"HTTP/1.1 200 \r\n\r\n".as_slice();
        assert!(
            read_answer(BufReader::new(tokio::io::AsyncReadExt::chain(endless, tokio::io::repeat(0)))).await.is_err()
        );
    }
}
