//! Rules for published configurations, with the official messages (compat/spec/config-auth-console.md §2.1). Lengths
//! count UTF-16 units, as Java does, except that of a content.

use tandem_java as java;

use super::error::ConfigError;

/// Most bytes of a content.
pub(crate) const CONTENT_MAX: usize = tandem_common::limits::CONTENT_BYTES_MAX;
/// Most characters of a data id or group. MySQL takes 255, the official embedded database more.
const NAME_MAX: usize = 512;

/// The message for a deletion with the MD5 of a content. Official nodes would delete any content.
pub const NO_CONDITIONAL_DELETION: &str =
    "a deletion cannot depend on casMd5, so nothing was deleted: leave casMd5 out";

fn refused<T>(message: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError::Refused(message.into()))
}

fn illegal<T>(message: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError::Illegal(message.into()))
}

/// Letters and digits of any script, and four signs. Java looks at halves of surrogate pairs, which are neither.
pub(crate) fn is_name(text: &str) -> bool {
    let is_legal = |c: char| matches!(c, '_' | '-' | '.' | ':') || (c <= '\u{ffff}' && c.is_alphanumeric());
    text.chars().all(is_legal)
}

pub(crate) fn is_longer(text: &str, max: usize) -> bool {
    text.len() > max && text.encode_utf16().count() > max
}

/// A namespace.
///
/// # Errors
/// The official message.
pub fn tenant(tenant: &str) -> Result<(), ConfigError> {
    match tenant {
        blank if java::is_blank(blank) => Ok(()),
        wrong if !is_name(java::trim(wrong)) => illegal("invalid tenant"),
        long if is_longer(long, 128) => illegal("too long tag, over 128"),
        _ => Ok(()),
    }
}

/// Data id and group.
///
/// # Errors
/// The official message.
pub fn names(data_id: &str, group: &str) -> Result<(), ConfigError> {
    if java::is_blank(data_id) || !is_name(java::trim(data_id)) {
        return refused(format!("invalid dataId : {data_id}"));
    }
    if java::is_blank(group) || !is_name(group) {
        return refused(format!("invalid group : {group}"));
    }
    note("dataId", Some(data_id), NAME_MAX)?;
    note("group", Some(group), NAME_MAX)
}

/// The parameter whose alphabet a name leaves, as Nacos 2.x calls it.
pub fn misspelled(data_id: &str, group: &str, tenant: &str) -> Option<&'static str> {
    let names = [("namespaceId/tenant", java::trim(tenant)), ("dataId", java::trim(data_id)), ("group", group)];
    names.into_iter().find(|(_, name)| !is_name(name)).map(|(parameter, _)| parameter)
}

/// A content.
///
/// # Errors
/// The official message.
pub fn content(content: &str) -> Result<(), ConfigError> {
    if java::is_blank(content) {
        return refused(format!("content is blank : {content}"));
    }
    if content.len() > CONTENT_MAX {
        return refused(too_large());
    }
    Ok(())
}

/// The message for a content beyond `CONTENT_MAX`, which begins as the official one.
pub fn too_large() -> String {
    format!("invalid content, over {CONTENT_MAX} bytes ({} MiB)", CONTENT_MAX >> 20)
}

/// The tag of a release.
///
/// # Errors
/// The official message.
pub fn tag(tag: &str) -> Result<(), ConfigError> {
    match tag {
        blank if java::is_blank(blank) => Ok(()),
        wrong if !is_name(java::trim(wrong)) => illegal(format!("invalid tag : {wrong}")),
        long if is_longer(long, 16) => illegal("too long tag, over 16"),
        _ => Ok(()),
    }
}

/// Tags for searching, comma-separated.
///
/// # Errors
/// The official message.
pub fn config_tags(tags: &str) -> Result<(), ConfigError> {
    let tags = java::split(tags, ",");
    if tags.len() > 5 {
        return refused("too much config_tags, over 5");
    }
    if tags.iter().any(|tag| is_longer(tag, 64)) {
        return refused("too long tag, over 64");
    }
    Ok(())
}

/// The key of an encrypted content. Some encoders break its Base64 into lines.
///
/// # Errors
/// What is wrong with it.
pub fn data_key(key: Option<&str>) -> Result<(), ConfigError> {
    match key.is_some_and(|key| !key.bytes().all(|byte| byte.is_ascii_graphic() || b" \r\n".contains(&byte))) {
        true => refused("invalid encryptedDataKey : it must be ASCII"),
        false => note("encryptedDataKey", key, 1024),
    }
}

/// A text of which only the length matters, such as the description.
///
/// # Errors
/// The official message.
pub fn note(name: &str, text: Option<&str>, max: usize) -> Result<(), ConfigError> {
    match text {
        Some(text) if is_longer(text, max) => refused(format!("too long {name}, over {max}")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_official_alphabet() {
        for good in ["h6.中文", "a_b-c.d:1", " a "] {
            assert_eq!(names(good, "G"), Ok(()), "{good}");
        }
        for bad in ["", " ", "a/b", "a b", "a@b", "😀"] {
            assert_eq!(names(bad, "G"), refused(format!("invalid dataId : {bad}")));
        }
        assert_eq!(names("a", "g1 "), refused("invalid group : g1 "));
        assert_eq!(names("a", &"g".repeat(513)), refused("too long group, over 512"));
        assert_eq!((tenant(" "), tenant("a/b")), (Ok(()), illegal("invalid tenant")));
    }

    #[test]
    fn lengths_count_as_in_java() {
        assert_eq!(note("desc", Some(&"中".repeat(128)), 128), Ok(()));
        assert_eq!(note("desc", Some(&"😀".repeat(65)), 128), refused("too long desc, over 128"));
        assert_eq!(tag(&"t".repeat(17)), illegal("too long tag, over 16"));
        assert_eq!(config_tags("1,2,3,4,5,"), Ok(()), "the last one is empty");
        assert_eq!(config_tags("1,2,3,4,5,6"), refused("too much config_tags, over 5"));
        assert!(content(&"x".repeat(CONTENT_MAX)).is_ok() && content(&"x".repeat(CONTENT_MAX + 1)).is_err());
    }
}
