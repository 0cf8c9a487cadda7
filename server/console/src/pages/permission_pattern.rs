//! Whether the pattern of a permission can match any data. The API takes every pattern, as Nacos does.
//!
//! A resource is `NAMESPACE:GROUP:KIND/NAME`, and a star in a pattern stands for any text ([`tandem_auth::resource`]).

use tandem_auth::resource::is_match;

/// Whether the pattern for `KIND/NAME` can match anything in a group.
fn can_name(group: &str, pattern: &str) -> bool {
    let can_be_of = |kind: &str| match pattern.split_once('*') {
        Some((start, _)) => kind.starts_with(start) || start.starts_with(kind),
        None => pattern.strip_prefix(kind).is_some_and(|name| !name.is_empty()),
    };
    // Only agents have blanks in their names, and all entries of the AI registries are in one group.
    let is_of_ai = can_be_of("ai/") && is_match(group, "DEFAULT_GROUP");
    is_of_ai || !pattern.contains(char::is_whitespace) && (can_be_of("config/") || can_be_of("naming/"))
}

pub(super) fn can_match_data(pattern: &str) -> bool {
    let is_name = |part: &str| !part.contains(|sign: char| sign == '/' || sign.is_whitespace());
    let Some((namespace, rest)) = pattern.split_once(':') else { return pattern == "*" };
    if !is_name(namespace) {
        return false;
    }
    // A group may have colons, so each one before the first slash can be its end.
    let before_slash = rest.split('/').next().unwrap_or_default();
    let mut splits = before_slash.match_indices(':').map(|(at, _)| (&rest[..at], &rest[at + 1..])).peekable();
    if splits.peek().is_some() {
        return splits.any(|(group, name)| !group.is_empty() && is_name(group) && can_name(group, name));
    }
    // A star must stand for the group, or for its end.
    before_slash.contains('*') && is_name(before_slash) || namespace.ends_with('*') && can_name("*", rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_needs_a_kind_or_a_star_in_its_place() {
        let useful =
            ["*", "dev:*", ":*:*", "dev*:G:c*", "dev:A:x:config/a", "dev:G:naming/a:b", "*:config/a", ":*:ai/A b"];
        assert_eq!(useful.iter().find(|pattern| !can_match_data(pattern)), None);
        let useless = [
            "dev",
            "dev:G:app",
            "dev:G:app*",
            "dev:G:configs/*",
            "dev:G:config",
            "dev:G:config/",
            "dev:G: config/a",
            "dev:G :config/a",
            "dev::config/a",
            "dev:config/*",
            "dev:config/a:*",
            "dev:G:ai/*",
            "*:G:app",
        ];
        assert_eq!(useless.iter().find(|pattern| can_match_data(pattern)), None);
    }
}
