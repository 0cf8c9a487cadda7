//! Spellings of a request. Clients, proxies and libraries send the same call in different ways: they differ in the
//! order and types of JSON, the place and escaping of parameters, headers, framing, packets and connections.

use std::fmt::Write as _;

use encoding_rs::GBK;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::Value;

use super::operation::Operation;
use crate::raw::Step;

/// Placeholders that are replaced when the request is sent. They must not be escaped before.
const PLACEHOLDERS: [&str; 3] = ["{open_port}", "{closed_port}", "{udp_port}"];

/// Boundary between the fields of a multipart form.
const BOUNDARY: &str = "part";
const MULTIPART: &str = "multipart/form-data; boundary=part";

/// Pause between two packets, seconds.
const BETWEEN_PACKETS: f64 = 0.01;

/// Defines a [`Writing`] with one field per choice, and the strategy that draws one.
macro_rules! writing {
    ($($(#[$doc:meta])* $field:ident: $name:ident { $($(#[$what:meta])* $choice:ident),* $(,)? })*) => {
        /// A spelling of a request. The default is the usual spelling.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        pub struct Writing { $($(#[$doc])* pub $field: $name),* }

        $(
            $(#[$doc])*
            #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
            pub enum $name { #[default] $($(#[$what])* $choice),* }

            impl $name {
                const ALL: &[Self] = &[$(Self::$choice),*];
            }
        )*

        /// Any spelling. Each part is usually the default, so that a difference has few possible causes.
        pub(super) fn writing() -> BoxedStrategy<Writing> {
            ($(mostly($name::ALL)),*).prop_map(|($($field),*)| Writing { $($field),* }).boxed()
        }

        /// All spellings with a single unusual part.
        #[cfg(test)]
        fn unusual() -> Vec<Writing> {
            let of_parts = [$($name::ALL.iter().skip(1).map(|it| Writing { $field: *it, ..Writing::default() }).collect()),*];
            of_parts.into_iter().flat_map(|it: Vec<_>| it).collect()
        }
    };
}

fn mostly<T: Copy + std::fmt::Debug + 'static>(all: &'static [T]) -> BoxedStrategy<T> {
    let usual = all.first().copied().into_iter().collect::<Vec<_>>();
    prop_oneof![5 => select(usual), 1 => select(all)].boxed()
}

writing! {
    /// Spelling of the path.
    target: Target {
        /// Unchanged.
        Usual,
        /// With its last letter escaped.
        Escaped,
        /// After scheme and host.
        Absolute,
        /// With a session id, as Java servers add it for clients without cookies.
        Session,
        /// With a doubled first slash.
        Doubled,
        /// With a slash at the end.
        Slash,
    }
    /// Place of the parameters.
    parameters: Parameters {
        /// In the query, or in the form for calls with a form.
        Usual,
        /// The first half in the query, the rest in a form.
        Both,
        /// All parameters in the query and again in a form.
        Twice,
        /// With an unknown parameter, an empty parameter and an extra `&`.
        More,
        /// With the first parameter repeated at the end, with another value.
        Repeated,
        /// In the opposite order.
        Reversed,
        /// With an additional last parameter that ends in a bare percent sign.
        Broken,
    }
    /// Escaping of the parameters.
    escapes: Escapes {
        /// All characters except letters, digits and `-_.~`.
        Usual,
        /// As usual, with a plus sign for a space.
        Plus,
        /// Every byte.
        Everything,
        /// As usual, with lower-case hexadecimal digits.
        Small,
        /// As usual, but without escaping `:/@,;!$'()*`, which are valid in a query.
        Few,
    }
    /// Charset of the parameters, and whether the request names it.
    charset: Charset {
        /// UTF-8, not named in the request.
        Unnamed,
        /// UTF-8, named.
        Utf8,
        /// GBK, named.
        Gbk,
        /// GBK, named in lower case with quotation marks.
        QuotedGbk,
        /// UTF-8, but named ISO-8859-1, as Apache's HTTP client does by default.
        Latin,
        /// UTF-8, but with the name of an unknown charset.
        Unknown,
    }
    /// Content type of the form.
    form: Form {
        /// `application/x-www-form-urlencoded`.
        Usual,
        /// The same in upper case.
        Capitals,
        /// `text/plain`.
        Text,
        /// `multipart/form-data`.
        Multipart,
    }
    /// Spelling of JSON in parameters.
    json: Json {
        /// Unchanged.
        Usual,
        /// Numbers and booleans as strings.
        Texts,
        /// Strings that look like numbers or booleans as numbers and booleans.
        Scalars,
        /// Whole numbers with a fraction.
        Fractions,
        /// With white space at every possible place.
        Spaced,
        /// Members in the opposite order.
        Reversed,
        /// With unknown members.
        Unknown,
        /// With the first member twice; the second value is correct.
        Repeated,
        /// With every character of strings as `\uXXXX`.
        Escaped,
    }
    /// Spelling and order of the header lines.
    headers: Headers {
        /// `Content-Type`, `Host` first.
        Usual,
        /// `content-type`.
        Small,
        /// `CONTENT-TYPE`.
        Large,
        /// `Host` last.
        Reversed,
        /// Every line twice, except those that mark the end of the body.
        Repeated,
        /// Without a space after the colon, and with spaces at the end.
        Blanks,
    }
    /// Marking of the end of the body.
    framing: Framing {
        /// With `Content-Length`.
        Length,
        /// A single chunk.
        Chunk,
        /// Chunks of a few bytes, which split names and escapes.
        Chunks,
        /// With `Content-Length`, sent after the server's `100 Continue`.
        Expected,
    }
    /// HTTP version and handling of the connection.
    connection: Connection {
        /// HTTP/1.1 without a `Connection` header.
        Usual,
        /// HTTP/1.1 with `keep-alive`.
        Kept,
        /// HTTP/1.1 with `close`.
        Closed,
        /// HTTP/1.1, after another request on the same connection.
        Second,
        /// HTTP/1.1, with the client's sending side closed after the request.
        HalfClosed,
        /// HTTP/1.0.
        Old,
        /// HTTP/1.0 with `keep-alive`.
        OldKept,
    }
    /// Distribution over packets.
    packets: Packets {
        /// A single packet.
        One,
        /// The head in two packets.
        CutHead,
        /// Head and body in separate packets.
        Apart,
    }
}

impl Writing {
    /// The steps that send a call with this spelling and read the answer.
    pub(crate) fn steps(&self, call: &Operation) -> Vec<Step> {
        let json = |name: &str| match self.json {
            // An unknown member of metadata would be a normal entry, and an array there is refused (D4).
            Json::Unknown if name == "metadata" => Json::Usual,
            json => json,
        };
        let pairs: Vec<(String, String)> =
            call.params.iter().map(|(name, value)| (name.clone(), json(name).written(value))).collect();
        let (query, form) = self.placed(pairs, &call.method, call.form);
        let (query, form) = (self.escaped(&query), self.body(&form));
        let mut target = self.target.written(&call.path);
        if !query.is_empty() {
            let _ = write!(target, "?{query}");
        }
        let has_body = !form.is_empty();
        let mut headers = vec![("Host".to_owned(), "{self}".to_owned())];
        headers.extend(call.headers.iter().map(|(name, value)| (name.clone(), value.clone())));
        if let Some(value) = self.content_type(has_body) {
            headers.retain(|(name, _)| !name.eq_ignore_ascii_case("content-type"));
            headers.push(("Content-Type".to_owned(), value));
        }
        let connection = match self.connection {
            Connection::Kept | Connection::OldKept => Some("keep-alive"),
            Connection::Closed => Some("close"),
            Connection::Usual | Connection::Second | Connection::HalfClosed | Connection::Old => None,
        };
        headers.extend(connection.map(|it| ("Connection".to_owned(), it.to_owned())));
        let is_old = matches!(self.connection, Connection::Old | Connection::OldKept);
        // HTTP/1.0 has neither chunks nor expectations.
        let framing = if is_old || !has_body { Framing::Length } else { self.framing };
        let wants_length = has_body || matches!(call.method.as_str(), "POST" | "PUT" | "PATCH");
        let framed = match framing {
            Framing::Chunk | Framing::Chunks => vec![("Transfer-Encoding", "chunked")],
            Framing::Expected => vec![("Content-Length", "{length}"), ("Expect", "100-continue")],
            Framing::Length if wants_length => vec![("Content-Length", "{length}")],
            Framing::Length => vec![],
        };
        let framed = framed.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let version = if is_old { "1.0" } else { "1.1" };
        let lines = self.headers.lines(headers, framed);
        let head = format!("{} {target} HTTP/{version}\r\n{lines}\r\n", call.method);
        self.sent(head, form, framing)
    }

    fn sent(&self, head: String, body: String, framing: Framing) -> Vec<Step> {
        let mut steps = Vec::new();
        if self.connection == Connection::Second {
            let first = "GET /nacos/v1/console/health/readiness HTTP/1.1\r\nHost: {self}\r\n\r\n";
            steps.extend([Step::Send(first.to_owned()), Step::Answer]);
        }
        let body = match framing {
            _ if body.is_empty() => None,
            Framing::Chunk => Some(Step::Chunks(vec![body])),
            Framing::Chunks => Some(Step::Chunks(pieces(&body, 7))),
            Framing::Length | Framing::Expected => Some(Step::Send(body)),
        };
        let pause = Step::Pause(BETWEEN_PACKETS);
        match (framing, self.packets, body) {
            (Framing::Expected, _, body) => {
                steps.extend([Step::Send(head), Step::Continue]);
                steps.extend(body);
            }
            (_, Packets::CutHead, body) => {
                for piece in pieces(&head, head.len() / 2 + 1) {
                    steps.extend([Step::Send(piece), pause.clone()]);
                }
                steps.extend(body);
            }
            (_, Packets::One, Some(Step::Send(body))) => steps.push(Step::Send(head + &body)),
            (_, _, body) => {
                steps.push(Step::Send(head));
                steps.extend(body.into_iter().flat_map(|body| [pause.clone(), body]));
            }
        }
        if self.connection == Connection::HalfClosed {
            steps.push(Step::HalfClose);
        }
        steps.push(Step::Answer);
        steps
    }

    /// The parameters of the query and those of the form.
    fn placed(&self, mut pairs: Pairs, method: &str, is_form: bool) -> (Pairs, Pairs) {
        let one = |pairs: Pairs| if is_form { (Vec::new(), pairs) } else { (pairs, Vec::new()) };
        match self.parameters {
            Parameters::Usual => one(pairs),
            // Servers ignore the form of a `GET` request, so its query needs all parameters.
            Parameters::Both if method == "GET" => (pairs.clone(), pairs),
            Parameters::Both => {
                let form = pairs.split_off(pairs.len() / 2);
                (pairs, form)
            }
            Parameters::Twice => (pairs.clone(), pairs),
            Parameters::More => {
                pairs.insert(0, ("unknown".to_owned(), "1".to_owned()));
                pairs.push((String::new(), String::new()));
                one(pairs)
            }
            Parameters::Repeated => {
                pairs.extend(pairs.first().map(|(name, _)| (name.clone(), "again".to_owned())));
                one(pairs)
            }
            Parameters::Reversed => {
                pairs.reverse();
                one(pairs)
            }
            Parameters::Broken => one(pairs),
        }
    }

    /// The text of a form.
    fn body(&self, pairs: &[(String, String)]) -> String {
        if self.form != Form::Multipart || pairs.is_empty() {
            return self.escaped(pairs);
        }
        let field = |(name, value): &(String, String)| {
            format!("--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
        };
        let fields: String = pairs.iter().map(field).collect();
        format!("{fields}--{BOUNDARY}--\r\n")
    }

    fn escaped(&self, pairs: &[(String, String)]) -> String {
        let escape = |text: &str| self.escapes.written(text, self.is_gbk());
        let pairs: Vec<_> = pairs
            .iter()
            .map(
                |(name, value)| {
                    if name.is_empty() { String::new() } else { format!("{}={}", escape(name), escape(value)) }
                },
            )
            .collect();
        let broken = if self.parameters == Parameters::Broken && !pairs.is_empty() { "&broken=50%" } else { "" };
        pairs.join("&") + broken
    }

    fn is_gbk(&self) -> bool {
        matches!(self.charset, Charset::Gbk | Charset::QuotedGbk)
    }

    fn content_type(&self, has_body: bool) -> Option<String> {
        let charset = match self.charset {
            Charset::Unnamed => "",
            Charset::Utf8 => ";charset=UTF-8",
            Charset::Gbk => "; charset=GBK",
            Charset::QuotedGbk => "; Charset=\"gbk\"",
            Charset::Latin => "; charset=ISO-8859-1",
            Charset::Unknown => "; charset=nope",
        };
        let kind = match self.form {
            Form::Usual => "application/x-www-form-urlencoded",
            Form::Capitals => "APPLICATION/X-WWW-FORM-URLENCODED",
            Form::Text => "text/plain",
            Form::Multipart => MULTIPART,
        };
        (has_body || !charset.is_empty()).then(|| format!("{kind}{charset}"))
    }
}

impl Target {
    fn written(self, path: &str) -> String {
        match self {
            Self::Usual => path.to_owned(),
            Self::Escaped => {
                let mut text = path.to_owned();
                if let Some(last) = text.pop() {
                    text.push_str(&Escapes::Everything.written(last.encode_utf8(&mut [0; 4]), false));
                }
                text
            }
            Self::Absolute => format!("http://{{self}}{path}"),
            Self::Session => format!("{path};jsessionid=1"),
            Self::Doubled => format!("/{path}"),
            Self::Slash => format!("{path}/"),
        }
    }
}

/// Parameters in order.
type Pairs = Vec<(String, String)>;

impl Escapes {
    fn written(self, text: &str, is_gbk: bool) -> String {
        let placeholder =
            PLACEHOLDERS.iter().find_map(|it| text.split_once(it).map(|(before, after)| (before, *it, after)));
        if let Some((before, placeholder, after)) = placeholder {
            return format!("{}{placeholder}{}", self.written(before, is_gbk), self.written(after, is_gbk));
        }
        let bytes = if is_gbk { GBK.encode(text).0 } else { text.as_bytes().into() };
        let mut out = String::with_capacity(bytes.len() * 3);
        for byte in bytes.iter().copied() {
            let stays = byte.is_ascii_alphanumeric()
                || b"-_.~".contains(&byte)
                || (self == Self::Few && b":/@,;!$'()*".contains(&byte));
            match self {
                Self::Plus if byte == b' ' => out.push('+'),
                Self::Everything => push_escape(&mut out, byte, true),
                _ if stays => out.push(char::from(byte)),
                Self::Small => push_escape(&mut out, byte, false),
                _ => push_escape(&mut out, byte, true),
            }
        }
        out
    }
}

fn push_escape(out: &mut String, byte: u8, is_large: bool) {
    let _ = if is_large { write!(out, "%{byte:02X}") } else { write!(out, "%{byte:02x}") };
}

impl Headers {
    /// All header lines. Lines that mark the end of the body (`framed`) are never repeated, because servers refuse that
    /// in different ways.
    fn lines(self, mut headers: Pairs, framed: Pairs) -> String {
        if self == Self::Repeated {
            let again: Vec<_> = headers.iter().skip(1).cloned().collect();
            headers.extend(again);
        }
        headers.extend(framed);
        if self == Self::Reversed {
            headers.reverse();
        }
        let line = |(name, value): &(String, String)| match self {
            Self::Small => format!("{}: {value}\r\n", name.to_ascii_lowercase()),
            Self::Large => format!("{}: {value}\r\n", name.to_ascii_uppercase()),
            Self::Blanks => format!("{name}:{value}  \r\n"),
            Self::Usual | Self::Reversed | Self::Repeated => format!("{name}: {value}\r\n"),
        };
        headers.iter().map(line).collect()
    }
}

impl Json {
    /// Rewrites the value of a parameter if it is a JSON object or array.
    fn written(self, text: &str) -> String {
        let value = match serde_json::from_str::<Value>(text) {
            Ok(value) if self != Self::Usual && (value.is_object() || value.is_array()) => value,
            _ => return text.to_owned(),
        };
        let mut out = String::with_capacity(text.len() * 2);
        self.write(&value, &mut out);
        out
    }

    fn write(self, value: &Value, out: &mut String) {
        let blank = if self == Self::Spaced { " \n\t" } else { "" };
        match value {
            Value::Object(members) => {
                let mut members: Vec<(&str, &Value)> = members.iter().map(|(name, it)| (name.as_str(), it)).collect();
                // No object, which would get an unknown member as well, for ever.
                let (unknown, zero) = (serde_json::json!([1, null]), Value::from("0"));
                match self {
                    Self::Reversed => members.reverse(),
                    Self::Unknown => members.push(("unknown", &unknown)),
                    Self::Repeated => members.extend(members.first().copied().into_iter().collect::<Vec<_>>()),
                    _ => {}
                }
                if self == Self::Repeated
                    && let Some(first) = members.first_mut()
                    && !first.1.is_object()
                {
                    first.1 = &zero;
                }
                out.push('{');
                for (index, (name, value)) in members.into_iter().enumerate() {
                    let comma = if index == 0 { "" } else { "," };
                    let _ = write!(out, "{comma}{blank}{}{blank}:{blank}", Value::from(name));
                    self.write(value, out);
                    out.push_str(blank);
                }
                out.push('}');
            }
            Value::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.push_str(if index == 0 { blank } else { "," });
                    self.write(item, out);
                }
                out.push(']');
            }
            Value::String(text) if self == Self::Escaped => {
                let units: String = text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
                let _ = write!(out, "\"{units}\"");
            }
            Value::String(text)
                if self == Self::Scalars && serde_json::from_str::<Value>(text).is_ok_and(is_scalar) =>
            {
                out.push_str(text);
            }
            Value::Number(_) | Value::Bool(_) if self == Self::Texts => {
                let _ = write!(out, "\"{value}\"");
            }
            Value::Number(number) if self == Self::Fractions && number.is_i64() => {
                let _ = write!(out, "{number}.0");
            }
            _ => {
                let _ = write!(out, "{value}");
            }
        }
    }
}

fn is_scalar(value: Value) -> bool {
    value.is_number() || value.is_boolean()
}

/// A text in pieces of so many bytes, cut nowhere inside of a character or a placeholder.
fn pieces(text: &str, size: usize) -> Vec<String> {
    let mut out = vec![String::new()];
    let mut is_inside = false;
    for character in text.chars() {
        if out.last().is_some_and(|piece| piece.len() >= size) && !is_inside {
            out.push(String::new());
        }
        is_inside = character == '{' || (is_inside && character != '}');
        if let Some(piece) = out.last_mut() {
            piece.push(character);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call() -> Operation {
        let mut call = Operation::read(
            "/nacos/v1/ns/instance",
            &[("serviceName", "a b:服"), ("port", "{open_port}"), ("beat", r#"{"n":1.50,"t":"2","o":{"b":true}}"#)],
        );
        call.method = "POST".to_owned();
        call
    }

    fn text(writing: Writing, call: &Operation) -> String {
        let steps = writing.steps(call);
        steps
            .iter()
            .map(|step| match step {
                Step::Send(text) => text.clone(),
                Step::Chunks(pieces) => pieces.join("|"),
                other => format!("<{other:?}>"),
            })
            .collect()
    }

    #[test]
    fn every_choice_changes_what_is_sent_and_the_first_does_not() {
        let form = Operation { form: true, ..call() };
        let usual = text(Writing::default(), &form);
        assert_eq!(
            usual,
            "POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: {self}\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: {length}\r\n\r\nserviceName=a%20b%3A%E6%9C%8D&port={open_port}&\
             beat=%7B%22n%22%3A1.50%2C%22t%22%3A%222%22%2C%22o%22%3A%7B%22b%22%3Atrue%7D%7D<Answer>"
        );
        let mut seen = vec![usual];
        let mut see = |writing: Writing| {
            let text = text(writing, &form);
            assert!(!seen.contains(&text), "{writing:?} is written as another: {text}");
            seen.push(text);
        };
        unusual().into_iter().for_each(&mut see);
    }

    #[test]
    fn json_keeps_its_meaning() {
        let original = r#"{"n":1.5,"t":"2","l":[{"b":true}]}"#;
        let parsed = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        for json in Json::ALL {
            let mut read = parsed(&json.written(original));
            if *json == Json::Unknown {
                read.as_object_mut().expect("an object").remove("unknown");
                read["l"][0].as_object_mut().expect("an object").remove("unknown");
            }
            match json {
                Json::Texts => assert_eq!(read, parsed(r#"{"n":"1.5","t":"2","l":[{"b":"true"}]}"#)),
                Json::Scalars => assert_eq!(read, parsed(r#"{"n":1.5,"t":2,"l":[{"b":true}]}"#)),
                _ => assert_eq!(read, parsed(original), "{json:?}"),
            }
        }
        assert_eq!(Json::Texts.written("a=1,b=2"), "a=1,b=2");
    }
}
