//! `backup`, `restore` and `inspect`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use tandem_test_support::mariadb::MariaDb;

use super::kinds::Kind;
use super::moving::on_mysql;
use super::node::{AS_1_4, Node, files, standalone, standalone_as_1_4, start_cluster, text, tool};

at_both_kinds!(a_backup_under_writes_seeds_a_cluster_elsewhere);

fn a_backup_under_writes_seeds_a_cluster_elsewhere(kind: &Kind) {
    let (old, folder) = (kind.cluster(), tempfile::tempdir().unwrap());
    let file = folder.path().join("nacos.backup");
    old[0].fill(0);
    let right = old[0].answers(0..1);
    let (written, is_done) = (AtomicU32::new(0), AtomicBool::new(false));
    let before = std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in (0..10_000).take_while(|_| !is_done.load(Ordering::SeqCst)) {
                old[0].write("POST /v1/cs/configs", &format!("dataId=n{number}&group=H&tenant=other&content=1"));
                written.store(number + 1, Ordering::SeqCst);
            }
        });
        old[0].until("writes go on", |_| written.load(Ordering::SeqCst) > 3);
        let before = written.load(Ordering::SeqCst);
        let done = tool(&["backup", text(&file), "--from", &format!("http://127.0.0.1:{}", old[1].port)], &[]);
        is_done.store(true, Ordering::SeqCst);
        assert!(done.0 == 0 && done.1.contains("1 persistent instances") && done.1.contains("2 users"), "{done:?}");
        before
    });
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let (all, mut new) = (written.into_inner(), kind.nodes::<3>(&[""; 0]));
    drop(old);
    new[1].run(&["restore", text(&file)]);
    start_cluster(&mut new);
    for node in &new {
        assert_eq!(node.answers(0..1), right);
        let has = |number| node.get(&format!("/v1/cs/configs?dataId=n{number}&group=H&tenant=other")).0 == 200;
        let present: Vec<_> = (0..all).filter(|number| has(*number)).collect();
        assert!(present.len() >= before as usize && present.iter().copied().eq(0..present.len() as u32), "{present:?}");
    }
    new[1].kill();
    new[0].store("later", "without-the-seed");
}

#[test]
fn data_goes_to_mysql_and_back() {
    let Some(server) = MariaDb::start() else { return };
    let (mut embedded, folder) = (standalone_as_1_4(&[]), tempfile::tempdir().unwrap());
    let [first, running, stopped] = ["first", "running", "stopped"].map(|name| folder.path().join(name));
    embedded.fill(0);
    let right = embedded.answers(0..1);
    embedded.kill();
    let before = files(&embedded.data());
    embedded.run(&["backup", text(&first)]);
    assert!(files(&embedded.data()) == before, "a backup changes nothing");

    // Later versions show the time of a beta release, and MySQL stores no milliseconds.
    let mut mysql = Node { flags: on_mysql(&server, "nacos"), ..Node::new() };
    mysql.flags.push(AS_1_4.to_owned());
    mysql.run(&["restore", text(&first)]);
    mysql.start().until_ready();
    mysql.answers(0..1).iter().zip(&right).for_each(|(answer, right)| assert_eq!(answer, right));
    mysql.run(&["backup", text(&running)]);
    mysql.kill();
    mysql.run(&["backup", text(&stopped)]);

    let other = Node { flags: on_mysql(&server, "nacos"), ..Node::new() };
    let (code, said) = other.tool(&["restore", text(&first)]);
    assert!(code == 2 && said.contains("--force") && !other.folder().exists(), "{said}");
    other.run(&["restore", text(&running), "--force"]);
    for file in [running, stopped] {
        let mut back = Node::with(&[AS_1_4]);
        back.run(&["restore", text(&file)]);
        back.start().until_ready();
        assert_eq!(back.answers(0..1), right);
    }

    // A row that MySQL cannot hold leaves everything as it was.
    embedded.start().until_ready();
    embedded.publish(&"n".repeat(300), "1");
    embedded.run(&["backup", text(&first), "--force"]);
    let (code, said) = mysql.tool(&["restore", text(&first), "--force"]);
    assert!(code == 2 && said.contains("config_info"), "{said}");
    mysql.start().until_ready();
    assert_eq!(mysql.answers(0..1), right);
}

#[test]
fn nothing_is_overwritten_unless_told() {
    let (mut node, folder) = (standalone(), tempfile::tempdir().unwrap());
    let (file, cut) = (folder.path().join("backup"), folder.path().join("cut"));
    node.publish("app", "saved");
    node.publish("gone", "deleted");
    node.write("DELETE /v1/cs/configs?dataId=gone&group=G", "");
    node.run(&["backup", text(&file)]);
    node.publish("app", "later");
    let refused = |node: &Node, words: &[&str], why: &str| {
        let (code, said) = node.tool(words);
        assert!(code == 2 && said.contains(why), "{words:?}: {said}");
    };
    refused(&node, &["backup", text(&file)], "--force");
    refused(&node, &["restore", text(&file), "--force"], "stop it first");
    node.kill();
    let (before, bytes) = (files(&node.data()), fs::read(&file).unwrap());
    fs::write(&cut, &bytes[..bytes.len() - 80]).unwrap();
    refused(&node, &["restore", text(&file)], "--force");
    refused(&node, &["restore", text(&cut), "--force"], "truncated");
    refused(&Node::new(), &["backup", text(&cut), "--force"], "--from");
    assert!(files(&node.data()) == before);
    assert_eq!([&file, &cut, &node.data()].map(|path| tool(&["inspect", text(path)], &[]).0), [0, 1, 0]);

    let said = node.run(&["restore", text(&file), "--force"]);
    let former =
        said.lines().find_map(|line| line.strip_prefix("Its previous data is in ")?.strip_suffix('.')).unwrap();
    assert!(tool(&["inspect", former], &[]).1.contains("1 configurations"));
    node.start().until_serves("app", "saved");
    node.publish("new", "1");
    assert!(node.get("/v1/cs/configs?dataId=new&group=G&show=all").1.contains(r#""id":"3""#), "2 was given before");
}

#[test]
fn with_authentication_only_an_administrator_gets_a_backup() {
    let (mut node, folder) = (standalone(), tempfile::tempdir().unwrap());
    node.fill(0);
    node.write("POST /v1/auth/permissions", "role=reader0&resource=*&action=rw");
    let key = "-Dnacos.core.auth.default.token.secret.key=VGFuZGVtVGVzdEtleVRhbmRlbVRlc3RLZXlUYW5kZW1UZXN0S2V5";
    node.flags = ["-Dnacos.core.auth.enabled=true", key, "-Dtandem.auth.password=own secret"].map(str::to_owned).into();
    node.start().until_ready();
    let (file, url) = (folder.path().join("backup"), format!("http://127.0.0.1:{}/nacos/", node.port));
    let backup = ["backup", text(&file), "--from", &url];
    let by = |user, password| tool(&[&backup[..], &["--user", user]].concat(), &[("NACOS_PASSWORD", password)]);
    for (code, said) in [tool(&backup, &[]), by("zoe0", "secret"), by("nacos", "nacos")] {
        assert!(code == 2 && said.contains("--user") && files(folder.path()).is_empty(), "{said}");
    }
    node.until("the administrator gets it", |_| by("nacos", "own secret").0 == 0);
}
