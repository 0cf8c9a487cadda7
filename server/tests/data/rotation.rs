//! `backup --keep` and `--force` remove only what later backups replace, and leave nothing behind.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::process::{Process, Signal, send_signal};
use tandem_test_support::wait::until;

use super::moving::on_mysql;
use super::node::{Node, PROGRAM, files, standalone, standalone_with, text};

/// The number of files in a folder, and of those that contain a text.
fn count(folder: &Path, wanted: &str) -> (usize, usize) {
    let files = files(folder);
    (files.len(), files.values().filter(|bytes| String::from_utf8_lossy(bytes).contains(wanted)).count())
}

#[test]
fn backups_from_a_clock_that_was_ahead_displace_no_later_one() {
    let (node, folder) = (standalone(), tempfile::tempdir().unwrap());
    for name in ["tandem-29990101T000000.000Z.backup", "tandem-29990102T000000.000Z-9.backup", "tandem-mine.backup"] {
        node.run(&["backup", text(&folder.path().join(name))]);
    }
    node.publish("app", "later");
    for expected in [(3, 1), (3, 2), (3, 2)] {
        node.run(&["backup", text(folder.path()), "--keep", "2"]);
        assert_eq!(count(folder.path(), "later"), expected);
    }
}

#[test]
fn the_last_backup_before_a_loss_in_the_database_server_stays() {
    let Some(server) = MariaDb::start() else { return };
    for loss in ["DROP DATABASE nacos; CREATE DATABASE nacos", "DELETE FROM nacos.config_info"] {
        let (mut node, folder) = (standalone_with(on_mysql(&server, "nacos")), tempfile::tempdir().unwrap());
        let latest = folder.path().join("latest.backup");
        let back_up = |node: &Node| {
            (0..2).for_each(|_| drop(node.run(&["backup", text(folder.path()), "--keep", "1"])));
            node.run(&["backup", text(&latest), "--force"]);
        };
        node.publish("passing", "1");
        back_up(&node);
        node.write("DELETE /v1/cs/configs?dataId=passing&group=G", "");
        node.publish("app", "first");
        back_up(&node);
        node.publish("app", "precious");
        back_up(&node);
        assert_eq!(count(folder.path(), "precious"), (2, 2), "updates and deletions are no loss");

        node.kill();
        server.sql(loss);
        node.start().until_ready();
        node.publish("app", "a-default");
        back_up(&node);
        assert_eq!(files(folder.path()).len(), 4, "{loss}");
        assert!(count(folder.path(), "precious").1 >= 2);
        node.kill();
        server.sql("DROP DATABASE nacos");
    }
}

#[test]
fn an_interrupted_backup_leaves_nothing_behind_and_a_running_one_is_left_alone() {
    let (node, folder) = (standalone(), tempfile::tempdir().unwrap());
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let entries = || fs::read_dir(folder.path()).unwrap().count();
    let back_up = || node.run(&["backup", text(folder.path()), "--keep", "1"]);
    for (signal, left) in [(Signal::INT, 0), (Signal::TERM, 0), (Signal::KILL, 1)] {
        let mut command = Command::new(PROGRAM);
        command.args(["backup", text(folder.path()), "--keep", "1", "--from", &url, "--home", text(node.home.path())]);
        let mut stalled = Process(command.stderr(Stdio::null()).spawn().unwrap());
        let _connection = silent.accept().unwrap();
        back_up();
        assert_eq!(entries(), 2);
        send_signal(stalled.0.id(), signal);
        until("it ends", || stalled.0.try_wait().unwrap().is_some());
        assert_eq!(entries(), 1 + left);
    }
    back_up();
    assert_eq!(entries(), 1);
}
