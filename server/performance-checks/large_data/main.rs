//! Snapshots, backups and restores of 20,000 configurations (250 MiB) and 20,000 persistent instances on three nodes,
//! beside a tenth of that (docs/performance.md). It fails if a publish fails or restored data differs.
//!
//! Arguments: the path of `tandem-server`, then optionally the `-D` flags of a MySQL database **whose data is deleted**.

mod load;
mod long_list;
mod node;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use self::load::{content, for_each};
use self::node::{Client, Cost, Node, Server};

const SIZES: [usize; 2] = [2_000, 20_000];
const INSTANCES_PER_SERVICE: usize = 10;
/// The settings of a cluster without health checks.
const UNCHECKED: &str = r#"clusterName=DEFAULT&checkPort=9&useInstancePort4Check=true&healthChecker={"type":"NONE"}"#;
/// Time between two publishes beside a snapshot or a backup.
const PERIOD: Duration = Duration::from_millis(10);

fn fill(nodes: &[Node], size: usize) -> Result<()> {
    for_each(nodes, size / INSTANCES_PER_SERVICE, |client, service| {
        client.call("POST /v1/ns/service", &format!("serviceName=s{service}"))?;
        client.call("PUT /v1/ns/cluster", &format!("serviceName=s{service}&{UNCHECKED}"))?;
        for number in (0..INSTANCES_PER_SERVICE).map(|at| service * INSTANCES_PER_SERVICE + at) {
            let instance = format!("serviceName=s{service}&ip=127.0.0.9&port={}&ephemeral=false", number + 1);
            client.call("POST /v1/ns/instance", &format!("{instance}&metadata=n%3D{number}"))?;
            client.call("POST /v1/cs/configs", &format!("dataId=c{number}&group=G&content={}", content(number)))?;
        }
        Ok(())
    })
}

/// Checks that every node has what [`fill`] wrote, and the first `published` of [`under_publishes`].
fn compare(nodes: &[Node], size: usize, published: usize) -> Result<()> {
    for node in nodes.chunks(1) {
        for_each(node, size, |client, number| {
            let found = client.call(&format!("GET /v1/cs/configs?dataId=c{number}&group=G"), "")?;
            ensure!(found == content(number), "c{number} differs");
            let list = client
                .call(&format!("GET /v1/ns/instance/list?serviceName=s{}", number / INSTANCES_PER_SERVICE), "")?;
            let is_whole = list.matches("\"port\"").count() == INSTANCES_PER_SERVICE;
            ensure!(is_whole && list.contains(&format!("\"n\":\"{number}\"")), "instance {number} differs");
            Ok(())
        })?;
        for_each(node, published, |client, number| {
            client.call(&format!("GET /v1/cs/configs?dataId=w{number}&group=G"), "").map(drop)
        })?;
    }
    Ok(())
}

/// Does `work` while a client publishes. Also returns the sorted latencies, from when each publish was due.
fn under_publishes<T>(
    node: &Node,
    published: &AtomicUsize,
    work: impl FnOnce() -> Result<T>,
) -> Result<(T, Vec<Duration>)> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let publisher = scope.spawn(|| {
            let (mut client, mut due, mut latencies) = (Client::new(node.port), Instant::now(), Vec::new());
            while !is_done.load(Ordering::Relaxed) {
                let number = published.load(Ordering::Relaxed);
                client.call("POST /v1/cs/configs", &format!("dataId=w{number}&group=G&content={number}"))?;
                published.store(number + 1, Ordering::Relaxed);
                latencies.push(due.elapsed());
                due += PERIOD;
                std::thread::sleep(due.saturating_duration_since(Instant::now()));
            }
            latencies.sort();
            anyhow::Ok(latencies)
        });
        let done = work();
        is_done.store(true, Ordering::Relaxed);
        Ok((done?, publisher.join().ok().context("the publisher panicked")??))
    })
}

fn report(what: &str, latencies: &[Duration]) {
    let at = |share: usize| latencies.get((latencies.len().max(1) - 1) * share / 100).copied().unwrap_or_default();
    println!(
        "  {what}: {} publishes, none failed; median {:.1?}, p99 {:.1?}, max {:.1?}",
        latencies.len(),
        at(50),
        at(99),
        at(100)
    );
}

fn snapshot(node: &Node) -> Result<()> {
    let command = format!(r#"{{"command":"doSnapshot","value":"127.0.0.1:{}"}}"#, node.port - 1000);
    let answer = Client::new(node.port).call("POST /v1/core/ops/raft", &command)?;
    ensure!(answer.starts_with(r#"{"code":200"#), "no snapshot: {answer}");
    Ok(())
}

/// Writes out what earlier steps left in memory, so that the next one does not pay for it.
fn settle() -> Result<()> {
    Ok(Command::new("sync").status().map(drop)?)
}

fn disk_bytes(path: &Path) -> Result<u64> {
    match path.is_dir() {
        true => std::fs::read_dir(path)?.map(|entry| disk_bytes(&entry?.path())).sum(),
        false => Ok(path.metadata()?.len()),
    }
}

fn measure(program: &Path, mysql: &[String], size: usize) -> Result<Vec<(&'static str, Cost)>> {
    let folder = tempfile::tempdir()?;
    let homes = |name: &str| -> Vec<PathBuf> { (0..3).map(|at| folder.path().join(format!("{name}{at}"))).collect() };
    let (embedded, on_mysql) = (Server { program, flags: &[] }, Server { program, flags: mysql });
    let (file, published, mut costs) = (folder.path().join("backup"), AtomicUsize::new(0), Vec::new());
    let bytes: usize = (0..size).map(|number| content(number).len()).sum();
    println!("{size} configurations ({} MiB) and {size} persistent instances", bytes >> 20);

    let nodes = embedded.cluster(&homes("old"), 26_100)?;
    fill(&nodes, size)?;
    // The first snapshots take in what the filling left.
    nodes.iter().try_for_each(snapshot)?;
    settle()?;
    let rest = || {
        std::thread::sleep(Duration::from_secs(5));
        Ok(())
    };
    report("at rest", &under_publishes(&nodes[0], &published, rest)?.1);
    let begun = Instant::now();
    let ((), latencies) = under_publishes(&nodes[0], &published, || nodes.iter().try_for_each(snapshot))?;
    report(&format!("during a snapshot of each node, {:.1?} in all", begun.elapsed()), &latencies);
    let before = published.load(Ordering::Relaxed);
    let (cost, latencies) =
        under_publishes(&nodes[0], &published, || embedded.command("backup", &file, &homes("old")[1], &[]))?;
    report("during a backup", &latencies);
    costs.push(("backup of a running node", cost));
    let (idle_mib, disk) = (nodes[0].resident_mib()?, disk_bytes(&homes("old")[0])?);
    drop(nodes);
    let nodes = embedded.cluster(&homes("old"), 26_100)?;
    println!(
        "  a node: {idle_mib} MiB of memory, {:.1} times contents and history on disk, {:.1?} of CPU time and {} MiB to restart",
        disk as f64 / (2 * bytes) as f64,
        nodes[0].cpu_time()?,
        nodes[0].peak_mib()?
    );
    drop(nodes);
    settle()?;
    costs.push((
        "backup of a stopped folder",
        embedded.command("backup", &folder.path().join("stopped"), &homes("old")[0], &[])?,
    ));
    homes("old").iter().try_for_each(std::fs::remove_dir_all)?;

    if !mysql.is_empty() {
        settle()?;
        costs.push(("restore to MySQL", on_mysql.command("restore", &file, &homes("mysql")[0], &["--force"])?));
        let nodes = on_mysql.cluster(&homes("mysql"), 26_300)?;
        compare(&nodes, size, before)?;
        let backup = || on_mysql.command("backup", &folder.path().join("of-mysql"), &homes("mysql")[1], &[]);
        costs.push(("backup from MySQL", under_publishes(&nodes[0], &published, backup)?.0));
    }
    settle()?;
    costs.push(("restore, embedded", embedded.command("restore", &file, &homes("new")[0], &[])?));
    compare(&embedded.cluster(&homes("new"), 26_500)?, size, before)?;
    println!(
        "  restored to three nodes at other addresses{}: all equal",
        if mysql.is_empty() { "" } else { ", on each storage" }
    );
    Ok(costs)
}

fn main() -> Result<()> {
    let words: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    let Some((program, mysql)) = words.split_first() else {
        println!("large_data is not run: it needs the path of tandem-server as an argument");
        return Ok(());
    };
    let [small, large] = SIZES;
    let (small, large) = (measure(Path::new(program), mysql, small)?, measure(Path::new(program), mysql, large)?);
    for ((what, small), (_, large)) in small.iter().zip(&large) {
        let ratio = large.time.as_secs_f64() / small.time.as_secs_f64();
        println!(
            "{what}: {:.2?}, {ratio:.1} times that of a tenth; at most {} MiB of memory",
            large.time, large.peak_mib
        );
    }
    long_list::measure(Server { program: Path::new(program), flags: &[] })
}
