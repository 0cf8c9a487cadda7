//! Publishes stored runs, and follows every link of the site.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tandem_results::Results;
use tandem_test_support::browser::Browser;

use super::site::files;
use crate::{load, publish};

/// The files of the published runs, the smallest first.
pub(super) fn stored_runs() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/reports/runs");
    let mut paths = Vec::from_iter(std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()));
    paths.sort_by_key(|path| path.metadata().unwrap().len());
    paths
}

/// Publishes the runs, checks the links, and returns the folder of the site.
fn published(paths: &[PathBuf]) -> tempfile::TempDir {
    let runs: Vec<Results> = paths.iter().map(|path| load(path).unwrap()).collect();
    let site = tempfile::tempdir().unwrap();
    publish(&runs, site.path()).unwrap();
    let files = files(site.path());
    assert_links_lead_somewhere(&files);
    let page = |name: &String| String::from_utf8_lossy(&files[name]);
    let has_moved_link = |name: &String| name.starts_with("product-") && page(name).contains("index.1.html#case-");
    assert!(files.keys().any(has_moved_link), "no page of a product links to a split report");
    assert!(
        files.keys().all(|name| !page(name).contains(".jsonl")),
        "a page refers to a history, which the site lacks"
    );
    site
}

/// The sample has the smallest run of each kind, and a run of API cases whose pages are split.
#[test]
#[ignore = "needs a browser; .ci/acceptance runs it"]
fn with_browser_every_link_and_anchor_leads_somewhere_in_a_site_with_every_kind_of_run() {
    let all = stored_runs();
    let mut by_kind = BTreeMap::new();
    for path in &all {
        let name = path.file_name().unwrap().to_str().unwrap();
        by_kind.entry(name.rsplit('-').next().unwrap()).or_insert(path.clone());
    }
    by_kind.insert(
        "conform.json.gz",
        all.iter().find(|path| path.ends_with("20270109-084332-conform.json.gz")).unwrap().clone(),
    );
    by_kind.remove("overview.json.gz");
    let site = published(&Vec::from_iter(by_kind.into_values()));

    let Some(mut browser) = Browser::start_or_skip() else { return };
    let board = site.path().join("nacos-2.3.2.html");
    browser.open(&board, "#case-N22", (1280, 900), false);
    browser.until("location.pathname.match(/nacos-2.3.2.[0-9]+.html$/) !== null && document.querySelector(':target')?.id === 'case-N22'");
    browser.open(&board, "", (1280, 900), false);
    let without_panel = "Array.from(document.querySelectorAll('.cases td:first-child')).find(cell => !cell.querySelector('a')).textContent";
    let id = browser.eval(without_panel);
    browser.eval(&format!("location.hash = 'case-' + {id}"));
    browser.until(&format!(
        "location.hash === '#cases' && \
         Array.from(document.querySelectorAll('.cases tr:not([hidden]) td:first-child')).some(cell => cell.textContent === {id})"
    ));
    assert!(browser.errors.is_empty(), "{:#?}", browser.errors);
}

#[test]
#[ignore = "takes half a minute of CPU time"]
fn every_link_and_anchor_leads_somewhere_in_the_site_of_all_stored_runs() {
    published(&stored_runs());
}

/// Every link leads to a file of the site, and to an element in it. No page fetches anything.
pub(super) fn assert_links_lead_somewhere(files: &BTreeMap<String, Vec<u8>>) {
    let values = |page: &[u8], attribute: &str| -> BTreeSet<String> {
        let page = String::from_utf8_lossy(page);
        page.split(attribute).skip(1).map(|rest| rest.split_once('"').unwrap().0.replace("&#x2f;", "/")).collect()
    };
    let pages = || files.iter().filter(|(name, _)| name.ends_with(".html"));
    let ids: BTreeMap<&String, _> = pages().map(|(name, page)| (name, values(page, " id=\""))).collect();
    let mut dead = Vec::new();
    for (name, page) in pages() {
        assert!(values(page, " src=\"").is_empty(), "{name} fetches something");
        for link in values(page, " href=\"").iter().filter(|link| *link != "data:,") {
            let (path, fragment) = link.split_once('#').unwrap_or((link, ""));
            let path = path.split('?').next().unwrap();
            let target =
                if path.is_empty() { name.clone() } else { clean(&Path::new(name).parent().unwrap().join(path)) };
            let has_element = fragment.is_empty() || ids.get(&target).is_some_and(|ids| ids.contains(fragment));
            if !files.contains_key(&target) || !has_element {
                dead.push(format!("{name} links to {link}"));
            }
        }
    }
    assert!(dead.is_empty(), "{} dead links, such as {:#?}", dead.len(), &dead[..dead.len().min(20)]);
}

/// Resolves `..` in a path: `a/../b` becomes `b`.
fn clean(path: &Path) -> String {
    let mut parts: Vec<String> = Vec::new();
    for part in path.components().map(|it| it.as_os_str().to_string_lossy().into_owned()) {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join("/")
}
