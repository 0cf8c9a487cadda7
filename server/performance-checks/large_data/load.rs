//! Contents, and clients that write many of them.

use anyhow::{Context as _, Result};

use crate::node::{Client, Node};

const LOADERS: usize = 8;

/// From 2 to 24 KB that do not compress well; 250 MiB for 20,000.
pub(crate) fn content(number: usize) -> String {
    let word = |at: usize| format!("{:016x}", ((number * 1_000_003 + at) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    (0..125 + number * 7 % 1_390).map(word).collect()
}

/// Has several clients do something for each number, spread over the nodes.
pub(crate) fn for_each(
    nodes: &[Node],
    count: usize,
    work: impl Fn(&mut Client, usize) -> Result<()> + Sync,
) -> Result<()> {
    std::thread::scope(|scope| {
        let loader = |first: usize| {
            let (mut client, work) = (Client::new(nodes[first % nodes.len()].port), &work);
            scope.spawn(move || (first..count).step_by(LOADERS).try_for_each(|number| work(&mut client, number)))
        };
        let loaders: Vec<_> = (0..LOADERS).map(loader).collect();
        loaders.into_iter().try_for_each(|it| it.join().ok().context("a client panicked")?)
    })
}
