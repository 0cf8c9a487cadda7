//! The work of a node for every change and every five seconds: checksums, ownership, lists and writes.

use std::cell::LazyCell;
use std::hint::black_box;

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use tandem_benches::{fill, id, pair};
use tandem_cluster::ring::{self, Ring};
use tandem_distro::receive::Sender;
use tandem_naming::changes::Change;
use tandem_naming::datum::instances::{MapWriter, read_map};
use tandem_naming::model::{Instance, InstanceId, ServiceId, ServiceState, checksum};
use tandem_naming::read::listing::{self, ListQuery};
use tandem_naming::registry::Registry;
use tandem_node::Node;
use tandem_settings::Settings;
use tokio::runtime::Builder;

const SIZES: [usize; 3] = [1, 10, 1000];

fn instance(index: usize) -> Instance {
    let ip = format!("10.{}.{}.{}", index >> 16 & 255, index >> 8 & 255, index & 255);
    Instance {
        instance_id: InstanceId::Usual,
        ip: ip.into(),
        port: 8080,
        service_name: "DEFAULT_GROUP@@order-service".into(),
        metadata: Some([("zone".to_owned(), "z1".to_owned()), ("version".to_owned(), "2.1".to_owned())].into()),
        last_beat: 1_795_223_901_228,
        app: Some("DEFAULT".into()),
        ..Instance::default()
    }
}

fn service(size: usize) -> (ServiceId, ServiceState) {
    let mut state = ServiceState::new("DEFAULT_GROUP");
    state.ephemeral = (0..size).map(instance).collect();
    state.has_datum = true;
    (ServiceId::new("public", "DEFAULT_GROUP@@order-service"), state)
}

fn lists(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("instance list");
    for size in SIZES {
        let (id, state) = service(size);
        group.throughput(Throughput::Elements(size as u64));
        group.bench_with_input(BenchmarkId::new("checksum", size), &state, |bencher, state| {
            bencher.iter(|| checksum::of(black_box(state).ephemeral.values()));
        });
        let write = || {
            let mut writer = MapWriter::new();
            writer.add(&id, &state);
            writer.finish()
        };
        group.bench_function(BenchmarkId::new("write datum", size), |bencher| bencher.iter(write));
        let body = write();
        group.bench_with_input(BenchmarkId::new("read datum", size), &body, |bencher, body| {
            bencher.iter(|| read_map(black_box(body)).map(|map| map.len()));
        });
    }
    group.finish();
}

fn responsibility(criterion: &mut Criterion) {
    let ring = Ring::new(["10.0.0.1:8848", "10.0.0.2:8848", "10.0.0.3:8848"].map(str::to_owned).to_vec());
    let name = "DEFAULT_GROUP@@com.example.shop.order-service";
    criterion.bench_function("responsibility/hash", |bencher| bencher.iter(|| ring::hash(black_box(name))));
    criterion.bench_function("responsibility/owner of 3", |bencher| {
        bencher.iter(|| ring.owner(black_box(name)).map(str::len));
    });
}

fn store(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("store put");
    for size in SIZES {
        let registry = Registry::new();
        // A node always has a subscriber to changes.
        let _changes = registry.subscribe();
        let (id, state) = service(size);
        let service = registry.get_or_create(&id, || state.clone());
        group.bench_function(BenchmarkId::new("one instance of", size), |bencher| {
            bencher.iter(|| {
                registry.update(&service, |state| {
                    let one = instance(0);
                    state.ephemeral.insert(one);
                    ((), Change { ephemeral_local: true, ..Change::default() })
                });
            });
        });
        let node = Node::new(Settings::loopback("/nowhere", 1));
        let mut list = MapWriter::new();
        list.add(&id, &state);
        let list = list.finish();
        group.bench_function(BenchmarkId::new("a peer's list of", size), |bencher| {
            bencher.iter(|| node.distro.receive(black_box(&list), Sender::Official));
        });
    }
    group.finish();
}

/// Answers to consumers: the first one after a change, and later ones.
fn listing(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("instance/list answer");
    for size in SIZES {
        let registry = Registry::new();
        let (id, state) = service(size);
        let service = registry.get_or_create(&id, || state.clone());
        let query = ListQuery {
            clusters: "",
            healthy_only: false,
            check_only: false,
            env: "",
            cache_millis: 10_000,
            grouped_names: true,
            now: 1_795_223_901_228,
        };
        group.throughput(Throughput::Elements(size as u64));
        group.bench_function(BenchmarkId::new("repeated", size), |bencher| {
            bencher.iter(|| listing::render(&service, black_box(&query)).map(|body| body.len()));
        });
        group.bench_function(BenchmarkId::new("after a change", size), |bencher| {
            bencher.iter(|| {
                registry.update(&service, |_| ((), Change { health: true, ..Change::default() }));
                listing::render(&service, black_box(&query)).map(|body| body.len())
            });
        });
    }
    group.finish();
}

/// One changed instance, from its owner until the peer has it.
#[expect(clippy::expect_used, reason = "criterion takes no errors")]
fn delta(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("delta to a peer");
    for size in SIZES {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let mut nodes = LazyCell::new(|| {
            let [owner, peer] = runtime.block_on(pair()).expect("two nodes");
            let mut seen = peer.registry.subscribe();
            fill(&owner.registry, &id(), size);
            runtime.block_on(seen.next());
            (owner, peer, seen)
        });
        let mut weight = 1.0;
        group.bench_function(BenchmarkId::new("one instance of", size), |bencher| {
            let (owner, _peer, seen) = &mut *nodes;
            let service = owner.registry.get(&id()).expect("the service");
            bencher.iter(|| {
                weight = 3.0 - weight;
                owner.registry.update(&service, |state| {
                    state.ephemeral.insert(Instance { weight, ..tandem_benches::instance(0) });
                    ((), Change { ephemeral_local: true, ..Change::default() })
                });
                runtime.block_on(seen.next())
            });
        });
    }
    group.finish();
}

criterion_group!(benches, lists, responsibility, store, listing, delta);
criterion_main!(benches);
