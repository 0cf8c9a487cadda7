//! Imports between the folders of `harness/src` point one way.

use std::fs;
use std::path::{Path, PathBuf};

/// From the bottom up. A module imports only modules of earlier lines.
const LAYERS: [&[&str]; 11] = [
    &["client", "named", "results", "spelling", "unpacked"],
    &["history"],
    &["cluster"],
    &["check", "compat", "workload"],
    &["scenario"],
    &["conformance", "experiment"],
    &["verify"],
    &["report"],
    &["compare"],
    &["doctor"],
    &["cli"],
];

fn layer(module: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&module))
}

/// The imports of a file that point upwards, given its path below `src`.
fn upward(path: &str, text: &str) -> Vec<String> {
    let module = path.split('/').next().unwrap().trim_end_matches(".rs");
    if ["lib", "main"].contains(&module) || path.contains("tests") {
        return Vec::new();
    }
    let Some(own) = layer(module) else { return vec![format!("{module} has no place in LAYERS")] };
    // Tests are at the end of a file and may import everything.
    let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let named = lines.flat_map(|line| line.split("crate::").skip(1));
    // `crate::a::b` names one module, `crate::{a::b, c}` two.
    let lists = named.map(|it| match it.strip_prefix('{') {
        Some(group) => group.split('}').next().unwrap_or_default(),
        None => it.split(',').next().unwrap_or_default(),
    });
    let is_end = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let others = lists.flat_map(|it| it.split(',').map(|it| it.trim().split(is_end).next().unwrap_or_default()));
    let is_wrong = |other: &&str| *other != module && layer(other).is_none_or(|it| it >= own);
    others.filter(is_wrong).map(|other| format!("{path} imports {other}")).collect()
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

#[test]
fn no_import_points_upwards() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files = sources(&root).into_iter().filter(|file| file.extension().is_some_and(|kind| kind == "rs"));
    let files: Vec<PathBuf> = files.collect();
    assert!(files.len() > 150, "{} files", files.len());
    let of_file = |file: &PathBuf| {
        upward(file.strip_prefix(&root).unwrap().to_str().unwrap(), &fs::read_to_string(file).unwrap())
    };
    let found: Vec<String> = files.iter().flat_map(of_file).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn upward_imports_are_found() {
    let upwards = "use crate::history::Event;\nuse crate::scenario::Scenario;\n";
    assert_eq!(upward("check/lost.rs", upwards), ["check/lost.rs imports scenario"]);
    assert_eq!(upward("check/lost.rs", "use crate::{cli, results};"), ["check/lost.rs imports cli"]);
    assert_eq!(upward("news.rs", ""), ["news has no place in LAYERS"]);
    for good in ["#[cfg(test)]\nmod tests {\n    use crate::scenario;", "/// crate::cli", "use crate::results::Fault;"]
    {
        assert_eq!(upward("check/lost.rs", good), Vec::<String>::new(), "{good}");
    }
    assert_eq!(upward("cluster/guard/mod.rs", "use crate::cluster::interrupted;"), Vec::<String>::new());
}
