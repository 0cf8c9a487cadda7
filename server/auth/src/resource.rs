//! Names of what is guarded, and the patterns that permissions have for them
//! (compat/spec/config-auth-console.md §5.3).

/// Kind of access to a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Reads it.
    Read,
    /// Changes it.
    Write,
}

impl Action {
    /// The letter that the action of a permission (`r`, `w` or `rw`) must contain.
    pub(crate) fn letter(self) -> char {
        match self {
            Action::Read => 'r',
            Action::Write => 'w',
        }
    }
}

/// The kinds of data in a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceKind {
    /// Configurations.
    Config,
    /// Services with their instances.
    Service,
    /// MCP servers and agents.
    Ai,
}

impl ResourceKind {
    /// Its name in a resource.
    pub(crate) fn word(self) -> &'static str {
        match self {
            ResourceKind::Config => "config",
            ResourceKind::Service => "naming",
            ResourceKind::Ai => "ai",
        }
    }
}

/// Prefix of resources for administrators only.
pub(crate) const CONSOLE: &str = "console/";
/// Data of all namespaces. In official nodes this resource guards SQL on the embedded database.
pub const ADMIN: &str = "nacos/admin";
/// The switches of naming.
pub const SWITCHES: &str = "naming/switches";
/// Changing a password. Every user may do it; the endpoint checks whose password it is.
pub const PASSWORD: &str = "console/user/password";

/// A namespace in the name of a resource. The default one has no name, but clients call it `public` or `null`.
pub fn namespace(text: &str) -> &str {
    if ["public", "null"].iter().any(|name| text.eq_ignore_ascii_case(name)) { "" } else { text }
}

/// A service, or all services of a namespace when the name is empty.
pub fn of_service(namespace: &str, group: &str, name: &str) -> String {
    of(namespace, group, ResourceKind::Service, name)
}

/// A configuration, or all configurations of a namespace when the data id is empty.
pub fn of_config(namespace: &str, group: &str, data_id: &str) -> String {
    of(namespace, group, ResourceKind::Config, data_id)
}

/// An MCP server or an agent, or all of a namespace when the name is empty.
pub fn of_ai(namespace: &str, name: &str) -> String {
    of(namespace, "DEFAULT_GROUP", ResourceKind::Ai, name)
}

/// A lock. Locks have no namespace, and Nacos counts them to the default one.
pub fn of_lock(key: &str) -> String {
    format!(":*:lock/{key}")
}

pub(crate) fn of(space: &str, group: &str, kind: ResourceKind, name: &str) -> String {
    // The first colon ends the namespace, and the first slash the kind.
    let (space, kind) = (namespace(space).replace(':', "%3A"), kind.word());
    match name {
        "" => format!("{space}:*:{kind}/*"),
        _ => format!("{space}:{}:{kind}/{name}", group.replace('/', "%2F")),
    }
}

/// Namespace, group, and kind with name. `None` for resources that are no service and no configuration.
pub(crate) fn parts(resource: &str) -> Option<[&str; 3]> {
    let (space, rest) = resource.split_once(':')?;
    let (group, _) = rest.split_once('/')?.0.rsplit_once(':')?;
    Some([space, group, rest.get(group.len() + 1..)?])
}

/// Whether the pattern of a permission covers a resource. Each of its three parts covers the same part of the name
/// alone: groups and names may have colons, and `dev:A:*` must not open the group `A:x`.
pub(crate) fn covers(pattern: &str, resource: &str) -> bool {
    let (of_space, rest) = pattern.split_once(':').unwrap_or_default();
    let mut colons = rest.split('/').next().unwrap_or_default().match_indices(':').peekable();
    let (Some([space, group, name]), Some(_)) = (parts(resource), colons.peek()) else {
        return is_match(pattern, resource);
    };
    is_match(of_space, space) && colons.any(|(at, _)| is_match(&rest[..at], group) && is_match(&rest[at + 1..], name))
}

/// Whether a pattern can cover anything of a kind, in one namespace or in any.
pub(crate) fn reaches(pattern: &str, kind: ResourceKind, space: Option<&str>) -> bool {
    let of_space = pattern.split(':').next().unwrap_or_default();
    let named = pattern.split_once('/').and_then(|(before, _)| before.rsplit_once(':')).map(|(_, word)| word);
    let is_of_other = [ResourceKind::Config, ResourceKind::Service, ResourceKind::Ai]
        .iter()
        .any(|it| *it != kind && named == Some(it.word()));
    !of_space.contains('/') && !is_of_other && space.is_none_or(|it| is_match(of_space, namespace(it)))
}

/// Whether a pattern, in which a star stands for any text, describes the whole name. Official nodes take the rest of a
/// pattern for a regular expression, so that `a.b` gives a right to `axb` as well.
pub fn is_match(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = parts.next().and_then(|start| name.strip_prefix(start)) else { return false };
    let Some(end) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some((_, behind)) = rest.split_once(part) else { return false };
        rest = behind;
    }
    rest.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_official_nodes() {
        assert_eq!(of_service("public", "DEFAULT_GROUP", "s"), ":DEFAULT_GROUP:naming/s");
        assert_eq!(of_service("dev", "", ""), "dev:*:naming/*");
        assert_eq!(of_config("dev", "G", "app.yaml"), "dev:G:config/app.yaml");
        assert_eq!(of_config("", "G", ""), ":*:config/*");
        assert_eq!(of_config("Public", "G", "a"), ":G:config/a");
    }

    #[test]
    fn a_part_of_a_pattern_covers_only_its_part_of_a_name() {
        for (pattern, resource, is_covered) in [
            ("dev:A:*", of_config("dev", "A", "x:y"), true),
            ("dev:A:*", of_config("dev", "A:x", "y"), false),
            ("dev:A:x:*", of_config("dev", "A:x", "y"), true),
            ("dev:A:*", of_service("dev:A", "B", "s"), false),
            ("dev:A:naming/s*", of_service("dev", "A:naming/s", "other"), false),
            ("*:A:*", of_config("dev", "B", "x:A:y"), false),
            ("dev:*:config/a*", of_service("dev", "G", "x:config/a"), false),
            ("dev:*:naming/providers:a.B:*", of_service("dev", "G", "providers:a.B:1:"), true),
            ("dev:*", of_config("dev", "G", "a"), true),
            ("*:config/a", of_config("dev", "G", "a"), true),
            ("*", ADMIN.to_owned(), true),
            ("*:*:*", ADMIN.to_owned(), false),
        ] {
            assert_eq!(covers(pattern, &resource), is_covered, "{pattern} {resource}");
        }
    }

    #[test]
    fn only_stars_stand_for_something_else() {
        for (pattern, name, matches) in [
            ("dev:*:*", "dev:G:config/app", true),
            ("dev:*:*", "dev:*:naming/*", true),
            ("dev:*:*", "dev2:G:config/app", false),
            (":*:*", ":G:config/app", true),
            (":*:*", "dev:G:config/app", false),
            ("*", "anything", true),
            ("", "", true),
            ("", "a", false),
            ("dev:G:config/a.b", "dev:G:config/a.b", true),
            ("dev:G:config/a.b", "dev:G:config/axb", false),
            ("dev:(G|H):*", "dev:G:config/a", false),
            ("a*a", "a", false),
            ("a*a", "aa", true),
            ("a*b*c", "a1b2b3c", true),
            ("a*b*c", "a1c2b", false),
            ("**", "a", true),
        ] {
            assert_eq!(is_match(pattern, name), matches, "{pattern} {name}");
        }
    }
}
