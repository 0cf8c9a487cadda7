//! The official console in a browser: its files at their official paths (compat/spec/config-auth-console.md §6).

use http::Method;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use tandem_common::clock::HTTP_DATE;
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::error_page;
use crate::request::Request;
use crate::route::Router;

/// The file that a request asks for; `None` when the operator names no console, or for any other path.
pub(crate) async fn find(node: &Node, router: &Router, request: &Request) -> Option<Response> {
    let files = node.console.get().filter(|_| [Method::GET, Method::HEAD].contains(&request.method))?;
    let name = files.name(&request.path).filter(|_| files.is_of_nacos_3() == router.is_of_console_port())?.to_owned();
    let file = match tandem_common::tasks::apart(async { files.read(&request.path) }).await {
        Ok(file) => file?,
        Err(error) => {
            tracing::warn!(name, %error, "cannot read a file of the console");
            return Some(error_page::empty(500));
        }
    };
    let modified = Timestamp::try_from(file.modified).unwrap_or_default();
    let headers = vec![("last-modified", modified.strftime(HTTP_DATE).to_string())];
    if read(request.header("if-modified-since")).is_some_and(|known| modified.as_second() <= known.as_second()) {
        return Some(Response { headers, ..error_page::empty(304) });
    }
    // Official nodes add the charset to every type.
    let content_type = Some(format!("{};charset=UTF-8", media_type(&name)).into());
    Some(Response { status: 200, content_type, headers, body: file.content.into(), ..Response::default() })
}

fn read(text: &str) -> Option<Timestamp> {
    DateTimeParser::new().relaxed_weekday(true).parse_timestamp(text).ok()
}

/// The type of a file by the end of its name.
fn media_type(name: &str) -> &'static str {
    match name.rsplit_once('.').map(|(_, end)| end).unwrap_or_default() {
        "html" => "text/html",
        "css" => "text/css",
        "js" => "application/javascript",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "ico" => "image/x-icon",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        "ttf" => "font/ttf",
        "eot" => "application/vnd.ms-fontobject",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_they_are_read() {
        let time = Timestamp::from_millisecond(1_795_222_306_500).unwrap();
        let written = time.strftime(HTTP_DATE).to_string();
        assert_eq!(written, "Sat, 21 Nov 2026 00:51:46 GMT");
        assert_eq!(read(&written).map(Timestamp::as_second), Some(time.as_second()));
        assert_eq!(read(""), None);
    }
}
