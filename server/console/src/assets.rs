//! The style sheet, the scripts and the icon. Their URLs carry a hash, so browsers keep them until they change.

use std::sync::LazyLock;

use tandem_config::releases::md5;

use crate::exchange::Response;

/// Path, content type and content.
pub(crate) const ALL: [(&str, &str, &str); 4] = [
    ("/console/console.css", "text/css;charset=UTF-8", include_str!("../assets/console.css")),
    ("/console/console.js", "text/javascript;charset=UTF-8", include_str!("../assets/console.js")),
    ("/console/editor.js", "text/javascript;charset=UTF-8", include_str!("../assets/editor.js")),
    ("/console/icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

pub(crate) fn version() -> &'static str {
    static HASH: LazyLock<String> = LazyLock::new(|| md5(ALL.map(|asset| asset.2).concat().as_bytes()).to_string());
    &HASH
}

pub(crate) fn find(path: &str) -> Option<Response> {
    let (_, content_type, content) = ALL.into_iter().find(|asset| asset.0 == path)?;
    let headers = vec![("cache-control", "max-age=31536000".into()), ("x-content-type-options", "nosniff".into())];
    Some(Response { status: 200, content_type, headers, body: content.to_owned() })
}
