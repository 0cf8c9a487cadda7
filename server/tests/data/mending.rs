//! A node recovers from a full disk, silent damage, and a state that differs from the others'.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use tandem_raft::snapshot::Archive;

use super::kinds::Kind;
use super::node::{Node, cluster, files, standalone, start_cluster};

at_both_kinds!(
    a_member_that_differs_reloads_from_the_leader,
    running_members_mend_their_files_without_an_operator,
    a_damaged_majority_never_begins_empty
);

/// Changes a text wherever it stands in a file or below a folder, and leaves no other trace, as a failing disk does.
fn rot(place: &Path, from: &[u8], to: &[u8]) {
    let mut changed = 0;
    for (path, bytes) in files(place).into_iter().chain(fs::read(place).map(|bytes| (place.to_owned(), bytes))) {
        let file = fs::File::options().write(true).open(path).unwrap();
        let modified = file.metadata().unwrap().modified().unwrap();
        for at in memchr::memmem::find_iter(&bytes, from) {
            file.write_all_at(to, at as u64).unwrap();
            changed += 1;
        }
        file.set_modified(modified).unwrap();
    }
    assert!(changed > 0);
}

fn repairs(node: &Node, what: &str) -> Option<f64> {
    node.metric(&format!("tandem_storage_repairs_total{{what=\"{what}\"}}"))
}

#[test]
fn a_member_with_a_full_disk_is_unready_and_catches_up_later() {
    let nodes = cluster();
    // Each member in turn, so also the leader.
    for (at, full) in nodes.iter().enumerate() {
        let other = &nodes[(at + 1) % 3];
        other.publish("app", "old");
        full.until_serves("app", "old");
        // The database reaches this limit before the log does.
        full.limit_files(files(&full.data().join("database")).values().map(|it| it.len() as u64).max());
        other.publish("app", "new");
        full.until("it is unready", |node| !node.is_ready() && node.metric("tandem_storage_healthy") == Some(0.0));
        assert_eq!((full.read("app").0, full.get("/v1/console/health/liveness").0), (503, 200));
        full.limit_files(None);
        full.until_serves("app", "new");
    }
}

#[test]
fn a_changed_bit_in_the_working_copy_is_neither_served_nor_kept() {
    let mut node = standalone();
    node.publish("app", "password=AAAAAAAA");
    rot(&node.data().join("database"), b"password=A", b"password=C");
    // A write elsewhere makes the readers look at the file again.
    node.write("POST /v1/console/namespaces", "customNamespaceId=other&namespaceName=other&namespaceDesc=");
    node.until("the details are right", |node| {
        let (status, details) = node.get("/v1/cs/configs?dataId=app&group=G&show=all");
        assert!(!details.contains("password=C"), "{details}");
        status == 200
    });
    // The new copy serves while the damaged one is still being removed, and only then does the repair count.
    node.until("the repair counts", |node| repairs(node, "database") == Some(1.0));
    for tick in ["1", "2"] {
        node.publish("tick", tick);
        node.snapshot();
    }
    node.start().until_serves("app", "password=AAAAAAAA");
}

#[test]
fn a_snapshot_finds_a_changed_bit_outside_contents() {
    let node = standalone();
    node.write("POST /v1/cs/configs", "dataId=app&group=G&content=1&desc=described-AAAA");
    rot(&node.data().join("database"), b"described-A", b"described-C");
    node.snapshot();
    node.until("it is mended", |node| repairs(node, "database") == Some(1.0));
    assert!(node.get("/v1/cs/configs?dataId=app&group=G&show=all").1.contains("described-AAAA"));
}

#[test]
fn the_snapshot_before_and_the_log_replace_a_damaged_one() {
    let mut node = standalone();
    for name in ["first", "second"] {
        node.publish(name, &format!("{name}-AAAA"));
        node.snapshot();
    }
    node.kill();
    rot(&node.snapshots()[1], b"second-A", b"second-C");
    node.start().until_serves("second", "second-AAAA");
    assert!(node.log().contains("tandem.db") && repairs(&node, "snapshot") == Some(1.0), "{}", node.log());
    node.kill();
    node.run(&["inspect"]);

    // The file of the log still has the entries before both.
    fs::remove_dir_all(node.folder().join("snapshot")).unwrap();
    node.start().until_serves("second", "second-AAAA");
}

#[test]
fn recover_keeps_what_is_before_the_damage_only_when_told() {
    let mut node = standalone();
    node.publish("first", "kept");
    node.publish("second", "lost-AAAA");
    node.kill();
    rot(&node.folder().join("log"), b"lost-A", b"lost-C");
    let before = files(&node.folder());
    let said = node.refusal().unwrap();
    assert!(said.contains(".journal") && said.contains("tandem-server recover"), "{said}");
    assert_eq!((node.tool(&["inspect"]).0, node.tool(&["recover"]).0), (1, 2));
    assert!(files(&node.folder()) == before, "nothing has changed");
    assert!(node.run(&["recover", "--force"]).contains("are lost"));
    node.start().until_serves("first", "kept");
    assert_eq!(node.read("second").0, 404);
}

#[test]
fn a_node_alone_saves_what_it_serves_when_its_log_is_damaged() {
    let mut node = standalone();
    node.publish("app", "kept-AAAA");
    rot(&node.folder().join("log"), b"kept-A", b"kept-C");
    node.snapshot();
    assert!(node.log().contains("make a backup now"), "{}", node.log());
    node.start().until_serves("app", "kept-AAAA");
    assert_eq!(repairs(&node, "log"), Some(1.0));
}

fn a_member_that_differs_reloads_from_the_leader(kind: &Kind) {
    let mut nodes = kind.cluster();
    nodes[0].store("app", "kept");
    nodes[2].until_stored("app", "kept");
    nodes[2].snapshot();
    let archive = Archive::at(nodes[2].folder().join("snapshot"));
    let name = if nodes[2].is_of_nacos_2() { "persistent_instance.zip" } else { "naming_persistent.zip" };
    let former = fs::read(archive.load().unwrap().unwrap().1.join(name)).unwrap();
    nodes[0].store("second", "newer");
    nodes[2].until_stored("second", "newer");
    nodes[2].snapshot();
    nodes[2].kill();
    // This snapshot is intact. It lacks the newer instance, or the database.
    let (meta, _) = archive.load().unwrap().unwrap();
    archive.save(&meta, &[name], |to| fs::write(to.join(name), former)).unwrap();
    nodes[2].start().until_stored("second", "newer");
    assert!(nodes[2].log().contains("differs from the state of"), "{}", nodes[2].log());
    assert_eq!(nodes.each_ref().map(|node| repairs(node, "replica")), [Some(0.0), Some(0.0), Some(1.0)]);
    nodes[2].until("they agree", |node| node.metric("tandem_storage_checks_total{result=\"equal\"}") >= Some(1.0));
}

fn running_members_mend_their_files_without_an_operator(kind: &Kind) {
    let nodes = kind.cluster_with(&["-Dtandem.check-interval-secs=1"]);
    nodes[0].store("first", "first-AAAA");
    nodes[1].until_stored("first", "first-AAAA");
    nodes[1].snapshot();
    // Only the own group can make a snapshot again from its log.
    let is_own = matches!(kind, Kind::Own);
    let (from, to) = if is_own { (b"first-A", b"first-C") } else { (b"instanc", b"instanz") };
    rot(&nodes[1].snapshots()[0].join(if is_own { "tandem.db" } else { "persistent_instance.zip" }), from, to);
    nodes[1].until("it is mended", |node| repairs(node, if is_own { "snapshot" } else { "replica" }) == Some(1.0));
    nodes[2].until_stored("first", "first-AAAA");
    rot(&nodes[2].folder().join("log"), b"first-A", b"first-C");
    nodes[2].until("it reloads", |node| repairs(node, "replica") == Some(1.0));
    nodes.iter().for_each(|node| node.until_stored("first", "first-AAAA"));
    assert_eq!(repairs(&nodes[0], "replica"), Some(0.0));
}

fn a_damaged_majority_never_begins_empty(kind: &Kind) {
    let mut nodes = kind.cluster();
    nodes[0].store("app", "kept-AAAA");
    for node in &mut nodes {
        node.until_stored("app", "kept-AAAA");
    }
    nodes.iter_mut().for_each(Node::kill);
    for node in &mut nodes[1..] {
        rot(&node.folder().join("log"), b"kept-A", b"kept-C");
    }
    for node in &mut nodes {
        node.start();
    }
    for node in &nodes[1..] {
        node.until("it names the way out", |node| node.log().contains("tandem-server recover"));
        assert_eq!((node.is_ready(), node.stored("app").0), (false, 503));
    }
    nodes.iter_mut().for_each(Node::kill);
    nodes[0].run(&["recover"]);
    nodes[1..].iter().for_each(|node| fs::remove_dir_all(node.data()).unwrap());
    start_cluster(&mut nodes);
    nodes.iter().for_each(|node| node.until_stored("app", "kept-AAAA"));
}
