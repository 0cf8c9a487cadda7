//! Turns query strings, form bodies and multipart bodies into parameters (compat/spec/naming-api.md §1, §1.1).

use std::borrow::Cow;
use std::collections::HashMap;

use indexmap::IndexSet;
use memchr::memmem;
use smol_str::SmolStr;
use tandem_java as java;
use tandem_java::charset::Charset;

use crate::request::{Param, Params, Several};

/// Official clients send at most this many parameters with an instance.
const USUAL: usize = 16;
/// Parameters that limit what a write changes. A broken value stays as it was sent, so that it matches nothing.
const SCOPES: [&str; 3] = ["tenant", "namespaceId", "casMd5"];

/// All names and values in the order sent, with repeated names, up to a limit. Parsing takes linear time for any input.
#[derive(Debug)]
pub struct Pairs {
    sent: Vec<Param>,
    max: usize,
}

impl Pairs {
    /// Reads at most `max` parameters and ignores the rest without an error, as Tomcat does (`maxParameterCount`).
    pub fn at_most(max: usize) -> Self {
        Pairs { sent: Vec::with_capacity(USUAL), max }
    }

    fn is_full(&self) -> bool {
        self.sent.len() >= self.max
    }

    /// Adds `a=b&c=d`. A pair with a broken percent sequence is dropped, unless it is one of [`SCOPES`].
    pub fn add_urlencoded(&mut self, text: &[u8]) {
        for pair in text.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()) {
            if self.is_full() {
                return;
            }
            let (name, value) = match pair.iter().position(|byte| *byte == b'=') {
                Some(at) => (pair.get(..at).unwrap_or_default(), pair.get(at + 1..).unwrap_or_default()),
                None => (pair, &[][..]),
            };
            if name.is_empty() {
                continue;
            }
            let Some(name) = decode(name, true) else { continue };
            match decode(value, true) {
                Some(value) => self.sent.push(Param::new(name, value)),
                None if SCOPES.contains(&&*name) => self.sent.push(Param::new(name, String::from_utf8_lossy(value))),
                None => {}
            }
        }
    }

    /// Adds the form of a `PUT`, `PATCH` or `DELETE` as Spring reads it: in the charset that the content type names,
    /// with blanks around pairs dropped.
    ///
    /// # Errors
    /// The message for a broken percent sequence, which refuses the whole request. `POST` forms only lose the pair.
    pub fn add_spring_form(&mut self, body: &[u8], charset: Charset) -> Result<(), String> {
        for pair in charset.decode(body).split('&').map(java::trim).filter(|pair| !pair.is_empty()) {
            if self.is_full() {
                return Ok(());
            }
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            self.sent.push(Param::new(java::url_decode(name, charset)?, java::url_decode(value, charset)?));
        }
        Ok(())
    }

    /// Adds the text fields of a `multipart/form-data` body. Files are ignored.
    pub fn add_multipart(&mut self, boundary: &str, body: &[u8]) {
        let delimiter = format!("--{boundary}");
        let mut delimiters = memmem::find_iter(body, delimiter.as_bytes()).peekable();
        while let Some(at) = delimiters.next()
            && !self.is_full()
        {
            let end = delimiters.peek().copied().unwrap_or(body.len());
            if let Some(field) = text_field(body.get(at + delimiter.len()..end).unwrap_or_default()) {
                self.sent.push(field);
            }
        }
    }

    /// Bytes of the longest value.
    pub(crate) fn longest(&self) -> usize {
        self.sent.iter().map(|param| param.value.len()).max().unwrap_or_default()
    }

    /// Whether a name has a line break inside it. That is the rest of a text that was pasted into a form without encoding.
    pub(crate) fn has_name_with_line_break(&self) -> bool {
        // A form that ends with `&` and a line break has lost nothing.
        self.sent.iter().any(|param| param.name.contains('\n') && !param.name.trim().is_empty())
    }

    /// The first value of this name.
    pub(crate) fn first(&self, name: &str) -> Option<&str> {
        self.sent.iter().find(|param| param.name == name).map(|param| param.value.as_str())
    }

    /// Chooses one value per name. On the naming API it is the first in the Java hash order of the distinct values
    /// (`by_hash`), elsewhere the first that was sent.
    pub fn into_params(self, by_hash: bool) -> Params {
        /// Up to this many parameters, comparing all names takes less time than hashing each.
        const FEW: usize = 32;
        let is_first = |(at, param): (usize, &Param)| self.sent.iter().take(at).all(|known| known.name != param.name);
        if self.sent.len() <= FEW && self.sent.iter().enumerate().all(is_first) {
            return Params(self.sent);
        }
        let mut positions: HashMap<SmolStr, usize> = HashMap::new();
        let mut params: Vec<Param> = Vec::new();
        let mut repeated: HashMap<usize, Vec<SmolStr>> = HashMap::new();
        for param in self.sent {
            let at = *positions.entry(param.name.clone()).or_insert(params.len());
            match at < params.len() {
                true => repeated.entry(at).or_default().push(param.value),
                false => params.push(param),
            }
        }
        for (at, further) in repeated {
            let Some(param) = params.get_mut(at) else { continue };
            let mut values: Vec<SmolStr> = std::iter::once(param.value.clone()).chain(further).collect();
            if by_hash {
                values = values.into_iter().collect::<IndexSet<_>>().into_iter().collect();
                // The official set is sized for all values, including repeated ones. That only matters beyond a dozen
                // repeats.
                java::hash_order(&mut values, true, SmolStr::clone);
            }
            param.value = values.first().cloned().unwrap_or_default();
            if values.len() > 1 {
                param.several = Some(Box::new(Several { joined: values.join(","), values }));
            }
        }
        Params(params)
    }
}

/// A `Content-Type` header.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ContentType<'a>(pub &'a str);

impl<'a> ContentType<'a> {
    /// Type and subtype as sent. Tomcat compares them case-sensitively, Spring does not.
    pub(crate) fn media(self) -> &'a str {
        self.0.split(';').next().unwrap_or_default().trim()
    }

    /// The last value of a parameter, without quotes.
    pub(crate) fn parameter(self, name: &str) -> Option<&'a str> {
        let pairs = self.0.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
        let value = pairs.filter(|(known, _)| known.trim().eq_ignore_ascii_case(name)).last()?.1.trim();
        let quoted = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
        Some(quoted('"').or_else(|| quoted('\'')).unwrap_or(value))
    }

    /// The charset, or UTF-8 if none is named. `None` if it is unknown: Spring cannot read the type then.
    pub(crate) fn charset(self) -> Option<Charset> {
        self.parameter("charset").map_or(Some(Charset::Utf8), Charset::named)
    }
}

/// The content of the file in this field of a `multipart/form-data` body.
pub(crate) fn file<'a>(content_type: &str, body: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let delimiter = format!("--{}", ContentType(content_type).parameter("boundary")?);
    let starts: Vec<_> = memmem::find_iter(body, delimiter.as_bytes()).collect();
    starts.windows(2).find_map(|part| {
        let [start, end] = *part else { return None };
        let part = body.get(start + delimiter.len()..end)?;
        let head_end = memmem::find(part, b"\r\n\r\n")?;
        let head = String::from_utf8_lossy(part.get(..head_end)?);
        let is_it = disposition(&head, "name").as_deref() == Some(name) && disposition(&head, "filename").is_some();
        let content = part.get(head_end + 4..).filter(|_| is_it)?;
        Some(content.strip_suffix(b"\r\n").unwrap_or(content))
    })
}

/// Name and value of a part that is no file.
fn text_field(part: &[u8]) -> Option<Param> {
    let end = memmem::find(part, b"\r\n\r\n")?;
    let head = String::from_utf8_lossy(part.get(..end)?);
    let value = part.get(end + 4..)?;
    let value = value.strip_suffix(b"\r\n").unwrap_or(value);
    let name = disposition(&head, "name")?;
    disposition(&head, "filename").is_none().then(|| Param::new(name, String::from_utf8_lossy(value)))
}

/// Percent decoding. Returns `None` if a sequence is broken, and U+FFFD for bytes that are not UTF-8.
pub(crate) fn decode(text: &[u8], plus_is_space: bool) -> Option<SmolStr> {
    let mut bytes: Cow<'_, [u8]> = Cow::Borrowed(text);
    if text.iter().any(|byte| *byte == b'%' || (plus_is_space && *byte == b'+')) {
        let mut decoded = Vec::with_capacity(text.len());
        let mut rest = text.iter();
        while let Some(byte) = rest.next() {
            decoded.push(match byte {
                b'%' => hex(*rest.next()?)? * 16 + hex(*rest.next()?)?,
                b'+' if plus_is_space => b' ',
                other => *other,
            });
        }
        bytes = Cow::Owned(decoded);
    }
    Some(Charset::Utf8.decode(&bytes).into())
}

fn hex(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).and_then(|value| u8::try_from(value).ok())
}

/// A quoted attribute of a part's `Content-Disposition`.
fn disposition(head: &str, attribute: &str) -> Option<String> {
    let line = head.lines().find(|line| line.to_ascii_lowercase().starts_with("content-disposition:"))?;
    line.split(';').skip(1).find_map(|field| {
        let (name, value) = field.trim().split_once('=')?;
        name.eq_ignore_ascii_case(attribute).then(|| value.trim_matches('"').to_owned())
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn params(query: &str) -> Params {
        let mut pairs = Pairs::at_most(100);
        pairs.add_urlencoded(query.as_bytes());
        pairs.into_params(true)
    }

    #[test]
    fn repeated_names_resolve_in_java_hash_order() {
        // compat/spec/naming-api.md §1.1
        assert_eq!(params("weight=5&weight=3&weight=9").get("weight"), Some("3"));
        assert_eq!(params("serviceName=c-ua&serviceName=nope").get("serviceName"), Some("nope"));
    }

    #[test]
    fn spring_joins_repeated_names() {
        let repeated = params("a=5&b=x&a=3&a=5");
        assert_eq!((repeated.get_joined("a"), repeated.get_joined("b")), (Some("3,5"), Some("x")));
        let mut pairs = Pairs::at_most(100);
        pairs.add_urlencoded(b"a=5&a=3&a=5");
        let mut outside = pairs.into_params(false);
        assert_eq!((outside.get("a"), outside.get_joined("a")), (Some("5"), Some("5,3,5")));
        outside.set("a", "1");
        assert_eq!(outside.get_joined("a"), Some("1"));
    }

    #[test]
    fn broken_sequences_drop_the_parameter() {
        assert_eq!(params("a=%2&b=1").get("a"), None);
        assert_eq!(params("a=%2&b=1").get("b"), Some("1"));
        assert_eq!(params("a=x+y%20z&c").get("a"), Some("x y z"));
        assert_eq!(params("a&&b=").get("a"), Some(""));
        assert_eq!(params("a=%E6%9C").get("a"), Some("\u{FFFD}"));
    }

    /// Observed on real 1.4.1 with `PUT instance`. Bodies that are not UTF-8 are given in hexadecimal.
    #[test]
    fn spring_forms() {
        let value = |content_type: &str, body: &[u8]| {
            let charset = ContentType(content_type).charset().ok_or("no form")?;
            let mut pairs = Pairs::at_most(100);
            pairs.add_spring_form(body, charset)?;
            Ok::<_, String>(pairs.first("a").map(str::to_owned))
        };
        for (body, expected) in [
            ("a=x+y%20z", Ok(Some("x y z"))),
            ("&& a=1 &b", Ok(Some("1"))),
            ("a", Ok(Some(""))),
            ("=x&a=b=c", Ok(Some("b=c"))),
            ("%61=%E4%B8%8A上", Ok(Some("上上"))),
            ("a=%E4%B8", Ok(Some("\u{FFFD}"))),
            ("a=%+1", Ok(Some("\u{1}"))),
            ("a=1&b=50%", Err("URLDecoder: Incomplete trailing escape (%) pattern")),
            ("a=%2", Err("URLDecoder: Incomplete trailing escape (%) pattern")),
            ("%=1", Err("URLDecoder: Incomplete trailing escape (%) pattern")),
            ("a=%-1", Err("URLDecoder: Illegal hex characters in escape (%) pattern - negative value")),
            ("a=%zz", Err("URLDecoder: Illegal hex characters in escape (%) pattern - Error at index 0 in: \"zz\"")),
            ("a=%4z1", Err("URLDecoder: Illegal hex characters in escape (%) pattern - Error at index 1 in: \"4z\"")),
        ] {
            let expected = expected.map(|value| value.map(str::to_owned)).map_err(str::to_owned);
            assert_eq!(value("", body.as_bytes()), expected, "{body}");
        }
        for (content_type, expected) in [
            ("", "\u{FFFD}\u{FFFD}"),
            ("x/y; charset=GBK", "上"),
            ("x/y;charset=\"gb2312\"", "上"),
            ("x/y ; a=b; CharSet = 'GBK'", "上"),
            ("x/y; charset=GBK; charset=utf-8", "\u{FFFD}\u{FFFD}"),
            ("x/y; charset=ISO-8859-1", "ÉÏ"),
            ("x/y; charset=nope", "no form"),
            ("x/y; charset=", "no form"),
        ] {
            for body in [&b"a=%C9%CF"[..], b"a=\xc9\xcf"] {
                let found = value(content_type, body).map_or_else(|error| error, Option::unwrap_or_default);
                assert_eq!(found, expected, "{content_type}");
            }
        }
    }

    #[test]
    fn multipart_fields() {
        let body = b"--B\r\nContent-Disposition: form-data; name=\"ip\"\r\n\r\n127.1.14.5\r\n--B\r\n\
            Content-Disposition: form-data; name=\"f\"; filename=\"x\"\r\n\r\nzz\r\n--B--\r\n";
        let mut pairs = Pairs::at_most(100);
        pairs.add_multipart("B", body);
        assert_eq!(pairs.first("ip"), Some("127.1.14.5"));
        assert_eq!(pairs.first("f"), None);
    }

    #[test]
    fn files_of_a_form() {
        let body = b"--B\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--B\r\n\
            Content-Disposition: form-data; name=\"file\"; filename=\"x.zip\"\r\n\r\nP\r\n\r\nK\r\n--B--\r\n";
        let of = |name| file("multipart/form-data; boundary=B", body, name);
        assert_eq!((of("file"), of("a"), of("b")), (Some(&b"P\r\n\r\nK"[..]), None, None));
        assert_eq!(file("multipart/form-data", body, "file"), None);
    }

    #[test]
    fn parameters_beyond_the_limit_are_ignored() {
        let mut pairs = Pairs::at_most(3);
        pairs.add_urlencoded(b"a=1&&=x&%2=y&b=2");
        pairs.add_urlencoded(b"a=3&c=4");
        pairs.add_multipart("B", b"--B\r\nContent-Disposition: x; name=d\r\n\r\n5");
        let params = pairs.into_params(false);
        assert_eq!((params.get("b"), params.get("c"), params.get("d")), (Some("2"), None, None));
        assert_eq!(params.get_joined("a"), Some("1,3"));
    }

    /// Processor time of this thread. Unlike wall time, it does not depend on the load of the machine.
    fn processor_time() -> Duration {
        let thread = procfs::process::Process::myself().unwrap().task_from_tid(rustix::thread::gettid().as_raw_pid());
        Duration::from_nanos(thread.unwrap().schedstat().unwrap().sum_exec_runtime)
    }

    /// Each of these took minutes or hours when a name, value or boundary was compared with all others, or when the
    /// parameters were not limited.
    #[test]
    fn hostile_bodies_are_parsed_in_linear_time() {
        const BYTES: usize = 512 * 1024;
        let numbered = |text: &dyn Fn(usize) -> String| {
            let mut body: String = (0..BYTES / 8).map(text).collect();
            body.truncate(BYTES);
            body.into_bytes()
        };
        let boundary = format!("{}b", "-".repeat(8000));
        let urlencoded: [(&str, Vec<u8>); 6] = [
            ("distinct names", numbered(&|at| format!("{at:06x}&"))),
            ("distinct values of one name", numbered(&|at| format!("a={at:x}&"))),
            ("every name twice", numbered(&|at| format!("{:06x}&", at / 2))),
            ("one name without end", vec![b'a'; BYTES]),
            ("separators", vec![b'&'; BYTES]),
            ("percent signs", vec![b'%'; BYTES]),
        ];
        let multipart: [(&str, &str, Vec<u8>); 4] = [
            ("almost the boundary", &boundary, vec![b'-'; BYTES]),
            ("nothing but boundaries", "", vec![b'-'; BYTES]),
            ("parts without a head", "b", b"--b\r\n\r".repeat(BYTES / 6)),
            ("distinct fields", "b", numbered(&|at| format!("--b\r\nContent-Disposition:;name={at:x}\r\n\r\n"))),
        ];
        for max in [10_000, usize::MAX] {
            let parsed = |name: &str, add: &dyn Fn(&mut Pairs)| {
                let before = processor_time();
                let mut pairs = Pairs::at_most(max);
                add(&mut pairs);
                pairs.into_params(true);
                let took = processor_time() - before;
                assert!(took < Duration::from_secs(5), "{name}: {took:?}");
            };
            for (name, body) in &urlencoded {
                parsed(name, &|pairs| pairs.add_urlencoded(body));
                parsed(name, &|pairs| drop(pairs.add_spring_form(body, Charset::Utf8)));
            }
            for (name, boundary, body) in &multipart {
                parsed(name, &|pairs| pairs.add_multipart(boundary, body));
            }
        }
    }
}
