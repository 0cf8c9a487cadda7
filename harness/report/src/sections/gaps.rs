//! What a run did not test.

use indexmap::{IndexMap, IndexSet};
use tandem_results::{Conformance, Level, NOT_PLANNED, Outcome};

use super::decision::Question;
use super::language::{Language, say};
use super::{cases, features};
use crate::compatibility::{self, Server};
use crate::feature::Feature;
use crate::figures::Group;
use crate::format;
use crate::page::Cell;

/// A sentence for each gap, with the way to close it.
pub(super) fn of(question: &Question<'_>, groups: &[Group], language: Language) -> Vec<Cell> {
    let results = question.results;
    let mut gaps = Vec::new();
    let mut add = |gap: String, remedy: &str| gaps.push(Cell::new(gap).note(remedy));
    add(say!(language, "Your own settings, data, plugins and scripts.", "你自己的配置、数据、插件和脚本。"), "");
    if let Some(pair) = question.pair {
        if pair.candidate.nodes.iter().all(|node| node.kind != "url") {
            add(
                say!(
                    language,
                    "A cluster on several machines. All nodes and clients ran on one machine.",
                    "跨多台机器的集群。本次所有节点和客户端都在同一台机器上。"
                ),
                "",
            );
        }
        if !pair.candidate.authenticated {
            add(
                say!(
                    language,
                    "Performance and fault tolerance with authentication enabled.",
                    "开启鉴权后的性能和容错能力。"
                ),
                "--auth",
            );
        }
    }
    if groups.iter().all(|group| group.unit != "1/s") {
        add(say!(language, "Throughput.", "吞吐量。"), "tandem compare --profile full");
    }
    if groups.iter().all(|group| !group.name.starts_with("fleet")) {
        add(say!(language, "Load from thousands of subscribers.", "数千个订阅者的负载。"), "tandem bench fleet");
    }
    let scenarios: IndexSet<&str> = results.faults.iter().map(|fault| fault.scenario.as_str()).collect();
    let faults = match scenarios.len() {
        0 => say!(language, "Faults.", "故障下的表现。"),
        count => {
            say!(language, "Other fault scenarios (this run had {count}).", "其他故障场景（本次运行了 {count} 个）。")
        }
    };
    add(faults, "tandem fault --list");
    if let Some((server, conformance)) = question.server.as_ref().zip(results.conformance.as_ref()) {
        gaps.extend(features_without_cases(server, conformance, language));
        gaps.extend(untested_requests(server, language));
    }
    if results.clients.is_empty() {
        let gap = say!(language, "Programs that use the official SDKs.", "使用官方 SDK 的程序。");
        gaps.push(Cell::new(gap).note("tandem conform clients"));
    }
    let undone = results.skipped.iter().filter(|skipped| skipped.reason != NOT_PLANNED).count();
    if undone > 0 {
        let gap = say!(
            language,
            "Planned parts of this run that were skipped: {undone}.",
            "已计划但未完成的部分：{undone} 个。"
        );
        gaps.push(Cell::new(gap).link("#skipped"));
    }
    gaps
}

/// The features for which the run has no case that works at the reference, and none that it left out.
fn features_without_cases(server: &Server<'_>, conformance: &Conformance, language: Language) -> Option<Cell> {
    let lacks_cases = |feature: &Feature| {
        let sum = features::sum_of(server, *feature);
        sum.working.all == 0 && sum.skipped == 0
    };
    let names: Vec<&str> =
        Feature::ALL.into_iter().filter(lacks_cases).map(|feature| language.feature(feature)).collect();
    let features = language.list(&names);
    let gap =
        say!(language, "Features for which this run has no case: {features}.", "本次没有用例的功能：{features}。");
    let is_before_3 = compatibility::version(conformance).is_some_and(|version| !version.starts_with('3'));
    (!names.is_empty()).then(|| Cell::new(gap).note(if is_before_3 { "tandem conform --as 3.1.0" } else { "" }))
}

/// The requests that were not sent or not judged, by feature, with the most frequent reason.
fn untested_requests(server: &Server<'_>, language: Language) -> Option<Cell> {
    let mut reasons: IndexMap<&str, u64> = IndexMap::new();
    for case in server.cases.iter().filter(|case| case.outcome == Outcome::Skip) {
        *reasons.entry(&case.reason).or_default() += 1;
    }
    let (reason, count) = reasons.into_iter().max_by_key(|(_, count)| *count)?;
    let of_feature = |feature: Feature| {
        let skipped = features::sum_of(server, feature).skipped;
        (skipped > 0).then(|| format!("{} {}", language.feature(feature), format::count(skipped)))
    };
    let by_feature = language.list(&Vec::from_iter(Feature::ALL.into_iter().filter_map(of_feature)));
    let [all, count] = [server.sum(Level::Meaning, |_| true).skipped, count].map(format::count);
    let gap = say!(
        language,
        "API requests that were not sent or not compared: {all} ({by_feature}).",
        "未发送或未比较的 API 请求：{all} 个（{by_feature}）。",
    );
    let note =
        say!(language, "The most common reason ({count} of them): {reason}.", "最常见的原因（{count} 个）：{reason}。");
    Some(Cell::new(gap).note(note).link(cases::untested(server.target)))
}
