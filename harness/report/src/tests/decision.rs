//! Tests the first page on a real run.

use tandem_results::harm::Effect;
use tandem_results::{Level, Listed, Results, Translated};

use super::figures::released;
use super::{html, markdown};

pub(super) fn overview() -> Results {
    released("fcccfc17-20270105-090846-overview")
}

pub(super) fn first_page(results: &Results) -> String {
    markdown(results).split("\n## ").next().unwrap().to_owned()
}

/// The HTML of the first page in English and in Chinese.
fn translations(results: &Results) -> [String; 2] {
    let page = html(results);
    let header = page.split("<main>").next().unwrap();
    [1, 2].map(|part| header.split("class=\"first-page\"").nth(part).unwrap().to_owned())
}

/// The lines below a heading of the first page.
fn answer(results: &Results, heading: &str) -> String {
    first_page(results).split(heading).nth(1).unwrap().split("###").next().unwrap().to_owned()
}

#[test]
fn the_first_page_of_a_real_run() {
    insta::assert_snapshot!("first-page", first_page(&overview()));
}

#[test]
fn a_slower_candidate_gets_worse() {
    let mut results = overview();
    for ratio in results.ratios.iter_mut().filter(|ratio| ratio.experiment == "push-latency") {
        (ratio.value, ratio.low, ratio.high) = (3.0, 2.0, 4.0);
    }
    results.faults.iter_mut().filter(|fault| fault.target == "3xtandem").for_each(|fault| fault.lost_acked = 2);
    let worse = answer(&results, "What gets worse");
    assert!(worse.contains("Push latency") && worse.contains("lost acknowledged writes: from 0 to 2"), "{worse}");
    assert!(!answer(&results, "What gets better").contains("Push latency"));
}

#[test]
fn what_was_not_measured_is_not_said_to_be_fine() {
    let results = Results { conformance: None, ..overview() };
    assert!(answer(&results, "What stops working").contains("Unknown"));
    let results = released("fcccfc17-20270105-090048-conform");
    assert!(answer(&results, "What gets worse").contains("did not measure performance"));
    assert!(answer(&results, "What was not tested").contains("Faults."));
}

#[test]
fn a_listed_loss_is_told_in_both_languages() {
    let mut results = overview();
    let conformance = results.conformance.as_mut().unwrap();
    for case in conformance.cases.iter_mut().filter(|case| Effect::of(case, Level::Meaning) == Some(Effect::Fails)) {
        case.difference = Some("A1".into());
    }
    let stops = Some(Translated { en: "It ends.".into(), zh: "它将停止。".into() });
    conformance.listed.insert("A1".into(), Listed { stops, ..Listed::default() });
    let [english, chinese] = translations(&results);
    assert!(english.contains("It ends.") && chinese.contains("它将停止。") && !chinese.contains("It ends."));
    assert_eq!(english.matches("<li>").count(), chinese.matches("<li>").count());
}

#[test]
fn warnings_are_told_in_both_languages() {
    let mut results = overview();
    results.run.load.generator_kept_up = false;
    results.run.load.cpu_steal_share = 0.5;
    results.run.load.cpu_busy_share_before = Some(0.9);
    let [english, chinese] = translations(&results);
    assert_eq!(
        (english.matches("Warning.").count(), chinese.matches("警告：").count()),
        (4, 4),
        "one is about cold JVMs"
    );
    assert!(english.contains("90 % of 2 cores in use") && chinese.contains("2 个核的使用率为 90 %"), "{chinese}");
    assert!(!html(&results).split("class=\"first-page\"").next().unwrap().contains("class=\"banner\""));
}

#[test]
fn each_figure_of_a_fault_is_judged_by_itself() {
    let results = overview();
    let better = answer(&results, "What gets better");
    assert!(better.contains("convergence after the fault: from 5.13 s to 0 ms"), "{better}");
    assert!(!better.contains("requests that fail"), "none failed on either side: {better}");
}

#[test]
fn the_first_page_names_storage_build_and_unmeasured_drawbacks() {
    let mut results = overview();
    for node in results.targets.iter_mut().flat_map(|target| &mut target.nodes) {
        node.storage = if node.kind == "nacos" { "embedded Derby" } else { "embedded SQLite" }.into();
        node.settings = Some(vec!["db.pool.config.connectionTimeout=30000".into()]);
    }
    let measured = answer(&results, "What was measured");
    for fact in ["embedded Derby", "embedded SQLite", "a third party's rebuild", "org.jeecgframework.nacos"] {
        assert!(measured.contains(fact), "{fact}: {measured}");
    }
    assert!(answer(&results, "What was not tested").contains("Clusters on MySQL"));
    assert!(markdown(&results).contains("db.pool.config.connectionTimeout=30000"));

    let publishes_stop = "cannot be published while a majority of the nodes is down";
    assert!(answer(&results, "Known drawbacks").contains(publishes_stop));
    results.faults.iter_mut().for_each(|fault| fault.scenario = "majority-down".into());
    results.targets.iter_mut().flat_map(|target| &mut target.nodes).for_each(|node| node.storage = "MariaDB".into());
    assert!(!first_page(&results).contains(publishes_stop) && !first_page(&results).contains("Clusters on MySQL"));
}
