//! Archives and backups past their limits are refused by a process that may take 512 MiB and 2 s of processor time.
//! Subscribers past theirs are refused with a warning.

use std::io::{Cursor, Write as _};
use std::process::Command;

use rustix::process::{Resource, Rlimit, prlimit};
use zip::write::{SimpleFileOptions, ZipWriter};

use super::node::{AS_1_4, Node, PROGRAM, standalone, text};

const MEMORY_BYTES: u64 = 512 << 20;
const PROCESSOR_S: u64 = 2;

/// An archive of one entry whose directory lists it under `count` names, and claims this size for it.
fn listing(name: &str, content: &[u8], count: u64, size: Option<u32>) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file(name, SimpleFileOptions::default()).unwrap();
    zip.write_all(content).unwrap();
    let mut bytes = zip.finish().unwrap().into_inner();
    let start = memchr::memmem::rfind(&bytes, b"PK\x01\x02").unwrap();
    let mut head = bytes.split_off(start)[..46].to_vec();
    size.into_iter().for_each(|size| head[24..28].copy_from_slice(&size.to_le_bytes()));
    for number in 0..count {
        let name = if number == 0 { name.to_owned() } else { format!("G/{number}") };
        head[28..34].copy_from_slice(&(name.len() as u64).to_le_bytes()[..6]);
        bytes.extend([&head, name.as_bytes()].concat());
    }
    let (start, end) = (start as u64, bytes.len() as u64);
    bytes.extend([&b"PK\x06\x06"[..], &44u64.to_le_bytes(), b"-\0-\0\0\0\0\0\0\0\0\0"].concat());
    bytes.extend([count, count, end - start, start].map(u64::to_le_bytes).concat());
    bytes.extend([&b"PK\x06\x07\0\0\0\0"[..], &end.to_le_bytes(), b"\x01\0\0\0PK\x05\x06\0\0\0\0"].concat());
    bytes.extend([&[0xff; 12][..], b"\0\0"].concat());
    bytes
}

/// Lets a node take the limits on top of what its start took.
fn limit(node: &Node) {
    let stat = procfs::process::Process::new(node.pid().as_raw_pid()).unwrap().stat().unwrap();
    let ticks = stat.utime + stat.stime;
    for (resource, most) in [(Resource::Data, MEMORY_BYTES), (Resource::Cpu, ticks.div_ceil(100) + PROCESSOR_S)] {
        prlimit(Some(node.pid()), resource, Rlimit { current: Some(most), maximum: None }).unwrap();
    }
}

#[test]
fn every_import_refuses_them() {
    let (node, zeros) = (standalone(), vec![b'0'; 11 << 20]);
    let head = b"--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    let import = |route: &str, archive: &[u8]| {
        limit(&node);
        let form = [head, archive, b"\r\n--B--\r\n"].concat();
        let (status, body) =
            node.call(&format!("POST {route}"), "Content-Type: multipart/form-data; boundary=B", &form);
        (status, String::from_utf8_lossy(&body).into_owned())
    };
    let routes = ["/v1/cs/configs?import=true", "/v3/admin/cs/config/import", "/console/import?import=true&do=import"];
    for (what, archive, named) in [
        ("entries", listing("G/0", b"x", 500_001, None), "500"),
        ("the sum of the sizes", listing("G/0", &zeros[..10 << 20], 1_000, None), "GiB"),
        ("a content", listing("G/0", &zeros, 1, None), "10 MiB"),
        ("a size that lies", listing("G/0", &zeros, 1, Some(1)), "damaged"),
        ("the metadata", listing(".metadata.yml", &zeros, 1, None), "8 MiB"),
        ("the metadata of 1.x", listing(".meta.yml", &b"a.b.app=c\n".repeat(1 << 20), 1, None), "8 MiB"),
    ] {
        for route in routes {
            let (status, body) = import(route, &archive);
            assert!(status != 0 && body.contains(named), "{what} at {route}: {status} {body:.600}\n{}", node.log());
        }
    }
    assert_eq!(node.read("0").0, 404);
    import(routes[0], &listing("G/0", b"within", 1, None));
    assert_eq!(node.read("0").1, "within");
}

#[test]
fn inspect_and_restore_refuse_them() {
    let (node, empty) = (standalone(), Node::new());
    let file = node.home.path().join("backup");
    node.run(&["backup", text(&file)]);
    let begin: String = std::fs::read_to_string(&file).unwrap().split_inclusive('\n').take(2).collect();
    for (line, named) in [
        (format!("[{}0]\n", "0,".repeat(20 << 20)), "256 values"),
        (format!("[\"{}\"]\n", "x".repeat(129 << 20)), "128 MiB"),
        (format!("{{\"table\":\"t\",\"columns\":[{}\"\"]}}\n", "\"\",".repeat(10 << 20)), "too long"),
    ] {
        std::fs::write(&file, [begin.as_str(), &line].concat()).unwrap();
        for words in [&["inspect", text(&file)][..], &["restore", text(&file), "--home", text(empty.home.path())]] {
            let limited = format!(r#"ulimit -d {}; ulimit -t {PROCESSOR_S}; exec "$0" "$@""#, MEMORY_BYTES >> 10);
            let output = Command::new("sh").args(["-c", &limited, PROGRAM]).args(words).output().unwrap();
            let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert!(matches!(output.status.code(), Some(1 | 2)) && said.contains(named), "{words:?}: {said}");
        }
        assert!(!empty.folder().exists());
    }
}

#[test]
fn a_node_without_room_for_a_subscriber_names_the_setting() {
    let mut node = Node::with(&["-Dtandem.max-subscription-memory=1MB", AS_1_4]);
    node.start().until_ready();
    let is_pushed = |number: &usize| {
        let clusters = format!("{number}{}", "c".repeat(10_000));
        let line = format!(
            "GET /v1/ns/instance/list?serviceName=web&clientIP=127.0.0.1&udpPort={}&clusters={clusters}",
            node.port
        );
        let (_, list) = node.call(&line, "User-Agent: Nacos-Java-Client:v1.4.1", b"");
        String::from_utf8(list).unwrap().contains(r#""cacheMillis":10000"#)
    };
    assert!((30..40).contains(&(0..100).take_while(is_pushed).count()));
    let warning =
        "subscriptions are refused: one address uses three quarters of the limit; raise tandem.max-subscription-memory";
    node.until("it warns", |node| node.log().contains(warning));
}
