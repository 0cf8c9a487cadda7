//! The search for the capacity, at a cluster of this project. The benchmark fails if two heartbeats are 100 ms late.

use std::process::Command;

use tandem::results::Results;

use crate::alone;
use crate::common::results_in;

/// Runs `tandem bench capacity` with a limit of 1000 open files. Returns its exit code, its output and its results.
fn capacity(flags: &str) -> (Option<i32>, String, Results) {
    let _alone = alone();
    let out = tempfile::tempdir().unwrap();
    let line = format!(r#"ulimit -n 1000 && exec "$0" bench capacity {flags} --out "$1""#);
    let done = Command::new("sh").args(["-c", &line, env!("CARGO_BIN_EXE_tandem")]).arg(out.path()).output().unwrap();
    (
        done.status.code(),
        String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned(),
        results_in(out.path()),
    )
}

#[test]
fn a_few_hundred_live_instances_hold() {
    let (code, said, results) = capacity("3xtandem --instances 300 --duration 3s --protocol v1");
    let found = |experiment: &str| results.measurements.iter().find(|it| it.experiment == experiment);
    assert!(found("capacity-cost").is_some_and(|it| it.samples > 0 && it.errors == 0), "{said}");
    let it = found("capacity").expect(&said);
    assert_eq!((code, it.p50, it.unit.as_str()), (Some(0), 300.0, "instances"), "{said}");
    assert!(said.contains("every tested number of instances passed"), "{said}");
    // One heartbeat per instance in five seconds.
    assert!((150..=210).contains(&found("capacity-cost").unwrap().samples), "{:?}", found("capacity-cost"));
}

#[test]
fn a_size_beyond_the_limit_of_open_files_is_not_tried() {
    let (code, said, _) = capacity("tandem --instances 2000 --per-connection 2");
    assert!(code == Some(2) && said.contains("1000 connections exceed the limit of 1000 open files"), "{said}");
}
