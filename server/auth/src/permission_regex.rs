//! The resource of a permission as official nodes read it: a regular expression in which a star stands for any text.

use std::sync::OnceLock;

use regex::{Regex, RegexBuilder};

use super::resource;

/// Maximum size of a compiled expression, bytes. A resource has at most 512 characters.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// An expression that is compiled at its first use. It equals every other one, because its permission has the text.
#[derive(Clone, Default)]
pub(crate) struct PermissionRegex {
    whole: OnceLock<Option<Regex>>,
    namespace: OnceLock<Option<Regex>>,
}

impl PartialEq for PermissionRegex {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl PermissionRegex {
    pub(crate) fn covers(&self, pattern: &str, resource: &str) -> bool {
        // Nacos 3 calls the default namespace `public`.
        let matches = |it: &Regex| {
            it.is_match(resource) || resource.starts_with(':') && it.is_match(&format!("public{resource}"))
        };
        self.whole.get_or_init(|| compile(pattern)).as_ref().is_some_and(matches)
    }

    /// Whether it covers anything in a namespace.
    pub(crate) fn reaches(&self, pattern: &str, namespace: &str) -> bool {
        let (namespace, first) = (resource::namespace(namespace), pattern.split(':').next().unwrap_or_default());
        let matches = |it: &Regex| it.is_match(namespace) || namespace.is_empty() && it.is_match("public");
        self.namespace.get_or_init(|| compile(first)).as_ref().is_some_and(matches)
            || [resource::of_config, resource::of_service]
                .iter()
                .any(|all| self.covers(pattern, &all(namespace, "", "")))
    }
}

/// `None` for what only Java understands, such as a lookahead.
pub(crate) fn compile(pattern: &str) -> Option<Regex> {
    let text = pattern.replace('*', ".*");
    let build = |text: &str| RegexBuilder::new(text).size_limit(COMPILED_BYTES_MAX).build().ok();
    // Alone first, so that a stray parenthesis cannot close the group.
    build(&text).and_then(|_| build(&format!("^(?:{text})$")))
}

/// Whether the author of a pattern relies on more than stars. Names have no such characters.
pub(crate) fn is_meant(pattern: &str) -> bool {
    pattern.contains(['(', '[', '{', '|', '+', '?', '^', '\\'])
        || pattern.ends_with('$')
        || pattern.split([':', '/']).any(|part| part.starts_with(".*"))
}
