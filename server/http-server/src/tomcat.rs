//! The error page of Tomcat, for requests that reach no application (compat/spec/naming-api.md §1).

use crate::response::Response;

/// Content type of Tomcat's own pages. It is in lower case, unlike that of Spring.
pub(crate) const TOMCAT_HTML: &str = "text/html;charset=utf-8";

/// The standard phrase of a status.
pub fn reason(status: u16) -> &'static str {
    http::StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason()).unwrap_or("None")
}

/// The error page of Tomcat.
pub fn error_page(status: u16) -> Response {
    let reason = reason(status);
    let body = format!(
        "<!doctype html><html lang=\"en\"><head><title>HTTP Status {status} – {reason}</title><style \
         type=\"text/css\">body {{font-family:Tahoma,Arial,sans-serif;}} h1, h2, h3, b \
         {{color:white;background-color:#525D76;}} h1 {{font-size:22px;}} h2 {{font-size:16px;}} h3 \
         {{font-size:14px;}} p {{font-size:12px;}} a {{color:black;}} .line \
         {{height:1px;background-color:#525D76;border:none;}}</style></head><body><h1>HTTP Status {status} – \
         {reason}</h1></body></html>"
    );
    Response {
        status,
        content_type: Some(TOMCAT_HTML.into()),
        headers: vec![("content-language", "en".to_owned())],
        body: body.into(),
        ..Response::default()
    }
}
