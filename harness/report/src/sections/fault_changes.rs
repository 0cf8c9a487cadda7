//! How the candidate compares with the reference under faults, for the first page. Each figure is judged by itself.

use std::collections::BTreeMap;

use tandem_results::{Fault, FaultFigure, Outcome, Results};

use super::changes::Change;
use super::decision::Pair;
use super::faults::{self, Felt};
use super::language::{Language, say};
use crate::format;
use crate::page::Cell;

/// The most scenarios under one heading. What gets worse is always listed in full.
const SCENARIOS_MAX: usize = 4;

/// One run cannot tell times below a second apart, nor shares of failed requests below one percent.
const TIME_FLOOR_MS: f64 = 1000.0;
const SHARE_FLOOR: f64 = 0.01;

/// A figure of one run of which less is better.
struct Harm {
    /// The value that is compared.
    value: f64,
    text: String,
}

impl Harm {
    fn time(ms: f64) -> Self {
        Self { value: ms.max(TIME_FLOOR_MS), text: format::value(ms, "ms") }
    }

    fn count(count: u64, floor: u64) -> Self {
        Self { value: count.max(floor) as f64, text: format::count(count) }
    }
}

/// The figures of a run with their labels. A figure that the run has not measured is `None`.
fn harms(fault: &Fault, language: Language) -> [(&'static str, Option<Harm>); 7] {
    let longest = |what| fault.figure(what).map(|figure| Harm::time(figure.max));
    let unfinished = fault.unrecovered_ms.map(Harm::time).map(|harm| Harm { text: format!("> {}", harm.text), ..harm });
    let Felt { requests, unanswered, missing, lost, .. } = Felt::of(fault);
    let failed = Harm {
        value: (unanswered as f64 / requests.max(1) as f64).max(SHARE_FLOOR),
        text: format!("{} / {}", format::count(unanswered), format::count(requests)),
    };
    [
        (
            language.pick("convergence after the fault", "故障结束后的收敛时间"),
            fault.recovery_ms.map(Harm::time).or(unfinished),
        ),
        (
            language.pick("time for which a subscriber lists a dead instance", "订阅者保留已下线实例的时间"),
            longest(FaultFigure::KEPT_DEAD),
        ),
        (
            language.pick("time for which a subscriber misses a live instance", "订阅者缺少存活实例的时间"),
            longest(FaultFigure::LACKED_LIVE),
        ),
        (language.pick("time without successful publishes", "配置发布中断的时间"), longest(FaultFigure::PUBLISH_PAUSE)),
        (language.pick("requests that fail on the first node tried", "在首选节点上失败的请求数"), Some(failed)),
        (language.pick("instances missing on a node", "节点上缺少的实例数"), Some(Harm::count(missing, 1))),
        (language.pick("lost acknowledged writes", "丢失的已确认写入数"), Some(Harm::count(lost, 0))),
    ]
}

/// The sentences on every scenario that both sides have run.
pub(super) fn of(results: &Results, pair: Pair<'_>, language: Language) -> Vec<(Change, Cell)> {
    let mut by_change = BTreeMap::<Change, Vec<Cell>>::new();
    for own in results.faults.iter().filter(|fault| fault.target == pair.candidate.target) {
        let is_same_scenario = |fault: &&Fault| fault.scenario == own.scenario && fault.target == pair.reference.target;
        let Some(other) = results.faults.iter().find(is_same_scenario) else { continue };
        for (change, parts) in compared(own, other, language) {
            let name = &own.scenario;
            let parts = parts.join(language.pick("; ", "；"));
            let sentence = say!(language, "Scenario {name} – {parts}.", "故障场景 {name}：{parts}。");
            let cell = Cell::new(sentence).note(circumstances(own, other, language)).link(faults::link(own));
            by_change.entry(change).or_default().push(cell);
        }
    }
    let mut sentences = Vec::new();
    for (change, mut cells) in by_change {
        if change != Change::Worse {
            cells.truncate(SCENARIOS_MAX);
        }
        sentences.extend(cells.into_iter().map(|cell| (change, cell)));
    }
    sentences
}

/// The verdict and the figures of two runs, by how they change. Figures count only if both runs have a verdict.
fn compared(own: &Fault, other: &Fault, language: Language) -> BTreeMap<Change, Vec<String>> {
    let mut parts = BTreeMap::<Change, Vec<String>>::new();
    let mut add = |change, label: &str, own: &str, other: &str| {
        let part = if own == other {
            say!(language, "{label}: {own} on both", "{label}均为 {own}")
        } else {
            say!(language, "{label}: from {other} to {own}", "{label}由 {other} 变为 {own}")
        };
        parts.entry(change).or_default().push(part);
    };
    let has_verdicts = [own, other].iter().all(|fault| matches!(fault.outcome, Outcome::Pass | Outcome::Fail));
    let change = match (own.outcome, other.outcome) {
        (Outcome::Pass, Outcome::Fail) => Change::Better,
        (Outcome::Fail, Outcome::Pass) => Change::Worse,
        _ if has_verdicts => Change::Unclear,
        _ => Change::NotJudged,
    };
    let [own_verdict, other_verdict] = [own, other].map(|fault| faults::verdict(fault.outcome, language));
    add(change, language.pick("verdict", "结论"), own_verdict, other_verdict);
    if has_verdicts {
        for ((label, own), (_, other)) in harms(own, language).into_iter().zip(harms(other, language)) {
            let Some((own, other)) = own.zip(other) else { continue };
            add(Change::of(own.value, other.value), label, &own.text, &other.text);
        }
    }
    parts
}

/// What the fault was, and how many clients it hit.
fn circumstances(own: &Fault, other: &Fault, language: Language) -> String {
    let mut sentences = Vec::new();
    if !own.title.is_empty() {
        sentences.push(format!("{}.", own.title));
    }
    if let [Some(own), Some(other)] = [own, other].map(|fault| Some(fault.figure(FaultFigure::CLIENTS_HIT)?.max)) {
        sentences.push(say!(
            language,
            "The fault affected {own} connected clients on the tested cluster, and {other} on the reference.",
            "故障影响了被测集群的 {own} 个在线客户端，以及参照集群的 {other} 个。"
        ));
    }
    sentences.push(say!(language, "The scenario ran once on each cluster.", "该场景在每个集群上各运行一次。"));
    sentences.join(" ")
}
