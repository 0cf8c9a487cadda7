//! The figures in the documentation are those of the published runs, and every published run is cited and sound.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use tandem_results::experiments::fleet;
use tandem_results::experiments::requests::{INTERFACE, REQUEST};
use tandem_results::{Level, Results};

use super::fault_figures;
use crate::headlines::{HEADLINES, Headline, group_of, headings};
use crate::render::Renderer;
use crate::sections::counts;
use crate::sections::language::Language;
use crate::site::boards;
use crate::{figures, format, load, objections, plot, reservations};

/// Environment variable that makes the tests write the files.
const ACCEPT: &str = "TANDEM_ACCEPT_FIGURES";

/// Lines around a generated part of a page.
const MARKS: [&str; 2] = ["<!-- figures: written by a test, see CONTRIBUTING.md -->\n", "<!-- end of figures -->\n"];

/// The rows of the READMEs: the label of a headline figure, and its translation.
const README: [(&str, &str); 3] =
    [("Sync latency", "节点间同步延迟"), ("Push latency", "推送延迟"), ("Memory per node, idle", "单节点内存（空载）")];

/// The other words of that table.
const TRANSLATIONS: [(&str, &str); 4] =
    [("median", "中位数"), (", tuned", "（调优后）"), ("inconclusive", "无定论"), (" to ", " 至 ")];

const DEPLOYMENT: Option<(&str, &str)> = Some((fleet::PHASE, "deployment"));

/// The rows of a fleet. The READMEs have the first three, with their translations.
const FLEET: [(Headline, &str); 8] = [
    (("Deployment: CPU time", "fleet-cpu", DEPLOYMENT), "滚动发布：CPU 时间"),
    (("Deployment: bytes pushed", "fleet-bytes", DEPLOYMENT), "滚动发布：推送量"),
    (("Deployment: staleness, p99", "fleet", DEPLOYMENT), "滚动发布：列表滞后时间，p99"),
    (("Deployment: staleness of a quiet service", "fleet-quiet", DEPLOYMENT), ""),
    (("Start-up: CPU time", "fleet-cpu", Some((fleet::PHASE, "start"))), ""),
    (("Idle for 5 s: CPU time", "fleet-cpu", Some((fleet::PHASE, "rest"))), ""),
    (("Configuration change: CPU time", "fleet-cpu", Some((fleet::PHASE, "shared configuration"))), ""),
    (("Node failure: CPU time", "fleet-cpu", Some((fleet::PHASE, "loss of a node"))), ""),
];

/// The requests that applications send most.
const GRPC_REQUESTS: [&str; 4] =
    ["register by gRPC", "list 10 instances by gRPC", "read 2 kB by gRPC", "publish 2 kB by gRPC"];

/// Large requests, and those in which Tandem is furthest behind.
const OTHER_REQUESTS: [&str; 7] = [
    "list 1000 instances by gRPC",
    "a page of services among 2000 by HTTP v1",
    "a page of services among 20000 by HTTP v1",
    "a page of a search for configurations with contents among 20000 by HTTP v1",
    "an operator's change of an instance by HTTP v1",
    "publish 100 kB by HTTP v1",
    "publish 100 kB by gRPC",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The published runs, newest first.
pub(super) static RUNS: LazyLock<Vec<Results>> = LazyLock::new(|| {
    let files = std::fs::read_dir(root().join("compat/reports/runs")).unwrap();
    let mut runs: Vec<_> = files.map(|it| load(&it.unwrap().path()).unwrap()).collect();
    runs.sort_by(|a, b| b.run.id.cmp(&a.run.id));
    runs
});

/// The newest published run of a profile at a target.
fn published(profile: &str, target: &str) -> &'static Results {
    RUNS.iter().find(|it| it.run.profile == profile && it.targets.iter().any(|it| it.target == target)).unwrap()
}

/// A real run that stays when other runs are published.
pub(super) fn released(name: &str) -> Results {
    load(&root().join(format!("compat/released/results/{name}.json.gz"))).unwrap()
}

pub(super) fn markdown_table(corner: &str, head: &[String], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let rows: String = rows.into_iter().map(|it| format!("| {} |\n", it.join(" | "))).collect();
    format!("| {corner} | {} |\n|---|{}\n{rows}", head.join(" | "), "--:|".repeat(head.len()))
}

fn stat_of(headline: &Headline) -> &'static str {
    if headline.0.ends_with("p99") { "p99" } else { "p50" }
}

/// The figures of the experiments with one of these words in their name, and the ratio of the first target to the second.
fn table(results: &Results, words: &[&str]) -> String {
    let (groups, mut head) = (figures::groups(results), headings(results));
    let targets: Vec<&str> = results.targets.iter().map(|it| it.target.as_str()).collect();
    let row = |headline: &Headline| {
        let group = group_of(&groups, headline).filter(|_| words.iter().any(|it| headline.1.contains(it)))?;
        let stat = stat_of(headline);
        let ratio = group.standing(results, stat, targets[0], targets[1]).map(|it| it.parts(group));
        let ratio = ratio.map_or(format::NONE.to_owned(), |(factor, range, word)| {
            format!("{factor}× {} ({range})", word.unwrap_or("the same"))
        });
        let cells = targets.iter().map(|it| group.cell(it, stat));
        Some([headline.0.to_owned()].into_iter().chain(cells).chain([ratio]).collect())
    };
    let mut rows: Vec<Vec<String>> = HEADLINES.iter().chain(FLEET.iter().map(|it| &it.0)).filter_map(row).collect();
    if rows.iter().any(|it| it.last().unwrap() != format::NONE) {
        head.push(format!("{} relative to {}", head[0], head[1]));
    }
    rows.iter_mut().for_each(|it| it.truncate(head.len() + 1));
    format!("{}\nRun: {}.\n", markdown_table("median", &head, rows), results.run.id)
}

/// The CPU time of these requests, and the ratio of the first target to the last.
fn request_table(results: &Results, titles: &[&str]) -> String {
    let (groups, targets) = (figures::groups(results), figures::target_names(results));
    let (first, last) = (&targets[0], targets.last().unwrap());
    let row = |title: &&str| {
        let title_of = |it: &figures::Group| Some(format!("{} by {}", it.variant.get(REQUEST)?, it.variant[INTERFACE]));
        let group = groups.iter().find(|it| title_of(it).as_deref() == Some(*title)).unwrap();
        let ratio = group.standing(results, "p50", first, last);
        let ratio =
            ratio.map_or(format::NONE.to_owned(), |it| format!("{:.2} ({:.2}–{:.2})", it.value, it.low, it.high));
        [(*title).to_owned()].into_iter().chain(targets.iter().map(|it| group.cell(it, "p50"))).chain([ratio]).collect()
    };
    let head = Vec::from_iter(targets.iter().cloned().chain([format!("{first} relative to {last}")]));
    format!("{}\nRun: {}.\n", markdown_table("median", &head, titles.iter().map(row)), results.run.id)
}

fn deployment_table() -> String {
    let results = published("fleet", "tandem");
    let groups = figures::groups(results);
    let row = |(headline, _): &(Headline, &str)| {
        let cells =
            results.targets.iter().map(|it| group_of(&groups, headline).unwrap().cell(&it.target, stat_of(headline)));
        [headline.0.to_owned()].into_iter().chain(cells).collect()
    };
    markdown_table("median", &headings(results), FLEET[..3].iter().map(row))
}

fn other_latencies() -> String {
    let row = |target: &str| {
        let results = published("latency", target);
        let groups = figures::groups(results);
        let cell = |name| group_of(&groups, &("", name, None)).unwrap().cell(target, "p50");
        vec![target.to_owned(), cell("sync-latency"), cell("push-latency"), results.run.id.clone()]
    };
    let targets = ["3xnacos@3.1.0", "3xrnacos", "3xnacos@1.4.1"];
    markdown_table("median", &["sync latency", "push latency", "run"].map(str::to_owned), targets.map(row))
}

fn commands() -> String {
    let row = |Results { run, .. }: &Results| {
        let (id, command) = (&run.id, run.command.split(" --out").next().unwrap());
        format!("| [{id}](../compat/reports/runs/{id}.json.gz) | {} | `cargo {command}` |\n", &run.git_commit[..7])
    };
    let hosts: BTreeSet<String> = RUNS.iter().map(|it| format::host(&it.run.host)).collect();
    let rows: String = RUNS.iter().map(row).collect();
    format!("| run | commit | command |\n|---|---|---|\n{rows}\nHardware: {}.\n", Vec::from_iter(hosts).join("; "))
}

#[test]
fn the_page_of_figures_is_that_of_the_published_runs() {
    let overview = published("overview", "3xtandem");
    let parts = [
        table(overview, &["latency", "burst"]),
        other_latencies(),
        request_table(published("requests", "rnacos"), &[&GRPC_REQUESTS[..], &OTHER_REQUESTS].concat()),
        request_table(published("requests", "3xrnacos"), &GRPC_REQUESTS),
        table(published("fleet", "tandem"), &["fleet"]),
        table(published("fleet", "3xtandem"), &["fleet"]),
        table(overview, &["memory", "startup"]),
        commands(),
    ];
    compare_parts("docs/performance.md", &parts);
}

#[test]
fn the_table_of_the_readmes_is_from_one_commit_and_one_heap_size() {
    let results = published("overview", "3xtandem");
    let commit = &results.run.git_commit[..7];
    let heap = results.run.command.split(' ').skip_while(|it| *it != "--heap").nth(1).unwrap();
    let groups = figures::groups(results);
    let rows = README.map(|(label, _)| {
        let headline = HEADLINES.iter().find(|it| it.0 == label).unwrap();
        let group = group_of(&groups, headline).unwrap();
        [label.to_owned()].into_iter().chain(results.targets.iter().map(|it| group.cell(&it.target, "p50"))).collect()
    });
    let table = markdown_table("median", &headings(results), rows);
    let deployment = deployment_table();
    compare_parts(
        "README.md",
        &[
            format!("{table}\nAll figures were measured at commit {commit}. Each Nacos node had {heap} MiB of heap.\n"),
            deployment.clone(),
            fault_figures::headlines(Language::English),
        ],
    );
    let words = || README.into_iter().chain(TRANSLATIONS).chain(FLEET.map(|(headline, words)| (headline.0, words)));
    let [table, deployment] = [table, deployment].map(|text| words().fold(text, |text, it| text.replace(it.0, it.1)));
    compare_parts(
        "README.zh-CN.md",
        &[
            format!("{table}\n所有数据均来自提交 {commit}，每个 Nacos 节点的堆为 {heap} MiB。\n"),
            deployment,
            fault_figures::headlines(Language::Chinese),
        ],
    );
}

#[test]
fn the_plot_of_the_readmes_is_that_of_the_published_run() {
    let results = published("overview", "3xtandem");
    let groups = figures::groups(results);
    let group = group_of(&groups, &HEADLINES[0]).unwrap();
    let distributions = group.series.iter().map(|it| it.distribution.as_ref().unwrap());
    let lines: Vec<_> =
        distributions.enumerate().map(|(colour, distribution)| plot::Line { colour, distribution }).collect();
    let curves = plot::curves(&lines, "ms", &group.title(), plot::Size::Wide).unwrap();
    let name = |(name, it): (String, plotters::style::RGBColor)| {
        format!(r#"<tspan dx="18" fill="rgb({},{},{})">● {name}</tspan>"#, it.0, it.1, it.2)
    };
    let (title, names): (_, String) =
        (group.title(), headings(results).into_iter().zip(plot::PALETTE).map(name).collect());
    let svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 860 400"><rect width="860" height="400" fill="white"/>
<text x="62" y="22" font-family="sans-serif" font-size="13">{title}{names}</text>
{curves}</svg>
"#
    );
    compare_or_write("docs/sync-latency.svg", &svg);
}

#[test]
fn the_compatibility_report_is_that_of_the_published_runs() {
    let boards = boards::of(&RUNS);
    let judged = boards.iter().flat_map(|board| &board.columns).filter(|column| !column.server.is_informative);
    let blocks: Vec<_> =
        judged.flat_map(|it| counts::of_server(&it.server, it.conformance, Level::Meaning, "")).collect();
    let tables = Renderer::new().unwrap().markdown_of(&blocks).unwrap();
    compare_parts("compat/reports/compatibility.md", &[tables.replace("### ", "## ")]);
}

/// Compares what stands between each pair of [`MARKS`].
pub(super) fn compare_parts(page: &str, parts: &[String]) {
    let text = std::fs::read_to_string(root().join(page)).unwrap();
    let prose: Vec<&str> = text.split(MARKS[0]).map(|it| it.rsplit(MARKS[1]).next().unwrap()).collect();
    assert_eq!(prose.len(), parts.len() + 1, "{page} has another number of marks");
    let rest = parts.iter().zip(&prose[1..]).flat_map(|(part, after)| [MARKS[0], part, MARKS[1], after]);
    compare_or_write(page, &[prose[0]].into_iter().chain(rest).collect::<String>());
}

fn compare_or_write(file: &str, text: &str) {
    let path = root().join(file);
    if std::env::var_os(ACCEPT).is_some() {
        std::fs::write(path, text).unwrap();
    } else {
        let committed = std::fs::read_to_string(path).unwrap();
        assert_eq!(committed, text, "{file}: run the test again with {ACCEPT}=1 if another run is published now");
    }
}

#[test]
fn every_published_run_is_cited_and_comes_from_a_clean_commit_on_an_idle_machine() {
    let read = |page| std::fs::read_to_string(root().join(page)).unwrap();
    let page = ["docs/performance.md", fault_figures::PAGE].map(read).concat().replace(&commands(), "");
    for results in RUNS.iter() {
        assert!(page.contains(&results.run.id), "{} is not cited", results.run.id);
        assert_eq!(objections(results), [""; 0], "{}", results.run.id);
    }
}

#[test]
fn a_dirty_run_on_a_busy_machine_has_two_objections() {
    let mut results = released("26ea54e-20261128-191708-quick");
    results.run.git_commit.push_str("-dirty");
    results.run.load.cpu_busy_share_before = Some(0.9);
    assert_eq!(objections(&results).len(), 2);
    // Two further reservations are about cold JVMs: in the load of the quick profile, and in the latencies.
    assert_eq!(reservations(&results).len(), 4);
}

#[test]
fn the_sentence_about_a_load_states_its_latency_and_not_cpu_time() {
    let results = released("1f58d26-20261220-015502-standard");
    let groups = figures::groups(&results);
    let first = groups.iter().find(|it| it.name == "load-query").unwrap();
    assert!(first.variant.contains_key("rate"), "{:?}", first.variant);
}
