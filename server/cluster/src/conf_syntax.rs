//! The grammar of `cluster.conf`, of `nacos.member.list` and of an address server's list
//! (compat/spec/membership.md §2.1). `lookup::file` decides what an invalid file causes.

use std::net::{Ipv4Addr, Ipv6Addr};

use futures::future::join_all;
use jiff::civil::DateTime;
use tandem_text::{SyntaxError, Text, is_invisible};

/// Port of an entry without a port, also on nodes with another port.
pub(crate) const DEFAULT_PORT: u16 = 8848;
/// Host names that are looked up at the same time.
const LOOKUPS_MAX: usize = 16;

/// An entry of a member list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Address or host name as written; an IPv6 address with its brackets.
    pub host: String,
    /// HTTP port.
    pub port: u16,
}

/// An error in a list. One bad entry rejects the whole list.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages, most of which are the official ones, say it")]
pub enum ConfError {
    #[error("ip and port string cannot be empty!")]
    Blank,
    #[error("The IPv6 address(\"{0}\") is incorrect.")]
    Ipv6(String),
    #[error("The IPv4 address(\"{0}\") is incorrect.")]
    Ipv4(String),
    #[error("The IP address(\"{0}\") is incorrect. If it is an IPv6 address, please use [] to enclose the IP part!")]
    Colons(String),
    #[error("For input string: \"{0}\": the port must be a number up to 65535, as in 10.0.0.1:8848")]
    Port(String),
    #[error("the entry {0} has quotation marks: write it without them, as in 10.0.0.1:8848")]
    Quoted(String),
}

/// An unusable line of a member list.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {error}")]
pub struct BadLine {
    /// Number of the line, from 1.
    pub line: usize,
    /// The error.
    pub error: ConfError,
}

/// The text of `cluster.conf`.
///
/// # Errors
/// The first line with bytes that cannot be read outside a comment.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, SyntaxError> {
    let text = Text::decode(bytes)?;
    for (line, number) in text.as_str().lines().zip(1..) {
        text.check(line.split('#').next().unwrap_or(line), number)?;
    }
    Ok(text.as_str().to_owned())
}

/// Entries of a whole text, in order.
///
/// # Errors
/// The first bad line.
pub fn parse(text: &str) -> Result<Vec<Entry>, BadLine> {
    let mut entries = Vec::new();
    for (index, line) in text.lines().enumerate() {
        entries.extend(parse_line(line).map_err(|error| BadLine { line: index + 1, error })?);
    }
    Ok(entries)
}

fn parse_line(raw: &str) -> Result<Vec<Entry>, ConfError> {
    let mut line = raw.trim_matches(is_invisible);
    // Official nodes refuse a line of blanks, which no editor shows.
    if line.is_empty() || line.starts_with('#') {
        return Ok(Vec::new());
    }
    if let Some((before, _)) = line.split_once('#') {
        line = before.trim();
    }
    match line.find(',') {
        // Java's split drops empty parts at the end.
        Some(index) if index > 0 => line.trim_end_matches(',').split(',').map(parse_entry).collect(),
        _ => Ok(vec![parse_entry(line)?]),
    }
}

/// The number of the first line with this host, from 1.
pub(crate) fn line_of(text: &str, host: &str) -> Option<usize> {
    let names_it = |line: &str| parse_line(line).is_ok_and(|entries| entries.iter().any(|entry| entry.host == host));
    text.lines().position(names_it).map(|index| index + 1)
}

/// Entries of `nacos.member.list`: comma-separated, trimmed.
///
/// # Errors
/// The first bad entry.
pub(crate) fn parse_list(list: &str) -> Result<Vec<Entry>, ConfError> {
    list.trim_end_matches(',').split(',').map(|item| parse_entry(item.trim())).collect()
}

/// `host[:port]`.
///
/// # Errors
/// What is wrong with the entry. Host names are not looked up here; see [`unresolved`].
pub fn parse_entry(text: &str) -> Result<Entry, ConfError> {
    if text.trim().is_empty() {
        return Err(ConfError::Blank);
    }
    if text.contains(['"', '\'', '“', '”', '‘', '’']) {
        return Err(ConfError::Quoted(text.to_owned()));
    }
    if text.starts_with('[')
        && let Some(end) = text.find(']')
    {
        let (host, rest) = text.split_at(end + 1);
        let inner = host.trim_start_matches('[').trim_end_matches(']');
        // Java treats an IPv4-mapped address as IPv4.
        if !inner.parse::<Ipv6Addr>().is_ok_and(|address| address.to_ipv4_mapped().is_none()) {
            return Err(ConfError::Ipv6(host.to_owned()));
        }
        // Official nodes skip one character between bracket and port without checking it.
        let port = match rest.char_indices().nth(1) {
            _ if rest.is_empty() => DEFAULT_PORT,
            Some((index, _)) => parse_port(rest.get(index..).unwrap_or_default())?,
            None => parse_port("")?,
        };
        return Ok(Entry { host: host.to_owned(), port });
    }
    let parts: Vec<_> = text.trim_end_matches(':').split(':').collect();
    match parts.as_slice() {
        [_, _, _, ..] => Err(ConfError::Colons(text.to_owned())),
        [host, ..] if !may_resolve(host) => Err(ConfError::Ipv4((*host).to_owned())),
        [host, port] => Ok(Entry { host: (*host).to_owned(), port: parse_port(port)? }),
        [host] => Ok(Entry { host: (*host).to_owned(), port: DEFAULT_PORT }),
        [] => Err(ConfError::Blank),
    }
}

/// Whether a text can be an IPv4 address or a host name. Official nodes ask the resolver for every text, with the same
/// error message.
fn may_resolve(host: &str) -> bool {
    let is_numeric = host.contains('.') && host.chars().all(|c| c.is_ascii_digit() || c == '.');
    match is_numeric {
        true => host.parse::<Ipv4Addr>().is_ok(),
        false => !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.')),
    }
}

/// Java accepts any int. Ports beyond 65535 cannot be reached, so they are an error here.
fn parse_port(text: &str) -> Result<u16, ConfError> {
    text.parse().map_err(|_| ConfError::Port(text.to_owned()))
}

/// The first host that does not resolve to an IPv4 address now, as [`ConfError::Ipv4`].
pub async fn unresolved(entries: &[Entry]) -> Option<ConfError> {
    for some in entries.chunks(LOOKUPS_MAX) {
        let lookups: Vec<_> = some.iter().map(resolves).collect();
        let resolved = join_all(lookups).await;
        if let Some((entry, _)) = some.iter().zip(resolved).find(|(_, resolved)| !resolved) {
            return Some(ConfError::Ipv4(entry.host.clone()));
        }
    }
    None
}

async fn resolves(entry: &Entry) -> bool {
    if entry.host.starts_with('[') || entry.host.parse::<Ipv4Addr>().is_ok() {
        return true;
    }
    let found = tokio::net::lookup_host((entry.host.as_str(), entry.port)).await;
    found.is_ok_and(|mut addresses| addresses.any(|address| address.is_ipv4()))
}

/// The text that official nodes write back: the time as a comment, then the sorted addresses.
pub fn render(addresses: &[String], now: DateTime) -> String {
    let mut text = format!("#{now:.9}\n");
    for address in addresses {
        text.push_str(address);
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<String>, String> {
        let entries = parse(text).map_err(|error| error.to_string())?;
        Ok(entries.into_iter().map(|entry| format!("{}:{}", entry.host, entry.port)).collect())
    }

    #[test]
    fn grammar() {
        // compat/spec/membership.md §2.1, M14
        for (text, expected) in [
            ("127.0.0.1:9201\n127.0.0.1:9202\n", vec!["127.0.0.1:9201", "127.0.0.1:9202"]),
            ("# comment\n#127.0.0.1:1\n127.0.0.1:2\r\n", vec!["127.0.0.1:2"]),
            ("127.0.0.1:1 # inline\n\n  127.0.0.1:2  ", vec!["127.0.0.1:1", "127.0.0.1:2"]),
            ("127.0.0.1:1,127.0.0.1:2,localhost:3", vec!["127.0.0.1:1", "127.0.0.1:2", "localhost:3"]),
            ("127.0.0.1", vec!["127.0.0.1:8848"]),
            ("[::1]\n[fe80::1]:9", vec!["[::1]:8848", "[fe80::1]:9"]),
            ("", vec![]),
            ("\n \t\n", vec![]),
            ("#2026-11-21T01:29:32.054178952\n127.0.0.1:1\n", vec!["127.0.0.1:1"]),
        ] {
            assert_eq!(read(text).unwrap(), expected, "{text:?}");
        }
    }

    #[test]
    fn one_bad_entry_rejects_the_list() {
        for (text, error) in [
            (
                "127.0.0.1:1\n::1",
                "The IP address(\"::1\") is incorrect. If it is an IPv6 address, please use [] to enclose the IP part!",
            ),
            (":1", "The IPv4 address(\"\") is incorrect."),
            ("[::ffff:1.2.3.4]:1", "The IPv6 address(\"[::ffff:1.2.3.4]\") is incorrect."),
            (
                "1:2:3",
                "The IP address(\"1:2:3\") is incorrect. If it is an IPv6 address, please use [] to enclose the IP part!",
            ),
            ("127.0.0.1:x", "For input string: \"x\""),
            ("127.0.0.1:70000", "For input string: \"70000\": the port must be a number"),
            ("127.0.0.1:\"8848\"", "line 1: the entry 127.0.0.1:\"8848\" has quotation marks"),
            ("'127.0.0.1:8848'", "has quotation marks"),
            ("127.0.0.1:1,127.0.0.1:2,,x", "ip and port string cannot be empty!"),
            ("127.0.0.1:1, 127.0.0.1:2", "The IPv4 address(\" 127.0.0.1\") is incorrect."),
            ("192.168.16.101:8847?raft_port=8807", "For input string: \"8847?raft_port=8807\""),
            ("[::zz]:1", "The IPv6 address(\"[::zz]\") is incorrect."),
            ("127.0.0.1;8849", "line 1: The IPv4 address(\"127.0.0.1;8849\") is incorrect."),
            ("# two\n127.0.0.1:1\n127.0.0.256:2", "line 3: The IPv4 address(\"127.0.0.256\") is incorrect."),
            // A comma at the very beginning separates nothing.
            (",127.0.0.1:1", "The IPv4 address(\",127.0.0.1\") is incorrect."),
        ] {
            let found = read(text).unwrap_err();
            assert!(found.contains(error), "{text:?}: {found}");
        }
    }

    #[test]
    fn only_comments_may_have_another_encoding() {
        assert_eq!(read(&decode(b"# \xc5\xe4\na:1 # \xd6\xc3").unwrap()).unwrap(), ["a:1"]);
        assert_eq!(decode(b"a:1\nb\xe4:1"), Err(SyntaxError::unreadable(2)));
    }

    #[tokio::test]
    async fn names_must_resolve() {
        assert_eq!(unresolved(&parse("localhost:1\n127.0.0.1:2\n[::1]:3").unwrap()).await, None);
        let bad = unresolved(&parse("nohost-xyz.invalid:1").unwrap()).await;
        assert_eq!(bad.unwrap().to_string(), "The IPv4 address(\"nohost-xyz.invalid\") is incorrect.");
    }

    #[test]
    fn written_back_like_the_official_node() {
        let at = jiff::civil::datetime(2026, 11, 21, 1, 29, 32, 54_178_952);
        let text = render(&["127.0.0.1:9201".to_owned(), "127.0.0.1:9202".to_owned()], at);
        assert_eq!(text, "#2026-11-21T01:29:32.054178952\n127.0.0.1:9201\n127.0.0.1:9202\n");
    }
}
