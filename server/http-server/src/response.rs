//! A response, before the connection adds its date and its framing.

use std::borrow::Cow;
use std::fmt;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;

use crate::streams::Download;

/// Content type of JSON answers.
pub const JSON: &str = "application/json;charset=UTF-8";
/// Content type of text answers.
pub const TEXT: &str = "text/plain;charset=UTF-8";

/// One answer. The connection layer adds Date, Connection and framing.
#[derive(Debug, Default)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Content type. Some Nacos answers have none.
    pub content_type: Option<Cow<'static, str>>,
    /// Further headers, in order.
    pub headers: Vec<(&'static str, String)>,
    /// Constant headers as whole lines, which cost no allocation.
    pub header_lines: &'static str,
    /// Body.
    pub body: Bytes,
    /// Whether the body is sent in chunks: JSON objects are, strings are not (compat/spec/naming-api.md §1.3).
    pub chunked: bool,
    /// Whether the content type stays as it is, whatever the client accepts.
    pub is_fixed: bool,
    /// The real answer, for which the client has to wait. The request is forgotten meanwhile.
    pub later: Option<Later>,
    /// A body that is sent instead of `body`.
    pub download: Option<Box<Download>>,
}

/// An answer that comes later. The lock only lets several threads refer to it.
pub struct Later(Box<Mutex<BoxFuture<'static, Response>>>);

impl fmt::Debug for Later {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Later")
    }
}

impl Response {
    /// A text of a controller, such as `ok`. The pipeline sets its content type by `Accept`.
    pub fn text(body: impl Into<Bytes>) -> Self {
        Response { status: 200, content_type: Some(TEXT.into()), body: body.into(), ..Response::default() }
    }

    /// An answer with JSON that is already written.
    pub fn json_text(body: impl Into<Bytes>) -> Self {
        let content_type = Some(JSON.into());
        Response { status: 200, content_type, body: body.into(), chunked: true, ..Response::default() }
    }

    /// A value as JSON.
    ///
    /// # Errors
    /// If the value has no JSON form.
    pub fn json<E: From<serde_json::Error>>(value: &impl Serialize) -> Result<Self, E> {
        Ok(Self::json_text(serde_json::to_vec(value)?))
    }

    /// A value as JSON in Jackson's form.
    pub fn jackson(value: &impl Serialize) -> Self {
        Self::json_text(tandem_java::jackson::to_vec(value))
    }

    /// An answer that comes later.
    pub fn later(answer: impl Future<Output = Response> + Send + 'static) -> Self {
        Response { status: 200, later: Some(Later(Box::new(Mutex::new(Box::pin(answer))))), ..Response::default() }
    }

    /// The real answer, with the headers that were added meanwhile.
    pub async fn complete(mut self) -> Self {
        while let Some(Later(answer)) = self.later.take() {
            let (headers, header_lines) = (std::mem::take(&mut self.headers), self.header_lines);
            self = Response { header_lines, ..answer.into_inner().await };
            self.headers.extend(headers);
        }
        self
    }
}
