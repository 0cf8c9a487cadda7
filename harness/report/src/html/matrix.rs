//! The compatibility matrix: endpoints and groups of parameters by target, with the cases behind each number.

use serde::Serialize;
use tandem_results::{CaseResult, Counts, Outcome};

use super::Colours;
use crate::difference::{self, Part};
use crate::format;
use crate::levels::{self, Levels, Reason};
use crate::score::{self, Case, Endpoint, Score};

/// Maximum number of cases with full answers, for judged servers and for other versions of Nacos. Further cases show only
/// the reason. Without this limit, a target that fails everything would make the page too large for browsers.
const DETAILS_MAX: usize = 400;
/// Number of reasons per target that are visible at once.
const REASONS_FIRST: usize = 10;
/// Maximum number of reasons per target.
const REASONS_MAX: usize = 60;
/// Maximum length of a request, in characters.
const REQUEST_CHARS: usize = 600;
/// Maximum length of a reason, in characters.
const REASON_CHARS: usize = 400;

/// Data of the matrix and of the table of areas.
#[derive(Debug, Serialize)]
pub(super) struct View {
    reference: String,
    targets: Vec<(String, usize)>,
    /// Whether a column belongs to another version of Nacos, which is not judged.
    has_informative: bool,
    areas: Vec<(String, Vec<Cell>)>,
    total: Vec<Cell>,
    levels: Vec<LevelsView>,
    levels_method: &'static str,
    reasons_order: &'static str,
    endpoints: Vec<EndpointView>,
    /// Number of cases that are shown without their answers.
    shortened: usize,
    cases: String,
}

/// Equal answers of a target by level, and the reasons for differences.
#[derive(Debug, Serialize)]
struct LevelsView {
    target: String,
    colour: usize,
    /// Whether it is another version of Nacos.
    is_informative: bool,
    /// The caller, and the equal answers at each level.
    rows: Vec<(&'static str, [String; 3])>,
    /// What to fix first.
    first: Vec<Reason>,
    /// The other reasons.
    rest: Vec<Reason>,
}

/// Counts of a target.
#[derive(Debug, Serialize)]
struct Cell {
    target: String,
    /// Passed and tried cases, e.g. `12/14`; a dash when none was tried.
    text: String,
    /// Judgement: `all`, `kept`, `some`, `other`, `unjudged` or `none`.
    kind: &'static str,
    /// Description of the cases that did not pass.
    shortfall: String,
    /// Short form of `shortfall`.
    brief: String,
}

#[derive(Debug, Serialize)]
struct EndpointView {
    method: String,
    path: String,
    /// Group of parameters.
    group: String,
    /// Position in the order of the API.
    at: usize,
    /// Sort key by column: the number of cases that did not pass. Deliberate differences weigh less than others.
    short: Vec<f64>,
    cells: Vec<Cell>,
    cases: Vec<CaseView>,
}

#[derive(Debug, Serialize)]
struct CaseView {
    id: String,
    area: String,
    request: String,
    tags: Vec<String>,
    /// Outcomes of all targets for the filter, e.g. `pass fail`.
    outcomes: String,
    /// Name and outcome of each target.
    marks: Vec<(String, &'static str)>,
    /// Details of results that did not pass.
    troubles: Vec<Trouble>,
}

#[derive(Debug, Serialize)]
struct Trouble {
    target: String,
    colour: usize,
    outcome: &'static str,
    /// Outcome that decides the colour.
    mark: &'static str,
    reason: String,
    parts: Vec<Part>,
    /// The complete answers, when they cannot be compared or do not differ.
    expected: Option<String>,
    observed: Option<String>,
}

/// Arranges the matrix.
pub(super) fn view(levels: &[Levels], reference: &str, score: &Score<'_>, colours: &Colours<'_>) -> View {
    let mut details = [0; 2];
    let mut endpoints: Vec<EndpointView> = Vec::new();
    for (at, it) in score.endpoints.iter().enumerate() {
        endpoints.push(endpoint(at, it, score, colours, &mut details));
    }
    // Rows with the most failures come first. The page offers other orders.
    let short = |it: &EndpointView| it.short.iter().sum::<f64>();
    endpoints.sort_by(|a, b| short(b).total_cmp(&short(a)));
    let cells = |counts: &[Counts]| cells(counts, score);
    let totals: Vec<Counts> = (0..score.targets.len()).map(|column| score.total(column)).collect();
    View {
        reference: format::one_line(reference, 80),
        has_informative: score.informative.contains(&true),
        targets: score.targets.iter().map(|it| (format::one_line(it, 80), colours.of(it))).collect(),
        areas: score.areas.iter().map(|(area, counts)| (format::one_line(area, 80), cells(counts))).collect(),
        total: cells(&totals),
        levels: levels.iter().map(|it| levels_view(it, score, colours)).collect(),
        levels_method: levels::METHOD,
        reasons_order: levels::ORDER,
        endpoints,
        shortened: details.iter().map(|shown| shown.saturating_sub(DETAILS_MAX)).sum(),
        cases: format::count(score.endpoints.iter().map(|it| it.cases.len() as u64).sum()),
    }
}

fn levels_view(levels: &Levels, score: &Score<'_>, colours: &Colours<'_>) -> LevelsView {
    let reasons = || levels.reasons.iter().take(REASONS_MAX).cloned();
    LevelsView {
        target: format::one_line(&levels.target, 80),
        colour: colours.of(&levels.target),
        is_informative: score.targets.iter().zip(&score.informative).any(|(it, other)| *other && *it == levels.target),
        rows: levels.rows(),
        first: reasons().take(REASONS_FIRST).collect(),
        rest: reasons().skip(REASONS_FIRST).collect(),
    }
}

fn endpoint(
    at: usize,
    endpoint: &Endpoint<'_>,
    score: &Score<'_>,
    colours: &Colours<'_>,
    details: &mut [usize; 2],
) -> EndpointView {
    let name = format::one_line(&endpoint.name, 200);
    let (method, path) = name.split_once(' ').unwrap_or(("", &name));
    let mut cases: Vec<&Case<'_>> = endpoint.cases.iter().collect();
    cases.sort_by_key(|case| case.results.iter().map(|(column, it)| place(score.outcome(*column, it))).min());
    EndpointView {
        method: method.to_owned(),
        path: path.to_owned(),
        group: format::one_line(&endpoint.group, 80),
        at,
        short: endpoint.counts.iter().zip(&score.informative).map(|(it, other)| shortness(it, *other)).collect(),
        cells: cells(&endpoint.counts, score),
        cases: cases.into_iter().map(|it| case(it, score, colours, details)).collect(),
    }
}

/// Sort key of outcomes: the most interesting ones come first.
fn place(outcome: Outcome) -> u8 {
    match outcome {
        Outcome::Fail => 0,
        Outcome::Error => 1,
        Outcome::Kept => 2,
        Outcome::Skip => 3,
        Outcome::Pass => 4,
    }
}

/// Weight of a cell in the order of rows. Differences of another version of Nacos are legitimate and come last.
fn shortness(counts: &Counts, is_informative: bool) -> f64 {
    let wrong = f64::from(counts.fail) + f64::from(counts.error);
    if is_informative { wrong / 1e6 } else { wrong + f64::from(counts.kept) / 1e3 }
}

fn cells(counts: &[Counts], score: &Score<'_>) -> Vec<Cell> {
    let cell = |((counts, target), is_informative): ((&Counts, &String), &bool)| Cell {
        target: format::one_line(target, 80),
        text: if score::tried(counts) == 0 {
            format::NONE.to_owned()
        } else {
            format!("{}/{}", counts.pass, score::tried(counts))
        },
        kind: match (score::tried(counts), counts.fail, counts.error, counts.kept) {
            (0, ..) => "none",
            (_, 0, 0, 0) => "all",
            (_, 0, 0, _) => "kept",
            (_, 0, _, _) => "unjudged",
            _ if *is_informative => "other",
            _ => "some",
        },
        shortfall: score::shortfall(counts),
        brief: score::brief(counts),
    };
    counts.iter().zip(&score.targets).zip(&score.informative).map(cell).collect()
}

/// Outcome that decides the colour. Differences of another version of Nacos are not failures.
fn mark(score: &Score<'_>, column: usize, case: &CaseResult) -> &'static str {
    let outcome = score.outcome(column, case);
    let is_informative = score.informative.get(column).copied().unwrap_or_default();
    if is_informative && outcome == Outcome::Fail { "other" } else { score::word(outcome) }
}

fn case(case: &Case<'_>, score: &Score<'_>, colours: &Colours<'_>, details: &mut [usize; 2]) -> CaseView {
    let first = case.results.first().map(|(_, result)| *result);
    let mut outcomes: Vec<&str> = case.results.iter().map(|(column, it)| mark(score, *column, it)).collect();
    outcomes.sort_unstable();
    outcomes.dedup();
    // Targets normally receive the same request. If not, the request with the failure is shown.
    let failed = case.results.iter().find(|(_, it)| it.outcome == Outcome::Fail).map(|(_, result)| *result);
    let told = failed.or(first);
    CaseView {
        id: format::one_line(case.id, 80),
        area: first.map(|it| format::one_line(&it.area, 80)).unwrap_or_default(),
        request: told.map(|it| format::visible(&format::cut(&it.request, REQUEST_CHARS))).unwrap_or_default(),
        tags: told.iter().flat_map(|it| &it.tags).take(12).map(|it| format::one_line(it, 40)).collect(),
        outcomes: outcomes.join(" "),
        marks: case
            .results
            .iter()
            .filter_map(|(column, it)| {
                Some((format::one_line(score.targets.get(*column)?, 80), mark(score, *column, it)))
            })
            .collect(),
        troubles: case
            .results
            .iter()
            .filter(|(column, it)| score.outcome(*column, it) != Outcome::Pass)
            .map(|(column, it)| {
                // The many differences of other versions must not use up the details of judged servers.
                let is_informative = score.informative.get(*column).copied().unwrap_or_default();
                let [judged, other] = &mut *details;
                let details = if is_informative { other } else { judged };
                Trouble { mark: mark(score, *column, it), ..trouble(it, colours, details) }
            })
            .collect(),
    }
}

fn trouble(result: &CaseResult, colours: &Colours<'_>, details: &mut usize) -> Trouble {
    let answered = result.expected.is_some() || result.observed.is_some();
    if answered {
        *details += 1;
    }
    let mut trouble = Trouble {
        target: format::one_line(&result.target, 80),
        colour: colours.of(&result.target),
        outcome: score::word(result.outcome),
        mark: "",
        reason: format::one_line(&result.reason, REASON_CHARS),
        parts: Vec::new(),
        expected: None,
        observed: None,
    };
    if !answered || *details > DETAILS_MAX {
        return trouble;
    }
    if let (Some(expected), Some(observed)) = (&result.expected, &result.observed) {
        trouble.parts = difference::parts(expected, observed);
    }
    if trouble.parts.is_empty() {
        trouble.expected = result.expected.as_ref().map(difference::plain);
        trouble.observed = result.observed.as_ref().map(difference::plain);
    }
    trouble
}
