//! What stops working: the differing requests by their effect, and their most harmful causes.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use tandem_results::harm::{self, Effect, Finding, Harm};
use tandem_results::{CaseResult, Conformance, Level};

use super::decision::Question;
use super::language::{Language, say};
use super::{cases, features};
use crate::compatibility::{self, Server, Sum};
use crate::format;
use crate::page::{Block, Cell, filter};

/// The answer to "what stops working". It counts what a client would notice, whatever the level of the run.
pub(super) fn blocks(question: &Question<'_>, language: Language) -> Vec<Block> {
    let tested = question.server.as_ref().filter(|server| server.sum(Level::Meaning, |_| true).tried() > 0);
    let Some((server, conformance)) = tested.zip(question.results.conformance.as_ref()) else {
        return vec![Block::text(language.pick(
            "Unknown, because this run did not test API compatibility.",
            "未知，因为本次运行没有测试 API 兼容性。",
        ))];
    };
    let reference = compatibility::reference_name(conformance);
    let sum = server.sum(Level::Meaning, |_| true);
    let mut blocks = vec![Block::Text(summary(server, &sum, &reference, language))];
    if sum.differing() > 0 {
        blocks.push(Block::List(Effect::ALL.map(|effect| effect_line(server, &sum, effect, language)).into()));
    }
    let causes = causes(server, conformance, language);
    if !causes.is_empty() {
        blocks.push(Block::text(language.pick("These are the most harmful differences:", "危害最大的差异如下：")));
        blocks.push(Block::List(causes));
    }
    blocks.extend(features::table(conformance, "", language).block());
    blocks.push(features::legend(language));
    blocks
}

fn all_differences(server: &Server<'_>) -> String {
    filter(&[("level", Level::Meaning.name()), ("fails", server.target)])
}

fn summary(server: &Server<'_>, sum: &Sum, reference: &str, language: Language) -> Cell {
    let [tried, differing] = [sum.tried(), sum.differing()].map(format::count);
    let sentence = say!(
        language,
        "Of {tried} requests, {differing} get a different response than on {reference}.",
        "在 {tried} 个请求中，{differing} 个得到的响应与 {reference} 不同。",
    );
    let clients = server.of_clients(Level::Meaning);
    let (words, same, of) = (clients.words(), format::count(clients.same), format::count(clients.all));
    let percent = format::percent(clients.same, clients.all);
    let note = say!(
        language,
        "{words} requests that official clients send get the same response. Many cases test unusual input.",
        "官方客户端的 {of} 个请求中有 {same} 个（{percent}）得到相同的响应。许多用例使用的是不常见的输入。",
    );
    Cell::new(sentence).note(if clients.all > 0 { note } else { String::new() }).link(all_differences(server))
}

/// The three lines add up to the number of differing requests.
fn effect_line(server: &Server<'_>, sum: &Sum, effect: Effect, language: Language) -> Cell {
    let [count, working, refused] = [sum.with_effect(effect), sum.working.all, sum.refused.all].map(format::count);
    let sentence = match effect {
        Effect::Fails => say!(
            language,
            "{count} of the {working} requests that succeed on Nacos fail.",
            "在 Nacos 上能成功的 {working} 个请求中，{count} 个会失败。",
        ),
        Effect::Changes => say!(
            language,
            "Another {count} of these requests succeed, but with a different response.",
            "其中另有 {count} 个能成功，但响应不同。",
        ),
        Effect::Refused => say!(
            language,
            "{count} of the {refused} requests that Nacos refuses get a different response.",
            "在 Nacos 拒绝的 {refused} 个请求中，{count} 个的响应不同。",
        ),
    };
    Cell::new(sentence).link(cases::with_effect(server.target, effect))
}

/// The most causes of a kind of harm on the first page.
fn causes_max(harm: Harm) -> usize {
    match harm {
        Harm::Denied => 6,
        Harm::Failure => 4,
        Harm::MissingPermissionCheck | Harm::LostDeletion => 3,
        Harm::WrongData => 2,
        Harm::Lenient | Harm::Minor => 0,
    }
}

/// A line for each of the most harmful causes, and one for all other differing requests. A request counts for its worst cause.
fn causes(server: &Server<'_>, conformance: &Conformance, language: Language) -> Vec<Cell> {
    let mut by_cause: IndexMap<(Harm, String), Vec<&CaseResult>> = IndexMap::new();
    for case in &server.cases {
        if let Some(worst) = harm::findings(case).first() {
            by_cause.entry((worst.harm, cause(case, worst, conformance, language))).or_default().push(case);
        }
    }
    by_cause.sort_by_key(|(harm, _), cases| compatibility::urgency(*harm, cases));
    let (mut lines, mut listed) = (Vec::new(), 0);
    let mut shown: BTreeMap<Harm, usize> = BTreeMap::new();
    for ((harm, cause), cases) in &by_cause {
        let of_kind = shown.entry(*harm).or_default();
        *of_kind += 1;
        let example = cases.iter().min_by_key(|case| cases::script_length(case));
        let Some(example) = example.filter(|_| *of_kind <= causes_max(*harm)) else { continue };
        let (count, requests) = (cases.len() as u64, format::plural(cases.len() as u64, "request", "requests"));
        let harm = language.harm(*harm);
        let note = say!(language, "{harm}, {requests}", "{harm}，{count} 个请求");
        lines.push(Cell::new(cause).note(note).link(cases::link(&example.id)));
        listed += count;
    }
    let more = server.sum(Level::Meaning, |_| true).differing().saturating_sub(listed);
    if more > 0 && !lines.is_empty() {
        let (count, requests) = (format::count(more), format::plural(more, "more request", "more requests"));
        let rest = say!(language, "Other causes: {requests}.", "其他原因：另有 {count} 个请求。");
        lines.push(Cell::new(rest).link(all_differences(server)));
    }
    lines
}

/// What the list of differences says no longer works, or else the endpoint with what happens there.
fn cause(case: &CaseResult, worst: &Finding<'_>, conformance: &Conformance, language: Language) -> String {
    let stops = case.difference.as_ref().and_then(|row| conformance.listed.get(row)?.stops.as_ref());
    let endpoint = &case.endpoint;
    match (worst.harm, stops, worst.field) {
        (Harm::Denied | Harm::Failure, Some(stops), _) => language.pick(&stops.en, &stops.zh).to_owned(),
        (Harm::MissingPermissionCheck, ..) => {
            say!(language, "{endpoint} succeeds without the required permission", "{endpoint} 在没有权限时也能成功")
        }
        (Harm::LostDeletion, ..) => say!(language, "{endpoint} returns deleted data", "{endpoint} 返回已删除的数据"),
        (Harm::WrongData, ..) if worst.what == harm::SUCCEEDS => {
            say!(language, "{endpoint} returns data that Nacos does not find", "{endpoint} 返回 Nacos 找不到的数据")
        }
        (Harm::WrongData, _, Some(field)) => {
            let name = &field.name;
            say!(language, "{endpoint} differs in the field {name}", "{endpoint} 的字段 {name} 不同")
        }
        _ => endpoint.clone(),
    }
}
