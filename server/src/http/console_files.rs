//! The official console in a browser: its files at their official paths (compat/spec/config-auth-console.md §6).

use std::time::SystemTime;

use http::Method;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

use super::error_page;
use super::request::Request;
use super::response::Response;
use super::routes::Router;
use crate::node::Node;

/// How HTTP writes a time.
const TIME: &[time::format_description::BorrowedFormatItem<'_>] =
    format_description!("[weekday repr:short], [day] [month repr:short] [year] [hour]:[minute]:[second] GMT");

/// The file that a request asks for; `None` when the operator names no console, or for any other path.
pub(super) async fn find(node: &Node, router: &Router, request: &Request) -> Option<Response> {
    let files = node.console.get().filter(|_| [Method::GET, Method::HEAD].contains(&request.method))?;
    let name = files.name(&request.path).filter(|_| files.is_of_nacos_3() == router.is_of_console_port())?.to_owned();
    let file = match tandem_common::tasks::apart(async { files.read(&request.path) }).await {
        Ok(file) => file?,
        Err(error) => {
            tracing::warn!(name, %error, "cannot read a file of the console");
            return Some(error_page::empty(500));
        }
    };
    let headers = vec![("last-modified", written(file.modified))];
    if read(request.header("if-modified-since")).is_some_and(|known| seconds(file.modified) <= known) {
        return Some(Response { headers, ..error_page::empty(304) });
    }
    // Official nodes add the charset to every type.
    let content_type = Some(format!("{};charset=UTF-8", media_type(&name)).into());
    Some(Response { status: 200, content_type, headers, body: file.content.into(), ..Response::default() })
}

fn seconds(time: SystemTime) -> i64 {
    OffsetDateTime::from(time).unix_timestamp()
}

fn written(time: SystemTime) -> String {
    OffsetDateTime::from(time).format(TIME).unwrap_or_default()
}

fn read(text: &str) -> Option<i64> {
    PrimitiveDateTime::parse(text, TIME).ok().map(|time| time.assume_utc().unix_timestamp())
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
        let time = SystemTime::UNIX_EPOCH + std::time::Duration::from_millis(1_795_222_306_500);
        assert_eq!(written(time), "Sat, 21 Nov 2026 00:51:46 GMT");
        assert_eq!(read(&written(time)), Some(seconds(time)));
        assert_eq!(read(""), None);
    }
}
