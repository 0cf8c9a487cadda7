//! Tests that every count, JUnit and the exit code have one measure.

use tandem_results::cases::{KNOWN, REFUSED};
use tandem_results::{CaseResult, Conformance, Differs, Level, Outcome, Results};

use super::{junit, markdown};
use crate::compatibility::servers;
use crate::feature::Feature;
use crate::unexplained;

/// A case of each kind at one server, and differences at the reference and at another version of Nacos.
fn results(level: Level) -> Results {
    let case = |id: &str, target: &str, outcome, differs: Option<Level>, tags: &[&str]| CaseResult {
        id: id.into(),
        target: target.into(),
        endpoint: "GET /nacos/v1/ns/instance/list".into(),
        outcome,
        differs: Vec::from_iter(differs.map(|level| Differs { level, what: "it".into() })),
        tags: tags.iter().map(|tag| tag.to_string()).collect(),
        ..CaseResult::default()
    };
    let cases = vec![
        case("same", "mine", Outcome::Pass, None, &[]),
        case("both-refuse", "mine", Outcome::Pass, None, &[REFUSED]),
        case("header", "mine", Outcome::Fail, Some(Level::Wire), &[]),
        case("wording", "mine", Outcome::Fail, Some(Level::Text), &[]),
        case("data", "mine", Outcome::Fail, Some(Level::Meaning), &[]),
        case("chosen", "mine", Outcome::Kept, Some(Level::Meaning), &[]),
        case("listed", "mine", Outcome::Fail, Some(Level::Meaning), &[KNOWN]),
        case("unsent", "mine", Outcome::Skip, None, &[]),
        case("data", "nacos@2.3.2", Outcome::Fail, Some(Level::Meaning), &[]),
        case("data", "nacos@3.1.0", Outcome::Fail, Some(Level::Meaning), &[]),
    ];
    let (reference, informative) = ("nacos@2.3.2".into(), vec!["nacos@3.1.0".into()]);
    Results {
        conformance: Some(Conformance { reference, informative, level, cases, ..Conformance::default() }),
        ..Results::default()
    }
}

#[test]
fn the_level_of_a_run_decides_every_count() {
    for (level, failing, same) in [(Level::Meaning, 1, 3), (Level::Text, 2, 2), (Level::Wire, 3, 1)] {
        let results = results(level);
        assert_eq!(unexplained(&results).len(), failing);
        assert!(junit(&results).contains(&format!("tests=\"9\" failures=\"{failing}\" errors=\"0\" skipped=\"2\"")));
        let row = markdown(&results).lines().find(|line| line.starts_with("| /v1")).unwrap().to_owned();
        assert!(row.starts_with(&format!("| /v1 | {same} of 6 (")), "{row}");
        assert!(row.ends_with(&format!("| 1 of 1 (100 %) | 1 | 1 | {failing} | 1 |")), "{row}");
    }
    assert_eq!(Conformance::default().level, Level::Meaning);
}

#[test]
fn the_features_of_a_real_run_add_up_to_its_sum() {
    let conformance = super::figures::released("fcccfc17-20270105-090846-overview").conformance.unwrap();
    let [server] = servers(&conformance).try_into().unwrap();
    let of = |feature| server.sum(Level::Meaning, |case| Feature::of(case) == feature);
    let all = server.sum(Level::Meaning, |_| true);
    assert_eq!(Feature::ALL.map(|feature| of(feature).differing()).iter().sum::<u64>(), all.differing());
    let untested: Vec<_> = Feature::ALL.into_iter().filter(|feature| of(*feature).tried() == 0).collect();
    assert_eq!(untested, [Feature::Ai, Feature::Locks], "Nacos 2.3.2 has all others");
}
