//! Every kind of file is damaged in every way, at a stopped or a running node, alone or in a cluster. The node answers
//! right or not at all, and names the file if it gives up. `DAMAGE_SEED` chooses other places and other members.
//!
//! `TANDEM_SWEEP=all` runs every case. Without it, the seed also chooses a sample of them.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tandem_test_support::sweep;

use super::kinds::Kind;
use super::node::{Node, copy, files, standalone, start_cluster};

at_both_kinds!(
    a_cluster_heals_missing_files (nacos2 at night),
    a_cluster_heals_files_that_are_cut_short (nacos2 at night),
    a_cluster_heals_changed_files (nacos2 at night),
);

#[derive(Debug, Clone, Copy)]
enum Way {
    Missing,
    Emptied,
    CutShort,
    BitChanged,
    SectorZeroed,
    Extended,
}

use Way::{BitChanged, CutShort, Emptied, Extended, Missing, SectorZeroed};

fn random(stream: u64) -> SmallRng {
    let seed: u64 = std::env::var("DAMAGE_SEED").map_or(1, |seed| seed.parse().unwrap());
    SmallRng::seed_from_u64(seed << 8 | stream)
}

fn damage(path: &Path, way: Way, random: &mut SmallRng) -> String {
    if path.is_dir() {
        fs::remove_dir_all(path).unwrap();
        return format!("{} is missing", path.display());
    }
    let (bytes, file) = (fs::read(path).unwrap(), fs::File::options().write(true).open(path).unwrap());
    let at = random.random_range(0..bytes.len().max(1));
    let changed = bytes.get(at).unwrap_or(&0) ^ (1 << random.random_range(0..8));
    match way {
        Missing => fs::remove_file(path),
        Emptied => file.set_len(0),
        CutShort => file.set_len(at as u64),
        BitChanged => file.write_all_at(&[changed], at as u64),
        SectorZeroed => file.write_all_at(&[0; 512][..512.min(bytes.len() - at / 512 * 512)], at as u64 / 512 * 512),
        Extended => file.write_all_at(&random.random::<[u8; 32]>(), bytes.len() as u64),
    }
    .unwrap();
    format!("{}: {way:?} at byte {at} of {}", path.display(), bytes.len())
}

/// Data in two snapshots and in the log after them. Returns the right answers.
fn prepare(nodes: &mut [Node]) -> Vec<(u16, String)> {
    for number in 0..3 {
        nodes[0].fill(number);
        let right = nodes[0].answers(0..number + 1);
        for node in &*nodes {
            node.until("it has everything", |node| node.answers(0..number + 1) == right);
            if number < 2 {
                node.snapshot();
            }
        }
    }
    let right = nodes[0].answers(0..3);
    assert!(right.iter().all(|(status, _)| *status == 200), "{right:?}");
    for node in nodes {
        node.kill();
        assert_eq!(node.snapshots().len(), 2);
        copy(&node.data(), &node.home.path().join("whole"));
    }
    right
}

fn reset(node: &mut Node) {
    node.kill();
    copy(&node.home.path().join("whole"), &node.data());
}

/// The files below a folder. Those of different members and starts have different names, and the same order.
fn targets(folder: &Path) -> Vec<PathBuf> {
    // A damaged `node.json` stops the start, which `silence` tests. No node reads `last-start.json`, which `commands` damages.
    files(folder)
        .into_keys()
        .filter(|path| !path.ends_with("node.json") && !path.ends_with("last-start.json"))
        .collect()
}

/// Whether all answers are right. None may be wrong.
#[track_caller]
fn is_right(node: &Node, right: &[(u16, String)], what: &str) -> bool {
    let answers = node.answers(0..3);
    for (answer, right) in answers.iter().zip(right) {
        assert!(
            answer == right || matches!(answer.0, 0 | 500 | 503),
            "{what}: {answer:?}, not {right:?}\n{}",
            node.log()
        );
    }
    answers == right
}

/// Starts a node alone. It serves everything, or refuses with the place and the way out. Only a damaged log may do that.
fn serves_or_refuses(node: &mut Node, right: &[(u16, String)], path: &Path, what: &str) {
    match node.refusal() {
        None => assert!(is_right(node, right, what), "{what}\n{}", node.log()),
        Some(said) => {
            let is_log = path.starts_with(node.folder().join("log"));
            assert!(is_log && said.contains(path.to_str().unwrap()), "{what}: {said}");
            assert!(said.contains("tandem-server recover") && said.contains("lost"), "{what}: {said}");
        }
    }
}

fn alone_and_stopped(ways: [Way; 6], stream: u64) {
    let (mut nodes, mut random) = ([standalone()], random(stream));
    let right = prepare(&mut nodes);
    let [node] = &mut nodes;
    let mut cases: Vec<_> =
        targets(&node.folder()).into_iter().flat_map(|path| ways.map(|way| (path.clone(), way))).collect();
    let folders = node.snapshots().into_iter().chain([node.folder().join("log")]);
    cases.extend(folders.map(|path| (path, Missing)));
    assert_eq!(cases.len(), 63);
    for (path, way) in sweep::sample(cases, 12, &mut random) {
        reset(node);
        let what = damage(&path, way, &mut random);
        serves_or_refuses(node, &right, &path, &what);
    }
}

#[test]
fn a_stopped_node_alone_in_63_ways() {
    alone_and_stopped([Missing, Emptied, CutShort, BitChanged, SectorZeroed, Extended], 1);
}

#[test]
fn a_stopped_node_alone_at_63_more_places() {
    alone_and_stopped([CutShort, CutShort, BitChanged, BitChanged, BitChanged, SectorZeroed], 2);
}

#[test]
fn a_running_node_alone_in_48_ways() {
    let (mut nodes, mut random) = ([standalone()], random(3));
    let right = prepare(&mut nodes);
    let [node] = &mut nodes;
    let cases = (0..12).flat_map(|at| [Missing, CutShort, BitChanged, SectorZeroed].map(|way| (at, way)));
    for (at, way) in sweep::sample(cases, 8, &mut random) {
        reset(node);
        node.start().until_ready();
        let all = targets(&node.data());
        assert_eq!(all.len(), 12, "{all:?}");
        let what = damage(&all[at], way, &mut random);
        node.until(&what, |node| is_right(node, &right, &what));
        node.write("POST /v1/cs/configs", "dataId=later&group=H&content=kept&tenant=other");
        node.kill();
        serves_or_refuses(node, &right, &all[at], &what);
        if node.is_ready() {
            assert_eq!(
                node.get("/v1/cs/configs?dataId=later&group=H&tenant=other"),
                (200, "kept".to_owned()),
                "{what}"
            );
        }
    }
}

/// Every file of a member, every other one while it runs.
fn in_a_cluster(kind: &Kind, way: Way, stream: u64) {
    let (mut nodes, mut random) = (kind.cluster(), random(stream));
    let right = prepare(&mut nodes);
    let count = if matches!(kind, Kind::Own) { 13 } else { targets(&nodes[0].data()).len() };
    for at in sweep::sample(0..count, 3, &mut random) {
        let member = random.random_range(0..3);
        let is_running = at < 2 || (at + stream as usize).is_multiple_of(2);
        if !is_running {
            nodes[member].kill();
        } else if nodes[member].process.is_none() {
            start_cluster(&mut nodes);
        }
        let all = targets(&nodes[member].data());
        assert_eq!(all.len(), count, "{all:?}");
        let what = damage(&all[at], way, &mut random);
        if is_running {
            nodes[member].until(&what, |node| is_right(node, &right, &what));
        }
        if nodes[(member + 1) % 3].process.is_none() {
            start_cluster(&mut nodes);
        } else {
            nodes[member].start();
        }
        let name = format!("serviceName=later{at}");
        nodes[member].until(&what, |node| is_right(node, &right, &what) && node.is_ready());
        nodes[member].write("POST /v1/ns/instance", &format!("{name}&ip=127.0.0.1&port=1&ephemeral=false"));
        let config = format!("dataId=later{at}&group=H&tenant=other");
        nodes[member].write("POST /v1/cs/configs", &format!("{config}&content=kept"));
        for node in &nodes {
            node.until(&what, |node| {
                let has = |path: String| node.get(&path).0 == 200;
                has(format!("/v1/cs/configs?{config}"))
                    && has(format!("/v1/ns/service?{name}"))
                    && is_right(node, &right, &what)
            });
        }
        nodes.iter_mut().for_each(reset);
    }
}

fn a_cluster_heals_missing_files(kind: &Kind) {
    in_a_cluster(kind, Missing, 4);
}

fn a_cluster_heals_files_that_are_cut_short(kind: &Kind) {
    in_a_cluster(kind, CutShort, 5);
}

fn a_cluster_heals_changed_files(kind: &Kind) {
    in_a_cluster(kind, BitChanged, 6);
}
