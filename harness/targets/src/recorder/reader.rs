//! Reads messages from a copy of forwarded bytes. Bytes that are not HTTP end the reading of that direction, but not the
//! forwarding.

use tandem_client::wire::{Message, Parser, Side};

/// Maximum size of a message head in bytes. Real Nacos refuses more than 512 KiB.
const HEAD_MAX: usize = 1024 * 1024;

/// Maximum number of recorded bytes per body. The whole body is forwarded.
const BODY_KEPT: usize = 8 * 1024 * 1024;

/// Reads one direction of a connection. The parser is dropped at the first bytes that are not HTTP.
#[derive(Debug)]
pub(super) struct Reader(Option<Parser>);

impl Reader {
    pub(super) fn new(side: Side) -> Self {
        Self(Some(Parser::new(side, HEAD_MAX, BODY_KEPT)))
    }

    /// Like [`Parser::next`].
    pub(super) fn next(&mut self, bytes: &mut &[u8], method: &str) -> Option<Message> {
        self.0.as_mut()?.next(bytes, method).inspect_err(|_| self.0 = None).ok()?
    }

    /// Like [`Parser::close`].
    pub(super) fn close(&mut self) -> Option<Message> {
        self.0.as_mut()?.close()
    }
}

/// Parses requests from the bytes that a connection received.
#[derive(Debug)]
pub struct Requests(Reader);

impl Default for Requests {
    fn default() -> Self {
        Self(Reader::new(Side::Requests))
    }
}

impl Requests {
    /// Parses received bytes and returns the requests that are now complete.
    pub fn push(&mut self, mut bytes: &[u8]) -> Vec<Message> {
        std::iter::from_fn(|| self.0.next(&mut bytes, "")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_read_after_bytes_that_are_not_http() {
        let (mut requests, request) = (Requests::default(), b"GET / HTTP/1.1\r\n\r\n");
        assert_eq!(requests.push(&[&request[..], b"PRI * HTTP/2.0\r\n"].concat()).len(), 1);
        assert!(requests.push(request).is_empty());
    }
}
