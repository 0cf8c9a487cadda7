//! The figures in the documentation are those of the published run, and every published run is cited and sound.

use std::path::{Path, PathBuf};

use crate::report::brief::{HEADLINES, Headline, group_of};
use crate::report::{figures, format, load, objections, reservations};
use crate::results::Results;

/// Environment variable that makes the test write the tables.
const ACCEPT: &str = "TANDEM_ACCEPT_FIGURES";

const TANDEM: &str = "3xtandem";
const NACOS: &str = "3xnacos@1.4.1";

/// Lines around the rows of a table.
const MARKS: [&str; 2] = ["<!-- figures: written by a test, see CONTRIBUTING.md -->\n", "<!-- end of figures -->\n"];

/// The rows of the READMEs: the label of a headline figure, and its translation.
const README: [(&str, &str); 5] = [
    ("Sync latency", "同步延迟"),
    ("Registrations", "注册吞吐量"),
    ("Queries", "查询吞吐量"),
    ("Memory per node, idle", "单节点内存（空载）"),
    ("Start-up time", "启动时间"),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn runs() -> impl Iterator<Item = Results> {
    let folders = std::fs::read_dir(root().join("compat/reports/site/runs")).unwrap();
    folders.map(|it| load(&it.unwrap().path()).unwrap())
}

/// The published run with the figures: the newest of the profile `standard`.
pub(super) fn published() -> Results {
    runs().filter(|it| it.run.profile == "standard").max_by_key(|it| it.run.id.clone()).unwrap()
}

#[test]
fn the_tables_are_those_of_the_published_run() {
    let results = published();
    let groups = figures::groups(&results);
    let group = |headline: &Headline| group_of(&groups, headline).unwrap();
    let row = |label: &str, headline: &Headline| {
        format!("| {label} | {} | {} |", group(headline).cell(TANDEM, "p50"), group(headline).cell(NACOS, "p50"))
    };
    let ratio = |headline: &Headline| {
        let Some(standing) = group(headline).standing(&results, "p50", TANDEM, NACOS) else {
            return "too few rounds".to_owned();
        };
        let (factor, interval, word) = standing.parts(group(headline));
        format!("{factor}× {} ({interval})", word.unwrap_or("(no clear difference)"))
    };
    let named = |label: &str| HEADLINES.iter().find(|it| it.0 == label).unwrap();

    let all: String = HEADLINES.iter().map(|it| format!("{} {} |\n", row(it.0, it), ratio(it))).collect();
    let (run, commit, host) = (&results.run.id, &results.run.git_commit[..7], format::host(&results.run.host));
    compare_or_write(
        "docs/performance.md",
        &format!(
            "| median | 3 × Tandem | 3 × Nacos 1.4.1 | ratio (interval) |\n|---|--:|--:|---|\n{all}\n\
             Run: [{run}](../compat/reports/site/runs/{run}/index.html), commit {commit}. Hardware: {host}.\n"
        ),
    );
    let head = |median: &str| format!("| {median} | 3 × Tandem | 3 × Nacos 1.4.1 |\n|---|--:|--:|\n");
    let english = README.map(|(label, _)| row(label, named(label)) + "\n");
    compare_or_write("README.md", &(head("median") + &english.concat()));
    let chinese = README.map(|(label, translated)| row(translated, named(label)) + "\n");
    compare_or_write("README.zh-CN.md", &(head("中位数") + &chinese.concat()));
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
fn a_dirty_run_on_a_busy_machine_has_two_reservations() {
    let mut results = published();
    results.run.git_commit.push_str("-dirty");
    results.run.load.load_average_before = 64.0;
    assert_eq!(reservations(&results).len(), 2);
}

#[test]
fn the_sentence_about_a_load_states_its_latency_and_not_cpu_time() {
    let results = runs().find(|it| it.run.profile == "load").unwrap();
    let groups = figures::groups(&results);
    assert!(groups[0].variant.contains_key("rate"), "{:?}", groups[0].variant);
}
