//! Tests that errors for unusable results name the file and the problem.

use std::io::Read as _;

use tandem_results::experiments::burst;

use super::fixture::sample;
use crate::store::RESULTS_FILE;
use crate::{load, write_results};

fn error_for(text: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(RESULTS_FILE), text).unwrap();
    format!("{:#}", load(dir.path()).unwrap_err())
}

#[test]
fn unusable_results_say_what_is_wrong() {
    let dir = tempfile::tempdir().unwrap();
    let missing = format!("{:#}", load(dir.path()).unwrap_err());
    assert!(missing.contains("cannot open the results") && missing.contains(RESULTS_FILE), "{missing}");
    for (text, says) in [
        ("{", "not a JSON object"),
        ("[]", "not a JSON object"),
        ("{}", "no `schema` field"),
        (r#"{"schema":"tandem-results/9"}"#, "its schema is `tandem-results/9`"),
        (r#"{"schema":"tandem-results/1"}"#, "missing field `run`"),
    ] {
        let error = error_for(text);
        assert!(error.contains(RESULTS_FILE) && error.contains(says), "{text}: {error}");
    }
}

#[test]
fn figures_that_json_cannot_hold_are_refused_before_anything_is_written() {
    let dir = tempfile::tempdir().unwrap();
    let mut results = sample();
    results.measurements[0].p50 = f64::NAN;
    let error = format!("{:#}", write_results(&results, dir.path()).unwrap_err());
    assert!(error.contains("could not be read back"), "{error}");
    assert!(!dir.path().join(RESULTS_FILE).exists());
}

#[test]
fn results_survive_the_file() {
    let dir = tempfile::tempdir().unwrap();
    // The cases of earlier releases are updated when they are read.
    let mut results = sample();
    results.mark_inconclusive();
    results.run.version = env!("CARGO_PKG_VERSION").to_owned();
    let path = write_results(&results, dir.path()).unwrap();
    let read = load(dir.path()).unwrap();
    assert_eq!(serde_json::to_value(&read).unwrap(), serde_json::to_value(results).unwrap());
    assert_eq!(serde_json::to_value(load(&path).unwrap()).unwrap(), serde_json::to_value(read).unwrap());
}

#[test]
fn results_are_unpacked_if_their_name_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let text = serde_json::to_vec(&sample()).unwrap();
    let mut packed = Vec::new();
    flate2::read::GzEncoder::new(&text[..], flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
    let loaded = |name: &str, bytes: &[u8]| {
        std::fs::write(dir.path().join(name), bytes).unwrap();
        load(&dir.path().join(name))
    };
    assert_eq!(loaded("run.json.gz", &packed).unwrap().run.id, sample().run.id);
    assert!(loaded("run.json", &packed).is_err());
    assert!(loaded("run.json.gz", &packed[..packed.len() - 3]).is_err());
}

#[test]
fn the_texts_of_an_earlier_release_get_the_present_wording() {
    let mut results = sample();
    results.skipped[0].what = "disk-lost at 3xtandem".to_owned();
    let position = results.measurements.iter().position(|row| row.experiment == burst::NAME).unwrap();
    let note =
        |round| format!("round {round}: a:1: counted everything while {round} services were incomplete; time by lists");
    results.measurements[position].notes = vec![note(1), note(2), "another note".to_owned()];
    let dir = tempfile::tempdir().unwrap();
    write_results(&results, dir.path()).unwrap();

    let loaded = load(dir.path()).unwrap();
    assert_eq!(loaded.skipped[0].what, "disk-lost on 3xtandem");
    assert_eq!(loaded.measurements[position].notes, [burst::COUNTER_WAS_EARLY, "another note"]);
}
