//! Negotiates the content type of an answer like Spring (compat/spec/naming-api.md §1.3).

use std::borrow::Cow;
use std::cmp::Reverse;
use std::fmt::Write;

use tandem_http_server::connection::head::is_token;
use tandem_http_server::headers::{self, Headers};
use tandem_http_server::response::{JSON, TEXT};
use tandem_java::charset::Charset;

pub(crate) const ACTUATOR: &str = "application/vnd.spring-boot.actuator.v2+json;charset=UTF-8";

/// An `Accept` header. It is read only when an answer needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Accept<'a>(pub &'a str);

/// One type that a client accepts.
struct Range<'a> {
    /// Type and subtype in lower case. Either may be a star.
    kind: String,
    parameters: Vec<(String, &'a str)>,
    /// Preference of the client, thousandths.
    quality: u32,
}

/// The `Accept` header of the JDK. Every heartbeat of a Java client has it, so it is not parsed each time.
const JDK_DEFAULT: &str = "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2";

/// The `Accept` header of a request, its lines joined. A value that is not ASCII is not a media type.
pub(crate) fn header(headers: &Headers) -> String {
    let mut lines = headers.get_all("accept").map(|line| headers::ascii(line).unwrap_or("?"));
    let first = lines.next().unwrap_or_default().to_owned();
    lines.fold(first, |joined, line| joined + "," + line)
}

impl<'a> Accept<'a> {
    /// The content type of a controller's text, which has whatever type the client asks for. `None` means status 406.
    pub(crate) fn of_text(self) -> Option<Cow<'static, str>> {
        self.choose(TEXT, |kind| match kind {
            "*/*" | "text/*" | "application/octet-stream" => Some("text/plain"),
            "application/*" => Some("application/json"),
            kind => Some(kind).filter(|kind| !kind.contains('*')),
        })
    }

    /// The content type of JSON. `None` if the client does not accept JSON.
    pub(crate) fn of_json(self) -> Option<Cow<'static, str>> {
        if self.0 == JDK_DEFAULT {
            return Some(JSON.into());
        }
        self.choose(JSON, |kind| match kind {
            "*/*" | "application/*" => Some("application/json"),
            kind => {
                let is_json = kind == "application/json" || (kind.ends_with("+json") && !kind.contains('*'));
                Some(kind).filter(|kind| is_json && kind.starts_with("application/"))
            }
        })
    }

    /// The content type of the actuator's answers. Spring Boot has a type of its own for them.
    pub(crate) fn of_actuator(self) -> Option<Cow<'static, str>> {
        self.choose(ACTUATOR, |kind| match kind {
            "*/*" | "application/*+json" => Some("application/vnd.spring-boot.actuator.v2+json"),
            "application/*" => Some("application/json"),
            kind => {
                ["application/json", "application/vnd.spring-boot.actuator.v2+json"].into_iter().find(|it| *it == kind)
            }
        })
    }

    /// Whether errors are sent as an HTML page.
    pub(crate) fn prefers_html(self) -> bool {
        self.ranges().is_some_and(|ranges| ranges.iter().any(|it| matches!(it.kind.as_str(), "text/html" | "text/*")))
    }

    /// Chooses the type with the highest preference among those that `offered` returns for the accepted ones. Returns
    /// `usual` if the client accepts every type.
    fn choose(self, usual: &'static str, offered: impl Fn(&str) -> Option<&str>) -> Option<Cow<'static, str>> {
        if matches!(self.0, "" | "*/*") {
            return Some(usual.into());
        }
        let ranges = self.ranges()?;
        let offers = ranges.iter().filter_map(|range| Some((range, offered(&range.kind)?)));
        let best = offers.min_by_key(|(range, _)| (Reverse(range.quality), range.kind.contains('*')));
        best.map(|(range, kind)| range.named(kind).into())
    }

    /// All types, in the order sent. `None` if one is malformed.
    fn ranges(self) -> Option<Vec<Range<'a>>> {
        let items = self.0.split(',').filter(|item| !item.trim().is_empty());
        let ranges: Vec<_> = items.map(Range::parse).collect::<Option<_>>()?;
        let anything = || Range { kind: "*/*".to_owned(), parameters: Vec::new(), quality: 1000 };
        Some(if ranges.is_empty() { vec![anything()] } else { ranges })
    }
}

impl<'a> Range<'a> {
    fn parse(item: &'a str) -> Option<Self> {
        let mut fields = item.split(';').map(str::trim);
        let (main, sub) = match fields.next()? {
            // The HTTP client of the JDK sends a single star.
            "*" => ("*", "*"),
            kind => kind.split_once('/')?,
        };
        let is_legal = |text: &str| !text.is_empty() && text.bytes().all(is_token);
        if !is_legal(main) || !is_legal(sub) || (main == "*" && sub != "*") {
            return None;
        }
        let kind = format!("{main}/{sub}").to_ascii_lowercase();
        let mut range = Range { kind, parameters: Vec::new(), quality: 1000 };
        for (name, value) in fields.filter_map(|field| field.split_once('=')) {
            let (name, value) = (name.trim().to_ascii_lowercase(), value.trim());
            if name == "q" {
                let quality = value.parse::<f32>().ok().filter(|quality| (0.0..=1.0).contains(quality))?;
                range.quality = (quality * 1000.0) as u32;
            } else if is_legal(&name) && !value.is_empty() && (name != "charset" || Charset::named(value).is_some()) {
                range.parameters.push((name, value));
            } else {
                return None;
            }
        }
        Some(range)
    }

    /// A content type as Tomcat prints it. It has the parameters of the client if the client named this exact type.
    fn named(&self, kind: &str) -> String {
        let (mut text, mut charset) = (kind.to_owned(), "UTF-8");
        for (name, value) in self.parameters.iter().filter(|_| kind == self.kind) {
            match name.as_str() {
                "charset" if value.eq_ignore_ascii_case("utf-8") => charset = value,
                // Answers are always UTF-8.
                "charset" => {}
                // Writing to a string does not fail.
                _ => drop(write!(text, "; {name}={value}")),
            }
        }
        text + ";charset=" + charset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observed on real 1.4.1: the header, then the type of `ok`, the type of JSON, and whether errors are pages.
    #[test]
    fn negotiation() {
        const NONE: &str = "-";
        for (header, text, json, is_page) in [
            ("", TEXT, JSON, false),
            (" , ", TEXT, JSON, false),
            ("bad", NONE, NONE, false),
            ("text/html", "text/html;charset=UTF-8", NONE, true),
            ("image/*", NONE, NONE, false),
            ("application/*", JSON, JSON, false),
            ("*/*, application/xml", "application/xml;charset=UTF-8", JSON, false),
            ("text/plain;q=0.1, application/json", JSON, JSON, false),
            ("application/json;q=2", NONE, NONE, false),
            (
                "application/json; charset=utf-8",
                "application/json;charset=utf-8",
                "application/json;charset=utf-8",
                false,
            ),
            (
                "Application/JSON; odata=verbose",
                "application/json; odata=verbose;charset=UTF-8",
                "application/json; odata=verbose;charset=UTF-8",
                false,
            ),
            // axios, the JDK, RestTemplate, RestSharp, a browser.
            ("application/json, text/plain, */*", JSON, JSON, false),
            ("text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", "text/html;charset=UTF-8", JSON, true),
            ("text/plain, application/json, application/*+json, */*", TEXT, JSON, false),
            ("application/json, text/json, text/x-json, text/javascript, application/xml, text/xml", JSON, JSON, false),
            (
                "text/html,application/xhtml+xml,application/xml;q=0.9,image/webp,*/*;q=0.8",
                "text/html;charset=UTF-8",
                JSON,
                true,
            ),
        ] {
            let accept = Accept(header);
            assert_eq!(accept.of_text().as_deref().unwrap_or(NONE), text, "{header}");
            assert_eq!(accept.of_json().as_deref().unwrap_or(NONE), json, "{header}");
            assert_eq!(accept.prefers_html(), is_page, "{header}");
        }
    }

    #[test]
    fn the_shortcut_for_the_jdk_agrees_with_the_parser() {
        assert_eq!(Accept(JDK_DEFAULT).of_json(), Accept(&format!(" {JDK_DEFAULT}")).of_json());
    }

    #[test]
    fn all_lines_of_the_header_count() {
        let lines = ["text/html;q=0.1", "application/json"].map(|line| ("accept", line));
        assert_eq!(Accept(&header(&Headers::from_iter(lines))).of_text().as_deref(), Some(JSON));
    }
}
