//! Contents come back as they were sent, and cost memory, storage and time in proportion.

use std::io::{Cursor, Read as _, Write as _};

use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::postgres::Postgres;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

use super::{data, named, send_file, served, upload};
use crate::clients::{Api, encoded};
use crate::moving::on_mysql;
use crate::node::{Node, files, standalone, standalone_with};

const MAIN: (&str, &[u8]) = ("SKILL.md", b"---\nname: pdf\ndescription: Reads\n---\n");

fn open(node: &Node) -> Api<'_> {
    Api { node, token: String::new() }
}

fn download(node: &Node) -> ZipArchive<Cursor<Vec<u8>>> {
    ZipArchive::new(Cursor::new(node.call("GET /v3/client/ai/skills?name=pdf", "Accept: */*", b"").1)).unwrap()
}

/// A number in a file of the node's process below `/proc`.
fn of_process(node: &Node, file: &str, pick: impl Fn(&str) -> Option<u64>) -> u64 {
    pick(&std::fs::read_to_string(format!("/proc/{}/{file}", node.pid().as_raw_nonzero())).unwrap()).unwrap()
}

fn peak_mib(node: &Node) -> u64 {
    of_process(node, "status", |text| text.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()) >> 10
}

/// The processor time of the node in user mode, in ticks.
fn ticks(node: &Node) -> u64 {
    of_process(node, "stat", |text| text.rsplit_once(')')?.1.split_whitespace().nth(11)?.parse().ok())
}

#[test]
fn a_skill_keeps_its_names_modes_and_bytes() {
    let node = standalone();
    let table = "\"a\",\"b\"\r\n".repeat(700_000);
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for ((path, content), mode) in
        [(MAIN, 0o644), (("run.sh", b"true"), 0o700), (("XXXX.csv", table.as_bytes()), 0o600)]
    {
        zip.start_file(path, SimpleFileOptions::default().unix_permissions(mode)).unwrap();
        zip.write_all(content).unwrap();
    }
    let zip = zip.finish().unwrap().into_inner();
    let with_name = |name: [u8; 4]| {
        let mut renamed = zip.clone();
        for at in (0..zip.len()).filter(|at| zip[*at..].starts_with(b"XXXX.csv")) {
            renamed[at..at + 4].copy_from_slice(&name);
        }
        send_file(&open(&node), "/v3/admin/ai/skills/upload", "autoPublishIfNew=true", &renamed)
    };
    let (status, said) = with_name(*b"\x9aber");
    assert!(status == 400 && said.contains("neither UTF-8 nor GBK"), "{said}");
    let in_gbk = [0xb2, 0xce, 0xbf, 0xbc];
    assert_eq!(with_name(in_gbk).0, 200);

    let mut served = download(&node);
    let modes = ["pdf/run.sh", "pdf/参考.csv"].map(|path| served.by_name(path).unwrap().unix_mode().unwrap() & 0o777);
    assert_eq!(modes, [0o755, 0o644]);
    let mut content = String::new();
    served.by_name("pdf/参考.csv").unwrap().read_to_string(&mut content).unwrap();
    assert!(content == table);
}

#[test]
fn the_limit_of_a_template_counts_its_bytes_and_is_named() {
    let node = standalone();
    let publish =
        |template: String| node.send("POST /v3/admin/ai/prompt", &encoded(&named("a", &[("template", &template)])));
    assert_eq!(publish("字".repeat((1 << 20) / 3)).0, 200);
    let (status, said) = publish("a".repeat(2 << 20));
    assert!(status == 400 && said.contains("a template has at most 1 MiB"), "{said}");
}

#[test]
fn json_with_many_small_values_takes_little_memory() {
    let node = standalone();
    let api = open(&node);
    let rows = |count: usize| format!("[{}0]", "[0],".repeat(count));
    let json = format!(r#"{{"worker":{{"suggested_name":"pdf"}},"rows":{}}}"#, rows(500_000));
    let variables = format!(r#"[{{"name":"a","rows":{}}}]"#, rows(250_000));
    let before = peak_mib(&node);
    assert_eq!(upload(&api, "agentspecs", "autoPublishIfNew=true", &[("manifest.json", json.as_bytes())]).0, 200);
    assert_eq!(upload(&api, "skills", "", &[MAIN, ("_meta.json", json.as_bytes())]).0, 200);
    let prompt = encoded(&named("pdf", &[("template", "a"), ("variables", &variables)]));
    assert_eq!(node.send("POST /v3/admin/ai/prompt", &prompt).0, 200);
    assert!(served(&api, "prompt", "pdf", &[]).unwrap().contains(&variables));
    assert!(served(&api, "agentspecs", "pdf", &[]).is_ok());
    assert_eq!(node.get("/console/library-entry?entry=pdf").0, 200);
    // A tree of the values in the manifest alone takes more than 200 MiB.
    let added = peak_mib(&node) - before;
    assert!(added < 100, "{added} MiB");
}

#[test]
fn a_skill_is_packed_once_for_all_its_downloads() {
    let node = standalone();
    let numbers: String = (0..150_000_u64).map(|it| (it * it * 7919 % 1_000_003).to_string()).collect();
    assert_eq!(upload(&open(&node), "skills", "autoPublishIfNew=true", &[MAIN, ("a.txt", numbers.as_bytes())]).0, 200);
    let cost_of = |downloads: usize| {
        let before = ticks(&node);
        for _ in 0..downloads {
            assert_eq!(download(&node).len(), 2);
        }
        ticks(&node) - before
    };
    let first = cost_of(1);
    let next_twenty = cost_of(20);
    assert!(next_twenty < 5 * first.max(2), "{first} ticks for the first download, and {next_twenty} for twenty more");
}

/// Publishes versions of a prompt, and checks that the history keeps few copies of their list.
fn publish_versions(node: &Node, count: usize) {
    let api = open(node);
    let message = "说明".repeat(300);
    for _ in 0..count {
        api.done("POST /v3/admin/ai/prompt", &named("a", &[("template", "Hello"), ("commitMsg", &message)]));
    }
    assert_eq!(data(&api, "cs/history/list", &[("dataId", "prompt.a"), ("groupName", "ai-library")])["totalCount"], 5);
}

#[test]
fn the_raft_log_and_the_history_grow_in_proportion_to_the_versions() {
    let mut node = standalone();
    let logged_bytes = |node: &Node| {
        let journals = files(&node.folder().join("log"));
        journals.values().map(|bytes| bytes.iter().filter(|byte| **byte != 0).count()).sum::<usize>()
    };
    publish_versions(&node, 20);
    let of_first_twenty = logged_bytes(&node);
    publish_versions(&node, 40);
    let of_all = logged_bytes(&node);
    assert!(of_all < 4 * of_first_twenty, "{of_first_twenty} bytes for 20 versions, and {of_all} for 60");

    let entry = |node: &Node| data(&open(node), "ai/prompt/governance", &named("a", &[]));
    let before = entry(&node);
    assert_eq!(before["onlineCnt"], 60);
    node.start().until_ready();
    assert_eq!(entry(&node), before);
}

#[test]
fn the_history_keeps_few_lists_of_versions_on_mysql() {
    let Some(server) = MariaDb::start() else { return };
    publish_versions(&standalone_with(on_mysql(&server, "library")), 10);
}

#[test]
fn the_history_keeps_few_lists_of_versions_on_postgresql() {
    let Some(server) = Postgres::start() else { return };
    publish_versions(&standalone_with(server.flags()), 10);
}
