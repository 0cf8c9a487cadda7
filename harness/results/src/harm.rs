//! What a difference means for a client, and how much harm it does. Every list of differences is ranked by this.

use crate::cases::{AFTER_DELETION, Likeness, REFUSED, has_tag};
use crate::refusal::{error_in_body, is_failure};
use crate::{Answer, CaseResult, Field, Level, named};

/// The description of a success in place of a failure.
pub const SUCCEEDS: &str = "succeeds where the reference refuses";

/// The beginning of the description of a failure in place of a success. The status follows.
pub const FAILS_WITH: &str = "fails with status ";

/// The description of a missing response.
pub const NO_ANSWER: &str = "no answer";

/// The description of a response that is no JSON, such as the page that some servers send for every unknown path.
pub const NO_JSON: &str = "text instead of JSON";

/// The beginning of the description of a longer or shorter list. The name of the list follows.
pub const OTHER_LENGTH: &str = "another number of entries in ";

/// Fields that only tell a client when to ask again, or that are texts for people.
const MINOR_FIELDS: [&str; 5] = ["cacheMillis", "clientBeatInterval", "lightBeatEnabled", "tokenTtl", "message"];

/// Texts by which Nacos says that what a client reads does not exist.
const NOT_FOUND: [&str; 4] = ["not exist", "not found", "no matched", "no ips found"];

named! {
    /// The kinds of difference that a client would notice, the most harmful first.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Harm {
        /// The server accepts a request for which the caller has no permission at the reference.
        MissingPermissionCheck = "permission not checked",
        /// A read returns what was deleted before it.
        LostDeletion = "lost deletion",
        /// The server refuses, for lack of a permission, a request that works at the reference.
        Denied = "access denied",
        /// A request that works at the reference fails, or gets no response.
        Failure = "request fails",
        /// The response has other data.
        WrongData = "different data",
        /// The server accepts a request that the reference refuses as invalid.
        Lenient = "invalid request accepted",
        /// Only a hint for the client differs, or the form of a refusal.
        Minor = "minor",
    }
}

impl Harm {
    /// The place in a ranking. Other data does as much harm as a failure, because nobody is told about it.
    pub fn rank(self) -> Self {
        if self == Self::WrongData { Self::Failure } else { self }
    }

    /// Whether the client gets no successful response.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Denied | Self::Failure)
    }
}

named! {
    /// The three groups into which the differing requests are counted. Each is in exactly one.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Effect {
        /// It works at the reference, and fails at the target.
        Fails = "fails",
        /// It works at both, and gets another response.
        Changes = "changes",
        /// The reference refuses it, and the target responds in another way.
        Refused = "refused",
    }
}

impl Effect {
    /// The group of a case; `None` if it does not differ at this level.
    pub fn of(case: &CaseResult, level: Level) -> Option<Self> {
        if !Likeness::of(case, level).is_difference() {
            return None;
        }
        if has_tag(case, REFUSED) {
            return Some(Self::Refused);
        }
        let has_failed = findings(case).iter().any(|finding| finding.harm.is_failure());
        Some(if has_failed { Self::Fails } else { Self::Changes })
    }
}

/// One difference that a client would notice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding<'a> {
    /// Its kind.
    pub harm: Harm,
    /// Its description without values, which equal differences of many cases share.
    pub what: String,
    /// The part of the response with both values, if the results have it.
    pub field: Option<&'a Field>,
}

/// The differences of a case that a client would notice, the most harmful first.
pub fn findings(case: &CaseResult) -> Vec<Finding<'_>> {
    if case.differs.iter().all(|differs| differs.level != Level::Meaning) {
        return Vec::new();
    }
    if let Some(finding) = about_error_in_body(case) {
        return vec![finding];
    }
    let noticed = case.differs.iter().filter(|differs| differs.level == Level::Meaning);
    let mut findings = Vec::new();
    for (position, differs) in noticed.enumerate() {
        let field = case.fields.get(position);
        findings.push(Finding { harm: harm_of(case, &differs.what, field), what: differs.what.clone(), field });
    }
    findings.sort_by_key(|finding| finding.harm);
    findings
}

/// The difference where a response has status 200 and an error in its body. The differing fields only follow from it.
fn about_error_in_body(case: &CaseResult) -> Option<Finding<'_>> {
    let (expected, observed) = case.expected.as_ref().zip(case.observed.as_ref())?;
    let error_of = |answer: &Answer| error_in_body(&case.endpoint, answer.status, &answer.body);
    let (harm, what) = match (error_of(expected), error_of(observed)) {
        (None, None) => return None,
        (None, Some(error)) if !is_failure(expected.status) => {
            let harm = if error == "code 403" { Harm::Denied } else { Harm::Failure };
            (harm, format!("fails with {error} in a response with status 200"))
        }
        (Some(_), None) if !is_failure(observed.status) => (harm_of_success(case, &expected.body), SUCCEEDS.to_owned()),
        _ => (Harm::Minor, "refuses the request differently from the reference".to_owned()),
    };
    Some(Finding { harm, what, field: case.fields.first() })
}

fn harm_of(case: &CaseResult, what: &str, field: Option<&Field>) -> Harm {
    if what == SUCCEEDS {
        let of_answer = || case.expected.as_ref().map(|answer| format!("{} {}", answer.status, answer.body));
        let refusal = field.map(|field| field.expected.clone()).or_else(of_answer);
        return harm_of_success(case, &refusal.unwrap_or_default());
    }
    if let Some(status) = what.strip_prefix(FAILS_WITH) {
        let is_denied = is_about_permission(status) || field.is_some_and(|field| is_about_permission(&field.observed));
        return if is_denied { Harm::Denied } else { Harm::Failure };
    }
    if what == NO_ANSWER || what == NO_JSON {
        return Harm::Failure;
    }
    if what.starts_with(OTHER_LENGTH) && has_tag(case, AFTER_DELETION) && field.is_some_and(has_more_entries) {
        return Harm::LostDeletion;
    }
    let name = what.trim_end_matches('`').rsplit(['`', '.']).next().unwrap_or_default();
    if MINOR_FIELDS.contains(&name) && !what.contains("metadata") { Harm::Minor } else { Harm::WrongData }
}

/// The harm of a success where the reference has sent this refusal: its status, if it has one, and its body.
fn harm_of_success(case: &CaseResult, refusal: &str) -> Harm {
    if is_about_permission(refusal) {
        return Harm::MissingPermissionCheck;
    }
    // Spring's page for an unknown route has the path, and says nothing about data.
    let lacks_route = refusal.contains("\"path\":");
    let lacks_data =
        !lacks_route && (refusal.starts_with("404") || NOT_FOUND.iter().any(|text| refusal.contains(text)));
    let is_read = case.endpoint.starts_with("GET ") || case.endpoint.starts_with("gRPC ");
    match (lacks_data && is_read, has_tag(case, AFTER_DELETION)) {
        (true, true) => Harm::LostDeletion,
        (true, false) => Harm::WrongData,
        (false, _) => Harm::Lenient,
    }
}

fn is_about_permission(refusal: &str) -> bool {
    let has_status = refusal.split(' ').next().is_some_and(|status| status == "401" || status == "403");
    has_status || refusal.contains("\"errorCode\":403") || refusal.contains("\"code\":403")
}

/// Whether the target's list is the longer one. Both values begin with their number of entries.
fn has_more_entries(field: &Field) -> bool {
    let entries = |value: &str| value.split(' ').next().and_then(|number| number.parse::<u64>().ok());
    entries(&field.observed) > entries(&field.expected)
}

/// A difference at any level, without its values. Lists of differences count the cases that share one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cause {
    /// The first level at which it counts.
    pub level: Level,
    /// Its kind; [`Harm::Minor`] beyond the meaning.
    pub harm: Harm,
    /// Its description.
    pub what: String,
}

impl Cause {
    /// The differences of a case that count at a level.
    pub fn all_of(case: &CaseResult, level: Level) -> Vec<Self> {
        let noticed = findings(case).into_iter().map(|it| Self { level: Level::Meaning, harm: it.harm, what: it.what });
        let unnoticed = case.differs.iter().filter(|differs| differs.level > Level::Meaning && differs.level <= level);
        noticed.chain(unnoticed.map(|it| Self { level: it.level, harm: Harm::Minor, what: it.what.clone() })).collect()
    }
}
