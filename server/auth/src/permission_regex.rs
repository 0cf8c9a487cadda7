//! Reads the pattern of a permission as Nacos does: as a regular expression in which a star stands for any text.

use std::sync::OnceLock;

use regex::{Regex, RegexBuilder};

use super::resource;

/// The maximum size of a compiled expression. A pattern has at most 512 characters.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// The compiled forms of one permission's pattern. Each is compiled at its first use, and is `None` if that fails.
///
/// The permission stores the pattern, and passes it to every method. So all values of this type count as equal.
#[derive(Clone, Default)]
pub(crate) struct PermissionRegex {
    whole_pattern: OnceLock<Option<Regex>>,
    namespace_part: OnceLock<Option<Regex>>,
}

impl PartialEq for PermissionRegex {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl PermissionRegex {
    /// Whether the pattern matches the name of a resource.
    pub(crate) fn covers(&self, pattern: &str, resource: &str) -> bool {
        let Some(regex) = self.whole_pattern.get_or_init(|| compile(pattern)) else { return false };
        if regex.is_match(resource) {
            return true;
        }
        // Nacos 3 calls the default namespace `public`.
        let is_in_default_namespace = resource.starts_with(':');
        is_in_default_namespace && regex.is_match(&format!("public{resource}"))
    }

    /// Whether the pattern can match any resource in a namespace.
    pub(crate) fn covers_any_in(&self, pattern: &str, namespace: &str) -> bool {
        let namespace = resource::namespace(namespace);
        self.matches_namespace(pattern, namespace)
            || self.covers(pattern, &resource::of_config(namespace, "", ""))
            || self.covers(pattern, &resource::of_service(namespace, "", ""))
    }

    fn matches_namespace(&self, pattern: &str, namespace: &str) -> bool {
        let regex = self.namespace_part.get_or_init(|| compile(resource::namespace_part(pattern)));
        let Some(regex) = regex else { return false };
        regex.is_match(namespace) || (namespace.is_empty() && regex.is_match("public"))
    }
}

/// Compiles a pattern so that it must match a whole name. Returns `None` for syntax that only Java has, such as a lookahead.
pub(crate) fn compile(pattern: &str) -> Option<Regex> {
    let expression = pattern.replace('*', ".*");
    // The expression must be valid alone. Otherwise a stray parenthesis could close the group around it.
    build(&expression)?;
    build(&format!("^(?:{expression})$"))
}

fn build(expression: &str) -> Option<Regex> {
    RegexBuilder::new(expression).size_limit(COMPILED_BYTES_MAX).build().ok()
}

/// Whether a pattern has syntax of regular expressions besides stars. The names of resources never have such characters.
pub(crate) fn looks_like_regex(pattern: &str) -> bool {
    pattern.contains(['(', '[', '{', '|', '+', '?', '^', '\\'])
        || pattern.ends_with('$')
        || pattern.split([':', '/']).any(|part| part.starts_with(".*"))
}
