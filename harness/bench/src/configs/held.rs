//! Listeners that wait at one node: the memory that they take, and how soon a change reaches those that it concerns.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use tandem_client::api::GROUP;
use tandem_targets::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::{LIMIT, publish};
use crate::bulk::allow_connections;

/// One listener of this many waits for the configuration that is changed first.
const CONCERNED: usize = 1000;

/// Connections that are opened at the same time.
const AT_ONCE: usize = 100;

/// Sum of the content `1`.
const MD5: &str = "c4ca4238a0b923820dcc509a6f75849b";

/// What was measured.
#[derive(Debug)]
pub struct Held {
    /// Additional memory of the node in MiB while all listeners wait.
    pub memory_mib: f64,
    /// Time from a publication until the last of the few listeners that it concerns was answered.
    pub few: Duration,
    /// The same for a publication that concerns all others.
    pub all: Duration,
}

/// Has `count` listeners wait at the first node of a cluster, each for ten configurations.
///
/// # Errors
/// When a listener is answered early or not at all.
pub async fn run(cluster: &Cluster, count: usize) -> Result<Held> {
    // Without more files, opening connections fails with a message of its own.
    let _ = allow_connections(count);
    let node = cluster.node(0)?;
    let client = node.client();
    for data_id in ["few", "all"] {
        publish(&client, data_id, "1").await?;
    }
    sleep(Duration::from_secs(1)).await;
    let memory = || cluster.rss_bytes().first().copied().unwrap_or_default() as f64 / f64::from(1 << 20);
    let before = memory();
    let (mut few, mut all) = (Vec::new(), Vec::new());
    for first in (0..count).step_by(AT_ONCE) {
        let opened = join_all((first..count.min(first + AT_ONCE)).map(|number| listen(&node.address, number))).await;
        for (number, stream) in (first..).zip(opened) {
            (if is_concerned(number) { &mut few } else { &mut all }).push(tokio::spawn(answered(stream?)));
        }
    }
    sleep(Duration::from_secs(2)).await;
    ensure!(!few.iter().chain(&all).any(tokio::task::JoinHandle::is_finished), "a listener was answered early");
    let memory_mib = memory() - before;
    let mut took = [Duration::ZERO; 2];
    for ((data_id, listeners), took) in [("few", few), ("all", all)].into_iter().zip(&mut took) {
        let begun = Instant::now();
        publish(&client, data_id, "2").await?;
        for listener in listeners {
            let at = listener.await.context("a listener failed")??;
            *took = (*took).max(at.saturating_duration_since(begun));
        }
    }
    let [few, all] = took;
    Ok(Held { memory_mib, few, all })
}

fn is_concerned(listener: usize) -> bool {
    listener.is_multiple_of(CONCERNED)
}

async fn listen(address: &str, number: usize) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await.context("a listener cannot connect")?;
    let data_id = if is_concerned(number) { "few" } else { "all" };
    let others: String = (0..9).map(|other| format!("other{}.{other}%02{GROUP}%02%01", number % 500)).collect();
    let body = format!("Listening-Configs={data_id}%02{GROUP}%02{MD5}%01{others}");
    let head = format!(
        "POST /nacos/v1/cs/configs/listener HTTP/1.1\r\nHost: {address}\r\nLong-Pulling-Timeout: 120000\r\n\
         Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(format!("{head}{body}").as_bytes()).await.context("a listener cannot ask")?;
    Ok(stream)
}

/// When the answer arrived.
async fn answered(mut stream: TcpStream) -> Result<Instant> {
    let mut answer = [0; 512];
    let length = timeout(LIMIT * 5, stream.read(&mut answer)).await.context("a listener was not answered")??;
    let at = Instant::now();
    ensure!(answer.get(..length).is_some_and(|it| it.starts_with(b"HTTP/1.1 200")), "a listener was refused");
    Ok(at)
}
