//! The one argument of every handler: a request, the API by which it came, and the services that the handler may use.
//!
//! In `/v2` and `/v3`, blanks around the value of a parameter do not count, and an empty value is a missing one.

use std::str::FromStr;

use tandem_common::compat::{Behaviour, Compat};
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::failure::{Failure, Outcome, PARAMETER_INVALID, PARAMETER_MISSING, SERVER_ERROR};
use crate::render::{Api, Dialect, Render};
use crate::request::{Params, Request};

/// Maximum number of entries on a page.
const PAGE_MAX: i32 = 100_000;

/// A request for a handler that uses the services `S`. [`crate::services`] has the choices.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a, S> {
    pub(crate) services: S,
    pub(crate) request: &'a Request,
    pub(crate) api: Api,
    compat: &'a Compat,
}

impl<'a, S: From<&'a Node>> Call<'a, S> {
    pub(crate) fn new(node: &'a Node, request: &'a Request, api: Api) -> Self {
        Call { services: node.into(), request, api, compat: node.compat() }
    }
}

impl<'a, S: Copy> Call<'a, S> {
    /// The same request, treated as if it had come by another API.
    pub(crate) fn by(self, api: Api) -> Self {
        Call { api, ..self }
    }

    pub(crate) fn dialect(self) -> Dialect<'a> {
        Dialect { api: self.api, compat: self.compat }
    }

    /// Whether the emulated version of Nacos has this behaviour.
    pub(crate) fn has(self, behaviour: Behaviour) -> bool {
        self.compat.has(behaviour)
    }

    /// Renders a result at once. A handler needs this for a result that borrows from data under a lock.
    pub(crate) fn render(self, result: impl Render) -> Outcome<Response> {
        result.render(self.dialect())
    }

    pub(crate) fn params(self) -> &'a Params {
        &self.request.params
    }

    /// The trimmed value of a parameter. It is empty if the parameter is missing.
    pub(crate) fn text(self, name: &str) -> &'a str {
        self.params().trimmed(name)
    }

    /// The trimmed value of a parameter, unless it is missing or empty.
    pub(crate) fn given(self, name: &str) -> Option<&'a str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    /// A required field of a form of `/v2` or `/v3`. `class` is its Java type, which the message names.
    pub(crate) fn field(self, name: &str, class: &str) -> Outcome<&'a str> {
        let missing = || PARAMETER_MISSING.because(format!("Required parameter '{name}' type {class} is not present"));
        self.given(name).ok_or_else(missing)
    }

    /// A required argument of a controller of `/v2` or `/v3`. It may be empty.
    pub(crate) fn argument(self, name: &str, class: &str) -> Outcome<&'a str> {
        if self.params().get(name).is_none() {
            let cause = format!("Required request parameter '{name}' for method parameter type {class} is not present");
            return Err(PARAMETER_MISSING.because(cause));
        }
        Ok(self.text(name))
    }

    /// A parameter that `/v2` takes as an argument, and `/v3` as a field.
    pub(crate) fn required(self, name: &str, class: &str) -> Outcome<&'a str> {
        if self.api == Api::V2 { self.argument(name, class) } else { self.field(name, class) }
    }

    /// A required text in any API. `/v2` and `/v3` refuse an empty one.
    pub(crate) fn text_field(self, name: &str) -> Outcome<&'a str> {
        if self.api.is_v1() { Ok(self.params().spring_required(name)?) } else { self.field(name, "String") }
    }

    /// A required text in any API. It may be empty.
    pub(crate) fn text_argument(self, name: &str) -> Outcome<&'a str> {
        if self.api.is_v1() { Ok(self.params().spring_required(name)?) } else { self.argument(name, "String") }
    }

    pub(crate) fn number<T: FromStr>(self, name: &str) -> Outcome<Option<T>> {
        let invalid = |text| SERVER_ERROR.with_status(500, format!("Param '{name}' is not a valid number: {text}"));
        self.given(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    pub(crate) fn required_number<T: FromStr>(self, name: &str, class: &str) -> Outcome<T> {
        self.argument(name, class)?;
        self.field(name, class)?;
        self.number(name)?.ok_or_else(|| PARAMETER_MISSING.because(name))
    }

    pub(crate) fn flag(self, name: &str) -> Outcome<Option<bool>> {
        Ok(self.given(name).map(|_| self.params().spring_bool(name)).transpose()?)
    }

    /// Number and size of a page. `/v1` requires both.
    pub(crate) fn page(self) -> Outcome<(i32, i32)> {
        if self.api.is_v1() {
            return Ok(self.params().spring_page()?);
        }
        Ok((self.positive("pageNo", 1)?, self.positive("pageSize", 100)?.min(PAGE_MAX)))
    }

    fn positive(self, name: &str, default: i32) -> Result<i32, Failure> {
        match self.number(name)?.unwrap_or(default) {
            number @ 1.. => Ok(number),
            number => Err(PARAMETER_INVALID
                .because(format!("Required parameter '{name}' should be positive integer, current is {number}"))),
        }
    }
}
