//! The figures in the documentation are those of the published runs, and every published run is cited and sound.

use std::path::{Path, PathBuf};

use crate::experiment::load::PROCESSOR_TIME_OF;
use crate::report::headlines::{HEADLINES, Headline, group_of};
use crate::report::{figures, format, load, objections, reservations};
use crate::results::Results;

/// Environment variable that makes the test write the tables.
const ACCEPT: &str = "TANDEM_ACCEPT_FIGURES";

/// Lines around the rows of a table.
const MARKS: [&str; 2] = ["<!-- figures: written by a test, see CONTRIBUTING.md -->\n", "<!-- end of figures -->\n"];

/// The rows of the READMEs: the label of a headline figure, and its translation.
const README: [(&str, &str); 8] = [
    ("Sync latency", "同步延迟"),
    ("Push latency", "推送延迟"),
    ("Registrations", "注册吞吐量"),
    ("Queries", "查询吞吐量"),
    ("Publishes of configurations", "配置发布吞吐量"),
    ("Reads of configurations", "配置读取吞吐量"),
    ("Memory per node, idle", "单节点内存（空载）"),
    ("Start-up time", "启动时间"),
];

/// The columns of the READMEs: a target without its protocol, its heading, and the translation.
const COLUMNS: [(&str, &str, &str); 3] = [
    ("3xtandem", "Tandem", "Tandem"),
    ("3xnacos@2.3.2", "Nacos 2.3.2", "Nacos 2.3.2"),
    ("3xnacos@2.3.2/tuned", "with tuned timers", "调短定时器后"),
];

const SERVERS: Option<(&str, &str)> = Some((PROCESSOR_TIME_OF, "servers"));

/// The rows that the page of figures has besides the headlines.
const CPU_TIME: [Headline; 5] = [
    ("CPU time per 1,000 heartbeats", "load-beat", SERVERS),
    ("CPU time per 1,000 registrations", "load-register", SERVERS),
    ("CPU time per 1,000 queries", "load-query", SERVERS),
    ("CPU time per 1,000 publishes", "load-publish", SERVERS),
    ("CPU time per 1,000 reads", "load-read", SERVERS),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The published runs, oldest first.
fn runs() -> Vec<Results> {
    let folders = std::fs::read_dir(root().join("compat/reports/runs")).unwrap();
    let mut runs: Vec<_> = folders.map(|it| load(&it.unwrap().path()).unwrap()).collect();
    runs.sort_by_key(|it| it.run.id.clone());
    runs
}

/// The newest published run of the default comparison.
pub(super) fn published() -> Results {
    runs().into_iter().rfind(|it| it.run.profile == "quick").unwrap()
}

/// The cells of a row of the READMEs, all from one run: load from the newest run with a warm-up, and the other figures
/// from the newest default comparison.
fn headline(runs: &[Results], label: &str) -> Option<[String; 3]> {
    let headline = HEADLINES.iter().find(|it| it.0 == label).unwrap();
    runs.iter().rev().filter(|it| (it.run.profile != "quick") == headline.1.starts_with("load")).find_map(|run| {
        let groups = figures::groups(run);
        let group = group_of(&groups, headline)?;
        let target = |column: &str| {
            let over_grpc = run.targets.iter().filter(|it| it.protocol == "gRPC").map(|it| it.target.as_str());
            over_grpc.filter(|it| group.of(it).is_some()).find(|it| it.replace("/grpc", "") == column)
        };
        target(COLUMNS[1].0)?;
        Some(COLUMNS.map(|it| target(it.0).map_or(format::NONE.to_owned(), |it| group.cell(it, "p50"))))
    })
}

/// The command and the figures of a run, with the ratios of its first target to the second.
fn section(results: &Results) -> String {
    let groups = figures::groups(results);
    let targets: Vec<&str> = results.targets.iter().map(|it| it.target.as_str()).collect();
    let row = |headline: &Headline| {
        let group = group_of(&groups, headline)?;
        let cells: Vec<_> = targets.iter().map(|it| group.cell(it, "p50")).collect();
        let ratio = group.standing(results, "p50", targets[0], targets[1]).map(|it| it.parts(group));
        let ratio = ratio.map_or(format::NONE.to_owned(), |(factor, range, word)| {
            format!("{factor}× {} ({range})", word.unwrap_or("as much"))
        });
        Some(format!("| {} | {} | {ratio} |\n", headline.0, cells.join(" | ")))
    };
    let rows: String = HEADLINES.iter().chain(&CPU_TIME).filter_map(row).collect();
    let (run, commit, host) = (&results.run.id, &results.run.git_commit[..7], format::host(&results.run.host));
    format!(
        "\n## {}\n\n```sh\ncargo {}\n```\n\n| median | {} | first over second (range) |\n|---|{}---|\n{rows}\n\
         Run: [{run}](../compat/reports/runs/{run}.json.gz), commit {commit}. Hardware: {host}.\n",
        match results.run.profile.as_str() {
            "quick" => "The default comparison".to_owned(),
            "warm" => "After a warm-up".to_owned(),
            "calls" => format!("Calls at {}, after a warm-up", targets[0]),
            _ => format!("Beside {}", targets[1]),
        },
        results.run.command.split(" --out").next().unwrap(),
        targets.join(" | "),
        "--:|".repeat(targets.len())
    )
}

#[test]
fn the_tables_are_those_of_the_published_runs() {
    let runs = runs();
    let sections: String = runs.iter().rev().filter(|it| !it.ratios.is_empty()).map(section).collect();
    compare_or_write("docs/performance.md", &sections);

    let table = |heading: &str, is_english: bool| {
        let choose = |english, chinese| if is_english { english } else { chinese };
        let rows = README.map(|(label, translated)| {
            let row = |cells: [String; 3]| format!("| {} | {} |\n", choose(label, translated), cells.join(" | "));
            headline(&runs, label).map(row).unwrap_or_default()
        });
        let columns = COLUMNS.map(|it| choose(it.1, it.2)).join(" | ");
        format!("| {heading} | {columns} |\n|---|--:|--:|--:|\n{}", rows.concat())
    };
    compare_or_write("README.md", &table("median", true));
    compare_or_write("README.zh-CN.md", &table("中位数", false));
}

fn compare_or_write(page: &str, table: &str) {
    let path = root().join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(MARKS[0]).expect("a line before the table");
    let (committed, after) = rest.split_once(MARKS[1]).expect("a line behind the table");
    if std::env::var_os(ACCEPT).is_some() {
        std::fs::write(&path, [before, MARKS[0], table, MARKS[1], after].concat()).unwrap();
    } else {
        assert_eq!(committed, table, "{page}: run the test again with {ACCEPT}=1 if another run is published now");
    }
}

#[test]
fn every_published_run_is_cited_and_comes_from_a_clean_commit_on_an_idle_machine() {
    let page = std::fs::read_to_string(root().join("docs/performance.md")).unwrap();
    for results in runs() {
        assert!(page.contains(&results.run.id), "{} is not cited", results.run.id);
        assert_eq!(objections(&results), [""; 0], "{}", results.run.id);
    }
}

#[test]
fn a_dirty_run_on_a_busy_machine_has_two_objections() {
    let mut results = published();
    results.run.git_commit.push_str("-dirty");
    results.run.load.cpu_busy_share_before = Some(0.9);
    assert_eq!(objections(&results).len(), 2);
    // The third reservation is about the cold JVMs of the quick profile.
    assert_eq!(reservations(&results).len(), 3);
}

#[test]
fn the_sentence_about_a_load_states_its_latency_and_not_cpu_time() {
    let groups = figures::groups(&published());
    let first = groups.iter().find(|it| it.name == "load-query").unwrap();
    assert!(first.variant.contains_key("rate"), "{:?}", first.variant);
}
