//! The known drawbacks of a product that a run has not measured. The first page lists them beside what the run found.

use tandem_results::Results;

use super::decision::Question;
use super::language::Language;
use crate::page::Cell;

struct Drawback {
    /// The product, as the kind of its nodes.
    kind: &'static str,
    english: &'static str,
    chinese: &'static str,
    /// The command that shows it, or the page of the manual that describes it.
    evidence: &'static str,
    /// Whether a run has measured it, so that its own figures speak.
    is_measured: fn(&Results) -> bool,
}

const DRAWBACKS: [Drawback; 5] = [
    Drawback {
        kind: "tandem",
        english: "With embedded storage, configurations cannot be published while a majority of the nodes is down. \
            Nacos on MySQL accepts publishes as long as one node is running.",
        chinese: "使用内嵌存储时，多数节点宕机期间无法发布配置。使用 MySQL 的 Nacos 只剩一个节点时仍可发布。",
        evidence: "tandem fault majority-down 3xtandem 3xnacos@2.3.2/database",
        is_measured: |results| results.faults.iter().any(|fault| fault.scenario == "majority-down"),
    },
    Drawback {
        kind: "tandem",
        english: "A mixed cluster replicates only as fast as Nacos. To use Tandem's own protocol and storage, you \
            must replace all nodes and then run tandem-server finish.",
        chinese: "集群中只要还有 Nacos 节点，数据同步就保持 Nacos 的速度。要使用 Tandem 自己的协议和存储，须替换全部节点，再执行 \
                  tandem-server finish。",
        evidence: "tandem compare 2xnacos+tandem 3xnacos",
        is_measured: |results| {
            results
                .targets
                .iter()
                .any(|target| target.nodes.windows(2).any(|pair| matches!(pair, [one, next] if one.kind != next.kind)))
        },
    },
    Drawback {
        kind: "tandem",
        english: "Large publishes and changes by an operator take more CPU time on Tandem than on r-nacos.",
        chinese: "发布较大的配置以及运维人员的修改操作，比 r-nacos 消耗更多的 CPU 时间。",
        evidence: "tandem bench requests",
        is_measured: |results| results.measurements.iter().any(|row| row.experiment == "requests"),
    },
    Drawback {
        kind: "tandem",
        english: "Tandem cannot load Java plugins, and has neither OIDC nor the CMDB module.",
        chinese: "不能加载 Java 插件，也没有 OIDC 和 CMDB 模块。",
        evidence: "README.md, Limits",
        is_measured: |_| false,
    },
    Drawback {
        kind: "tandem",
        english: "Tandem is a young project, runs only on Linux, and has no published image.",
        chinese: "项目还很年轻，只能在 Linux 上运行，也没有公开发布的镜像。",
        evidence: "docs/install.md",
        is_measured: |_| false,
    },
];

/// A line for each known drawback of the candidate that this run has not measured.
pub(super) fn of(question: &Question<'_>, language: Language) -> Vec<Cell> {
    let results = question.results;
    let candidate = question.pair.map(|pair| pair.candidate.target.as_str());
    let candidate = candidate.or(question.server.as_ref().map(|server| server.target));
    let Some(target) = results.targets.iter().find(|target| Some(target.target.as_str()) == candidate) else {
        return Vec::new();
    };
    let applies = |drawback: &&Drawback| {
        target.nodes.iter().any(|node| node.kind == drawback.kind) && !(drawback.is_measured)(results)
    };
    let line =
        |drawback: &Drawback| Cell::new(language.pick(drawback.english, drawback.chinese)).note(drawback.evidence);
    DRAWBACKS.iter().filter(applies).map(line).collect()
}
