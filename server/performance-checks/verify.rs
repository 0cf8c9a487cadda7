//! `tandem verify` at full rate, at three nodes with 20,000 configurations (250 MiB) and 100,000 instances, beside 40 % of that
//! (docs/verify.md). It fails if the larger comparison takes more than 2 minutes, 200 MiB, or 3 times as long.
//!
//! Argument: the path of `tandem-server`, beside which `tandem` must be.

#[path = "large_data/load.rs"]
mod load;
#[allow(dead_code, reason = "large_data uses the rest")]
#[path = "large_data/node.rs"]
mod node;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use self::load::{content, for_each};
use self::node::{Cost, Node, Server, cpu_time};

/// Numbers of configurations. There are five times as many instances, in services of ten. Both sizes exceed the 64 MiB of
/// contents that a node caches, because a read from the cache is cheaper than one from the database.
const SIZES: [usize; 2] = [8_000, 20_000];
const TIME_MAX: Duration = Duration::from_secs(120);
const MIB_MAX: u64 = 200;
/// A fifth above the ratio of the sizes.
const RATIO_MAX: f64 = 3.0;
/// The time of one comparison varies by a fifth on a shared host, so the median counts.
const ROUNDS: usize = 3;
/// Nodes are at rest when they take less than a tenth of a core for this long.
const REST: Duration = Duration::from_secs(3);
const RESTS_MAX: usize = 100;
/// Instances need no heartbeats for a day.
const METADATA: &str = "zone%3Deast,preserved.heart.beat.timeout%3D86400000,preserved.ip.delete.timeout%3D86400000";

/// Waits for the snapshots that the writes have caused.
fn until_at_rest(nodes: &[Node]) -> Result<()> {
    for _ in 0..RESTS_MAX {
        let before = cpu_time(nodes)?;
        std::thread::sleep(REST);
        if cpu_time(nodes)? - before < REST / 10 {
            return Ok(());
        }
    }
    bail!("the nodes stay busy without a client")
}

fn compare(server: &Path, nodes: &[Node], size: usize) -> Result<Cost> {
    until_at_rest(nodes)?;
    let folder = tempfile::tempdir()?;
    let urls = Vec::from_iter(nodes.iter().map(|node| format!("http://127.0.0.1:{}", node.port))).join(",");
    let mut verify = Command::new(server.with_file_name("tandem"));
    verify.args(["verify", &urls, "--max-rate", "1000000", "--out"]).arg(folder.path().join("report"));
    let cost = Cost::of(verify.stderr(Stdio::null()))?;
    let results = std::fs::read_to_string(folder.path().join("report/results.json"))?;
    let counts = [format!(" {size} configurations"), format!(" {} ephemeral instances", size * 5)];
    ensure!(counts.iter().all(|it| results.contains(it)), "not all was compared");
    println!("{size} configurations and {} instances: {:.1?}, {} MiB\n", size * 5, cost.time, cost.peak_mib);
    Ok(cost)
}

/// The median time, and the most memory of any round.
fn measure(server: &Path, size: usize) -> Result<Cost> {
    let folder = tempfile::tempdir()?;
    let homes = ["first", "second", "third"].map(|name| folder.path().join(name));
    let nodes = Server { program: server, flags: &[] }.cluster(&homes, 26_900)?;
    for_each(&nodes, size, |client, number| {
        client.call("POST /v1/cs/configs", &format!("dataId=c{number}&group=G&content={}", content(number))).map(drop)
    })?;
    for_each(&nodes, size * 5, |client, number| {
        let instance = format!("serviceName=s{}&ip=10.0.0.{}&port=80&metadata={METADATA}", number / 10, number % 10);
        client.call("POST /v1/ns/instance", &instance).map(drop)
    })?;
    let mut costs: Vec<Cost> = (0..ROUNDS).map(|_| compare(server, &nodes, size)).collect::<Result<_>>()?;
    costs.sort_by_key(|cost| cost.time);
    let peak_mib = costs.iter().map(|cost| cost.peak_mib).max().unwrap_or_default();
    Ok(Cost { time: costs[ROUNDS / 2].time, peak_mib })
}

fn main() -> Result<()> {
    let Some(server) = std::env::args().skip(1).find(|word| word != "--bench") else {
        println!("verify is not run: it needs the path of tandem-server as an argument");
        return Ok(());
    };
    let (small, large) = (measure(Path::new(&server), SIZES[0])?, measure(Path::new(&server), SIZES[1])?);
    let ratio = large.time.as_secs_f64() / small.time.as_secs_f64();
    println!("2.5 times the data takes {ratio:.1} times as long");
    ensure!(large.time <= TIME_MAX && large.peak_mib <= MIB_MAX && ratio <= RATIO_MAX, "that is too costly");
    Ok(())
}
