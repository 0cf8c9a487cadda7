//! What a run did not test.

use indexmap::IndexSet;
use tandem_results::{Level, NOT_PLANNED};

use super::decision::Question;
use super::language::{Language, say};
use crate::compatibility;
use crate::feature::Feature;
use crate::figures::Group;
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
                    "Several machines: all nodes and clients ran on one.",
                    "多台机器：所有节点和客户端都在同一台机器上。"
                ),
                "",
            );
        }
        if !pair.candidate.authenticated {
            add(say!(language, "Speed and faults with authentication.", "开启鉴权时的速度和故障表现。"), "--auth");
        }
    }
    if groups.iter().all(|group| group.unit != "1/s") {
        add(say!(language, "Throughput.", "吞吐量。"), "tandem compare --profile full");
    }
    if groups.iter().all(|group| !group.name.starts_with("fleet")) {
        add(say!(language, "Thousands of subscribers.", "数千个订阅者。"), "tandem bench fleet");
    }
    let scenarios: IndexSet<&str> = results.faults.iter().map(|fault| fault.scenario.as_str()).collect();
    let faults = match scenarios.len() {
        0 => say!(language, "Faults.", "故障。"),
        count => say!(language, "Other faults than the {count} of this run.", "本次 {count} 个场景以外的故障。"),
    };
    add(faults, "tandem fault --list");
    if let Some((server, conformance)) = question.server.as_ref().zip(results.conformance.as_ref()) {
        let is_untested =
            |feature: &Feature| server.sum(Level::Meaning, |case| Feature::of(case) == *feature).tried() == 0;
        let untested: Vec<&str> =
            Feature::ALL.into_iter().filter(is_untested).map(|feature| language.feature(feature)).collect();
        let is_before_3 = compatibility::version(conformance).is_some_and(|version| !version.starts_with('3'));
        if !untested.is_empty() {
            let features = language.list(&untested);
            let remedy = if is_before_3 { "tandem conform --as 3.1.0" } else { "" };
            add(
                say!(language, "Features without a case in this run: {features}.", "本次没有用例的功能：{features}。"),
                remedy,
            );
        }
        let skipped = server.sum(Level::Meaning, |_| true).skipped;
        if skipped > 0 {
            add(say!(language, "API cases that were skipped: {skipped}.", "跳过的 API 用例：{skipped} 个。"), "");
        }
    }
    if results.clients.is_empty() {
        add(say!(language, "Programs on the official SDKs.", "使用官方 SDK 的程序。"), "tandem conform clients");
    }
    let undone = results.skipped.iter().filter(|skipped| skipped.reason != NOT_PLANNED).count();
    if undone > 0 {
        let gap = say!(
            language,
            "Parts of this run that were planned and not done: {undone}.",
            "已计划但未完成的部分：{undone} 个。"
        );
        gaps.push(Cell::new(gap).link("#skipped"));
    }
    gaps
}
