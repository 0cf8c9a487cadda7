//! The tags and areas of API cases, and what they mean for a verdict.

use crate::{CaseResult, Level, Outcome, named};

/// Why only real Nacos gets the cases of an API that the reference has switched off.
pub const RETIRED: &str = "this version has switched /v2 off; --as 2.3.2 compares it";

/// Area of the cases that repeat what users have reported.
pub const FIELD: &str = "field";

/// Area of the cases that try known security holes.
pub const SECURITY: &str = "security";

/// Start of the areas whose cases are the steps of a program on an official SDK.
pub const PROGRAM: &str = "client-";

/// Tag of a case that differs, at any level, by a known shortcoming.
pub const KNOWN: &str = "known-difference";

/// Tag of a case that differs, at any level, exactly as intended.
pub const INTENDED: &str = "intended-difference";

/// Tag of a case that needs a server with authentication enabled.
pub const AUTHENTICATED: &str = "authenticated";

/// Tag of a differing read that follows the deletion of what it reads.
pub const AFTER_DELETION: &str = "after-deletion";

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
        OnPurpose = "intentional",
        /// It is the same at this level.
        Same = "same",
        /// The request was not sent, or is not judged.
        Skipped = "not tested",
    }
}

impl Likeness {
    /// The likeness of a case at a level.
    pub fn of(case: &CaseResult, level: Level) -> Self {
        match case.outcome {
            Outcome::Skip => Self::Skipped,
            Outcome::Error => Self::Unknown,
            _ if has_tag(case, UNLISTED) => Self::Unexplained,
            _ if case.is_alike(level) => Self::Same,
            _ if has_tag(case, KNOWN) => Self::Known,
            _ if case.outcome == Outcome::Kept || has_tag(case, INTENDED) => Self::OnPurpose,
            _ => Self::Unexplained,
        }
    }

    /// The verdict that `results.json` and `junit.xml` have for this likeness.
    pub fn outcome(self) -> Outcome {
        match self {
            Self::Unexplained => Outcome::Fail,
            Self::Unknown => Outcome::Error,
            Self::Known | Self::OnPurpose => Outcome::Kept,
            Self::Same => Outcome::Pass,
            Self::Skipped => Outcome::Skip,
        }
    }

    /// Whether the request was sent, and did not get the same response.
    pub fn is_difference(self) -> bool {
        self < Self::Same
    }
}

/// Whether a case is unexplained: it differs at this level and no row says so, or it contradicts the list.
pub fn is_open(case: &CaseResult, level: Level) -> bool {
    Likeness::of(case, level) < Likeness::Known
}

/// Whether a case has this tag.
pub fn has_tag(case: &CaseResult, tag: &str) -> bool {
    case.tags.iter().any(|it| it == tag)
}

/// Adds a tag that a case does not have yet.
pub fn add_tag(case: &mut CaseResult, tag: &str) {
    if !has_tag(case, tag) {
        case.tags.push(tag.to_owned());
    }
}

/// The beginning of the tag that says that a target has a hole, which ends with its number.
pub fn hole_prefix(target: &str) -> String {
    format!("{target} has ")
}

/// The known holes of a target in one line. `None` when none was tried.
pub fn holes(target: &str, cases: &[CaseResult]) -> Option<String> {
    let is_tried = |case: &&CaseResult| case.target == target && case.area == SECURITY && case.outcome != Outcome::Skip;
    let tried = || cases.iter().filter(is_tried);
    tried().next()?;
    let start = hole_prefix(target);
    let mut holes: Vec<&str> =
        tried().flat_map(|case| &case.tags).filter_map(|tag| tag.strip_prefix(start.as_str())).collect();
    holes.sort_by_key(|name| name.split('-').next_back().and_then(|number| number.parse::<u32>().ok()));
    holes.dedup();
    Some(match holes.as_slice() {
        [] => "none of the tested vulnerabilities".to_owned(),
        holes => format!("{} (compat/spec/config-auth-console.md §8)", holes.join(", ")),
    })
}
