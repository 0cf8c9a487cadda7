//! The framing of a gRPC message, and gRPC answers (compat/spec/jraft.md §3). The port for clients uses it as well.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Response};
use hyper::body::{Body, Frame};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

/// Length of the prefix: one byte of flags, four bytes of length.
pub const PREFIX_BYTES: usize = 5;
/// Characters that must be escaped in `grpc-message`.
const ENCODED: &AsciiSet = &CONTROLS.add(b'%');

/// The status codes of gRPC that are used here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names of gRPC")]
pub enum Code {
    InvalidArgument = 3,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    Unimplemented = 12,
    Internal = 13,
}

/// A call that failed without an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure(pub Code, pub String);

/// The length of the message after this prefix.
///
/// # Errors
/// If the message is compressed or longer than `bytes_max`.
pub fn length(prefix: [u8; PREFIX_BYTES], bytes_max: usize) -> Result<usize, Failure> {
    let [flags, length @ ..] = prefix;
    if flags != 0 {
        return Err(Failure(Code::Unimplemented, "compressed messages are not supported".to_owned()));
    }
    let length = u32::from_be_bytes(length) as usize;
    if length > bytes_max {
        let text = format!("gRPC message exceeds maximum size {bytes_max}: {length}");
        return Err(Failure(Code::ResourceExhausted, text));
    }
    Ok(length)
}

/// The message in the body of a request.
///
/// # Errors
/// Those of [`length`], and if the body is not exactly one message.
pub fn message(body: &Bytes, bytes_max: usize) -> Result<Bytes, Failure> {
    let Some((prefix, message)) = body.split_first_chunk::<PREFIX_BYTES>() else {
        return Err(Failure(Code::Internal, "Half-closed without a request".to_owned()));
    };
    let length = length(*prefix, bytes_max)?;
    if length != message.len() {
        return Err(Failure(Code::Internal, format!("a message of {length} bytes has {}", message.len())));
    }
    Ok(body.slice(PREFIX_BYTES..))
}

/// A body with one message and the trailers, or with nothing.
#[derive(Debug)]
pub struct Answer {
    frames: std::collections::VecDeque<Frame<Bytes>>,
}

impl Body for Answer {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        Poll::Ready(self.frames.pop_front().map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.frames.is_empty()
    }
}

fn response(frames: impl IntoIterator<Item = Frame<Bytes>>) -> Response<Answer> {
    head().map(|()| Answer { frames: frames.into_iter().collect() })
}

/// The status and headers with which every answer begins.
pub fn head() -> Response<()> {
    let mut response = Response::new(());
    response.headers_mut().insert(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// A message with its prefix.
pub fn framed(message: &impl prost::Message) -> Bytes {
    let mut bytes = prefixed(message.encoded_len());
    // Encoding fails only when the buffer cannot grow.
    let _ = message.encode(&mut bytes);
    bytes.freeze()
}

/// The answer with this message.
pub fn answer(message: &impl prost::Message) -> Response<Answer> {
    complete(framed(message))
}

/// The answer with an encoded message.
pub fn encoded(message: &[u8]) -> Response<Answer> {
    let mut bytes = prefixed(message.len());
    bytes.put_slice(message);
    complete(bytes.freeze())
}

fn prefixed(length: usize) -> BytesMut {
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    bytes
}

/// The answer with a framed message.
fn complete(message: Bytes) -> Response<Answer> {
    response([Frame::data(message), Frame::trailers(success())])
}

/// The trailers of a call that succeeded.
pub fn success() -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    trailers
}

/// The answer without a message.
pub fn failure(Failure(code, text): &Failure) -> Response<Answer> {
    let mut response = response([]);
    let text = utf8_percent_encode(text, ENCODED).to_string();
    response.headers_mut().insert("grpc-status", HeaderValue::from(*code as u16));
    if let Ok(text) = HeaderValue::from_str(&text) {
        response.headers_mut().insert("grpc-message", text);
    }
    response
}
