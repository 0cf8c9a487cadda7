//! The tags and areas of API cases, and what they mean for a verdict.

use crate::{CaseResult, Level, Outcome, named};

/// Area of the cases that repeat what users have reported.
pub const FIELD: &str = "field";

/// Area of the cases that try known security holes.
pub const SECURITY: &str = "security";

/// Start of the areas whose cases are the steps of a program on an official SDK.
pub const PROGRAM: &str = "client-";

/// Tag of a failed case with a known shortcoming.
pub const KNOWN: &str = "known-difference";

/// Tag of a case that contradicts the list, whatever the level of the comparison.
pub const UNLISTED: &str = "not-as-listed";

/// Tag of a case whose request the reference refuses. A server that refuses everything is right there, too.
pub const REFUSED: &str = "refused";

/// The reference of cases that all say what they expect.
pub const EXPECTATIONS: &str = "expectations";

named! {
    /// How a response stands to that of the reference. Every count, table and exit code is made of these.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Likeness {
        /// It differs, and nothing explains that.
        Unexplained = "differs",
        /// There was no response, or nothing to compare it with.
        Unknown = "unknown",
        /// It differs by a listed shortcoming.
        Known = "known",
        /// It differs as the list says it should.
        OnPurpose = "on purpose",
        /// It is the same at this level.
        Same = "same",
        /// The request was not sent, or is not judged.
        Skipped = "skipped",
    }
}

impl Likeness {
    /// The likeness of a case at a level.
    pub fn of(case: &CaseResult, level: Level) -> Self {
        match case.outcome {
            Outcome::Skip => Self::Skipped,
            Outcome::Error if is_open(case, level) => Self::Unknown,
            _ if is_open(case, level) => Self::Unexplained,
            _ if case.is_alike(level) => Self::Same,
            Outcome::Kept => Self::OnPurpose,
            _ => Self::Known,
        }
    }

    /// Whether the request was sent, and did not get the same response.
    pub fn is_difference(self) -> bool {
        self < Self::Same
    }
}

/// Whether a failed case has a known shortcoming.
pub fn is_known(case: &CaseResult) -> bool {
    case.outcome == Outcome::Fail && has_tag(case, KNOWN)
}

/// Whether a case is unexplained: it differs at this level and no row says so, or it contradicts the list.
pub fn is_open(case: &CaseResult, level: Level) -> bool {
    let has_failed = matches!(case.outcome, Outcome::Fail | Outcome::Error);
    has_failed && (has_tag(case, UNLISTED) || !case.is_alike(level) && !is_known(case))
}

/// Whether a case has this tag.
pub fn has_tag(case: &CaseResult, tag: &str) -> bool {
    case.tags.iter().any(|it| it == tag)
}

/// The beginning of the tag that says that a target has a hole, which ends with its number.
pub fn hole_prefix(target: &str) -> String {
    format!("{target} has ")
}

/// The known holes of a target in one line. `None` when none was tried.
pub fn holes(target: &str, cases: &[CaseResult]) -> Option<String> {
    let tried = || cases.iter().filter(|case| case.target == target && case.area == SECURITY);
    tried().next()?;
    let start = hole_prefix(target);
    let mut holes: Vec<&str> =
        tried().flat_map(|case| &case.tags).filter_map(|tag| tag.strip_prefix(start.as_str())).collect();
    holes.sort_by_key(|name| name.split('-').next_back().and_then(|number| number.parse::<u32>().ok()));
    holes.dedup();
    Some(match holes.as_slice() {
        [] => "none of those tried".to_owned(),
        holes => format!("{} (compat/spec/config-auth-console.md §8)", holes.join(", ")),
    })
}
