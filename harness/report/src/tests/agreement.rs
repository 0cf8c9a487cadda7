//! Tests on published runs that all outputs have the same counts, and that the table of features says what works.

use std::path::Path;

use tandem_results::harm::Effect;
use tandem_results::{Counts, Level, Outcome, Results};

use super::{junit, markdown};
use crate::compatibility::servers;
use crate::page::{Cell, Tone};
use crate::sections::features;
use crate::sections::language::Language;

pub(super) const OVERVIEW: &str = "20270109-024052-overview";
const WITH_RNACOS: &str = "20270109-084930-conform";

pub(super) fn published(id: &str) -> Results {
    let runs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/reports/runs");
    crate::load(&runs.join(format!("{id}.json.gz"))).unwrap()
}

/// The cell of a feature at a target.
fn feature(results: &Results, feature: &str, target: &str) -> Cell {
    let table = features::table(results.conformance.as_ref().unwrap(), "", Language::English);
    let column = table.head.iter().position(|head| head.text == target).unwrap();
    table.rows.iter().find(|row| row[0].text.starts_with(feature)).unwrap()[column].clone()
}

#[test]
fn results_junit_and_the_report_count_alike_at_each_level() {
    let mut results = published(WITH_RNACOS);
    for level in [Level::Wire, Level::Meaning, Level::Text] {
        let conformance = results.conformance.as_mut().unwrap();
        conformance.level = level;
        conformance.settle();
        let conformance = results.conformance.as_ref().unwrap();
        let mut all = Counts::default();
        for server in servers(conformance) {
            let (mut stored, sum) = (Counts::default(), server.sum(level, |_| true));
            conformance.summary[server.target].values().for_each(|counts| stored.merge(counts));
            assert_eq!(
                [stored.pass, stored.fail + stored.error, stored.kept, stored.skip].map(u64::from),
                [sum.working.same + sum.refused.same, sum.unexplained, sum.on_purpose + sum.known, sum.skipped]
            );
            assert_eq!(Effect::ALL.map(|effect| sum.with_effect(effect)).iter().sum::<u64>(), sum.differing());
            assert_eq!(sum.tried() + sum.skipped, 3000, "every case is counted for {}", server.target);
            all.merge(&stored);
        }
        let Counts { fail, error, skip, .. } = all;
        assert!(
            junit(&results)
                .contains(&format!("tests=\"6000\" failures=\"{fail}\" errors=\"{error}\" skipped=\"{skip}\""))
        );
        assert_eq!(crate::unexplained(&results).len() as u32, fail + error);
    }
}

#[test]
fn a_verdict_at_one_level_loses_nothing_for_another() {
    let stored = published(OVERVIEW).conformance.unwrap();
    let mut conformance = stored.clone();
    for level in [Level::Wire, Level::Meaning] {
        conformance.level = level;
        conformance.settle();
        let failures: u32 = conformance.summary["tandem"].values().map(|counts| counts.fail).sum();
        assert_eq!((failures, conformance.summary == stored.summary), (0, level == Level::Meaning));
    }
}

#[test]
fn a_refused_request_does_not_work_at_nacos_and_an_error_with_status_200_is_a_failure() {
    let cases = published(OVERVIEW).conformance.unwrap().cases;
    let effect =
        |id| Effect::of(cases.iter().find(|case| case.id == id && case.target == "tandem").unwrap(), Level::Meaning);
    assert_eq!(["GP01", "GP02", "GL11", "GL12", "ops-derby-update"].map(effect), [Some(Effect::Refused); 5]);
    assert_eq!(
        ["ops-derby-select", "N22", "F08"].map(effect),
        [Effect::Fails, Effect::Fails, Effect::Changes].map(Some)
    );
}

#[test]
fn a_feature_is_absent_if_nothing_works_and_untested_if_nothing_that_works_was_sent() {
    let results = published(WITH_RNACOS);
    let words = ["Locks", "AI", "Authentication"].map(|name| feature(&results, name, "rnacos").text);
    assert_eq!(words, ["absent", "absent", "not tested"]);
    assert_eq!(feature(&results, "Authentication", "rnacos").note, "192 requests");
    assert_eq!(feature(&published("20261226-123202-conform"), "Authentication", "nacos@3.1.0").text, "not tested");
}

#[test]
fn requests_that_a_server_did_not_get_are_under_what_was_not_tested() {
    let mut results = published(WITH_RNACOS);
    results.conformance.as_mut().unwrap().retain(|case| case.target == "rnacos");
    let page = markdown(&results);
    let gaps = page.split("What was not tested").nth(1).unwrap().split("###").next().unwrap();
    assert!(gaps.contains("not sent or not compared: 554 (") && gaps.contains("Authentication 192"), "{gaps}");
}

#[test]
fn a_server_that_got_no_request_is_not_said_to_work() {
    let mut results = published(OVERVIEW);
    results.conformance.as_mut().unwrap().cases.iter_mut().for_each(|case| case.outcome = Outcome::Skip);
    assert!(markdown(&results).contains("What stops working\n\nUnknown"));
}

#[test]
fn a_word_has_one_colour_for_every_product() {
    let table = features::table(&published(WITH_RNACOS).conformance.unwrap(), "", Language::English);
    let cells = || table.rows.iter().flat_map(|row| &row[1..]).filter(|cell| cell.tone != Tone::Plain);
    for cell in cells() {
        assert!(cells().all(|other| other.text != cell.text || other.tone == cell.tone), "{}", cell.text);
    }
    let words = ["Discovery", "Console"].map(|name| feature(&published(OVERVIEW), name, "tandem").text);
    assert_eq!(words, ["differs slightly", "differs"]);
}
