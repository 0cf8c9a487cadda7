//! The names of resources, and the patterns by which permissions refer to them (compat/spec/config-auth-console.md §5.3).
//!
//! A resource in a namespace is called `NAMESPACE:GROUP:KIND/NAME`, such as `dev:DEFAULT_GROUP:config/app.yaml`. The
//! default namespace is the empty text. A few other resources have fixed names, such as [`SWITCHES`]. A pattern is a name
//! in which a star stands for any text, such as `dev:*:*`.

/// The kind of access to a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Reading the resource.
    Read,
    /// Changing the resource.
    Write,
}

impl Action {
    /// Returns the letter that the action of a permission (`r`, `w` or `rw`) must contain.
    pub(crate) fn letter(self) -> char {
        match self {
            Action::Read => 'r',
            Action::Write => 'w',
        }
    }
}

/// The kinds of resources in a namespace.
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
    const ALL: [ResourceKind; 3] = [ResourceKind::Config, ResourceKind::Service, ResourceKind::Ai];

    /// Returns the word for this kind in the name of a resource.
    fn word(self) -> &'static str {
        match self {
            ResourceKind::Config => "config",
            ResourceKind::Service => "naming",
            ResourceKind::Ai => "ai",
        }
    }
}

/// The beginning of the resources that only administrators may access.
pub(crate) const ADMIN_ONLY_PREFIX: &str = "console/";
/// The resource for the data of all namespaces. Nacos uses it to guard SQL on its embedded database.
pub const ADMIN: &str = "nacos/admin";
/// The resource for the switches of the naming service.
pub const SWITCHES: &str = "naming/switches";
/// The resource for changing a password. Every user has access; the endpoint checks whose password it is.
pub const PASSWORD: &str = "console/user/password";

/// Returns a namespace as the name of a resource has it. The default namespace, which clients call `public` or `null`,
/// becomes the empty text.
pub fn namespace(text: &str) -> &str {
    let is_default = text.eq_ignore_ascii_case("public") || text.eq_ignore_ascii_case("null");
    if is_default { "" } else { text }
}

/// Returns the resource of a service. With an empty name, it stands for all services of the namespace.
pub fn of_service(namespace: &str, group: &str, name: &str) -> String {
    of(namespace, group, ResourceKind::Service, name)
}

/// Returns the resource of a configuration. With an empty data id, it stands for all configurations of the namespace.
pub fn of_config(namespace: &str, group: &str, data_id: &str) -> String {
    of(namespace, group, ResourceKind::Config, data_id)
}

/// Returns the resource of an MCP server or an agent. With an empty name, it stands for all of them in the namespace.
pub fn of_ai(namespace: &str, name: &str) -> String {
    of(namespace, "DEFAULT_GROUP", ResourceKind::Ai, name)
}

/// Returns the resource of a lock. Locks have no namespace, and Nacos puts them into the default namespace.
pub fn of_lock(key: &str) -> String {
    format!(":*:lock/{key}")
}

/// Returns the name of a resource. With an empty name, it stands for all resources of the kind in the namespace.
fn of(namespace_id: &str, group: &str, kind: ResourceKind, name: &str) -> String {
    // The first colon ends the namespace, and the first slash ends the kind. So neither may occur earlier.
    let namespace = namespace(namespace_id).replace(':', "%3A");
    let kind = kind.word();
    if name.is_empty() {
        return format!("{namespace}:*:{kind}/*");
    }
    let group = group.replace('/', "%2F");
    format!("{namespace}:{group}:{kind}/{name}")
}

/// Returns the beginning of a resource or a pattern, up to its first colon.
pub(crate) fn namespace_part(resource: &str) -> &str {
    resource.split(':').next().unwrap_or_default()
}

/// Returns the resource that stands for all resources of a kind in a namespace, such as `dev:*:config/*`.
pub(crate) fn all_of(kind: ResourceKind, namespace_id: &str) -> String {
    of(namespace_id, "", kind, "")
}

/// Whether a resource belongs to a namespace. The resources with fixed names do not.
pub(crate) fn is_namespaced(resource: &str) -> bool {
    split(resource).is_some()
}

/// The three parts of the name of a resource in a namespace.
struct ResourceParts<'a> {
    namespace: &'a str,
    group: &'a str,
    /// `KIND/NAME`.
    kind_and_name: &'a str,
}

/// Splits the name of a resource. Returns `None` for a resource that is in no namespace.
fn split(resource: &str) -> Option<ResourceParts<'_>> {
    let (namespace, rest) = resource.split_once(':')?;
    let (group_and_kind, _name) = rest.split_once('/')?;
    let (group, _kind) = group_and_kind.rsplit_once(':')?;
    Some(ResourceParts { namespace, group, kind_and_name: rest.get(group.len() + 1..)? })
}

/// Whether the pattern of a permission covers a resource.
///
/// Each part of the pattern must match the same part of the resource. Groups and names may contain colons, and the
/// pattern `dev:A:*` must not give access to the group `A:x`.
pub(crate) fn covers(pattern: &str, resource: &str) -> bool {
    let (namespace_pattern, rest) = pattern.split_once(':').unwrap_or_default();
    let before_slash = rest.split('/').next().unwrap_or_default();
    let has_three_parts = before_slash.contains(':');
    let parts = match split(resource) {
        Some(parts) if has_three_parts => parts,
        _ => return is_match(pattern, resource),
    };
    if !is_match(namespace_pattern, parts.namespace) {
        return false;
    }
    // Any colon before the slash may be the one that ends the group.
    before_slash
        .match_indices(':')
        .any(|(colon, _)| is_match(&rest[..colon], parts.group) && is_match(&rest[colon + 1..], parts.kind_and_name))
}

/// Whether a pattern can cover any resource of a kind. Without a namespace, any namespace counts.
pub(crate) fn can_cover(pattern: &str, kind: ResourceKind, namespace_id: Option<&str>) -> bool {
    let namespace_pattern = namespace_part(pattern);
    // Such a pattern is for a resource with a fixed name.
    if namespace_pattern.contains('/') {
        return false;
    }
    if kind_in(pattern).is_some_and(|named| named != kind) {
        return false;
    }
    namespace_id.is_none_or(|id| is_match(namespace_pattern, namespace(id)))
}

/// Returns the kind that a pattern names without a star.
fn kind_in(pattern: &str) -> Option<ResourceKind> {
    let (before_slash, _) = pattern.split_once('/')?;
    let (_, word) = before_slash.rsplit_once(':')?;
    ResourceKind::ALL.into_iter().find(|kind| kind.word() == word)
}

/// Whether a pattern, in which a star stands for any text, matches the whole name.
///
/// No other character is special. Nacos reads the pattern as a regular expression, so that `a.b` also matches `axb` there.
pub fn is_match(pattern: &str, name: &str) -> bool {
    let mut literals = pattern.split('*');
    let first = literals.next().unwrap_or_default();
    let Some(mut rest) = name.strip_prefix(first) else { return false };
    let Some(last) = literals.next_back() else { return rest.is_empty() };
    for literal in literals {
        let Some((_, after)) = rest.split_once(literal) else { return false };
        rest = after;
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_have_the_same_names_as_in_nacos() {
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
    fn only_a_star_is_a_wildcard() {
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
