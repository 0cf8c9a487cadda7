//! Turns the result of a handler into the response of an API. This module has the results that many operations share. Any other
//! result implements [`Render`] in the file of its handler.

use serde::Serialize;
use tandem_common::compat::{Behaviour, Compat};
use tandem_http_server::response::{JSON, Response};

use crate::api_error::ApiError;
use crate::failure::{Code, Outcome, SUCCESS};

/// The API by which a request comes. It decides how parameters are spelled, and how results are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Api {
    /// `/v1` as Nacos 1.4 serves it.
    Nacos14,
    /// `/v1` as Nacos 2.x and 3.x serve it (compat/spec/v1-of-later-versions.md).
    V1,
    /// `/v2` (compat/spec/http-v2-v3.md).
    V2,
    /// `/v3/admin` and `/v3/auth`.
    V3,
    /// `/v3/client`, which SDKs call.
    V3Client,
    /// `/v3/console`, which the official console calls.
    V3Console,
}

impl Api {
    /// Whether this is `/v1`, of any version.
    pub(crate) const fn is_v1(self) -> bool {
        matches!(self, Api::Nacos14 | Api::V1)
    }
}

/// An API, as one version of Nacos serves it.
#[derive(Clone, Copy)]
pub(crate) struct Dialect<'a> {
    pub(crate) api: Api,
    pub(crate) compat: &'a Compat,
}

impl Dialect<'_> {
    /// Whether the emulated version of Nacos has this behaviour.
    pub(crate) fn has(self, behaviour: Behaviour) -> bool {
        self.compat.has(behaviour)
    }
}

/// The result of an operation.
pub(crate) trait Render {
    /// The response that this dialect gives.
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response>;
}

/// A response that is the same in every API, such as a download.
impl Render for Response {
    fn render(self, _: Dialect<'_>) -> Outcome<Response> {
        Ok(self)
    }
}

/// A write has succeeded. Every API says `ok`.
pub(crate) struct Done;

impl Render for Done {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() { Ok(Response::text("ok")) } else { enveloped(SUCCESS, "ok") }
    }
}

/// A value that `/v1` sends as it is, and that later APIs put into their envelope.
pub(crate) struct Data<T>(pub(crate) T);

impl<T: Serialize> Render for Data<T> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() { Response::json(&self.0) } else { enveloped(SUCCESS, self.0) }
    }
}

/// As [`Data`], for a value that may not exist. `/v1` then sends an empty body.
pub(crate) struct OptionalData<T>(pub(crate) Option<T>);

impl<T: Serialize> Render for OptionalData<T> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if self.0.is_none() && dialect.api.is_v1() {
            return Ok(Response { status: 200, content_type: Some(JSON.into()), ..Response::default() });
        }
        Data(self.0).render(dialect)
    }
}

/// A value that `/v1` puts into a [`RestResult`], and later APIs into their envelope.
pub(crate) struct Wrapped<T>(pub(crate) T);

impl<T: Serialize> Render for Wrapped<T> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() {
            return Response::json(&RestResult { code: 200, message: None, data: self.0 });
        }
        enveloped(SUCCESS, self.0)
    }
}

/// A value without an envelope, in every API.
pub(crate) struct Bare<T>(pub(crate) T);

impl<T: Serialize> Render for Bare<T> {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() { Response::json(&self.0) } else { Ok(later_json(&self.0)?) }
    }
}

/// A value without an envelope, with numbers and escapes exactly as Jackson writes them.
pub(crate) struct Jackson<T>(pub(crate) T);

impl<T: Serialize> Render for Jackson<T> {
    fn render(self, _: Dialect<'_>) -> Outcome<Response> {
        Ok(Response::jackson(&self.0))
    }
}

/// The envelope of the core and console APIs in `/v1` (compat/spec/membership.md §11 Q25).
#[derive(Serialize)]
pub(crate) struct RestResult<'a, T> {
    /// 200, or the code of a failure. The HTTP status is usually 200 in both cases.
    pub(crate) code: u32,
    pub(crate) message: Option<&'a str>,
    pub(crate) data: T,
}

/// A [`RestResult`] with a message, and with HTTP status 200.
pub(crate) fn rest_result(code: u32, message: &str, data: impl Serialize) -> Outcome<Response> {
    Response::json(&RestResult { code, message: Some(message), data })
}

/// The envelope of `/v2` and `/v3` (compat/spec/http-v2-v3.md §2), with HTTP status 200.
pub(crate) fn enveloped(Code(code, message): Code<'_>, data: impl Serialize) -> Outcome<Response> {
    Ok(later_json(&RestResult { code, message: Some(message), data })?)
}

/// JSON with the content type of `/v2` and `/v3`, which names no charset.
pub(crate) fn later_json(value: &impl Serialize) -> Result<Response, ApiError> {
    Ok(Response { content_type: Some("application/json".into()), ..Response::json::<ApiError>(value)? })
}
