//! What gets better and what gets worse: a sentence for each figure, with its samples and its caveat.

use tandem_results::experiments::{burst, latency, memory, notify, startup};
use tandem_results::{Results, TUNED};

use super::decision::{Pair, Question};
use super::fault_changes;
use super::language::{Language, say};
use super::measurements::is_incidental;
use crate::catalogue::larger_is_better;
use crate::figures::{Group, Series};
use crate::page::Cell;
use crate::{format, headlines};

/// The most figures of a run without headline figures.
const FIGURES_MAX: usize = 8;
/// Without an interval, two figures must differ by this factor to count as different.
const FACTOR_MIN: f64 = 2.0;
/// The heap of the official start script, MiB.
const OFFICIAL_HEAP: &str = "2048";

/// How a figure changes from the reference to the candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Worse,
    Better,
    Unclear,
    /// The measurement supports no comparison.
    NotJudged,
}

impl Change {
    /// The change of a single figure of which less is better.
    pub(super) fn of(own: f64, reference: f64) -> Self {
        if own > reference * FACTOR_MIN {
            Self::Worse
        } else if reference > own * FACTOR_MIN {
            Self::Better
        } else {
            Self::Unclear
        }
    }
}

/// A sentence for each figure and scenario that both sides have.
pub(super) fn of(question: &Question<'_>, groups: &[Group], language: Language) -> Vec<(Change, Cell)> {
    let (results, Some(pair)) = (question.results, question.pair) else { return Vec::new() };
    let figures =
        shown(groups).into_iter().filter_map(|(label, group)| figure(results, pair, (&label, group), language));
    figures.chain(fault_changes::of(results, pair, language)).collect()
}

/// The headline figures, or else the first others. Start-up and memory alone say nothing about the subject of a run.
fn shown(groups: &[Group]) -> Vec<(String, &Group)> {
    let headlines = headlines::measured(groups);
    if headlines.iter().any(|(_, group)| !is_incidental(group)) {
        return headlines;
    }
    let others = groups.iter().filter(|group| !is_incidental(group));
    others.take(FIGURES_MAX).map(|group| (group.title(), group)).collect()
}

fn figure(
    results: &Results,
    pair: Pair<'_>,
    (label, group): (&str, &Group),
    language: Language,
) -> Option<(Change, Cell)> {
    let (own, other) = (group.of(&pair.candidate.target)?, group.of(&pair.reference.target)?);
    let (own_value, other_value) = (own.stat("p50")?, other.stat("p50")?);
    let standing = group.standing(results, "p50", &own.target, &other.target);
    let is_cold = own.not_warm || other.not_warm;
    let is_inconclusive = own.is_inconclusive("p50") || other.is_inconclusive("p50");
    let change = match standing {
        _ if is_inconclusive || is_cold => Change::NotJudged,
        Some(standing) if !standing.clear() => Change::Unclear,
        Some(standing) if standing.better(&group.unit) => Change::Better,
        Some(_) => Change::Worse,
        None if own.errors + other.errors > 0 => Change::NotJudged,
        None if larger_is_better(&group.unit) => Change::of(other_value, own_value),
        None => Change::of(own_value, other_value),
    };
    let label = language.figure(label);
    let (now, before) = (own.shown_in(language, "p50", &group.unit), other.shown_in(language, "p50", &group.unit));
    let sentence = say!(language, "{label}: from {before} to {now}.", "{label}：由 {before} 变为 {now}。");
    let samples = if own.samples == other.samples {
        format::count(own.samples)
    } else {
        format!("{} / {}", own.samples, other.samples)
    };
    let mut note = match own.samples.max(other.samples) {
        1 => say!(language, "One sample each", "各 1 个样本"),
        _ => say!(language, "Medians of {samples} samples", "{samples} 个样本的中位数"),
    };
    note += &match standing.map(|standing| standing.parts(group)) {
        Some((factor, range, _)) => {
            say!(language, "; they differ by a factor of {factor} ({range}). ", "；相差 {factor} 倍（{range}）。")
        }
        None if is_inconclusive => say!(language, "; the rounds disagree. ", "；各轮结果不一致。"),
        None if is_cold => say!(language, "; a server had not finished warming up. ", "；有服务器未充分预热。"),
        None => say!(language, "; no confidence interval. ", "；没有置信区间。"),
    };
    if change == Change::NotJudged {
        note += tendency(own, other, &group.unit, language);
    }
    let (failed, failed_before) = (own.errors, other.errors);
    if failed + failed_before > 0 {
        note += &say!(
            language,
            "Failed requests: from {failed_before} to {failed}. ",
            "失败的请求由 {failed_before} 个变为 {failed} 个。"
        );
    }
    note += &caveat(results, pair, group, language);
    Some((change, Cell::new(sentence).note(note.trim_end()).link("#figures")))
}

/// Says so if no round of one side comes near a round of the other. A large loss or gain stays visible that way.
fn tendency(own: &Series, other: &Series, unit: &str, language: Language) -> &'static str {
    let is_far_below = |low: &Series, high: &Series| {
        let highest = low.rounds.iter().copied().reduce(f64::max);
        let lowest = high.rounds.iter().copied().reduce(f64::min);
        highest.zip(lowest).is_some_and(|(highest, lowest)| highest * FACTOR_MIN < lowest)
    };
    let (is_lower, is_higher) = (is_far_below(own, other), is_far_below(other, own));
    if !is_lower && !is_higher {
        ""
    } else if is_higher == larger_is_better(unit) {
        language
            .pick("It was better in every round, by a factor of more than 2. ", "每一轮都比原来的任何一轮好一倍以上。")
    } else {
        language
            .pick("It was worse in every round, by a factor of more than 2. ", "每一轮都比原来的任何一轮差一倍以上。")
    }
}

/// What a reader must know to weigh a figure.
fn caveat(results: &Results, pair: Pair<'_>, group: &Group, language: Language) -> String {
    let (reference, cores) = (&pair.reference.target, results.run.host.cores);
    let has_timers = pair.reference.nacos_release().is_some() && !reference.ends_with(TUNED);
    let tuned = format!("{reference}/{TUNED}");
    let without_timers = match group.of(&tuned).map(|series| series.shown_in(language, "p50", &group.unit)) {
        Some(figure) => say!(
            language,
            "Tuned Nacos, with its delays set to 0, takes {figure}.",
            "将内置延迟设为 0 后，Nacos 的耗时为 {figure}。"
        ),
        None => {
            say!(
                language,
                "To measure Nacos with its delays set to 0, use the target {tuned}.",
                "要测量内置延迟设为 0 时的结果，请使用目标 {tuned}。"
            )
        }
    };
    match group.name.as_str() {
        name if has_timers && [latency::SYNC.name, latency::PUSH.name].contains(&name) => say!(
            language,
            "Most of the time on Nacos is a built-in delay: it batches changes before it sends them. {without_timers}",
            "Nacos 的耗时主要来自内置延迟：它先合并变更再发送。{without_timers}",
        ),
        burst::NAME if has_timers => {
            say!(
                language,
                "The time on Nacos includes its replication delay of 1 s.",
                "Nacos 的耗时包含 1 秒的内置延迟。"
            )
        }
        notify::NAME => say!(
            language,
            "This is the time from a publish until a listener on every node is notified. Nacos checks for changes \
             every 100 ms.",
            "从发布到每个节点上的监听者收到通知。Nacos 每 100 毫秒检查一次变更。",
        ),
        memory::NAME => {
            let launch = pair.reference.nodes.first().map_or("", |node| node.launch.as_str());
            let heap = launch.split("heap ").nth(1).and_then(|rest| rest.split(' ').next()).unwrap_or(OFFICIAL_HEAP);
            let is_known = pair.reference.nacos_release().is_some();
            let of_heap = say!(
                language,
                " Nacos had a heap of {heap} MiB; its default is {OFFICIAL_HEAP}.",
                "Nacos 的堆为 {heap} MiB，默认值为 {OFFICIAL_HEAP}。"
            );
            say!(language, "The nodes had no data.", "测量时节点上没有数据。") + if is_known { &of_heap } else { "" }
        }
        startup::NAME => {
            say!(language, "All nodes start at the same time on {cores} cores.", "所有节点在 {cores} 个核上同时启动。")
        }
        _ => say!(
            language,
            "The servers and the load generator share {cores} cores.",
            "服务器与负载生成器共用 {cores} 个核。"
        ),
    }
}
