//! Tests the pages in a real browser: no errors, filters that live in the URL, both languages, a phone, and paper.
//!
//! Without a browser on the machine the test is skipped with a message; `TANDEM_REQUIRE_BROWSER=1` makes that a failure.

mod bars;

use std::path::Path;

use serde_json::json;
use tandem_test_support::browser::Browser;

use super::figures::released;
use super::fixture::{MIXED, TANDEM, sample};

const PHONE: (u32, u32) = (390, 844);
const DESKTOP: (u32, u32) = (1280, 900);

const CASES: &str =
    "Array.from(document.querySelectorAll('.cases tbody tr:not([hidden])'), row => row.cells[0].textContent)";

#[test]
#[ignore = "needs a browser; .ci/acceptance runs it"]
fn with_browser_pages_work_in_a_browser() {
    let Some(mut browser) = Browser::start_or_skip() else { return };
    let (site, real) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    crate::publish(&[sample()], site.path()).unwrap();
    let report = format!("runs/{}/index.html", sample().run.id);
    filters_live_in_the_url(&mut browser, &site.path().join(&report));
    for page in
        ["index.html", "compatibility.html", "method.html", "nacos-1.4.1.html", "product-tandem-0.1.0.html", &report]
    {
        fits(&mut browser, &site.path().join(page));
    }
    let real = crate::render(&released("fcccfc17-20270105-090846-overview"), None, real.path()).unwrap().html;
    levels_are_a_switch(&mut browser, &real);
    the_first_page_has_two_languages_and_two_sheets(&mut browser, &real);
    each_count_of_the_first_page_lists_its_requests(&mut browser, &real);
    back_keeps_table_and_url_together(&mut browser, &real);
    assert!(browser.errors.is_empty(), "the pages complained: {:#?}", browser.errors);
}

fn choose(browser: &mut Browser, key: &str, value: &str) {
    browser.eval(&format!(
        "(control => {{ control.value = '{value}'; control.dispatchEvent(new Event('input')); }})\
         (document.querySelector('[data-key={key}]'))"
    ));
}

fn filters_live_in_the_url(browser: &mut Browser, page: &Path) {
    browser.open(page, "", DESKTOP, false);
    assert_eq!(browser.eval(CASES), json!(["A003", "A040", "A017"]));
    choose(browser, "fails", MIXED);
    choose(browser, "passes", TANDEM);
    assert_eq!(browser.eval(CASES), json!(["A040"]));
    let query = browser.eval("location.search").as_str().unwrap().to_owned();
    browser.open(page, &format!("{query}#cases"), DESKTOP, false);
    assert_eq!(browser.eval(CASES), json!(["A040"]));

    let is_shown = "document.getElementById('case-A040').checkVisibility()";
    assert_eq!(browser.eval(is_shown), false);
    browser.click(".cases tr:not([hidden]) a");
    browser.until(is_shown);

    browser.open(page, "?show=all", DESKTOP, false);
    browser.write("[data-key=text]", "metrics");
    browser.until(&format!("{CASES}.length === 4 && location.search.includes('text=metrics')"));
}

/// The list has as many cases as the sentence above it says, at each level.
fn levels_are_a_switch(browser: &mut Browser, page: &Path) {
    browser.open(page, "", DESKTOP, false);
    let mut counts = Vec::new();
    for level in ["meaning", "text", "wire"] {
        choose(browser, "level", level);
        let sentence = browser.eval("document.querySelector('[data-level]:not([hidden]) p a').textContent");
        let count = browser.number(&format!("{CASES}.length")) as u64;
        assert!(
            sentence.as_str().unwrap().starts_with(&format!("Responses differ in {} of", crate::format::count(count))),
            "{sentence}"
        );
        counts.push(count);
    }
    assert!(counts.is_sorted_by(|fewer, more| fewer < more), "{counts:?}");
}

fn each_count_of_the_first_page_lists_its_requests(browser: &mut Browser, page: &Path) {
    for filter in ["effect=fails", "effect=changes", "effect=refused", "?untested="] {
        browser.open(page, "", DESKTOP, false);
        let link = format!("document.querySelector('.first-page li a[href*=\"{filter}\"]')");
        let count = browser.number(&format!(r"Number({link}.textContent.match(/\d+/)[0])"));
        let query = browser.eval(&format!("{link}.getAttribute('href')"));
        browser.open(page, query.as_str().unwrap(), DESKTOP, false);
        assert!(count > 0);
        assert_eq!(browser.number(&format!("{CASES}.length")), count, "{filter}");
    }
}

fn back_keeps_table_and_url_together(browser: &mut Browser, page: &Path) {
    browser.open(page, "#cases", DESKTOP, false);
    choose(browser, "feature", "discovery");
    let of_discovery = browser.eval(CASES);
    browser.click(".cases tr:not([hidden]) a");
    browser.until("location.hash.startsWith('#case-')");
    choose(browser, "feature", "console");
    assert_ne!(browser.eval(CASES), of_discovery);
    browser.eval("history.back()");
    browser.until("location.hash === '#cases' && document.querySelector('[data-key=feature]').value === 'discovery'");
    assert_eq!((browser.eval("location.search"), browser.eval(CASES)), (json!("?feature=discovery"), of_discovery));
}

fn the_first_page_has_two_languages_and_two_sheets(browser: &mut Browser, page: &Path) {
    for (query, title) in [("", "Replacing Nacos 2.3.2 with Tandem"), ("?lang=zh", "用 Tandem 替换 Nacos 2.3.2")] {
        browser.open(page, query, PHONE, false);
        assert_eq!(browser.eval("document.querySelector('.first-page:not([hidden]) h1').textContent"), title);
        assert!(browser.number("document.documentElement.scrollWidth") <= i64::from(PHONE.0));
        let printed = browser.call("Page.printToPDF", json!({}));
        let sheets = browser.number(&format!(r"atob({}).match(/\/Type\s*\/Page\b/g).length", printed["data"]));
        assert!((1..=2).contains(&sheets), "{title} takes {sheets} sheets");
    }
}

/// The page is no wider than the screen, and the light and dark schemes look different.
fn fits(browser: &mut Browser, page: &Path) {
    for screen in [PHONE, DESKTOP] {
        let pictures = [false, true].map(|is_dark| {
            browser.open(page, "", screen, is_dark);
            browser.eval("document.querySelectorAll('details').forEach(details => { details.open = true; })");
            browser.eval("document.querySelectorAll('article').forEach(panel => panel.classList.add('open'))");
            let width = browser.number("document.documentElement.scrollWidth");
            assert!(width <= i64::from(screen.0), "{} is {width} px wide on a screen of {}", page.display(), screen.0);
            browser.picture()
        });
        assert!(pictures.iter().all(|picture| picture.len() > 5_000), "{} is blank", page.display());
        assert_ne!(pictures[0], pictures[1], "{} looks the same in the dark", page.display());
    }
}
