//! gRPC calls at a standalone node, and pushes to its subscribers. Node and clients share one thread, so a time is
//! that of both, without waiting for a core. `health check` has a constant answer, and is the floor of the others.
#![expect(clippy::expect_used, reason = "criterion takes no errors")]

use std::cell::LazyCell;
use std::time::Duration;

use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use futures::future::{join, join_all};
use serde_json::json;
use tandem_benches::standalone::{Standalone, publication};
use tandem_client::grpc::{GrpcClient, Message, Stream};
use tandem_config::store::search::Search;

/// Between two changes, and not measured. A node paces the pushes of a service that changes faster.
const PAUSE: Duration = Duration::from_millis(25);

fn registration(service: &str, version: u64) -> Message {
    let instance = json!({"ip": "10.0.0.1", "port": 8080, "metadata": {"version": format!("v{version}.")}});
    let request = json!({"serviceName": service, "type": "registerInstance", "instance": instance});
    Message::new("InstanceRequest", request.to_string())
}

async fn ask(client: &GrpcClient, question: &Message) {
    let answer = client.ask(question).await.expect("an answer");
    assert!(!answer.is_refusal(), "{answer:?}");
}

fn calls(criterion: &mut Criterion) {
    let once = |kind, request: serde_json::Value| vec![Message::new(kind, request.to_string())];
    let calls = [
        ("health check", once("HealthCheckRequest", json!({}))),
        ("register", vec![registration("web", 1), registration("web", 2)]),
        ("query", once("ServiceQueryRequest", json!({"serviceName": "web"}))),
        ("publish", vec![publication(0, 1), publication(0, 2)]),
        ("read", once("ConfigQueryRequest", json!({"dataId": "0", "group": "G"}))),
    ];
    let node = LazyCell::new(|| Standalone::start().expect("a node"));
    let connection = LazyCell::new(|| {
        let (client, stream) = node.connect().expect("a client");
        // Also the calls that a filter leaves out: later ones read what they write.
        calls.iter().for_each(|(_, questions)| node.runtime.block_on(ask(&client, &questions[0])));
        (client, stream)
    });
    let mut group = criterion.benchmark_group("gRPC call");
    for (name, questions) in &calls {
        let mut questions = questions.iter().cycle();
        group.bench_function(*name, |bencher| {
            let (client, _) = &*connection;
            bencher.iter(|| questions.next().map(|question| node.runtime.block_on(ask(client, question))));
        });
    }
    group.finish();
}

/// A page of ten must cost the same among any number of entries.
fn pages(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("page of ten");
    for count in [2_000, 20_000] {
        let filled = LazyCell::new(|| {
            let node = Standalone::start().expect("a node");
            let (client, stream) = node.connect().expect("a client");
            for numbers in Vec::from_iter(0..count).chunks(100) {
                let entry = |number: &u64| [registration(&format!("web{number}"), 1), publication(*number, 1)];
                let messages = Vec::from_iter(numbers.iter().flat_map(entry));
                node.runtime.block_on(join_all(messages.iter().map(|message| ask(&client, message))));
            }
            (node, client, stream)
        });
        group.bench_function(BenchmarkId::new("services", count), |bencher| {
            let (node, client, _) = &*filled;
            let page = Message::new("ServiceListRequest", json!({"pageNo": 2, "pageSize": 10}).to_string());
            bencher.iter(|| node.runtime.block_on(ask(client, &page)));
        });
        group.bench_function(BenchmarkId::new("search for configurations", count), |bencher| {
            let (node, ..) = &*filled;
            let configs = node.node.configs.get().expect("configurations").for_user(None);
            let search = Search { data_id: "*17*", is_blur: true, ..Search::default() };
            bencher.iter(|| node.runtime.block_on(configs.search(search, 2, 10)).expect("a page"));
        });
    }
    group.finish();
}

/// From a registration until every subscriber has the push that shows it.
fn pushes(criterion: &mut Criterion) {
    let node = LazyCell::new(|| Standalone::start().expect("a node"));
    let provider = LazyCell::new(|| node.connect().expect("a client"));
    let mut group = criterion.benchmark_group("push fan-out");
    for count in [1, 10, 300] {
        let (service, mut version) = (format!("with-{count}"), 0);
        let mut subscribers = LazyCell::new(|| {
            let subscribers: Vec<_> = (0..count).map(|_| node.connect().expect("a client")).collect();
            for (client, _) in &subscribers {
                node.runtime.block_on(ask(client, &Message::subscribe(&service)));
            }
            subscribers
        });
        group.throughput(Throughput::Elements(count));
        group.bench_function(BenchmarkId::new("subscribers", count), |bencher| {
            let ((provider, _), subscribers) = (&*provider, &mut *subscribers);
            let pause = || node.runtime.block_on(async { tokio::time::sleep(PAUSE).await });
            let change = |()| {
                version += 1;
                let pushed = subscribers.iter_mut().map(|(_, stream)| push_of(stream, version));
                node.runtime.block_on(join(ask(provider, &registration(&service, version)), join_all(pushed)));
            };
            bencher.iter_batched(pause, change, BatchSize::PerIteration);
        });
    }
    group.finish();
}

async fn push_of(stream: &mut Stream, version: u64) {
    let mark = format!("v{version}.");
    while !str::from_utf8(&stream.next().await.expect("a push").json).is_ok_and(|list| list.contains(&mark)) {}
}

criterion_group!(benches, calls, pages, pushes);
criterion_main!(benches);
