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
        let id = tandem::report::load(&folder.path().join(&name)).unwrap().run.id;
        assert!(std::fs::read_to_string(folder.path().join("report.html")).unwrap().contains(&id), "{name}");
    }
}

#[test]
fn released_histories_keep_their_verdicts() {
    let (folder, names) = unpacked("histories");
    for name in names {
        let (done, said, complained) = tandem(folder.path(), &format!("judge {name}"));
        assert!(done.status.success() && said.contains("): pass\n"), "{name}: {said}{complained}");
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
fn released_scenarios_are_read() {
    let (folder, names) = unpacked("scenarios");
    let (done, said, complained) = tandem(folder.path(), &format!("fault --list {}", names.join(" ")));
    assert!(done.status.success(), "{complained}");
    assert_eq!(said.lines().filter(|it| it.contains(" (about ")).count(), names.len());
}
