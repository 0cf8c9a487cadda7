//! Requests for all ports as bytes: HTTP/1.1 with any head, and gRPC. A real gRPC client would refuse to send invalid
//! messages.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use tandem_client::grpc::{Message, REQUEST_PATH, STREAM_PATH};
use tandem_client::raft::message::Ask;

/// Content type of a form.
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";
/// Content type of requests between members.
pub(crate) const JSON: &str = "application/json";

/// A request without a body, on a connection that stays open.
#[must_use]
pub(crate) fn get(target: &str) -> Vec<u8> {
    format!("GET /nacos/v1/{target} HTTP/1.1\r\nHost: x\r\n\r\n").into_bytes()
}

/// A request with a body of this type.
#[must_use]
pub(crate) fn with_body(request: &str, content_type: &str, body: &[u8]) -> Vec<u8> {
    let mut bytes = head(request, &format!("Content-Type: {content_type}\r\nContent-Length: {}\r\n", body.len()));
    bytes.extend_from_slice(body);
    bytes
}

/// The head of a request with these header lines.
#[must_use]
pub(crate) fn head(request: &str, headers: &str) -> Vec<u8> {
    let (method, target) = request.split_once(' ').unwrap_or(("GET", request));
    format!("{method} /nacos/v1/{target} HTTP/1.1\r\nHost: x\r\n{headers}\r\n").into_bytes()
}

/// Several requests at once on a connection. The node closes the connection after the last answer.
#[must_use]
pub(crate) fn pipelined(requests: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut bytes: Vec<u8> = requests.flatten().collect();
    bytes.extend_from_slice(b"GET /nacos/v1/console/health/liveness HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    bytes
}

/// An instance list as members send it to each other.
#[must_use]
pub(crate) fn datum(service: &str, instances: usize) -> String {
    let key = format!("com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@{service}");
    let instance = |at| {
        let (high, low) = (at / 250, at % 250);
        format!(
            r#"{{"ip":"10.9.{high}.{low}","port":80,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","serviceName":"DEFAULT_GROUP@@{service}","metadata":{{}},"lastBeat":4000000000000}}"#
        )
    };
    let list = (0..instances).map(instance).collect::<Vec<_>>().join(",");
    format!(r#""{key}":{{"key":"{key}","value":{{"instanceList":[{list}]}},"timestamp":1}}"#)
}

/// `count` zero bytes, compressed with gzip.
#[must_use]
pub(crate) fn gzip_of_zeros(count: usize) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    let zeros = vec![0; 1 << 20];
    for _ in 0..count.div_ceil(zeros.len()) {
        // Writing to memory cannot fail.
        let _ = encoder.write_all(&zeros);
    }
    encoder.finish().unwrap_or_default()
}

/// The first bytes of an HTTP/2 client: the preface and empty settings.
#[must_use]
pub(crate) fn http2() -> Vec<u8> {
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend(frame(4, 0, 0, &[]));
    bytes
}

/// An HTTP/2 frame.
#[must_use]
pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap_or(u32::MAX).to_be_bytes();
    let mut bytes = length.get(1..).unwrap_or_default().to_vec();
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend_from_slice(payload);
    bytes
}

/// The headers of a gRPC call, encoded without adding them to a table (RFC 7541 §6.2.2).
#[must_use]
pub(crate) fn grpc_headers(path: &str) -> Vec<u8> {
    let text = |text: &str| {
        let mut bytes = vec![u8::try_from(text.len().min(126)).unwrap_or(126)];
        bytes.extend(text.bytes().take(126));
        bytes
    };
    // Indices of the static table: POST, http, :path, :authority, content-type.
    let mut block = vec![0x83, 0x86, 0x04];
    block.extend(text(path));
    block.push(0x01);
    block.extend(text("x"));
    block.extend([0x0f, 0x10]);
    block.extend(text("application/grpc"));
    block.push(0);
    block.extend(text("te"));
    block.extend(text("trailers"));
    block
}

/// A gRPC call. The bytes `more` follow the message, for fields that its Rust type lacks.
#[must_use]
pub(crate) fn grpc<Q: Ask>(question: &Q, more: &[u8]) -> Vec<u8> {
    let mut message = question.encode_to_vec();
    message.extend_from_slice(more);
    [http2(), call(1, Q::PATH, &message, true)].concat()
}

/// The connection of a client from 2.0 on: its set-up with this JSON, then its requests. It does not wait for flow control,
/// so all messages together must be smaller than 64 KiB.
#[must_use]
pub(crate) fn grpc_client(set_up: &str, requests: impl IntoIterator<Item = Message>) -> Vec<u8> {
    let set_up = Message::new("ConnectionSetupRequest", set_up.to_owned()).encode();
    let mut bytes = [http2(), call(1, STREAM_PATH, &set_up, false)].concat();
    for (stream, request) in (3..).step_by(2).zip(requests) {
        bytes.extend(call(stream, REQUEST_PATH, &request.encode(), true));
    }
    bytes
}

/// The frames of a gRPC call with one message. The stream stays open unless the call `is_complete`.
#[must_use]
pub(crate) fn call(stream: u32, path: &str, message: &[u8], is_complete: bool) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    let body = [&[0], &length[..], message].concat();
    let mut bytes = frame(1, 4, stream, &grpc_headers(path));
    let mut pieces = body.chunks(16 * 1024).peekable();
    while let Some(piece) = pieces.next() {
        bytes.extend(frame(0, u8::from(is_complete && pieces.peek().is_none()), stream, piece));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_framed() {
        let bytes = with_body("POST ns/instance", FORM, b"a=b");
        let text = String::from_utf8(bytes).unwrap();
        assert!(text.starts_with("POST /nacos/v1/ns/instance HTTP/1.1\r\n"), "{text}");
        assert!(text.ends_with("Content-Length: 3\r\n\r\na=b"), "{text}");
        assert_eq!(frame(1, 4, 1, b"ab"), [0, 0, 2, 1, 4, 0, 0, 0, 1, b'a', b'b']);
    }

    #[test]
    fn a_pushed_list_is_json() {
        let body = format!("{{{}}}", datum("s", 3));
        let read: serde_json::Value = serde_json::from_str(&body).unwrap();
        let list = read.as_object().unwrap().values().next().unwrap();
        assert_eq!(list["value"]["instanceList"].as_array().unwrap().len(), 3);
    }
}
