//! Known security holes, and which servers have them.

use regex::Regex;
use serde::Deserialize;

use crate::results::CaseResult;

/// Area of the cases that try known holes.
const AREA: &str = "security";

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
        is_there.then(|| format!("{}{}", start(target), self.name))
    }
}

fn start(target: &str) -> String {
    format!("{target} has ")
}

/// The known holes of a target in one line. `None` when none was tried.
pub(crate) fn told(target: &str, cases: &[CaseResult]) -> Option<String> {
    let tried = || cases.iter().filter(|case| case.target == target && case.area == AREA);
    tried().next()?;
    let start = start(target);
    let mut holes: Vec<&str> =
        tried().flat_map(|case| &case.tags).filter_map(|tag| tag.strip_prefix(start.as_str())).collect();
    holes.sort_by_key(|name| name.split('-').next_back().and_then(|number| number.parse::<u32>().ok()));
    holes.dedup();
    Some(match holes.as_slice() {
        [] => "none of those tried".to_owned(),
        holes => format!("{} (compat/spec/config-auth-console.md §8)", holes.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_are_told_by_target_in_order() {
        let case = |target: &str, name: &str, body: &str| {
            let hole = Hole { name: name.to_owned(), shows: "password".to_owned() };
            CaseResult {
                area: AREA.to_owned(),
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
        let text = told("nacos", &cases).unwrap();
        assert!(text.starts_with("S-2, S-10 ("), "{text}");
        assert!(told("tandem", &cases).unwrap().starts_with("none"));
        assert_eq!(told("other", &cases), None);
    }
}
