//! How many instructions each frequent task of a node takes. Unlike times, these counts hardly change on a busy machine,
//! except that of pushes: they are repeated after 10 s, which a starved run may reach.
//!
//! ```text
//! cargo bench -p tandem-benches --bench instructions              # fails if a task takes 5 % more than stored
//! cargo bench -p tandem-benches --bench instructions -- --save    # stores the counts in instructions.toml
//! ```
//!
//! The program starts itself under valgrind, for few and for many repetitions of a task. The difference is
//! free of everything that happens once.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use tandem_benches::{fill, id, instance, pair};
use tandem_common::clock::now_ms;
use tandem_distro::receive::Sender;
use tandem_http_api::server;
use tandem_naming::changes::Change;
use tandem_naming::model::{Instance, ServiceId, ServiceState};
use tandem_naming::push::subscribers::{Subscriber, Subscribers};
use tandem_naming::push::{Push, PushCount};
use tandem_naming::registry::Registry;
use tandem_naming::write::instances;
use tandem_node::Node;
use tandem_settings::Settings;
use tandem_settings::push::LongestPause;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// A task may take this much more than its stored count.
const TOLERATED: f64 = 1.05;
/// How often a task is repeated in a short and in a long run.
const REPETITIONS: [u32; 2] = [20, 60];
/// Timers and new connections between two nodes add to a run, so the least of several equal runs counts.
const RUNS: usize = 3;
/// The stored counts, by task.
const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../server/performance-checks/instructions.toml");
/// Repeats a task so many times.
type Program = fn(i32) -> LocalBoxFuture<'static, Outcome<()>>;
const TASKS: [(&str, Program); 13] = [
    ("register in a service of 10", |times| register(10, times).boxed_local()),
    ("register in a service of 1000", |times| register(1000, times).boxed_local()),
    // The starts of two pairs of nodes differ by as much as two replications take.
    ("replicate 10 registrations in a service of 1000", |times| replicate(1000, 10 * times).boxed_local()),
    ("replicate 10 that go and come in a service of 10", |times| come_and_go(10, 10 * times).boxed_local()),
    ("replicate 10 that go and come in a service of 1000", |times| come_and_go(1000, 10 * times).boxed_local()),
    ("beat", |times| beat(times).boxed_local()),
    ("list 1000 instances after a change", |times| list(1000, times, true).boxed_local()),
    ("list 1000 instances again", |times| list(1000, times, false).boxed_local()),
    ("push to 1000 subscribers", |times| push(1000, times).boxed_local()),
    // The counts of two equal runs differ by more than a single comparison takes.
    ("compare 1000 lists with a peer, 100 times", |times| digest(1000, 100 * times).boxed_local()),
    ("write 100 lists for a peer that starts", |times| snapshot(100, times).boxed_local()),
    ("load 100 lists at start", |times| load(filled(100).distro.all_datums(), times).boxed_local()),
    ("load 100 lists of a Tandem node", |times| load(filled(100).distro.all_datums_for_tandem(), times).boxed_local()),
];

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|one| one != "--bench").collect();
    let done = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--task", task, times] => run(task, times),
        _ if cfg!(debug_assertions) => Err("the stored counts are of optimised code: use the profile bench".into()),
        ["--save"] => count().and_then(|counts| Ok(std::fs::write(STORED, toml::to_string(&counts)?)?)),
        [] => count().and_then(|counts| compare(&counts)),
        _ => Err("usage: cargo bench -p tandem-benches --bench instructions [-- --save]".into()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn count() -> Outcome<BTreeMap<String, u64>> {
    let mut counts = BTreeMap::new();
    for (task, _) in TASKS {
        let [few, many] = REPETITIONS;
        let least = |times| (0..RUNS).try_fold(u64::MAX, |least, _| instructions(task, times).map(|it| it.min(least)));
        let each = least(many)?.saturating_sub(least(few)?) / u64::from(many - few);
        println!("{each:>12}  {task}");
        counts.insert(task.to_owned(), each);
    }
    Ok(counts)
}

/// The instructions of a whole run, as valgrind counts them.
fn instructions(task: &str, times: u32) -> Outcome<u64> {
    let run = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg(std::env::current_exe()?)
        .args(["--task", task, &times.to_string()])
        .output()
        .map_err(|error| format!("valgrind, the Debian package of that name, cannot be started: {error}"))?;
    let said = String::from_utf8_lossy(&run.stderr);
    let count = said.lines().find_map(|line| line.split_once("Collected : ")?.1.trim().parse().ok());
    count.filter(|_| run.status.success()).ok_or_else(|| format!("{task}: valgrind did not count:\n{said}").into())
}

fn compare(counts: &BTreeMap<String, u64>) -> Outcome<()> {
    let stored: BTreeMap<String, u64> = toml::from_str(&std::fs::read_to_string(Path::new(STORED))?)?;
    let more = counts.iter().filter_map(|(task, now)| {
        let before = *stored.get(task)?;
        (*now as f64 > before as f64 * TOLERATED).then(|| format!("{task}: {now} instructions instead of {before}\n"))
    });
    let more: String = more.collect();
    if !more.is_empty() {
        return Err(format!("{more}If that is the price of the change, store the new counts with `-- --save`.").into());
    }
    match TASKS.iter().find(|(task, _)| !stored.contains_key(*task)) {
        Some((new, _)) => Err(format!("{new}: no stored count. Store it with `-- --save`.").into()),
        None => Ok(()),
    }
}

/// Repeats a task.
fn run(task: &str, times: &str) -> Outcome<()> {
    let (_, program) = TASKS.iter().find(|(name, _)| *name == task).ok_or("no such task")?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(program(times.parse()?))
}

fn fill_services(registry: &Registry, services: usize, size: usize) {
    (0..services).for_each(|number| fill(registry, &ServiceId::new("public", format!("g@@s{number}")), size));
}

/// A node that serves, and a connection to it.
struct Served {
    node: Arc<Node>,
    connection: TcpStream,
}

impl Served {
    async fn start(size: usize) -> Outcome<Served> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let node = Node::new(Settings::loopback(std::env::temp_dir(), address.port()));
        node.status.consensus_is_ready();
        node.status.started();
        fill(&node.registry, &id(), size);
        tokio::spawn(server::serve(listener, None, Arc::clone(&node), std::future::pending()));
        Ok(Served { node, connection: TcpStream::connect(address).await? })
    }

    /// Sends a request of a client and waits for the answer.
    async fn ask(&mut self, method: &str, path: &str) -> Outcome<()> {
        let service = "serviceName=DEFAULT_GROUP%40%40com.example.shop.order-service";
        let head = format!(
            "{method} /nacos/v1/ns/instance{path}{service} HTTP/1.1\r\nHost: nacos:8848\r\n\
             User-Agent: Nacos-Java-Client:v1.4.1\r\nContent-Length: 0\r\n\r\n"
        );
        self.connection.write_all(head.as_bytes()).await?;
        let mut answer = Vec::with_capacity(512 * 1024);
        loop {
            if self.connection.read_buf(&mut answer).await? == 0 {
                return Err("the node ended the connection".into());
            }
            if answer.ends_with(b"0\r\n\r\n") || answer.ends_with(b"}") || answer.ends_with(b"ok") {
                return if answer.starts_with(b"HTTP/1.1 200") { Ok(()) } else { Err("refused".into()) };
            }
        }
    }
}

async fn register(size: usize, times: i32) -> Outcome<()> {
    let mut served = Served::start(size).await?;
    for time in 0..times {
        served.ask("POST", &format!("?ip=10.0.0.1&port=8080&weight={}&ephemeral=true&", time + 2)).await?;
    }
    Ok(())
}

async fn beat(times: i32) -> Outcome<()> {
    let mut served = Served::start(10).await?;
    for _ in 0..times {
        served.ask("PUT", "/beat?ip=10.0.0.1&port=8080&").await?;
    }
    Ok(())
}

async fn list(size: usize, times: i32, is_changed: bool) -> Outcome<()> {
    let mut served = Served::start(size).await?;
    for _ in 0..times {
        if is_changed {
            fill(&served.node.registry, &id(), 1);
        }
        served.ask("GET", "/list?healthyOnly=false&").await?;
    }
    Ok(())
}

async fn replicate(size: usize, times: i32) -> Outcome<()> {
    let [owner, peer] = pair().await?;
    let mut seen = peer.registry.subscribe();
    fill(&owner.registry, &id(), size);
    seen.next().await;
    for time in 0..times {
        owner.registry.upsert(
            &id(),
            || ServiceState::new("DEFAULT_GROUP"),
            |state| {
                state.ephemeral.insert(Instance { weight: f64::from(time + 2), ..instance(1) });
                ((), Change { ephemeral_local: true, ..Change::default() })
            },
        );
        seen.next().await;
    }
    Ok(())
}

/// Always removes the first instance of the list, which is the worst case: all others move up.
async fn come_and_go(size: usize, times: i32) -> Outcome<()> {
    let [owner, peer] = pair().await?;
    let mut seen = peer.registry.subscribe();
    fill(&owner.registry, &id(), size);
    seen.next().await;
    for number in (0..size).cycle().take(usize::try_from(times)?) {
        instances::deregister(&owner.registry, &owner.consistency, &id(), &instance(number).key(), true)?;
        seen.next().await;
        instances::register(&owner.registry, &owner.consistency, &id(), instance(number))?;
        seen.next().await;
    }
    Ok(())
}

async fn digest(services: usize, times: i32) -> Outcome<()> {
    let [one, other] = pair().await?;
    fill_services(&one.registry, services, 1);
    let (ring, address) = (one.members.ring().to_text(), other.members.self_address());
    for _ in 0..times {
        one.distro.has_digest(b"0", Sender::Tandem { address, ring: &ring });
    }
    Ok(())
}

/// A node that can have peers, and knows none.
fn alone() -> Arc<Node> {
    Node::new(Settings { standalone: false, ..Settings::loopback(std::env::temp_dir(), 8848) })
}

/// A node with so many services of ten instances.
fn filled(services: usize) -> Arc<Node> {
    let node = alone();
    fill_services(&node.registry, services, 10);
    node
}

async fn snapshot(services: usize, times: i32) -> Outcome<()> {
    let node = filled(services);
    (0..times).for_each(|_| drop(std::hint::black_box(node.distro.all_datums())));
    Ok(())
}

async fn load(lists: Vec<u8>, times: i32) -> Outcome<()> {
    for _ in 0..times {
        tandem_distro::load::apply(&alone().distro, &lists)?;
    }
    Ok(())
}

async fn push(subscribers: u16, times: i32) -> Outcome<()> {
    let (registry, known, count) =
        (Arc::new(Registry::new()), Arc::new(Subscribers::default()), Arc::new(PushCount::default()));
    let (changed, asked, counted) = (Arc::clone(&registry), Arc::clone(&known), Arc::clone(&count));
    let mut settings = Settings::loopback("/nowhere", 1);
    // Nobody acknowledges, and a round within the longest pause would leave everybody out.
    settings.naming.longest_push_pause = LongestPause::of(Duration::ZERO);
    tokio::spawn(Push::new(changed, asked, counted, Arc::default(), &settings).run());
    // Changes before its start would not be pushed.
    tokio::time::sleep(Duration::from_millis(100)).await;
    let host = IpAddr::from(Ipv4Addr::LOCALHOST);
    for port in 0..subscribers {
        let is_kept = known.subscribe(Subscriber {
            service: id(),
            clusters: String::new(),
            address: SocketAddr::new(host, 20_000 + port),
            connection: None,
            by_name: false,
            asked_from: host,
            agent: "Nacos-Java-Client:v1.4.1".to_owned(),
            app: String::new(),
            // Valgrind may take longer than a subscription lasts.
            last_asked: now_ms() + 3_600_000,
        });
        if !is_kept {
            return Err("too many subscribers".into());
        }
    }
    for time in 1..=times {
        fill(&registry, &id(), 10);
        // An equal list would not be pushed.
        let change = |state: &mut ServiceState| {
            state.ephemeral.insert(Instance { weight: time.into(), ..instance(0) });
            ((), Change { ephemeral_local: true, ..Change::default() })
        };
        registry.upsert(&id(), || ServiceState::new("DEFAULT_GROUP"), change);
        while count.get().0 < usize::from(subscribers) * usize::try_from(time)? {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    Ok(())
}
