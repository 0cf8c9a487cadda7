//! Tests that the bars of a row have one scale on the screen, however wide their columns are.

use tandem_test_support::browser::Browser;

use super::{DESKTOP, PHONE};
use crate::tests::figures::released;

/// The text, the width in pixels and the colour of each bar, for each row of rates that has bars.
const ROWS: &str = "Array.from(document.querySelectorAll('#figures tbody tr'))
    .filter(row => row.cells[0].textContent.includes('throughput') && row.querySelector('.bar'))
    .map(row => Array.from(row.querySelectorAll('.bar'), bar =>
        [bar.parentNode.textContent, bar.getBoundingClientRect().width, getComputedStyle(bar).backgroundColor]))";

#[test]
#[ignore = "needs a browser; .ci/acceptance runs it"]
fn with_browser_the_larger_number_has_the_longer_bar() {
    let Some(mut browser) = Browser::start_or_skip() else { return };
    let folder = tempfile::tempdir().unwrap();
    let page = crate::render(&released("7834b002-20270109-030712-load"), None, folder.path()).unwrap().html;
    for screen in [DESKTOP, PHONE] {
        browser.open(&page, "", screen, false);
        let rows: Vec<Vec<(String, f64, String)>> = serde_json::from_value(browser.eval(ROWS)).unwrap();
        assert!(rows.len() >= 5, "{rows:?}");
        for row in rows {
            let rate = |text: &str| text.split_whitespace().next().unwrap().replace(',', "").parse::<f64>().unwrap();
            let (first_text, first_width, first_colour) = &row[0];
            let pixels_per_request = first_width / rate(first_text);
            for (text, width, colour) in &row {
                assert!((width - rate(text) * pixels_per_request).abs() < 0.5, "{row:?}");
                assert_eq!(colour, first_colour);
            }
            assert!(row.iter().any(|(_, width, _)| *width >= 50.0), "{row:?}");
        }
    }
}
