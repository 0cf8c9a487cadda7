//! Requests that Tomcat or Spring Security's firewall refuse before any filter (compat/spec/naming-api.md §1).

use std::borrow::Cow;

use http::Method;
use tandem_http_server::response::Response;
use tandem_http_server::tomcat;

use crate::content_type::Accept;
use crate::{error_page, form};

/// The decoded and normalised path of a target, or Tomcat's refusal.
pub(crate) fn path<'a>(method: &Method, raw_path: &'a str) -> Result<Cow<'a, str>, Response> {
    if raw_path == "*" && method.as_str().eq_ignore_ascii_case("OPTIONS") {
        let mut allowed = error_page::empty(200);
        allowed.headers.push(("allow", "GET, HEAD, POST, PUT, DELETE, OPTIONS".to_owned()));
        return Err(allowed);
    }
    normalized(raw_path).ok_or_else(|| tomcat::error_page(400))
}

/// Whether a path can be taken as it was sent. Almost every one can.
fn is_plain(raw_path: &str) -> bool {
    let path = raw_path.as_bytes();
    path.first() == Some(&b'/')
        && !path.iter().any(|byte| matches!(byte, b'%' | b';'))
        && !path.windows(2).any(|pair| matches!(pair, b"//" | b"/."))
}

/// Decodes a path and resolves `.`, `..` and repeated slashes. `None` if it leaves the root or has encoded separators.
fn normalized(raw_path: &str) -> Option<Cow<'_, str>> {
    if is_plain(raw_path) {
        return Some(Cow::Borrowed(raw_path));
    }
    let mut path = String::with_capacity(raw_path.len());
    let mut is_folder = false;
    for part in raw_path.strip_prefix('/')?.split('/') {
        let part = part.split(';').next().unwrap_or_default();
        let part = match part.contains('%') {
            true => Cow::Owned(form::decode(part.as_bytes(), false)?.into()),
            false => Cow::Borrowed(part),
        };
        is_folder = matches!(&*part, "" | "." | "..");
        match &*part {
            "" | "." => {}
            ".." => path.truncate(path.rfind('/')?),
            _ if part.contains(['/', '\\', '\0']) => return None,
            _ => {
                path.push('/');
                path.push_str(&part);
            }
        }
    }
    if is_folder {
        path.push('/');
    }
    Some(Cow::Owned(path))
}

/// Tomcat refuses `TRACE` below the context path, before it reads the parameters.
pub(crate) fn trace(method: &Method) -> Option<Response> {
    method.as_str().eq_ignore_ascii_case("TRACE").then(|| {
        let mut page = tomcat::error_page(405);
        page.headers.insert(0, ("allow", "HEAD, DELETE, POST, GET, OPTIONS, PUT".to_owned()));
        page
    })
}

/// Requests that Spring's `StrictHttpFirewall` blocks, after the parameters were read.
pub(crate) fn spring(method: &Method, raw_path: &str, accept: Accept<'_>) -> Option<Response> {
    const MALICIOUS: [&str; 6] = [";", "%3b", "%3B", "%2e", "%2E", "%25"];
    let refused = |message: &str| Some(error_page::spring(500, message, raw_path, accept));
    if !is_plain(raw_path) {
        if let Some(found) = MALICIOUS.iter().find(|text| raw_path.contains(**text)) {
            return refused(&format!(
                "The request was rejected because the URL contained a potentially malicious String \"{found}\""
            ));
        }
        if raw_path.contains("//") || raw_path.split('/').any(|part| part == "." || part == "..") {
            return refused("The request was rejected because the URL was not normalized.");
        }
    }
    let known = ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS"];
    (!known.contains(&method.as_str())).then(|| tomcat::error_page(500))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalised_as_by_tomcat() {
        for (raw, path) in [
            ("/", Some("/")),
            ("/a", Some("/a")),
            ("/a/", Some("/a/")),
            ("//a;x=y//b/./c/../d", Some("/a/b/d")),
            ("/a/..", Some("/")),
            ("/a/%2e%2e/%41", Some("/A")),
            ("/a/../..", None),
            ("/a%2fb", None),
            ("/a%5Cb", None),
            ("/a%00", None),
            ("/a%2", None),
            ("a", None),
            ("*", None),
            ("", None),
        ] {
            assert_eq!(normalized(raw).as_deref(), path, "{raw}");
        }
    }
}
