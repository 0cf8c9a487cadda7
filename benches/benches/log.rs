//! The steps of a persistent write: the log on disk, the embedded database, and snapshots. The files are in the
//! temporary folder, so `TMPDIR` chooses the disk.
#![expect(clippy::expect_used, reason = "criterion takes no errors")]

use std::cell::LazyCell;
use std::time::Duration;

use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use tandem_benches::standalone::{Standalone, content, publication};
use tandem_database::sql;
use tandem_database::statement::md5;
use tandem_database::transaction::Transaction;
use tandem_raft::core::store::{Change, Store as _};
use tandem_raft::core::{Entry, Payload};
use tandem_raft::store::Journal;

/// Entries that are written or applied together.
const BATCHES: [u64; 3] = [1, 8, 64];

fn append(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("log append");
    for count in BATCHES {
        let folder = tempfile::tempdir().expect("a folder");
        let journal = Journal::open(folder.path()).expect("a journal");
        let (payload, mut next) = (Payload::Data(content(0).into()), 1);
        group.throughput(Throughput::Elements(count));
        group.bench_function(BenchmarkId::new("entries of 2 KB, durable", count), |bencher| {
            bencher.iter(|| {
                let entries = (next..next + count).map(|index| Entry { index, term: 1, payload: payload.clone() });
                next += count;
                journal.write(&[Change::Append(entries.collect())]).expect("room on the disk");
            });
        });
    }
    group.finish();
}

/// A node with so many configurations.
fn filled(count: u64) -> Standalone {
    let node = Standalone::start().expect("a node");
    (0..count).for_each(|number| publish(&node, number));
    node
}

fn publish(node: &Standalone, number: u64) {
    let (client, _stream) = node.connect().expect("a client");
    let answer = node.runtime.block_on(client.ask(&publication(number, 0))).expect("an answer");
    assert!(!answer.is_refusal(), "{answer:?}");
}

/// Copies a configuration into the history and changes it, as a publish does.
fn change(number: u64) -> Transaction {
    const COLUMNS: &str = "id, data_id, group_id, tenant_id, content, md5, gmt_create, gmt_modified";
    const KEY: &str = "WHERE data_id = ? AND group_id = 'G' AND tenant_id = ''";
    let remember = sql(format!("INSERT INTO his_config_info ({COLUMNS}) SELECT {COLUMNS} FROM config_info {KEY}"));
    let update = sql(format!("UPDATE config_info SET content = ?, md5 = ? {KEY}"));
    let statements = [remember, update.bind(content(1)).bind(md5(content(1).as_bytes()))];
    Transaction { statements: statements.map(|it| it.bind(number.to_string())).into(), subjects: Vec::new() }
}

fn apply(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("log apply");
    for count in BATCHES {
        let node = LazyCell::new(|| filled(count));
        let transactions: Vec<_> = (0..count).map(change).collect();
        let transactions: Vec<_> = transactions.iter().collect();
        group.throughput(Throughput::Elements(count));
        group.bench_function(BenchmarkId::new("publishes of 2 KB", count), |bencher| {
            let database = node.node.database().expect("a database");
            bencher.iter(|| {
                let outcomes = database.apply(&transactions).expect("room on the disk");
                assert!(outcomes.iter().all(|outcome| outcome.as_deref() == Ok(&[1, 1])), "{outcomes:?}");
            });
        });
    }
    group.finish();
}

fn snapshot(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("snapshot");
    group.sample_size(10);
    for count in [100, 2000] {
        let node = LazyCell::new(|| filled(count));
        group.bench_function(BenchmarkId::new("configurations of 2 KB", count), |bencher| {
            let member = node.node.persistent.get().expect("a member");
            let save = |()| node.runtime.block_on(member.host().maintain(None, "doSnapshot", "")).expect("a snapshot");
            // Without a new entry, no snapshot is made.
            bencher.iter_batched(|| publish(&node, 0), save, BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group! {
    name = benches;
    // Short, because the files grow by up to 200 MB a second.
    config = Criterion::default().warm_up_time(Duration::from_secs(1)).measurement_time(Duration::from_secs(2));
    targets = append, apply, snapshot
}
criterion_main!(benches);
