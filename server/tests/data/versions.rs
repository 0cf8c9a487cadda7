//! Data of newer releases is left alone, and a member gets no entry that it cannot apply.

use std::fs;
use std::path::Path;

use prost::Message as _;
use tandem_persistent::entries::{self, NEEDS, TRANSACTION};
use tandem_raft::core::store::{Change, Store as _};
use tandem_raft::format::FORMAT;
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::{Entry, Payload};

use super::node::{PROGRAM, cluster, copy, files, standalone};
use super::upgrade::{former_cluster, former_program, restart_with};

#[test]
#[ignore = "needs the program of a former release with the present format"]
fn a_cluster_is_upgraded_and_goes_back() {
    let mut nodes = former_cluster(&[]);
    nodes[0].fill(0);
    restart_with(&mut nodes, PROGRAM);
    nodes[1].fill(1);
    let right = nodes[1].answers(0..2);
    assert!(right.iter().all(|(status, _)| *status == 200), "{right:?}");
    restart_with(&mut nodes, former_program());
    nodes.iter().for_each(|node| node.until("it has everything", |node| node.answers(0..2) == right));
}

#[test]
fn data_of_a_newer_release_is_refused_and_left_alone() {
    let mut node = standalone();
    node.publish("app", "kept");
    node.snapshot();
    node.kill();
    let (whole, folder) = (node.home.path().join("whole"), node.folder());
    copy(&node.data(), &whole);
    let append = |key: &str, value: &str| {
        let mut request = entries::check();
        request.extend_info = [(key.to_owned(), value.to_owned())].into();
        let log = Journal::open(&folder.join("log")).unwrap();
        let stored = log.load().unwrap();
        let payload = Payload::Data(request.encode_to_vec().into());
        log.write(&[Change::Append(vec![Entry {
            index: stored.last_index + 1,
            term: stored.hard_state.term,
            payload,
        }])])
        .unwrap();
    };
    // Makes the snapshot again, with its right checksums.
    let remake = |format, file: &'static str, change: &dyn Fn(&Path)| {
        let archive = Archive::at(folder.join("snapshot"));
        let (meta, former) = archive.load().unwrap().unwrap();
        let names = vec!["naming_persistent.zip", "tandem.db", file];
        let made = archive.make(&meta, |to| {
            names[..2].iter().for_each(|name| drop(fs::copy(former.join(name), to.join(name))));
            change(&to.join(file));
            Ok((format, names))
        });
        made.unwrap();
    };
    let newer_schema = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        // Offset of SQLite's `user_version`.
        bytes[60..64].copy_from_slice(&99u32.to_be_bytes());
        fs::write(path, bytes).unwrap();
    };
    let next_format = format!("format {}", FORMAT + 1);
    let cases: [(&dyn Fn(), &str); 6] = [
        (&|| append(NEEDS, &(FORMAT + 1).to_string()), &next_format),
        (&|| append("tandem.other", ""), "tandem.other"),
        (&|| append(TRANSACTION, r#"{"statements":[],"subjects":[],"other":1}"#), "other"),
        (&|| remake(FORMAT + 1, "tandem.db", &|_| ()), &next_format),
        (&|| remake(FORMAT, "other.db", &|path| fs::write(path, "1").unwrap()), "other.db"),
        (&|| remake(FORMAT, "tandem.db", &newer_schema), "schema 99"),
    ];
    for (make_newer, named) in cases {
        copy(&whole, &node.data());
        make_newer();
        let before = files(&folder);
        let said = node.refusal().unwrap_or_else(|| panic!("it starts with {named}"));
        assert!(said.contains(named) && said.contains("newer release"), "{said}");
        assert_eq!([node.tool(&["inspect"]).0, node.tool(&["recover", "--force"]).0], [2, 2], "{named}");
        assert!(files(&folder) == before, "{named}");
    }
}

#[test]
fn a_write_waits_for_a_member_of_an_older_format() {
    let mut nodes = cluster();
    nodes[0].publish("app", "before");
    nodes[2].kill();
    nodes[0].publish("app", "while a member is down");
    let address = format!("127.0.0.1:{}", nodes[2].port);
    // The report of format 1.
    let info = r#"{"tandem":"0.1.0","tandemStream":"1","version":"1.4.1"}"#;
    let report = format!(r#"{{"ip":"127.0.0.1","port":{},"address":"{address}","extendInfo":{info}}}"#, nodes[2].port);
    for node in &nodes[..2] {
        node.call("POST /v1/core/cluster/report", "Content-Type: application/json", report.as_bytes());
    }
    for node in &nodes[..2] {
        let (status, said) = node.try_publish("refused", "1");
        assert!(status == 500 && said.contains("is refused") && said.contains(&address), "{said}");
        node.write("PUT /v1/ns/operator/switches", "entry=check&value=false");
    }
    nodes[2].start().until_ready();
    nodes[0].publish("app", "after");
    for node in &nodes {
        node.until_serves("app", "after");
        assert_eq!(node.read("refused").0, 404);
    }
}
