//! Known security holes, and which servers have them.

use regex::Regex;
use serde::Deserialize;
use tandem_results::cases::hole_prefix;

/// How the answer to a case tells that a server has a hole.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hole {
    /// Number in `compat/spec/config-auth-console.md` §8, e.g. `S-1`.
    pub name: String,
    /// Regular expression that matches the body only when the server has the hole.
    pub shows: String,
}

impl Hole {
    /// Tag of the result when the server has the hole, e.g. `nacos@1.4.1 has S-1`. Reports show the tags of all targets
    /// together.
    pub(super) fn tag(&self, target: &str, body: &str) -> Option<String> {
        // Expressions are validated when the case is read.
        let is_there = Regex::new(&self.shows).is_ok_and(|it| it.is_match(body));
        is_there.then(|| format!("{}{}", hole_prefix(target), self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_results::CaseResult;
    use tandem_results::cases::{SECURITY, holes};

    #[test]
    fn holes_are_told_by_target_in_order() {
        let case = |target: &str, name: &str, body: &str| {
            let hole = Hole { name: name.to_owned(), shows: "password".to_owned() };
            CaseResult {
                area: SECURITY.to_owned(),
                target: target.to_owned(),
                tags: hole.tag(target, body).into_iter().collect(),
                ..CaseResult::default()
            }
        };
        let cases = [
            case("nacos", "S-10", "password"),
            case("nacos", "S-2", "password"),
            case("nacos", "S-2", "password"),
            case("nacos", "S-3", "refused"),
            case("tandem", "S-2", "refused"),
        ];
        let text = holes("nacos", &cases).unwrap();
        assert!(text.starts_with("S-2, S-10 ("), "{text}");
        assert!(holes("tandem", &cases).unwrap().starts_with("none"));
        assert_eq!(holes("other", &cases), None);
    }
}
