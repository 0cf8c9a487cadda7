//! Adapters reach services and instances only through the naming service.

use std::fs;
use std::path::{Path, PathBuf};

const ADAPTERS: [&str; 5] = ["http-api/src", "grpc/src", "console/src", "istio/src", "ai/src"];
/// The registry, the way into the Raft log, and the functions that need one of them.
const BELOW_THE_SERVICE: [&str; 5] = [".registry", "Registry", ".consistency", "write::consistency", ".writer"];

fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

fn reaches_below(line: &str) -> bool {
    // Messages quote the packages of Nacos.
    let code = line.replace("nacos.consistency", "").replace("naming.consistency.Datum", "");
    BELOW_THE_SERVICE.iter().any(|name| code.contains(name))
}

#[test]
fn no_adapter_touches_the_registry_or_the_raft_log() {
    assert!(reaches_below("node.registry.get(&id)") && !reaches_below("node.naming.read().get(&id)"));
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    for path in ADAPTERS.iter().flat_map(|folder| sources(&root.join(folder))) {
        let (name, text) = (path.strip_prefix(root).unwrap().to_str().unwrap(), fs::read_to_string(&path).unwrap());
        let code = text.split("#[cfg(test)]\nmod ").next().unwrap().lines();
        found.extend(code.filter(|it| reaches_below(it)).map(|line| format!("{name}: {line}")));
    }
    assert!(found.is_empty(), "{found:#?}");
}
