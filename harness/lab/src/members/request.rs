//! The compared parts of a request between members. HTTP leaves the order of parameters and headers and the spelling of
//! header names open, so these are only noted.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use tandem_client::wire::{Framing, Response};
use tandem_conformance::answer::Answer;
use tandem_conformance::members::roles::Assignment;
use tandem_conformance::normal::Rules;
use tandem_conformance::place::Place;
use tandem_targets::recorder::Message;

/// Maximum length of a text in messages, in characters.
const SHOWN_MAX: usize = 400;

/// A request with placeholders instead of addresses and services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sent {
    line: String,
    /// Decoded names and values, sorted.
    params: Vec<(String, String)>,
    raw_query: String,
    /// Values by lower-case name.
    headers: BTreeMap<String, Vec<String>>,
    /// Original spelling of the names, in order.
    names: Vec<String>,
    body: String,
}

impl Sent {
    /// Converts a request to its common form.
    pub(crate) fn of(
        message: &Message,
        assigned: &Assignment,
        rules: &Rules,
        place: &Place,
        except: &[String],
    ) -> Self {
        let normal = |text: &str| assigned.normal(&rules.normal(text, place));
        let (path, query) = message.target().split_once('?').unwrap_or((message.target(), ""));
        let mut params: Vec<_> = query
            .split('&')
            .filter(|pair| !pair.is_empty())
            .map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                (decoded(name), normal(&decoded(value)))
            })
            .collect();
        params.sort();
        let mut headers: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut names = Vec::new();
        for (name, value) in &message.headers {
            let lower = name.to_ascii_lowercase();
            if !except.iter().any(|it| it.eq_ignore_ascii_case(name)) {
                headers.entry(lower).or_default().push(normal(value));
                names.push(name.clone());
            }
        }
        Self {
            line: normal(&format!("{} {path}", message.method())),
            params,
            raw_query: normal(query),
            headers,
            names,
            body: normal(&message.text()),
        }
    }

    /// Lists the differences from the expected request, each with the expected value first.
    pub(crate) fn differences(&self, expected: &Self) -> Vec<String> {
        let mut found = Vec::new();
        let mut say = |what: &str, expected: &str, observed: &str| {
            if expected != observed {
                found.push(format!("{what} `{}` ≠ `{}`", cut(expected), cut(observed)));
            }
        };
        say("request", &expected.line, &self.line);
        let shown = |params: &[(String, String)]| {
            params.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
        };
        say("parameters", &shown(&expected.params), &shown(&self.params));
        for name in expected.headers.keys().chain(self.headers.keys().filter(|it| !expected.headers.contains_key(*it)))
        {
            let text = |sent: &Self| sent.headers.get(name).map_or("absent".to_owned(), |values| values.join(" | "));
            say(name, &text(expected), &text(self));
        }
        say("body", &expected.body, &self.body);
        found
    }

    /// Lists differences that HTTP permits: the order and spelling of headers, and the encoding of parameters.
    pub(crate) fn notes(&self, expected: &Self) -> Vec<String> {
        let mut notes = Vec::new();
        let lower = |names: &[String]| names.iter().map(|name| name.to_ascii_lowercase()).collect::<Vec<_>>();
        if self.names != expected.names {
            let what = if lower(&self.names) == lower(&expected.names) { "spelling" } else { "order" };
            notes.push(format!("{what} of headers: {} ≠ {}", expected.names.join(", "), self.names.join(", ")));
        }
        let pieces = |query: &str| {
            let mut pieces: Vec<_> = query.split('&').map(str::to_owned).collect();
            pieces.sort();
            pieces
        };
        if pieces(&self.raw_query) != pieces(&expected.raw_query) {
            notes.push(format!("encoding of parameters: {} ≠ {}", expected.raw_query, self.raw_query));
        }
        notes
    }
}

/// Shortens a long text.
fn cut(text: &str) -> String {
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}… ({} bytes)", text.get(..end).unwrap_or_default(), text.len()),
        None => text.to_owned(),
    }
}

/// Decodes a value as a server does.
fn decoded(text: &str) -> String {
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

/// Converts an answer between members to the form for comparisons.
pub(crate) fn answer(message: &Message) -> Answer {
    let chunked = message.header_values("transfer-encoding").next().is_some();
    let length = message.header_values("content-length").next().is_some();
    let reason = message.start.splitn(3, ' ').nth(2).filter(|text| !text.is_empty()).map(str::to_owned);
    Answer::from(Response {
        version: "HTTP/1.1".to_owned(),
        status: message.status(),
        reason,
        headers: message.headers.clone(),
        framing: match (chunked, length) {
            (true, _) => Framing::Chunked,
            (false, true) => Framing::Length,
            (false, false) => Framing::None,
        },
        body: message.body.clone(),
    })
}
