//! How compatible each server is: its counts by API and by area, and its most harmful differences.

use std::collections::{BTreeMap, BTreeSet};

use tandem_results::cases::{self, Likeness};
use tandem_results::harm::{Cause, Effect, Harm};
use tandem_results::{CaseResult, Conformance, Level};

use super::{cases as case_list, upgrade};
use crate::compatibility::{self, APIS, Server, Sum};
use crate::format;
use crate::page::{Block, Cell, Section, Table, Tone, filter};

/// The most differences of each kind of harm that a page lists for a server.
pub(crate) const CAUSES_MAX: usize = 8;

pub(crate) const LEVELS: &str = "Responses are compared at three levels. They match in meaning if a client would \
    notice no difference. They match in text if the status and the body are identical, and on the wire if the headers \
    and the framing are identical too. Requests that the reference refuses are counted separately, because a server \
    that refuses everything would match on all of them.";

/// The section. `page` has the cases; it is empty for this page.
pub(crate) fn section(conformance: &Conformance, page: &str) -> Section {
    let servers = compatibility::servers(conformance);
    let at = |level| servers.iter().flat_map(|server| whole(server, conformance, level, page)).collect();
    let mut blocks = vec![Block::by_level(at), Block::note(LEVELS)];
    for server in &servers {
        let holes = cases::holes(server.target, &conformance.cases);
        blocks.extend(holes.map(|holes| Block::note(&format!("Known vulnerabilities of {}: {holes}.", server.target))));
    }
    let repeated = conformance.cases.iter().filter(|case| case.target == conformance.reference);
    let repeated = Sum::of(repeated, conformance.level);
    if repeated.tried() > 0 && servers.iter().all(|server| server.target != conformance.reference) {
        let (differing, tried) = (repeated.differing(), format::count(repeated.tried()));
        blocks.push(Block::note(&format!(
            "The reference itself differed from its recording in {differing} of {tried} requests."
        )));
    }
    Section::new("compatibility", "Compatibility", blocks)
}

fn whole(server: &Server<'_>, conformance: &Conformance, level: Level, page: &str) -> Vec<Block> {
    let mut blocks = of_server(server, conformance, level, page);
    let areas: BTreeSet<&str> = server.cases.iter().map(|case| case.area.as_str()).collect();
    let mut by_area = table("Area", server);
    by_area.rows =
        areas.into_iter().map(|area| row(area, &server.sum(level, |case| case.area == area), server)).collect();
    blocks.push(Block::folded("By area", Vec::from_iter(by_area.block())));
    if server.is_informative {
        blocks.extend(upgrade::blocks(server, conformance, page).into_iter().filter(|_| level == Level::Meaning));
    } else {
        let causes = causes(server, level, page, CAUSES_MAX);
        blocks.extend((!causes.is_empty()).then(|| Block::folded("What to fix first", causes)));
    }
    blocks
}

/// A heading, the sums in sentences, and a row for each API.
pub(crate) fn of_server(server: &Server<'_>, conformance: &Conformance, level: Level, page: &str) -> Vec<Block> {
    let reference = compatibility::reference_name(conformance);
    let measure = if level == Level::Meaning { String::new() } else { format!(", at the {} level", level.name()) };
    let mut blocks = vec![Block::heading(&format!("{} compared with {reference}{measure}", server.target))];
    let clients = server.of_clients(level);
    if clients.all > 0 && compatibility::version(conformance).is_some() {
        blocks.push(Block::text(&format!(
            "{} requests that official clients send get the same response.",
            clients.words()
        )));
    }
    let sum = server.sum(level, |_| true);
    let (differing, tried) = (format::count(sum.differing()), format::plural(sum.tried(), "request", "requests"));
    let kinds = match server.is_informative {
        true => "differences between Nacos versions are not failures".to_owned(),
        false => format!(
            "{} intentional, {} known, {} unexplained",
            sum.on_purpose,
            sum.known,
            format::count(sum.unexplained)
        ),
    };
    let link = filter(&[("level", level.name()), ("fails", server.target)]);
    blocks.push(Block::Text(
        Cell::new(format!("Responses differ in {differing} of {tried}: {kinds}.")).link(format!("{page}{link}")),
    ));
    blocks.extend(effects(&sum, &reference).map(|sentence| Block::text(&sentence)));
    if sum.skipped > 0 {
        let sentence = format!("Not tested: {}.", format::plural(sum.skipped, "more request", "more requests"));
        blocks.push(Block::Text(Cell::new(sentence).link(format!("{page}{}", case_list::untested(server.target)))));
    }
    let mut by_api = table("API", server);
    for api in APIS {
        let sum = server.sum(level, |case| compatibility::api(case) == api);
        by_api.rows.extend((sum.tried() + sum.skipped > 0).then(|| row(api, &sum, server)));
    }
    blocks.extend(by_api.block());
    blocks
}

/// The differing requests by their effect.
fn effects(sum: &Sum, reference: &str) -> Option<String> {
    let [fails, changes, refused] = Effect::ALL.map(|effect| format::count(sum.with_effect(effect)));
    (sum.differing() > 0).then(|| {
        format!(
            "Of the differing requests, {fails} fail, {changes} succeed with a different response, and {refused} are \
             requests that {reference} refuses."
        )
    })
}

fn table(subject: &str, server: &Server<'_>) -> Table {
    let open = if server.is_informative { "changed" } else { "unexplained" };
    Table::new(&[subject], &["same (accepted)", "same (refused)", "intentional", "known", open, "not tested"])
}

fn row(name: &str, sum: &Sum, server: &Server<'_>) -> Vec<Cell> {
    let is_fault = sum.unexplained > 0 && !server.is_informative;
    vec![
        Cell::new(name),
        Cell::new(sum.working.words()),
        Cell::new(sum.refused.words()),
        Cell::count(sum.on_purpose),
        Cell::count(sum.known),
        Cell::count(sum.unexplained).tone(if is_fault { Tone::Bad } else { Tone::Plain }),
        Cell::count(sum.skipped),
    ]
}

/// The differences that are not on purpose, the most harmful first. Within a rank, those that official clients notice come
/// first, and then the frequent ones. Each kind of harm has at most `most` rows, so that no kind hides the next.
pub(crate) fn causes(server: &Server<'_>, level: Level, page: &str, most: usize) -> Vec<Block> {
    let mut by_cause: BTreeMap<(Cause, &str), Vec<&CaseResult>> = BTreeMap::new();
    for case in server.cases.iter().filter(|case| Likeness::of(case, level) < Likeness::OnPurpose) {
        for cause in Cause::all_of(case, level) {
            // A header has one cause at all endpoints.
            let endpoint = if cause.level == Level::Meaning { case.endpoint.as_str() } else { "any" };
            by_cause.entry((cause, endpoint)).or_default().push(case);
        }
    }
    let mut causes = Vec::from_iter(by_cause);
    causes.sort_by_key(|((cause, _), cases)| (cause.level, compatibility::urgency(cause.harm, cases)));
    let mut table = Table::new(&["Harm", "Endpoint", "What differs", "Shortest example"], &["Requests"]);
    let mut shown: BTreeMap<(Level, Harm), usize> = BTreeMap::new();
    for ((cause, endpoint), cases) in &causes {
        let of_kind = shown.entry((cause.level, cause.harm)).or_default();
        *of_kind += 1;
        let example = cases.iter().min_by_key(|case| case_list::script_length(case));
        let Some(example) = example.filter(|_| *of_kind <= most) else { continue };
        table.rows.push(vec![
            Cell::new(cause.harm.name()),
            Cell::new(endpoint),
            Cell::new(&cause.what),
            Cell::new(&example.id).link(format!("{page}{}", case_list::link(&example.id))),
            Cell::count(cases.len() as u64),
        ]);
    }
    let omitted = (causes.len() - table.rows.len()) as u64;
    let note = format!(
        "The table omits {}. Run `tandem conform --verbose` to print all causes.",
        format::plural(omitted, "more cause", "more causes")
    );
    table.block().into_iter().chain((omitted > 0).then(|| Block::note(&note))).collect()
}
