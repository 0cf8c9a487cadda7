//! The parts of an HTTP answer that conformance compares.

use std::collections::BTreeMap;

use tandem_client::wire::{Framing, Response};
use tandem_results as results;

/// Headers that are compared besides `Content-Type`, `Connection` and the framing. The recordings keep the same
/// headers.
const SELECTED: [&str; 18] = [
    "access-control-allow-credentials",
    "access-control-allow-headers",
    "access-control-allow-methods",
    "access-control-allow-origin",
    "allow",
    "cache-control",
    "config-type",
    "content-disposition",
    "content-language",
    "content-md5",
    "expires",
    "isbeta",
    "location",
    "pragma",
    "probe-modify-response",
    "probe-modify-response-new",
    "vary",
    "vipserver-tag",
];

/// Maximum length of a body in results, and of a cut one in recordings, in characters.
pub(crate) const KEPT_BODY: usize = 4096;
/// Up to this many bytes, a recording has the whole body.
pub(super) const WHOLE_BODY: usize = 8192;

/// The compared parts of an HTTP answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Status code.
    pub status: u32,
    /// Whether the status line had a reason phrase; real Nacos sends none (`compat/spec/naming-api.md` §1.3).
    pub reason_phrase: bool,
    /// `Content-Type` header.
    pub content_type: Option<String>,
    /// `Connection` header.
    pub connection: Option<String>,
    /// Framing of the body: length, chunks or neither.
    pub framing: Framing,
    /// The selected headers by lower-case name, with the values of repeated lines in order.
    pub headers: BTreeMap<String, Vec<String>>,
    /// The body. Bytes that are not valid UTF-8 become U+FFFD.
    pub body: String,
    /// Source of the answer.
    pub origin: Origin,
}

/// Source of an answer. A recording has less detail than a live answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A live answer of a running server.
    Live,
    /// A recorded answer. The body may be cut at [`KEPT_BODY`] characters, and only the last line of a repeated header
    /// is kept.
    Recording {
        /// Whether the body is cut.
        cut: bool,
    },
}

impl From<Response> for Answer {
    fn from(response: Response) -> Self {
        let lines = |name: &str| response.header_values(name).map(str::to_owned).collect::<Vec<_>>();
        let joined = |name: &str| Some(lines(name)).filter(|l| !l.is_empty()).map(|l| l.join(", "));
        let selected = SELECTED.iter().map(|name| ((*name).to_owned(), lines(name)));
        Self {
            status: response.status,
            reason_phrase: response.reason.is_some(),
            content_type: joined("content-type"),
            connection: joined("connection"),
            framing: response.framing,
            headers: selected.filter(|(_, lines)| !lines.is_empty()).collect(),
            body: String::from_utf8_lossy(&response.body).into_owned(),
            origin: Origin::Live,
        }
    }
}

impl Answer {
    /// A live answer without headers.
    pub(super) fn plain(status: u32, body: impl Into<String>) -> Self {
        Self {
            status,
            reason_phrase: false,
            content_type: None,
            connection: None,
            framing: Framing::Length,
            headers: BTreeMap::new(),
            body: body.into(),
            origin: Origin::Live,
        }
    }

    /// Converts the answer to its form in `results.json`.
    pub fn to_result(&self) -> results::Answer {
        let mut headers: BTreeMap<_, _> =
            self.headers.iter().map(|(name, lines)| (name.clone(), lines.join(", "))).collect();
        if let Some(connection) = &self.connection {
            headers.insert("connection".to_owned(), connection.clone());
        }
        match self.framing {
            Framing::Chunked => {
                headers.insert("transfer-encoding".to_owned(), "chunked".to_owned());
            }
            Framing::Length if self.origin == Origin::Live => {
                headers.insert("content-length".to_owned(), self.body.len().to_string());
            }
            Framing::Length | Framing::None => {}
        }
        results::Answer {
            status: self.status,
            content_type: self.content_type.clone(),
            headers,
            body: kept(&self.body).to_owned(),
        }
    }
}

/// Cuts a body to the length that recordings and results keep.
pub fn kept(body: &str) -> &str {
    body.char_indices().nth(KEPT_BODY).and_then(|(end, _)| body.get(..end)).unwrap_or(body)
}
