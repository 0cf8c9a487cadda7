use std::io::Read as _;

use zip::ZipArchive;
use zip::write::SimpleFileOptions;

use super::*;
use crate::key::ConfigKey;

const LISTED: &str = "metadata:\n- {dataId: a.yaml, group: G, type: yaml, desc: '', appName: null}\n";

fn packed<T: AsRef<[u8]>>(entries: &[(&str, T)]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        archive
            .start_file(*name, SimpleFileOptions::default().compression_method(zip::CompressionMethod::Stored))
            .unwrap();
        archive.write_all(content.as_ref()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

/// The same archive with other bytes in its names, or in a content.
fn patched(archive: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let mut patched = archive.to_vec();
    for (at, _) in archive.windows(from.len()).enumerate().filter(|(_, bytes)| *bytes == from) {
        patched[at..at + to.len()].copy_from_slice(to);
    }
    patched
}

fn names(findings: &Findings) -> Vec<&str> {
    findings.named.iter().map(|it| it.item_name.as_str()).collect()
}

#[test]
fn what_is_exported_can_be_imported() {
    let (desc, data_key) = (Some("null\n描述: \"x\"".to_owned()), Some("a+b/c==".to_owned()));
    let key = ConfigKey::new("h6.full", "G1", "ns");
    let content = "\u{feff}内容\r\n".to_owned();
    let [config_tags, usage, effect, schema] = ["a,b", "use", "effect", "{}"].map(|it| Some(it.to_owned()));
    let (group, data_id, app_name) = ("G1".to_owned(), "h6.full".to_owned(), Some("app1".to_owned()));
    let older = Imported {
        group,
        data_id,
        content,
        app_name,
        file_type: None,
        desc,
        config_tags,
        usage,
        effect,
        schema,
        data_key,
    };
    let config = Exported { id: 1, key, formal: older.clone().into() };
    let newer = Imported { file_type: Some("text".to_owned()), ..older.clone() };
    for (layout, expected) in [(Layout::V1, older), (Layout::V2, newer)] {
        let mut packer = Packer::new(Cursor::new(Vec::new()), layout);
        packer.add(std::slice::from_ref(&config)).unwrap();
        assert_eq!(read(packer.finish().unwrap().get_ref()), Ok(vec![expected]));
    }
    let mut meta = String::new();
    let mut archive = ZipArchive::new(Cursor::new(write(&[config]).unwrap())).unwrap();
    archive.by_name(".meta.yml").unwrap().read_to_string(&mut meta).unwrap();
    // export-ids
    assert_eq!(meta, "G1.h6~full.app=app1\r\n");
}

#[test]
fn every_way_of_packing_gives_the_same_configuration() {
    let junk = "\0\x05\x16\x07";
    type Entries<'a> = &'a [(&'a str, &'a str)];
    let table: [(Entries, &[&str]); 8] = [
        (&[("G\\a.yaml", "a: 1"), ("G\\Desktop.ini", junk)], &["G/Desktop.ini"]),
        (&[("./G/a.yaml", "a: 1"), ("./.meta.yml", "\u{feff}G.b.app=x\n# note\n\nG.c.app=y\r")], &[]),
        (&[("top/G/a.yaml", "a: 1"), ("top/.DS_Store", junk)], &["top/.DS_Store"]),
        (&[("/tmp/top/G/a.yaml", "a: 1"), ("README", "x")], &["README"]),
        (&[("top/G/a.yaml", "a: 1"), ("top/.metadata.yml", LISTED), ("__MACOSX/top/._G", junk)], &["__MACOSX/top/._G"]),
        (&[("G/a.yaml", "a: 1"), ("__MACOSX/._G", junk), ("G/._a.yaml", junk)], &["__MACOSX/._G", "G/._a.yaml"]),
        (&[("G/a.yaml", "a: 1"), ("G/sub/b", "x")], &["G/sub/b"]),
        (
            &[("G/a.yaml", "a: 1"), ("G/b", "x"), (".metadata.yml", &format!("{LISTED}- {{dataId: c, group: G}}"))],
            &["G/b", "G/c"],
        ),
    ];
    for (entries, skipped) in table {
        let unpacker = Unpacker::open(Cursor::new(packed(entries)), &|_| Ok(())).unwrap();
        assert_eq!(names(&unpacker.skipped), skipped, "{entries:?}");
        let found: Vec<_> = unpacker.flatten().map(|it| [it.group, it.data_id, it.content]).collect();
        assert_eq!(found, [["G", "a.yaml", "a: 1"]], "{entries:?}");
    }
    for (stand_in, name) in [("NNNNNN", "订单".as_bytes()), ("NNNN", b"\xb6\xa9\xb5\xa5")] {
        let archive = patched(&packed(&[(&format!("G/{stand_in}"), "x")]), stand_in.as_bytes(), name);
        assert_eq!(read(&archive).unwrap()[0].data_id, "订单");
    }
}

#[test]
fn a_refusal_names_each_entry_at_fault() {
    let several: [(_, &[u8]); 5] =
        [("G/good", b"x"), ("G/gbk", b"\xb6\xa9"), ("G/empty", b""), ("G/a b", b"x"), ("G\\good", b"y")];
    let two = packed(&[("G/one", "FIRST"), ("G/two", "x")]);
    let table: [(_, _, &[&str]); 9] = [
        (b"hello".to_vec(), Unusable::Empty, &[]),
        (packed::<&str>(&[]), Unusable::Empty, &[]),
        (packed(&[("nogroup", "x")]), Unusable::Name, &["nogroup"]),
        (packed(&[("G/a", "x"), (".meta.yml", "G.a.app")]), Unusable::Meta, &[".meta.yml"]),
        (packed(&[("G/a", "x"), (".metadata.yml", "metadata: [{dataId: a}]")]), Unusable::Meta, &[".metadata.yml"]),
        (packed(&several), Unusable::Name, &["G/gbk", "G/empty", "G/a b", "G/good"]),
        (patched(&two, b"G/two", b"G/one"), Unusable::Name, &["G/one"]),
        (patched(&two, b"G/two", b"G/\x81wo"), Unusable::Name, &["G/\u{fffd}wo"]),
        (patched(&two, b"FIRST", b"WRONG"), Unusable::Empty, &["G/one"]),
    ];
    for (archive, why, named) in table {
        let refusal = Unpacker::open(Cursor::new(archive), &|_| Ok(())).err().unwrap();
        assert_eq!((refusal.why, names(&refusal.findings)), (why, named.to_vec()));
    }
}
