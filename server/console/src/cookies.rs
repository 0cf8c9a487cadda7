//! The cookies with the login and the preferences. Browsers send them to every port of a host, so one login serves the main port
//! and that of the console.

use crate::exchange::Request;

/// The cookie with the token.
pub(crate) const SESSION: &str = "tandem_session";
/// Maximum cookies with one name that count.
const SAME_NAME_MAX: usize = 4;

/// The values of a cookie. A browser has one for each path that has set it, and sends that of the shortest path last.
pub(crate) fn values<'a>(request: &Request<'a>, name: &str) -> Vec<&'a str> {
    let all = (request.header)("cookie").rsplit(';');
    all.filter_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('=')).take(SAME_NAME_MAX).collect()
}

/// The header that sets a cookie for so many seconds.
pub(crate) fn set(request: &Request<'_>, name: &str, value: &str, seconds: i64) -> (&'static str, String) {
    let is_secure = request.is_https || (request.header)("origin").starts_with("https:");
    let (path, secure) = (request.cookie_path, if is_secure { "; Secure" } else { "" });
    ("set-cookie", format!("{name}={value}; Path={path}/; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}"))
}
