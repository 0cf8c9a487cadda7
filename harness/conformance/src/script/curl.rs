//! Writes the requests of cases as `curl` commands.

use tandem_client::wire::Request;
use tandem_results::quoted;

use super::{CONSOLE_PORT, LOCAL_URL};
use crate::case::Case;
use crate::place::Place;
use crate::play::{described, request};
use crate::raw::Step;
use crate::taken::Taken;

/// The longest line of a script, in bytes.
const LINE_BYTES_MAX: usize = 4000;

/// Stands before and after the name of a shell variable in a request. URL encoding leaves it as it is.
const VARIABLE_MARK: &str = "~~";

/// A shell function that prints the first group of a regular expression in its input.
const TAKE: &str = r#"take() { PATTERN=$1 perl -0777 -ne 'print $1 if /$ENV{PATTERN}/'; }"#;

/// Headers by which a raw request tests the framing of a body, which curl decides itself.
const FRAMING_HEADERS: [&str; 3] = ["content-length", "transfer-encoding", "expect"];

/// The commands that send these cases. `None` if a case has a part that only the harness can send.
pub(super) fn script(steps: &[&Case]) -> Option<String> {
    let requests: Vec<String> = steps.iter().map(|case| described(case)).collect();
    // A read may show the health of an instance at a port where only the harness listens.
    let needs_listener = steps.last()?.is_read() && requests.iter().any(|request| request.contains("{open_port}"));
    if needs_listener || requests.iter().any(|request| request.contains("{self") || request.contains(VARIABLE_MARK)) {
        return None;
    }
    let (mut lines, mut taken, mut has_written) = (Vec::new(), Taken::default(), false);
    for (position, case) in steps.iter().enumerate() {
        // Real Nacos shows a write after up to a second.
        let settling = if has_written && case.is_read() { 1.0 } else { 0.0 };
        let pause = case.wait.max(case.deadline.unwrap_or(settling)).ceil();
        lines.extend((pause > 0.0).then(|| format!("sleep {pause}")));
        has_written = !case.is_read();

        let command = command(taken.filled(case).as_ref().unwrap_or(case))?;
        let is_used_later =
            |name: &str| requests.iter().skip(position + 1).any(|request| request.contains(&format!("{{{name}}}")));
        let used: Vec<(&String, &String)> = case.take.iter().filter(|(name, _)| is_used_later(name)).collect();
        lines.push(if used.is_empty() { format!("{command}; echo") } else { format!("RESPONSE=$({command})") });
        for (name, pattern) in used {
            let variable = format!("TAKEN_{}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"));
            lines.push(format!("{variable}=$(printf %s \"$RESPONSE\" | take {})", quoted(pattern)));
            taken.insert(name, format!("{VARIABLE_MARK}{variable}{VARIABLE_MARK}"));
        }
    }
    let mut head = vec![format!("NACOS=${{1:-{LOCAL_URL}}}")];
    if steps.iter().any(|case| case.is_of_console()) {
        head.push(format!("CONSOLE=${{2:-http://127.0.0.1:{CONSOLE_PORT}}}"));
    }
    if lines.iter().any(|line| line.starts_with("RESPONSE=")) {
        head.push(TAKE.to_owned());
    }
    let is_plain = lines.iter().all(|line| line.len() <= LINE_BYTES_MAX && tandem_text::visible(line) == *line);
    is_plain.then(|| [head, lines].concat().join("\n") + "\n")
}

/// The command for one case.
fn command(case: &Case) -> Option<String> {
    let mut words: Vec<String> = vec!["curl".to_owned(), "-sSig".to_owned()];
    let request = match case.raw.as_slice() {
        [] => request(case, &Place::usual()),
        [Step::Send(text), Step::Answer] => {
            let (request, version) = simple_request(text)?;
            words.extend((version == "HTTP/1.0").then(|| "--http1.0".to_owned()));
            request
        }
        _ => return None,
    };
    match request.method.as_str() {
        "GET" if request.body.is_none() => {}
        "HEAD" => words.push("-I".to_owned()),
        method => words.extend(["-X".to_owned(), quoted(method)]),
    }
    let server = if case.is_of_console() { "\"$CONSOLE\"" } else { "\"$NACOS\"" };
    let target = String::from_utf8(request.target).ok()?;
    // curl would send such a path in another form.
    if target.contains(['#', ' ']) || target.contains("/.") || !target.is_ascii() {
        words.extend([format!("{server} --request-target"), word(&target)]);
    } else {
        words.push(format!("{server}{}", word(&target)));
    }
    for (name, value) in &request.headers {
        let header = if value.is_empty() { format!("{name};") } else { format!("{name}: {value}") };
        words.extend(["-H".to_owned(), word(&header)]);
    }
    let Some(body) = request.body else { return Some(words.join(" ")) };
    let has_type = request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    words.extend((!has_type).then(|| "-H Content-Type:".to_owned()));
    let command = words.join(" ");
    match str::from_utf8(&body).ok().filter(|text| !text.contains(char::is_control)) {
        Some(text) => Some(format!("{command} --data-raw {}", word(text))),
        None if body.windows(VARIABLE_MARK.len()).any(|bytes| bytes == VARIABLE_MARK.as_bytes()) => None,
        None => Some(format!("printf '{}' | {command} --data-binary @-", printf_format(&body))),
    }
}

/// The request of raw bytes and its version of HTTP, if it is well-formed and has no body.
fn simple_request(text: &str) -> Option<(Request, &str)> {
    let mut lines = text.strip_suffix("\r\n\r\n")?.split("\r\n");
    let [method, target, version] = Vec::from_iter(lines.next()?.split(' ')).try_into().ok()?;
    let headers: Vec<(&str, &str)> = lines.map(|line| line.split_once(": ")).collect::<Option<_>>()?;
    let is_token =
        |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let count = |wanted: &str| headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case(wanted)).count();
    let has_simple_line = is_token(method) && target.starts_with('/') && ["HTTP/1.0", "HTTP/1.1"].contains(&version);
    let has_simple_headers = headers.iter().all(|(name, value)| is_token(name) && value.trim() == *value)
        && count("host") == 1
        && FRAMING_HEADERS.into_iter().all(|name| count(name) == 0);
    if !has_simple_line || !has_simple_headers || text.contains('{') {
        return None;
    }
    let headers = headers.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Some((Request { method: method.to_owned(), target: target.into(), headers, body: None }, version))
}

/// A text as one word of a shell, in which only the marked variables are expanded.
fn word(text: &str) -> String {
    if !text.contains(VARIABLE_MARK) {
        return quoted(text);
    }
    let piece = |(position, piece): (usize, &str)| match position % 2 {
        1 => format!("\"${piece}\""),
        _ if piece.is_empty() => String::new(),
        _ => quoted(piece),
    };
    text.split(VARIABLE_MARK).enumerate().map(piece).collect()
}

/// The format for which `printf` writes these bytes. The format needs no further quoting within single quotes.
fn printf_format(bytes: &[u8]) -> String {
    let is_literal = |byte: u8| byte.is_ascii_alphanumeric() || b" \"./:;=_".contains(&byte);
    let escaped = |&byte: &u8| if is_literal(byte) { char::from(byte).to_string() } else { format!("\\{byte:03o}") };
    bytes.iter().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn case(toml: &str) -> Case {
        let mut case: Case = toml::from_str(toml).unwrap();
        case.read_raw();
        case
    }

    /// The output of a script when `curl` is this shell function.
    fn printed(curl: &str, steps: &[&Case]) -> Vec<u8> {
        let script = format!("curl() {{ {curl}; }}\n{}", script(steps).unwrap());
        Command::new("sh").args(["-c", &script]).output().unwrap().stdout
    }

    #[test]
    fn a_token_of_an_earlier_response_reaches_the_later_request() {
        let login = case("method = 'POST'\npath = '/login/t0ken'\ntake = { admin = 'login/(\\w+)' }");
        let write = case("method = 'PUT'\npath = '/p'\nparams = { a = '{admin}' }\nheaders = { B = 'Bearer {admin}' }");
        let expected = format!("-sSig -X PUT {LOCAL_URL}/p?a=t0ken -H B: Bearer t0ken\n\n");
        assert_eq!(String::from_utf8(printed("echo \"$@\"", &[&login, &write])).unwrap(), expected);
    }

    #[test]
    fn a_body_that_is_no_text_is_sent_byte_for_byte() {
        let upload = case("method = 'POST'\npath = '/p'\nbody = \"-%s'\\\\{hex:00FF0D0A}1\"");
        assert_eq!(printed("cat", &[&upload]), b"-%s'\\\0\xff\r\n1\n");
    }

    #[test]
    fn raw_bytes_become_curl_only_where_curl_sends_the_same_request() {
        let raw = |head: &str| script(&[&case(&format!("raw = [{{ send = \"{head}\\r\\n\\r\\n\" }}, 'answer']"))]);
        assert!(raw("GET /a HTTP/1.0\\r\\nHost: b").unwrap().contains("--http1.0 \"$NACOS\"/a -H 'Host: b'"));
        for head in
            ["GET /a HTTP/1.1", "GET  /a HTTP/1.1\\r\\nHost: b", "PUT /a HTTP/1.1\\r\\nHost: b\\r\\nContent-Length: 1"]
        {
            assert_eq!(raw(head), None, "{head}");
        }
    }

    #[test]
    fn curl_gets_no_read_that_needs_a_listener_of_the_harness() {
        let case = |method: &str, query: &str| Case {
            method: method.to_owned(),
            raw_query: Some(query.to_owned()),
            ..Case::bare("X")
        };
        let (open, closed) = (case("POST", "port={open_port}"), case("POST", "port={closed_port}"));
        let read = case("GET", "serviceName=a");
        let is_for_curl = |steps: [&Case; 2]| script(&steps).is_some();
        assert_eq!([[&open, &read], [&closed, &read], [&open, &closed]].map(is_for_curl), [false, true, true]);
    }

    #[test]
    fn a_text_of_a_case_is_one_argument_of_curl_and_never_a_command() {
        let text = "a'b\" $(touch x) `touch x` \\ ;";
        let mut case = Case { method: "POST".to_owned(), path: format!("/p{text}"), ..Case::bare("X") };
        case.body = Some(format!("@{text}"));
        case.headers.insert("A".to_owned(), text.to_owned());
        let folder = tempfile::tempdir().unwrap();
        let script = format!("curl() {{ printf '%s\\n' \"$@\"; }}\n{}", script(&[&case]).unwrap());
        let output = Command::new("sh").args(["-c", &script]).current_dir(&folder).output().unwrap();
        let expected = format!(
            "-sSig\n-X\nPOST\n{LOCAL_URL}\n--request-target\n/p{text}\n-H\nA: {text}\n-H\nContent-Type:\n--data-raw\n@{text}\n\n"
        );
        assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
        assert_eq!(folder.path().read_dir().unwrap().count(), 0);
    }
}
