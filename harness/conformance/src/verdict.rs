//! Compares the answer of a target with the expectation and decides the verdict on a case.

use tandem_results::cases::REFUSED;
use tandem_results::harm::NO_ANSWER;
use tandem_results::refusal::is_refusal;
use tandem_results::{CaseResult, Differs, Level, Outcome};
use tandem_targets::spec::is_first_generation;

use super::answer::Answer;
use super::case::{Case, Topology};
use super::compare::{At, differences, levels, levels_and_fields};
use super::difference::Differences;
use super::group;
use super::kept::Kept;
use super::meaning;
use super::normal::Rules;
use super::place::Place;
use super::play::described;
use super::raw::{self, BareAnswer};
use super::recording::Recordings;

/// Why a case that is due has no verdict.
pub const NO_EXPECTATION: &str = "there is no recording and no reference";

/// The most fields of one difference that a result keeps.
const FIELDS_MAX: usize = 8;

/// An answer, or the reason for its absence.
pub(super) type Given = Result<Answer, String>;

/// The expected answers of a case.
pub(super) struct Expected {
    /// The answer of the reference or of its recording, and the addresses of that server.
    answer: Option<(Given, Place)>,
    /// The answer of a single server, when it is accepted as well.
    standalone: Option<(Given, Place)>,
    /// The recorded answer, when the live reference gave another one. Real Nacos then gives both, for example because
    /// a read does not yet see the write before it.
    recorded: Option<(Given, Place)>,
    rules: Rules,
}

impl Expected {
    /// Selects the expected answers. `live` is the answer of the live reference; without a reference, the recording is
    /// the expectation.
    pub(super) fn of(
        case: &Case,
        topology: Topology,
        recordings: &Recordings,
        live: Option<Option<(Given, Place)>>,
    ) -> Self {
        let rules = Rules::of(case, topology);
        let of_record = recording_of(recordings, case, topology);
        let is_late = case.late(topology).is_some();
        let recorded = match (&of_record, &live) {
            (Some((Ok(answer), place)), Some(Some((Ok(given), at)))) if !is_late => {
                differences(At { answer, place }, At { answer: given, place: at }, &rules)
                    .and_then(|_| of_record.clone())
            }
            _ => None,
        };
        let answer = match live {
            // An outdated answer of a reference member cannot be the expectation.
            Some(live) if is_late => of_record.or(live),
            Some(live) => live,
            None => of_record,
        };
        let standalone =
            case.or_standalone(topology).and_then(|_| recording_of(recordings, case, Topology::Standalone));
        Self { answer, recorded, standalone, rules }
    }

    /// The expected answer, if the reference gave one.
    pub(super) fn answer(&self) -> Option<&Answer> {
        self.answer.as_ref()?.0.as_ref().ok()
    }

    /// Gives a result both answers, even if they are the same.
    pub(super) fn show(&self, result: &mut CaseResult, observed: &Given) {
        result.expected = self.answer().map(Answer::to_result);
        result.observed = observed.as_ref().ok().map(Answer::to_result);
    }

    /// Whether the expectation is the recorded answer, or a live one like it.
    pub(super) fn is_as_recorded(&self) -> bool {
        self.recorded.is_none()
    }

    /// Whether the answer is that of a single server, in a case that accepts it.
    fn is_as_standalone(&self, observed: At<'_>) -> bool {
        match &self.standalone {
            Some((Ok(answer), at)) => differences(At { answer, place: at }, observed, &self.rules).is_none(),
            _ => false,
        }
    }

    /// Adds both answers and their differences to the result.
    fn shown(&self, mut result: CaseResult, expected: At<'_>, observed: At<'_>) -> CaseResult {
        (result.differs, result.fields) = levels_and_fields(expected, observed, &self.rules);
        result.fields.truncate(FIELDS_MAX);
        result.expected = Some(expected.answer.to_result());
        result.observed = Some(observed.answer.to_result());
        result
    }
}

/// The recorded answer of a case. For the cases of later versions, that of one server holds in a cluster, too.
fn recording_of(recordings: &Recordings, case: &Case, topology: Topology) -> Option<(Given, Place)> {
    let alone = || recordings.get(&case.id, Topology::Standalone).filter(|_| !is_first_generation(&case.since));
    let found = recordings.get(&case.id, topology).or_else(alone)?;
    Some((Ok(found.answer.clone()), found.place.clone()))
}

/// Context for the verdict on a case at one target.
pub(super) struct Verdict<'a> {
    pub case: &'a Case,
    pub topology: Topology,
    pub target: &'a str,
    /// Known differences of the target. They apply to Tandem servers only.
    pub known: Option<&'a Differences>,
}

impl Verdict<'_> {
    /// Whether the answer is as expected, so that the request need not be repeated.
    pub(super) fn is_settled(&self, expected: &Expected, observed: &Answer, place: &Place) -> bool {
        // Cases without a verdict or without an expected answer need no repetition.
        let Some((Ok(answer), at)) = expected.answer.as_ref().filter(|_| self.case.judged(self.topology)) else {
            return true;
        };
        let observed = At { answer: observed, place };
        expected.is_as_standalone(observed)
            || self.is_as(At { answer, place: at }, observed, &expected.rules)
            || matches!(&expected.recorded, Some((Ok(answer), at))
                if self.is_as(At { answer, place: at }, observed, &expected.rules))
    }

    /// Whether waiting cannot bring the answer closer in meaning: it is alike already, or the route does not exist.
    pub(super) fn is_settled_in_meaning(expected: &Expected, observed: &Answer, place: &Place) -> bool {
        let Some((Ok(answer), at)) = &expected.answer else { return true };
        let found = levels(At { answer, place: at }, At { answer: observed, place }, &expected.rules);
        [405, 410, 501].contains(&observed.status) || found.iter().all(|it| it.level != Level::Meaning)
    }

    /// Whether the answer is the wanted one, or differs from it as the case says.
    fn is_as(&self, wanted: At<'_>, observed: At<'_>, rules: &Rules) -> bool {
        // Headers and framing hardly change with time. Cases in which they do have a deadline of their own.
        let is_changing = self.case.deadline.is_some();
        let is_same = || levels(wanted, observed, rules).iter().all(|it| it.level == Level::Wire && !is_changing);
        match self.kept() {
            Some(kept) => {
                kept.check(wanted, observed, rules, |text| wanted.place.fill(text)).is_ok()
                    || (kept.chance.is_some() && is_same())
            }
            None => is_same(),
        }
    }

    /// Decides the verdict. `older` are the target's earlier answers to the same request.
    pub(super) fn judge(
        &self,
        expected: &Expected,
        observed: &Given,
        older: &[Answer],
        place: &Place,
    ) -> Option<CaseResult> {
        let mut result = self.compare(expected, &expected.answer, observed, older, place)?;
        if result.outcome == Outcome::Fail && expected.recorded.is_some() {
            let again = self.compare(expected, &expected.recorded, observed, older, place);
            if let Some(again) = again.filter(|it| is_closer(it, &result)) {
                result = again;
            }
            let note = "matches the recording, but not the reference in this run";
            result.reason = match (result.outcome, result.reason.as_str()) {
                (Outcome::Fail, reason) => format!("{reason}; the reference itself did not respond as recorded"),
                (_, "") => note.to_owned(),
                (_, reason) => format!("{reason} ({note})"),
            };
        }
        if expected.answer().is_some_and(|answer| is_refusal(&result.endpoint, answer.status, &answer.body)) {
            result.tags.push(REFUSED.to_owned());
        }
        if let (Some(hole), Ok(answer)) = (&self.case.hole, observed) {
            result.tags.extend(hole.tag(self.target, &answer.body));
        }
        Some(result)
    }

    /// Compares an answer with `wanted`, one of the expected answers.
    fn compare(
        &self,
        expected: &Expected,
        wanted: &Option<(Given, Place)>,
        observed: &Given,
        older: &[Answer],
        place: &Place,
    ) -> Option<CaseResult> {
        let rules = &expected.rules;
        if let (Ok(answer), Some(reason)) = (observed, self.case.or_standalone(self.topology))
            && expected.is_as_standalone(At { answer, place })
        {
            return self.result(Outcome::Pass, &format!("matches the response of a standalone node: {reason}"));
        }
        let (wanted, at) = match wanted {
            Some((Ok(answer), at)) => (answer, at),
            Some((Err(error), _)) => {
                return self.result(Outcome::Error, &format!("the reference did not respond: {error}"));
            }
            None => return self.result(Outcome::Skip, NO_EXPECTATION),
        };
        let observed = match observed {
            Ok(answer) => answer,
            Err(error) => {
                let mut result = self.result(Outcome::Error, error)?;
                result.differs.push(Differs { level: Level::Meaning, what: NO_ANSWER.to_owned() });
                return Some(result);
            }
        };
        let (left, right) = (At { answer: wanted, place: at }, At { answer: observed, place });
        if let Some((kept, known)) = self.kept().zip(self.known) {
            let difference = kept.differences(left, right, rules);
            let said = kept.check(left, right, rules, |text| at.fill(text));
            let (outcome, reason) = kept.verdict(known.row(&kept.difference), difference.as_deref(), said);
            let mut result = self.result(outcome, &reason)?;
            if outcome == Outcome::Pass {
                return Some(result);
            }
            result.difference = Some(kept.difference.clone());
            return Some(expected.shown(result, left, right));
        }
        let shortcoming = self.known.and_then(|known| known.known(&self.case.result_id(self.topology)));
        let Some(difference) = differences(left, right, rules) else {
            let mut result = self.result(Outcome::Pass, "")?;
            shortcoming.inspect(|it| it.miss(&mut result));
            return Some(result);
        };
        // Tandem members never get the tolerance for late answers.
        if let Some(reason) = self.case.late(self.topology).filter(|_| self.known.is_none()) {
            let is_late = |answer| differences(At { answer, place }, right, rules).is_none();
            if older.iter().any(is_late) {
                return self.result(Outcome::Pass, &format!("matches an earlier response: {reason}"));
            }
        }
        let mut result = self.result(Outcome::Fail, &difference)?;
        shortcoming.inspect(|it| it.explain(&mut result));
        Some(expected.shown(result, left, right))
    }

    /// The deliberate difference of this target in this case.
    fn kept(&self) -> Option<&Kept> {
        self.known.and_then(|_| self.case.kept_at(self.topology.suffix()))
    }

    /// Builds the result; `None` for a case without a verdict in this topology.
    pub(super) fn result(&self, outcome: Outcome, reason: &str) -> Option<CaseResult> {
        self.case.judged(self.topology).then(|| CaseResult {
            outcome,
            reason: reason.to_owned(),
            ..open_result(self.case, self.case.result_id(self.topology), self.target)
        })
    }
}

/// The response to the last request of a case. That of a gRPC client has its `resultCode` as the status.
pub(super) fn last_response(case: &Case, answer: &Answer) -> BareAnswer {
    let whole = || BareAnswer { status: answer.status, body: answer.body.clone() };
    let last = raw::bare_answers(&answer.body).pop().filter(|_| !case.raw.is_empty());
    last.map_or_else(whole, |last| meaning::as_http(&last))
}

/// Whether a comparison ended better than a failed one. Beside 2.x and 3.x most equivalent answers fail in text or headers.
fn is_closer(result: &CaseResult, failed: &CaseResult) -> bool {
    result.outcome != Outcome::Fail
        || [Level::Meaning, Level::Text].into_iter().any(|level| result.is_alike(level) && !failed.is_alike(level))
}

/// A result of a case without a verdict.
pub fn open_result(case: &Case, id: String, target: &str) -> CaseResult {
    CaseResult {
        id,
        area: case.area.clone(),
        endpoint: group::endpoint(case),
        group: group::group(case).to_owned(),
        target: target.to_owned(),
        tags: case.tags.clone(),
        request: described(case),
        ..CaseResult::default()
    }
}
