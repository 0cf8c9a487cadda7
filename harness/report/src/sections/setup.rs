//! What exactly was measured: the storage of each target, where its programs came from, and the changed settings.

use indexmap::IndexSet;
use tandem_results::{Results, Target, TargetNode};

use super::decision::{Pair, Question};
use super::language::{Language, say};
use crate::page::{Block, Cell, Section};
use crate::{format, headlines};

const ID: &str = "setup";
const EMBEDDED: &str = "embedded ";

/// What releases up to 0.3.0 changed without recording it.
const UNRECORDED: &str = "Runs of Tandem 0.3.0 and earlier did not record their settings. They gave Nacos 2.x and 3.x \
    nacos.core.protocol.distro.data.load.retryDelayMs=500, whose default is 30000, and db.pool.config.connectionTimeout=30000.";

/// The storage of a node. Results up to 0.3.0 name only a database that the harness started.
fn storage(node: &TargetNode, language: Language) -> String {
    let name = match node.storage.as_str() {
        "" if node.launch.contains("database=mariadb") => "MariaDB",
        "" if node.launch.contains("database=mysql") => "MySQL 8",
        "" => language.pick("not recorded", "未记录"),
        name => name,
    };
    name.replace(EMBEDDED, language.pick(EMBEDDED, "内嵌 "))
}

fn has_database(target: &Target) -> bool {
    let is_external = |node: &TargetNode| !node.storage.is_empty() && !node.storage.starts_with(EMBEDDED);
    target.nodes.iter().all(|node| is_external(node) || node.launch.contains("database="))
}

/// Where the program of a node came from.
fn origin(node: &TargetNode, language: Language) -> String {
    let artifact = node.artifact.split(" sha256:").next().unwrap_or_default();
    let launch = node.launch.split(", set-up ").next().unwrap_or_default();
    if launch.contains("Maven artifacts") {
        say!(
            language,
            "a third party's rebuild of the official source, from Maven ({artifact})",
            "第三方根据官方源码重新构建的版本，来自 Maven（{artifact}）"
        )
    } else {
        format!("{artifact} ({launch})")
    }
}

/// The size, the storage and the programs of a target in one sentence.
fn description(results: &Results, target: &Target, language: Language) -> String {
    let distinct = |of: fn(&TargetNode, Language) -> String| {
        let texts: IndexSet<String> = target.nodes.iter().map(|node| of(node, language)).collect();
        language.list(&Vec::from_iter(texts))
    };
    let name = headlines::product_name(results, &target.target);
    let count = target.nodes.len();
    let nodes = format::plural(count as u64, "node", "nodes");
    let storage = distinct(storage);
    let origin = distinct(origin);
    say!(
        language,
        "{name}: {nodes}. Storage: {storage}. Program: {origin}.",
        "{name}：{count} 个节点。存储：{storage}。程序：{origin}。"
    )
}

/// The answer of the first page to "what was measured".
pub(super) fn summary(question: &Question<'_>, language: Language) -> Vec<Cell> {
    let results = question.results;
    let targets = match question.pair {
        Some(Pair { candidate, reference }) => vec![candidate, reference],
        None => results.targets.iter().collect(),
    };
    let mut lines = Vec::from_iter(targets.iter().map(|target| Cell::new(description(results, target, language))));
    let authors =
        say!(language, "The authors of Tandem also wrote this test harness.", "本测试工具由 Tandem 的作者编写。");
    lines.push(Cell::new(authors));
    if !results.targets.is_empty() {
        let settings = language.pick("Settings that the harness changed", "测试工具修改过的配置");
        lines.push(Cell::new(settings).link(format!("#{ID}")));
    }
    lines
}

/// The gap of a run whose clusters had no database server.
pub(super) fn missing_database(question: &Question<'_>, language: Language) -> Option<Cell> {
    let Pair { candidate, reference } = question.pair?;
    let is_started = candidate.nodes.iter().all(|node| node.kind != "url");
    let gap = say!(
        language,
        "Clusters on MySQL, which most production clusters use. The storage affects the figures for configurations.",
        "使用 MySQL 的集群（大多数生产集群如此）。存储方式会影响与配置相关的结果。"
    );
    (is_started && !(has_database(candidate) && has_database(reference)))
        .then(|| Cell::new(gap).note("tandem compare 3xtandem/database 3xnacos/database"))
}

/// The section with every target and its settings.
pub(super) fn section(results: &Results) -> Section {
    let mut blocks = Vec::new();
    for target in &results.targets {
        blocks.push(Block::Text(Cell::new(&target.target).note(description(results, target, Language::English))));
        blocks.extend(settings(target));
    }
    blocks.extend(unrecorded_settings(results));
    Section::new(ID, "Set-up and changed settings", blocks)
}

/// A note for a run that started servers and did not record their settings.
pub(crate) fn unrecorded_settings(results: &Results) -> Option<Block> {
    let mut nodes = results.targets.iter().flat_map(|target| &target.nodes);
    nodes.any(|node| node.settings.is_none() && node.kind != "url").then(|| Block::note(UNRECORDED))
}

/// A list for each group of nodes with the same settings.
fn settings(target: &Target) -> Vec<Block> {
    let lists: IndexSet<&Vec<String>> = target.nodes.iter().filter_map(|node| node.settings.as_ref()).collect();
    let blocks = |list: &Vec<String>| {
        let positions = target.nodes.iter().enumerate().filter(|(_, node)| node.settings.as_ref() == Some(list));
        let names = Vec::from_iter(positions.map(|(position, _)| format!("node {position}"))).join(", ");
        let sentence =
            format!("In addition to addresses, ports and directories, the harness applied these settings to {names}:");
        [Block::note(&sentence), Block::Code(list.join("\n"))]
    };
    lists.into_iter().flat_map(blocks).collect()
}
