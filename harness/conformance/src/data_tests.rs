//! Tests that the cases and recordings of this project match.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::case::{ALL_SEQUENCES, CaseSet, GRPC_REFERENCES, SEQUENCES, Topology};
use super::later::Later;
use super::recording::{CASES_FILE, Recordings};

fn compat() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat")
}

fn both() -> (CaseSet, Recordings) {
    let load = |name: &&str| CaseSet::load(&compat().join("cases").join(name)).expect("cases").cases;
    let cases = CaseSet { cases: SEQUENCES.iter().flat_map(load).filter(|case| case.applies_to("1.4.1")).collect() };
    let recordings = Recordings::load(&compat().join("recordings/1.4.1")).expect("recordings");
    (cases, recordings)
}

#[test]
fn every_recorded_answer_has_one_case_and_every_case_its_answer() {
    let (cases, recordings) = both();
    let mut judged = BTreeSet::new();
    for case in &cases.cases {
        for topology in [Topology::Standalone, Topology::Cluster3] {
            let recorded = recordings.get(&case.id, topology).is_some();
            let judged_here = case.topology.contains(&topology) && case.judged(topology);
            assert_eq!(recorded, judged_here, "{} {}", case.id, topology.name());
            if recorded {
                judged.insert((case.id.clone(), topology));
            }
        }
    }
    let recorded: BTreeSet<_> = recordings.keys().cloned().collect();
    assert_eq!(recorded.difference(&judged).collect::<Vec<_>>(), Vec::<&(String, Topology)>::new());
    let count = |topology| judged.iter().filter(|(_, t)| *t == topology).count();
    assert_eq!((count(Topology::Standalone), count(Topology::Cluster3)), (1920, 318));
}

#[test]
fn later_versions_have_an_answer_for_every_case_that_is_judged() {
    let mut ids = BTreeSet::new();
    for version in GRPC_REFERENCES {
        let mut judged = Vec::new();
        for sequence in ALL_SEQUENCES {
            let all = CaseSet::load_as(&compat(), sequence, version).expect("cases");
            let cases = all.select(version, Topology::Standalone);
            ids.extend(cases.iter().map(|it| it.id.clone()));
            judged.extend(cases.iter().filter(|it| it.unjudged.is_none()).map(|it| it.id.clone()));
        }
        let recordings = Recordings::load(&compat().join("recordings").join(version)).expect("recordings");
        let mut recorded: Vec<_> = recordings.keys().map(|it| it.0.clone()).collect();
        judged.sort();
        recorded.sort();
        assert!(judged == recorded, "{version}: {} cases, {} answers", judged.len(), recorded.len());
    }
    let later = Later::load(&compat().join("cases")).expect("exceptions");
    let unknown: Vec<_> = later.unjudged.iter().flat_map(|it| &it.cases).filter(|id| !ids.contains(*id)).collect();
    assert!(unknown.is_empty(), "{unknown:?}");
}

#[test]
fn answers_recorded_again_are_those_whose_cases_say_why() {
    let (cases, recordings) = both();
    for case in &cases.cases {
        for topology in [Topology::Standalone, Topology::Cluster3] {
            let Some(recorded) = recordings.get(&case.id, topology) else { continue };
            let again = recorded.file == CASES_FILE;
            assert_eq!(again, case.rerecorded_in(topology).is_some(), "{} {}", case.id, topology.name());
        }
    }
}

#[test]
fn every_recorded_request_is_the_case_s_request() {
    let (cases, _) = both();
    let file = compat().join("recordings/1.4.1/naming-api-observed.jsonl.gz");
    let text = tandem_text::open_unpacked(&file).and_then(std::io::read_to_string).expect("recordings");
    let mut seen = 0;
    for line in text.lines() {
        let line: serde_json::Value = serde_json::from_str(line).expect("a line");
        let Some(id) = line.get("id").and_then(|id| id.as_str()) else { continue };
        let case = cases.cases.iter().find(|case| case.id == id).expect("a case");
        assert_eq!(line["method"], case.method.as_str(), "{id}");
        assert_eq!(line["path"], case.path.as_str(), "{id}");
        let names: Vec<_> = line["params"].as_array().expect("params").iter().map(|pair| &pair[0]).collect();
        assert_eq!(names, case.params.keys().map(String::as_str).collect::<Vec<_>>(), "{id}");
        assert_eq!(line["headers"].as_object().expect("headers").len(), case.headers.len(), "{id}");
        seen += 1;
    }
    assert_eq!(seen, 1213 + 318);
}
