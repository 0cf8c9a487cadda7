use super::*;
use crate::core::{Configuration, PeerId};

const FILE: &str = "state";

fn meta(index: Index) -> SnapshotMeta {
    let peers = ["127.0.0.1:7848", "127.0.0.1:7858"].map(|peer| PeerId::parse(peer).unwrap());
    SnapshotMeta { last_included_index: index, last_included_term: 3, configuration: Configuration::of(peers) }
}

/// More than one chunk. The first byte is not 0, because this checksum does not notice missing zeros at the start.
fn state() -> Vec<u8> {
    (1..=255).cycle().take(1_000).collect()
}

fn save(archive: &Archive, index: Index) {
    archive.save(&meta(index), &[FILE], |folder| fs::write(folder.join(FILE), state())).unwrap();
}

/// The latest snapshot, as a restart would load it.
fn load(archive: &Archive) -> Result<Option<(SnapshotMeta, Vec<u8>)>, StoreError> {
    Ok(archive.load()?.map(|(meta, folder)| (meta, fs::read(folder.join(FILE)).unwrap())))
}

/// Fetches a file in chunks, as a follower does.
fn fetch(from: &Archive, index: Index, file: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let chunk = from.read(index, file, bytes.len() as u64, 100).unwrap().unwrap();
        bytes.extend_from_slice(&chunk.data);
        if chunk.eof {
            return bytes;
        }
    }
}

#[test]
fn one_node_restores_another() {
    let (leader_dir, follower_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let leader = Archive::open(leader_dir.path()).unwrap();
    assert_eq!((load(&leader).unwrap(), leader.latest().unwrap()), (None, None));
    save(&leader, 28);
    assert_eq!(load(&leader).unwrap(), Some((meta(28), state())));

    let follower = Archive::open(follower_dir.path()).unwrap();
    let record = fetch(&leader, 28, META_FILE);
    let mut incoming = follower.receive().unwrap();
    for chunk in fetch(&leader, 28, FILE).chunks(64) {
        incoming.write(FILE, chunk).unwrap();
    }
    assert_eq!(incoming.finish(&record).unwrap(), meta(28));
    assert_eq!(load(&Archive::open(follower_dir.path()).unwrap()).unwrap(), Some((meta(28), state())));
    assert_eq!(leader.read(27, FILE, 0, 9).unwrap(), None);
    assert_eq!(leader.read(28, "../snapshot_28/__raft_snapshot_meta", 0, 9).unwrap(), None);
}

#[test]
fn a_damaged_one_is_refused_and_the_former_stays() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::open(dir.path()).unwrap();
    save(&archive, 5);
    let record = fetch(&archive, 5, META_FILE);
    let zip = fetch(&archive, 5, FILE);
    let receive = |name: &str, bytes: &[u8], record: &[u8]| {
        let mut incoming = archive.receive()?;
        incoming.write(name, bytes)?;
        incoming.finish(record)
    };
    // compat/spec/jraft.md §14, B-20
    for at in [0, zip.len() / 2, zip.len() - 1] {
        let mut altered = zip.clone();
        altered[at] ^= 1;
        assert!(matches!(receive(FILE, &altered, &record), Err(StoreError::Damaged(_))));
    }
    assert!(receive(FILE, zip.get(1..).unwrap(), &record).is_err());
    assert!(receive("other", &zip, &record).is_err(), "a file is missing");
    assert!(receive("../x", &zip, &record).is_err());
    assert!(receive(FILE, &zip, b"\xff\xff").is_err());
    assert_eq!(load(&archive).unwrap(), Some((meta(5), state())));
    assert_eq!(archive.names().unwrap(), ["snapshot_5"], "nothing is left behind");

    let path = dir.path().join("snapshot_5").join(FILE);
    let mut bytes = fs::read(&path).unwrap();
    bytes[40] ^= 4;
    fs::write(&path, bytes).unwrap();
    assert!(matches!(load(&archive), Err(StoreError::Damaged(_))));
    fs::write(dir.path().join("snapshot_5").join(META_FILE), b"half").unwrap();
    assert!(matches!(load(&archive), Err(StoreError::Damaged(_))));
}

#[test]
fn two_are_kept_and_unfinished_ones_go() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::open(dir.path()).unwrap();
    for index in [7, 9, 9, 100] {
        save(&archive, index);
    }
    assert_eq!(archive.indices().unwrap(), [9, 100]);
    for unfinished in ["temp", "receiving_0"] {
        fs::create_dir(dir.path().join(unfinished)).unwrap();
        fs::write(dir.path().join(unfinished).join(FILE), b"half").unwrap();
    }
    let archive = Archive::open(dir.path()).unwrap();
    assert_eq!(archive.latest().unwrap(), Some(meta(100)));
    assert_eq!(archive.names().unwrap().len(), 2);
}

#[test]
fn checksums_are_those_of_official_nodes() {
    // The check value of CRC-64/ECMA-182, which official members use (compat/spec/jraft.md §7).
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("x");
    fs::write(&path, b"123456789").unwrap();
    assert_eq!(checksum(&path).unwrap(), "6c40df5f0b497347");
    fs::write(&path, b"").unwrap();
    assert_eq!(checksum(&path).unwrap(), "0");
    let record = meta::FilesMeta::new(&meta(1), &[(FILE, "f38c22e6aedb0382")]);
    let user_meta = br#"{"fileMeta":{"checkSum":"f38c22e6aedb0382"}}"#;
    let wire = record.to_wire();
    assert!(wire.windows(user_meta.len()).any(|window| window == user_meta));
    assert_eq!(meta::FilesMeta::from_disk(&record.to_disk()).unwrap(), record);
    assert!(record.to_disk().starts_with(b"\0\0\0\x19jraft.LocalSnapshotPbMeta"));
}

#[test]
fn no_changed_bit_of_a_record_goes_unnoticed() {
    let bytes = FilesMeta::new(&meta(7), &[(FILE, "1f")]).in_format(FORMAT).to_disk();
    assert_eq!(FilesMeta::from_disk(&bytes).unwrap().format(), Some(FORMAT));
    for (at, bit) in (0..bytes.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        let mut changed = bytes.clone();
        changed[at] ^= 1 << bit;
        assert!(FilesMeta::from_disk(&changed).is_err(), "bit {bit} of byte {at}");
    }
}

#[test]
fn a_leaders_snapshot_is_not_newer_and_takes_no_file_away() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::open(dir.path()).unwrap();
    save(&archive, 5);
    let receive = |format| {
        let mut incoming = archive.receive()?;
        incoming.write("other", b"123456789")?;
        incoming.finish(&FilesMeta::new(&meta(9), &[("other", "6c40df5f0b497347")]).in_format(format).to_wire())
    };
    assert!(matches!(receive(FORMAT + 1), Err(StoreError::Newer(_))));
    assert_eq!(archive.names().unwrap(), ["snapshot_5"]);
    assert_eq!(receive(FORMAT).unwrap(), meta(9));
    assert_eq!(fs::read(dir.path().join("kept_5_state")).unwrap(), state());
}
