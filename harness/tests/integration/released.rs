//! Files of released versions still open. `compat/released` has them.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use flate2::read::GzDecoder;
use tempfile::TempDir;

fn tandem(folder: &Path, line: &str) -> (Output, String, String) {
    let done = Command::new(env!("CARGO_BIN_EXE_tandem")).args(line.split(' ')).current_dir(folder).output().unwrap();
    let [said, complained] = [&done.stdout, &done.stderr].map(|it| String::from_utf8_lossy(it).into_owned());
    (done, said, complained)
}

fn released(kind: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/released").join(kind)
}

/// Unpacks the released files of a kind. Returns their folder and their names.
fn unpacked(kind: &str) -> (TempDir, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    let unpack = |packed: PathBuf| {
        let (name, mut bytes) = (packed.file_stem().unwrap().to_str().unwrap().to_owned(), Vec::new());
        GzDecoder::new(std::fs::File::open(&packed).unwrap()).read_to_end(&mut bytes).unwrap();
        std::fs::write(folder.path().join(&name), bytes).unwrap();
        name
    };
    let names: Vec<String> = std::fs::read_dir(released(kind)).unwrap().map(|it| unpack(it.unwrap().path())).collect();
    assert!(names.len() > 1, "{kind}: {names:?}");
    (folder, names)
}

#[test]
fn released_results_render() {
    let (folder, names) = unpacked("results");
    for name in names {
        let (done, _, complained) = tandem(folder.path(), &format!("report ./{name}"));
        assert!(done.status.success(), "{name}: {complained}");
        let id = tandem_report::load(&folder.path().join(&name)).unwrap().run.id;
        assert!(std::fs::read_to_string(folder.path().join("report.html")).unwrap().contains(&id), "{name}");
    }
}

#[test]
fn released_histories_are_judged() {
    let (folder, names) = unpacked("histories");
    for name in names {
        let (done, said, complained) = tandem(folder.path(), &format!("judge {name}"));
        // That run demands no-refused-config, and no publish of it was refused.
        let (code, word) = if name.contains("config-edits") { (1, "UNKNOWN: ") } else { (0, "pass: ") };
        assert!(done.status.code() == Some(code) && said.starts_with(word), "{name}: {said}{complained}");
        assert!(!said.contains(": fail,"), "{name}: {said}");
    }
}

#[test]
fn a_history_has_the_same_judgement_under_the_name_of_another_product() {
    let (folder, _) = unpacked("histories");
    for name in ["57eccb3-kill-and-restart.jsonl", "1f58d26-restart-under-load.jsonl"] {
        let text = std::fs::read_to_string(folder.path().join(name)).unwrap();
        let (_, original, _) = tandem(folder.path(), &format!("judge --json {name}"));
        std::fs::write(folder.path().join(name), text.replace("tandem", "rnacos")).unwrap();
        let (_, renamed, _) = tandem(folder.path(), &format!("judge --json {name}"));
        assert!(original.contains("3xtandem") && renamed == original.replace("tandem", "rnacos"), "{name}");
    }
}

#[test]
fn a_loss_in_a_history_of_recover_is_found() {
    let (folder, _) = unpacked("histories");
    let file = folder.path().join("26ea54e-recover.jsonl");
    let forgetful = |line: &str| {
        let mut event: serde_json::Value = serde_json::from_str(line).unwrap();
        if event["event"] == "read" && event["node"] == 1 && event["shown"].is_object() {
            event["shown"]["present"] = "".into();
        }
        format!("{event}\n")
    };
    let changed: String = std::fs::read_to_string(&file).unwrap().lines().map(forgetful).collect();
    std::fs::write(&file, changed).unwrap();
    let (done, said, _) = tandem(folder.path(), "judge 26ea54e-recover.jsonl");
    assert!(done.status.code() == Some(1) && said.contains("no-lost-instance: fail"), "{said}");
}

#[test]
fn judge_repeats_the_verdicts_of_fault() {
    let (folder, _) = unpacked("histories");
    let text = std::fs::read_to_string(folder.path().join("57eccb3-kill-and-restart.jsonl")).unwrap();
    // No server removes an instance a microsecond after its client has died.
    let with_zombies = |target: &str, kinds: [&str; 3]| {
        let change = |line: &str| {
            let mut event: serde_json::Value = serde_json::from_str(line).unwrap();
            if event["event"] == "run" {
                (event["target"], event["nodes"]) = (target.into(), kinds.into());
                (event["checks"], event["gone_within_us"]) = (["no-zombie"].into(), 1.into());
            }
            format!("{event}\n")
        };
        let file = folder.path().join(format!("run/history/kill-and-restart-{target}.jsonl"));
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, text.lines().map(change).collect::<String>()).unwrap();
        let (done, said, _) = tandem(folder.path(), &format!("judge {}", file.display()));
        (done.status.code(), said.split(':').next().unwrap().to_owned())
    };
    let mixed = || with_zombies("2xnacos@2.3.2+tandem", ["nacos", "nacos", "tandem"]);
    assert_eq!(mixed(), (Some(1), "FAIL".to_owned()));
    assert_eq!(with_zombies("3xnacos@2.3.2", ["nacos"; 3]), (Some(0), "FAIL".to_owned()), "it is the reference");
    assert_eq!(mixed(), (Some(0), "FAIL".to_owned()), "official nodes alone violate it as often");
    assert_eq!(with_zombies("3xtandem", ["tandem"; 3]), (Some(1), "FAIL".to_owned()));
    assert_eq!(with_zombies("3xrnacos", ["rnacos"; 3]), (Some(1), "FAIL".to_owned()));

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut judge = std::process::Command::new(env!("CARGO_BIN_EXE_tandem"));
    let unread = judge.args(["judge", "run"]).current_dir(&folder).stdout(writer).status().unwrap();
    assert_eq!(unread.code(), Some(141));
}

#[test]
fn released_scenarios_are_read() {
    let (folder, names) = unpacked("scenarios");
    let (done, said, complained) = tandem(folder.path(), &format!("fault --list {}", names.join(" ")));
    assert!(done.status.success(), "{complained}");
    assert_eq!(said.lines().filter(|it| it.contains(" (about ")).count(), names.len());
}
