//! What stops working, and the table of features.

use indexmap::IndexMap;
use tandem_results::{CaseResult, Conformance, Level};

use super::cases;
use super::decision::Question;
use super::language::{Language, say};
use crate::compatibility::{self, Server, has_stopped};
use crate::feature::Feature;
use crate::format;
use crate::page::{Block, Cell, Table, Tone, filter};

/// The most causes on the first page.
const CAUSES_MAX: usize = 8;

/// The answer to "what stops working". It counts what a client would notice, whatever the level of the run.
pub(super) fn blocks(question: &Question<'_>, language: Language) -> Vec<Block> {
    let Some((server, conformance)) = question.server.as_ref().zip(question.results.conformance.as_ref()) else {
        return vec![Block::text(
            language.pick("Unknown: this run sent no API cases.", "未知：本次运行没有发送 API 用例。"),
        )];
    };
    let mut blocks = vec![Block::Text(summary(server, conformance, language))];
    let causes = causes(server, conformance, language);
    blocks.extend((!causes.is_empty()).then_some(Block::List(causes)));
    blocks.extend(features(conformance, "", language).block());
    blocks
}

fn summary(server: &Server<'_>, conformance: &Conformance, language: Language) -> Cell {
    let reference = compatibility::reference_name(conformance);
    let working = server.sum(Level::Meaning, |_| true).working;
    let stopped = server.cases.iter().filter(|case| has_stopped(case)).count() as u64;
    let changed = format::count((working.all - working.same).saturating_sub(stopped));
    let all = format::count(working.all);
    let sentence = say!(
        language,
        "Of {all} requests that work at {reference}, {stopped} fail, and {changed} get another response.",
        "在 {reference} 上能成功的 {all} 个请求中，{stopped} 个会失败，{changed} 个的响应不同。",
    );
    let clients = server.of_clients(Level::Meaning);
    let (words, same, of) = (clients.words(), format::count(clients.same), format::count(clients.all));
    let percent = format::percent(clients.same, clients.all);
    let note = say!(
        language,
        "{words} requests of official clients get the same response. Many cases try unusual input.",
        "官方客户端的 {of} 个请求中有 {same} 个（{percent}）得到相同的响应。许多用例使用的是不常见的输入。",
    );
    Cell::new(sentence)
        .note(if clients.all > 0 { note } else { String::new() })
        .link(filter(&[("fails", server.target)]))
}

/// A line for each listed reason, or else for each endpoint, with the most requests first.
fn causes(server: &Server<'_>, conformance: &Conformance, language: Language) -> Vec<Cell> {
    let mut by_cause: IndexMap<&str, Vec<&CaseResult>> = IndexMap::new();
    for case in server.cases.iter().filter(|case| has_stopped(case)) {
        let stops = case.difference.as_ref().and_then(|row| conformance.listed.get(row)?.stops.as_ref());
        let cause = stops.map_or(case.endpoint.as_str(), |stops| language.pick(&stops.en, &stops.zh));
        by_cause.entry(cause).or_default().push(case);
    }
    by_cause.sort_by_key(|_, cases| {
        (!cases.iter().any(|case| compatibility::is_of_clients(case)), usize::MAX - cases.len())
    });
    let line = |(cause, cases): (&&str, &Vec<&CaseResult>)| {
        let (count, requests) = (cases.len(), format::plural(cases.len() as u64, "request", "requests"));
        let link = cases.first().map(|case| cases::link(&case.id)).unwrap_or_default();
        Cell::new(cause).note(say!(language, "{requests}", "{count} 个请求")).link(link)
    };
    let mut lines: Vec<Cell> = by_cause.iter().take(CAUSES_MAX).map(line).collect();
    let more: usize = by_cause.values().skip(CAUSES_MAX).map(Vec::len).sum();
    if more > 0 {
        let rest = say!(language, "{more} further requests fail.", "另有 {more} 个请求失败。");
        lines.push(Cell::new(rest).link(filter(&[("fails", server.target)])));
    }
    lines
}

/// Whether each server has each feature as the reference has it. `page` has the cases.
pub(crate) fn features(conformance: &Conformance, page: &str, language: Language) -> Table {
    let servers = compatibility::servers(conformance);
    let mut table = Table::new(&[language.pick("Feature", "功能")], &[]);
    table.head.extend(servers.iter().map(|server| Cell::new(server.target)));
    table.texts = table.head.len();
    for feature in Feature::ALL {
        let cells = servers.iter().map(|server| feature_cell(server, feature, page, language));
        table.rows.push(std::iter::once(Cell::new(language.feature(feature))).chain(cells).collect());
    }
    table
}

fn feature_cell(server: &Server<'_>, feature: Feature, page: &str, language: Language) -> Cell {
    let sum = server.sum(Level::Meaning, |case| Feature::of(case) == feature);
    let (tried, differing, on_purpose) = (format::count(sum.tried()), sum.differing(), sum.on_purpose);
    if sum.tried() == 0 {
        return Cell::new(language.pick("not tested", "未测试")).tone(Tone::Faint);
    }
    if differing == 0 {
        return Cell::new(language.pick("same", "相同")).tone(Tone::Good).note(say!(
            language,
            "in {tried} requests",
            "共 {tried} 个请求"
        ));
    }
    let is_absent = sum.working.all > 0 && sum.working.same == 0;
    let word = if is_absent { language.pick("absent", "缺失") } else { language.pick("differs", "有差异") };
    let note = match on_purpose {
        0 => say!(language, "in {differing} of {tried} requests", "{tried} 个请求中有 {differing} 个"),
        _ => say!(
            language,
            "in {differing} of {tried} requests, {on_purpose} on purpose",
            "{tried} 个请求中有 {differing} 个，其中 {on_purpose} 个是有意为之"
        ),
    };
    let tone = if is_absent || sum.unexplained > 0 && !server.is_informative { Tone::Bad } else { Tone::Chosen };
    let link = filter(&[("feature", feature.name()), ("fails", server.target)]);
    Cell::new(word).note(note).tone(tone).link(format!("{page}{link}"))
}
