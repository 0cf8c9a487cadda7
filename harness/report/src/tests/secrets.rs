//! Tests that a run of an earlier release loses its secrets when it is rendered or published.

use std::io::Read as _;
use std::path::Path;

use tandem_results::{Answer, Skipped};

use super::fixture::sample;
use super::links::stored_runs;
use super::site::files;
use crate::{load, publish, render};

const PASSWORD: &str = "Correct-horse-1";
const TOKEN: &str = "eyJhbGciOiJIUzM4NCJ9.eyJzdWIiOiJtZSJ9.c2lnbmF0dXJl";

/// Writes results as a release did that masked nothing.
fn store_unmasked(id: &str, folder: &Path) {
    let mut results = sample();
    results.run.id = id.to_owned();
    results.skipped.push(Skipped { what: "a start".to_owned(), reason: format!("NacosUser{{token='{TOKEN}'}}") });
    let case = results.conformance.as_mut().unwrap().cases.iter_mut().find(|case| case.observed.is_some()).unwrap();
    case.request = format!("POST /nacos/v1/auth/login form username=me&password={PASSWORD}");
    case.script = format!("curl --data-raw 'password={PASSWORD}'; echo");
    case.observed =
        Some(Answer { body: format!(r#"{{"accessToken":"{TOKEN}","echo":"{PASSWORD}"}}"#), ..Answer::default() });
    std::fs::create_dir_all(folder).unwrap();
    std::fs::write(folder.join("results.json"), serde_json::to_vec(&results).unwrap()).unwrap();
}

#[test]
fn a_stored_run_is_masked_in_its_report_and_in_a_site_that_has_it_already() {
    let (run, out) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    store_unmasked("new", run.path());
    store_unmasked("former", &out.path().join("site/runs/former"));
    let results = load(run.path()).unwrap();
    render(&results, None, &out.path().join("report")).unwrap();
    assert_eq!(publish(&[results], &out.path().join("site")).unwrap().runs, 2);
    let files = files(out.path());
    for (name, bytes) in &files {
        let text = String::from_utf8_lossy(bytes);
        assert!(!text.contains(PASSWORD) && !text.contains("eyJ"), "{name} has a secret");
    }
    assert!(String::from_utf8_lossy(&files["report/report.html"]).contains("password=***1"));
}

#[test]
fn the_published_runs_hold_no_token_that_a_server_has_issued() {
    let well_known = include_str!("../../../results/src/secrets/well-known.txt");
    for path in stored_runs() {
        let mut text = String::new();
        flate2::read::GzDecoder::new(std::fs::File::open(&path).unwrap()).read_to_string(&mut text).unwrap();
        for (start, _) in text.match_indices("eyJhbGci") {
            let token =
                text[start..].split(|it: char| !it.is_ascii_alphanumeric() && !"._-".contains(it)).next().unwrap();
            assert!(well_known.contains(token), "{} has a token", path.display());
        }
    }
}
