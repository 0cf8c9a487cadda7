//! Tests publishing: runs are added or replaced, the output is reproducible, and other files stay untouched.

use std::collections::BTreeMap;
use std::path::Path;

use tandem_results::{Answer, CaseResult, Outcome, Results};

use super::fixture::{HOSTILE, sample};
use super::links::assert_links_lead_somewhere;
use crate::publish;

pub(super) fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut open = vec![dir.to_path_buf()];
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else {
                let name = path.strip_prefix(dir).unwrap().display().to_string();
                found.insert(name, std::fs::read(&path).unwrap());
            }
        }
    }
    found
}

fn later() -> Results {
    let mut results = sample();
    results.run.id = "2026-02-02T00-00-00Z-quick".into();
    results.run.started_at = "2026-02-02T00:00:00Z".into();
    results
}

#[test]
fn a_further_run_is_added_and_the_same_run_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let site = dir.path().join("new/site");
    assert_eq!(publish(&[sample()], &site).unwrap().runs, 1);
    let one = files(&site);
    assert_eq!(publish(&[sample()], &site).unwrap().runs, 1);
    assert_eq!(files(&site), one, "the same run made another site");
    assert_eq!(publish(&[later()], &site).unwrap().runs, 2);
    let two = files(&site);
    let index = String::from_utf8(two["index.html"].clone()).unwrap();
    let rows = index.split("id=\"runs\"").nth(1).unwrap();
    let place = |id: &str| rows.find(&format!("runs&#x2f;{id}&#x2f;index.html")).unwrap();
    assert!(place(&later().run.id) < place(&sample().run.id), "the newest comes first");

    let mut better = later();
    better.conformance.as_mut().unwrap().cases.iter_mut().for_each(|it| it.outcome = Outcome::Pass);
    assert_eq!(publish(&[better], &site).unwrap().runs, 2);
    let index = String::from_utf8(files(&site)["index.html"].clone()).unwrap();
    assert!(index.contains("0 of 107 differ") && !index.contains(">differs slightly<"), "the replaced run still shows");

    // The order of publishing does not matter.
    let other = dir.path().join("other");
    publish(&[later(), sample()], &other).unwrap();
    assert_eq!(files(&other), two);
}

#[test]
fn no_page_has_more_than_2_mb_and_every_difference_has_its_panel() {
    let mut results = sample();
    let cases = &mut results.conformance.as_mut().unwrap().cases;
    let answer = |fill: &str| Some(Answer { status: 200, body: fill.repeat(700), ..Answer::default() });
    let differing = CaseResult {
        outcome: Outcome::Fail,
        request: "\"/日".repeat(300),
        expected: answer("<"),
        observed: answer(">"),
        ..cases[0].clone()
    };
    cases.extend((0..400).map(|number| CaseResult { id: format!("Z{number}"), ..differing.clone() }));
    let passing = CaseResult { outcome: Outcome::Pass, expected: None, observed: None, ..differing };
    cases.extend((0..4000).map(|number| CaseResult { id: format!("P{number}"), ..passing.clone() }));
    let dir = tempfile::tempdir().unwrap();
    publish(&[results], dir.path()).unwrap();
    let files = files(dir.path());
    for (name, bytes) in files.iter().filter(|(name, _)| name.ends_with(".html")) {
        assert!(bytes.len() <= 2_000_000, "{name} has {} bytes", bytes.len());
    }
    let board = String::from_utf8_lossy(&files["nacos-1.4.1.html"]);
    assert_eq!(board.matches(".html#case-Z").count(), 400);
    assert_links_lead_somewhere(&files);

    publish(&[sample()], dir.path()).unwrap();
    assert!(files.contains_key("nacos-1.4.1.1.html") && !dir.path().join("nacos-1.4.1.1.html").exists());
}

#[test]
fn each_product_and_version_has_a_page() {
    let (dir, mut newer) = (tempfile::tempdir().unwrap(), later());
    newer.targets[0].nodes.iter_mut().for_each(|node| node.version = "0.3.0".into());
    publish(&[sample(), newer], dir.path()).unwrap();
    let names: Vec<String> = files(dir.path()).into_keys().filter(|name| name.starts_with("product-")).collect();
    assert_eq!(names, ["product-nacos-1.4.1.html", "product-tandem-0.1.0.html", "product-tandem-0.3.0.html"]);
    let older = std::fs::read_to_string(dir.path().join(&names[1])).unwrap();
    assert!(
        older.contains("Compared with Nacos 1.4.1")
            && older.contains(&sample().run.id)
            && !older.contains(&later().run.id)
    );
}

#[test]
fn pages_are_self_contained_and_their_links_lead_somewhere() {
    let dir = tempfile::tempdir().unwrap();
    publish(&[sample(), later()], dir.path()).unwrap();
    assert_links_lead_somewhere(&files(dir.path()));
}

#[test]
fn foreign_text_is_inert_on_every_page() {
    let dir = tempfile::tempdir().unwrap();
    let mut results = sample();
    results.run.profile = HOSTILE.into();
    results.run.command = HOSTILE.into();
    results.run.host.cpu = HOSTILE.into();
    results.run.git_commit = HOSTILE.into();
    results.targets[0].target = HOSTILE.into();
    let conformance = results.conformance.as_mut().unwrap();
    conformance.reference = HOSTILE.into();
    conformance.cases.iter_mut().for_each(|it| it.area = HOSTILE.into());
    publish(&[results], dir.path()).unwrap();
    for (name, bytes) in files(dir.path()) {
        if !name.ends_with(".json") {
            let text = String::from_utf8(bytes).unwrap();
            assert!(!text.contains("<img"), "markup of a result came through in {name}");
            assert!(text.chars().all(|c| c == '\n' || c == '\t' || !c.is_control()), "{name}");
        }
    }
}

#[test]
fn nothing_of_this_machine_and_nothing_that_is_not_a_site_is_touched() {
    let dir = tempfile::tempdir().unwrap();
    let mut results = sample();
    results.run.command = "/somewhere/private/tandem compare --out /somewhere/private/run".into();
    results.targets[0].nodes[0].artifact = "/somewhere/private/tandem-server".into();
    publish(&[results.clone()], &dir.path().join("site")).unwrap();
    for (name, bytes) in files(dir.path()) {
        assert!(!String::from_utf8_lossy(&bytes).contains("/somewhere"), "{name} holds a path of this machine");
    }
    let other = dir.path().join("other");
    std::fs::create_dir(&other).unwrap();
    std::fs::write(other.join("thesis.txt"), "x").unwrap();
    let error = publish(&[results.clone()], &other).unwrap_err().to_string();
    assert!(error.contains("is not empty and is not a published site"), "{error}");
    results.run.id = "../escape".into();
    assert!(publish(&[results], &dir.path().join("site")).is_err());
    assert_eq!(files(&other).len(), 1);
}

#[test]
fn two_runs_of_the_same_second_are_both_published() {
    let (dir, mut twin) = (tempfile::tempdir().unwrap(), sample());
    twin.run.started_at = later().run.started_at;
    for _ in 0..2 {
        assert_eq!(publish(&[sample(), twin.clone()], dir.path()).unwrap().runs, 2);
    }
    assert!(dir.path().join(format!("runs/{}-2/index.html", twin.run.id)).is_file());
}
