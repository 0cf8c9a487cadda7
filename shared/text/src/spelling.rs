//! The spellings of a key that Spring takes for the same. It ignores case, dashes and underscores, so `contextPath` is
//! `context-path`, and `db.url[0]` is `db.url.0`.

/// The canonical spelling of a key.
pub fn canonical(key: &str) -> String {
    letters(key).collect()
}

/// The characters of the canonical spelling.
pub fn letters(key: &str) -> impl Iterator<Item = char> {
    key.chars().filter(|c| !matches!(c, '-' | '_' | ']')).map(|c| if c == '[' { '.' } else { c.to_ascii_lowercase() })
}

/// Whether two spellings mean the same key.
pub fn is_same_key(one: &str, other: &str) -> bool {
    letters(one).eq(letters(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_letters_dots_and_indexes_count() {
        assert_eq!(canonical("DB.url[0]"), "db.url.0");
        assert!(is_same_key("server.servlet.contextPath", "server.servlet.context-path"));
        assert!(!is_same_key("nacos.x-y", "nacos.x.y"));
    }
}
