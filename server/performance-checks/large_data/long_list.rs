//! The cost of a persistent registration at three nodes, in a service of 10 instances and in one of 10,000.

use anyhow::Result;

use super::for_each;
use super::node::{Client, Node, Server, cpu_time};

const SIZES: [usize; 2] = [10, 10_000];
const ROUNDS: usize = 5;
const REGISTRATIONS: usize = 1_000;

fn register(client: &mut Client, size: usize, number: usize, version: usize) -> Result<()> {
    let instance = format!("serviceName=s{size}&ip=127.0.0.9&port={}&ephemeral=false", number % size + 1);
    client.call("POST /v1/ns/instance", &format!("{instance}&metadata=v%3D{version}")).map(drop)
}

/// Written bytes and microseconds of CPU time of all nodes so far.
fn used(nodes: &[Node]) -> Result<[u64; 2]> {
    let bytes = nodes.iter().map(Node::written_bytes).sum::<Result<u64>>()?;
    Ok([bytes, u64::try_from(cpu_time(nodes)?.as_micros())?])
}

pub(crate) fn measure(server: Server<'_>) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let nodes = server.cluster(&["0", "1", "2"].map(|name| folder.path().join(name)), 26_100)?;
    let mut client = Client::new(nodes[0].port);
    for size in SIZES {
        client.call("POST /v1/ns/service", &format!("serviceName=s{size}"))?;
        client.call("PUT /v1/ns/cluster", &format!("serviceName=s{size}&{}", super::UNCHECKED))?;
        for_each(&nodes, size, |client, number| register(client, size, number, 0))?;
    }
    let mut costs = SIZES.map(|_| [Vec::new(), Vec::new()]);
    for round in 1..=ROUNDS {
        for (size, costs) in SIZES.into_iter().zip(&mut costs) {
            let before = used(&nodes)?;
            (0..REGISTRATIONS).try_for_each(|at| register(&mut client, size, at, round * REGISTRATIONS + at))?;
            for ((costs, before), after) in costs.iter_mut().zip(before).zip(used(&nodes)?) {
                costs.push((after - before) / REGISTRATIONS as u64);
            }
        }
    }
    for (size, mut costs) in SIZES.into_iter().zip(costs) {
        let [bytes, time] = costs.each_mut().map(|costs| *costs.select_nth_unstable(ROUNDS / 2).1);
        println!("a registration among {size} persistent instances: {bytes} bytes written, {time} µs of CPU time");
    }
    Ok(())
}
