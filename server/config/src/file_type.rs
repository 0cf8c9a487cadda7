//! Types of contents (compat/spec/config-auth-console.md §2.1, §2.2).

/// The type of a configuration without one.
pub const DEFAULT: &str = "text";

/// The type that is stored for what a client names: the default for anything but an exact name.
pub fn published(named: &str) -> String {
    const KNOWN: [&str; 8] = ["properties", "xml", "json", "text", "html", "yaml", "toml", "unset"];
    if KNOWN.contains(&named) { named } else { DEFAULT }.to_owned()
}

/// The type by the ending of a data id; `None` without an ending.
pub fn of_data_id(data_id: &str) -> Option<&'static str> {
    let (_, ending) = data_id.rsplit_once('.')?;
    Some(match ending.trim().to_ascii_lowercase().as_str() {
        "yml" | "yaml" => "yaml",
        "json" => "json",
        "xml" => "xml",
        "htm" | "html" => "html",
        "properties" => "properties",
        _ => DEFAULT,
    })
}

/// The media type in which a content is served.
pub fn media_type(file_type: &str) -> &'static str {
    match file_type.trim().to_ascii_lowercase().as_str() {
        "json" => "application/json",
        "xml" => "application/xml",
        "htm" | "html" => "text/html",
        _ => "text/plain",
    }
}
