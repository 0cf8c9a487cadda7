//! Every case in a list that the reader filters, and a panel for each difference.

use indexmap::IndexMap;
use tandem_results::cases::{Likeness, UNLISTED, has_tag};
use tandem_results::harm::{self, Cause, Effect, Harm};
use tandem_results::{CaseResult, Conformance, Level};

use crate::compatibility::{self, Server};
use crate::difference::{self, Marked};
use crate::feature::Feature;
use crate::format;
use crate::page::{Block, CaseList, CaseRow, Cell, Section, Table, Tone, anchor, filter};

/// The list takes at most so much of a page. Cases that differ come first.
const LIST_BYTES_MAX: usize = 1_300_000;
/// What a row takes besides its texts, and what each target adds.
const ROW_BYTES: usize = 110;
const TARGET_BYTES: usize = 65;
/// The longest request in the list, and in a panel, in characters.
const LISTED_CHARS: usize = 110;
const SHOWN_CHARS: usize = 2000;

/// The link to the panel of a case.
pub(crate) fn link(id: &str) -> String {
    format!("#{}", anchor("case", id))
}

/// The link to the requests of a target that differ in meaning with this effect.
pub(crate) fn with_effect(target: &str, effect: Effect) -> String {
    filter(&[("level", Level::Meaning.name()), ("fails", target), ("effect", effect.name())])
}

/// The link to the requests that were not tested at a target.
pub(crate) fn untested(target: &str) -> String {
    filter(&[("untested", target)])
}

/// The key that sorts cases by how easy their scripts are to read. `curl` comes before the harness.
pub(crate) fn script_length(case: &CaseResult) -> (bool, usize) {
    (!case.script.contains("curl "), case.script.lines().count())
}

/// The results of one case, by the position of their server.
type Results<'a> = Vec<Option<&'a CaseResult>>;

pub(crate) fn section(conformance: &Conformance) -> Section {
    let servers = compatibility::servers(conformance);
    let mut by_id: IndexMap<&str, Results<'_>> = IndexMap::new();
    for (position, server) in servers.iter().enumerate() {
        for case in &server.cases {
            let results = by_id.entry(&case.id).or_insert_with(|| vec![None; servers.len()]);
            results.splice(position..=position, [Some(*case)]);
        }
    }
    by_id.sort_by_cached_key(|_, results| results.iter().flatten().map(|case| position(case, conformance.level)).min());
    let mut bytes = 0;
    let fits = |row: &CaseRow| {
        let texts =
            format::markup(&row.request).len() + 6 * row.request.matches('/').count() + format::markup(&row.id).len();
        bytes += ROW_BYTES + TARGET_BYTES * servers.len() + texts + row.link.len();
        bytes <= LIST_BYTES_MAX
    };
    let rows: Vec<CaseRow> =
        by_id.values().filter_map(|results| row(results, conformance.level)).take_while(fits).collect();
    let unlisted = by_id.len() - rows.len();
    let mut blocks = vec![Block::Cases(list(&servers, rows))];
    if unlisted > 0 {
        blocks.push(Block::note(&format!(
            "The results.json of the run contains {} more cases.",
            format::count(unlisted as u64)
        )));
    }
    for results in by_id.values().filter(|results| has_panel(results)) {
        let differing = results.iter().flatten().copied().filter(|case| differs_somehow(case));
        blocks.extend(
            panel(&Vec::from_iter(differing), conformance).map(|section| Block::Panel { section, is_open: false }),
        );
    }
    Section::new("cases", "Cases", blocks)
}

/// The key that sorts the list: differences by their likeness and harm, then what was not tested, then all others.
fn position(case: &CaseResult, level: Level) -> (bool, Likeness, Harm) {
    let likeness = Likeness::of(case, level);
    let harm = harm::findings(case).first().map_or(Harm::Minor, |finding| finding.harm);
    (likeness == Likeness::Same, likeness, harm)
}

fn differs_somehow(case: &CaseResult) -> bool {
    Likeness::of(case, Level::Wire).is_difference()
}

fn has_panel(results: &Results<'_>) -> bool {
    results.iter().flatten().any(|case| differs_somehow(case))
}

fn list(servers: &[Server<'_>], rows: Vec<CaseRow>) -> CaseList {
    CaseList {
        targets: servers.iter().map(|server| format::one_line(server.target, 200)).collect(),
        features: Feature::ALL.map(Feature::name).into(),
        effects: Effect::ALL.map(Effect::name).into(),
        words: Likeness::ALL.map(word).into(),
        rows,
    }
}

fn word(likeness: Likeness) -> Cell {
    let tone = match likeness {
        Likeness::Unexplained => Tone::Bad,
        Likeness::Unknown | Likeness::Known => Tone::Unsure,
        Likeness::OnPurpose => Tone::Chosen,
        Likeness::Same => Tone::Good,
        Likeness::Skipped => Tone::Faint,
    };
    Cell::new(likeness.name()).tone(tone)
}

fn row(results: &Results<'_>, level: Level) -> Option<CaseRow> {
    let first = results.iter().flatten().next()?;
    let at = |case: Option<&CaseResult>, level| case.map_or(Likeness::Skipped, |case| Likeness::of(case, level));
    let request = if first.endpoint.starts_with("gRPC") {
        format!("{} ({})", first.endpoint, first.area)
    } else {
        first.request.clone()
    };
    Some(CaseRow {
        id: format::one_line(&first.id, 80),
        link: if has_panel(results) { link(&first.id) } else { String::new() },
        request: format::beginning(&request, LISTED_CHARS),
        feature: Feature::of(first).name(),
        likeness: results.iter().map(|case| Level::ALL.map(|level| at(*case, level) as usize)).collect(),
        effects: results.iter().map(|case| Effect::of((*case)?, Level::Wire).map(Effect::name)).collect(),
        differs: results.iter().any(|case| at(*case, level).is_difference()),
    })
}

/// All about one case at these targets: the request, the reason, the differing fields, and the script.
pub(crate) fn panel(results: &[&CaseResult], conformance: &Conformance) -> Option<Section> {
    let first = results.first()?;
    let mut blocks = vec![Block::Code(format::cut(&first.request, SHOWN_CHARS))];
    for case in results {
        blocks.extend(at_target(case, conformance));
    }
    Some(Section::new(&anchor("case", &first.id), &format!("{}: {}", first.id, first.endpoint), blocks))
}

fn at_target(case: &CaseResult, conformance: &Conformance) -> Vec<Block> {
    let verdict = word(Likeness::of(case, conformance.level));
    let headline = Cell::new(format!("{}: {}", case.target, verdict.text)).tone(verdict.tone);
    let mut blocks = vec![Block::Text(headline.note(reason(case, conformance)))];
    let reference = compatibility::reference_name(conformance);
    let table = |subject| Table::new(&[subject, &reference, &case.target], &[]);
    let mut fields = table("Field");
    fields.rows = case.fields.iter().map(|it| [&it.name, &it.expected, &it.observed].map(Cell::new).into()).collect();
    blocks.extend(fields.block());
    if !case.script.is_empty() {
        blocks.extend([
            Block::note(
                "This script reproduces the difference on a newly started server. Pass the server's URL as its \
                 argument:",
            ),
            Block::Code(case.script.clone()),
        ]);
    }
    let mut responses = table("Response");
    let parts = case
        .expected
        .as_ref()
        .zip(case.observed.as_ref())
        .map(|(expected, observed)| difference::parts(expected, observed));
    for part in parts.unwrap_or_default() {
        responses.rows.push(vec![Cell::new(&part.field), marked(part.expected), marked(part.observed)]);
    }
    match (responses.block(), &case.observed) {
        (Some(table), _) if case.fields.is_empty() => blocks.push(table),
        (Some(table), _) => blocks.push(Block::folded("Both responses", vec![table])),
        (None, Some(response)) => blocks.push(Block::Code(difference::plain(response))),
        (None, None) => {}
    }
    blocks
}

fn marked(text: Marked) -> Cell {
    let plain = Cell::new(format!("{}{}{}", text.before, text.mark, text.after));
    Cell { marked: Some(text), ..plain }
}

/// Why a case has its verdict, in a sentence or two.
pub(crate) fn reason(case: &CaseResult, conformance: &Conformance) -> String {
    let Some(level) = case.differs.iter().map(|differs| differs.level).min().filter(|_| case.observed.is_some()) else {
        return case.reason.clone();
    };
    let causes = Cause::all_of(case, level);
    let harm = causes.first().map_or(Harm::Minor, |worst| worst.harm).name();
    let what = Vec::from_iter(causes.into_iter().map(|cause| cause.what)).join("; ");
    let seen = match level {
        Level::Meaning => format!("A client would notice this difference: {what} ({harm})."),
        Level::Text => {
            format!("A client would not notice this difference. Only the text of the response differs: {what}.")
        }
        Level::Wire => format!("A client would not notice this difference. Only details on the wire differ: {what}."),
    };
    let listed = case.difference.as_ref().and_then(|row| conformance.listed.get_key_value(row));
    match listed {
        _ if has_tag(case, UNLISTED) && case.difference.is_some() => format!("{seen} {}", case.reason),
        _ if has_tag(case, UNLISTED) => format!("{seen} DIFFERENCES.md does not list it."),
        Some(_) if level != Level::Meaning && case.script.is_empty() => seen,
        Some((row, listed)) if listed.nacos.is_empty() => {
            format!("{seen} DIFFERENCES.md lists it as {row}: {}.", listed.tandem)
        }
        Some((row, listed)) => {
            format!("{seen} DIFFERENCES.md lists it as {row}. Nacos: {}. Tandem: {}.", listed.nacos, listed.tandem)
        }
        None => seen,
    }
}
