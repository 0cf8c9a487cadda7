//! The worker process: reads its order from standard input, sends its slice, and reports on standard output.

use std::io::{BufRead as _, Read as _, Write as _};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use tandem_client::nacos::CALL_LIMIT;
use tandem_client::{Call, Connection};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::fleet;
use super::message::{AnyOrder, GO, LINE_BYTES_MAX, Order, Report};
use crate::bulk;
use crate::load::open_loop::{self, OpenLoopDone};

/// Runs a worker until its standard input ends. Called by the hidden subcommand only.
///
/// # Errors
/// When the order is invalid, or the nodes cannot be reached.
pub async fn serve() -> Result<()> {
    let (sender, mut lines) = mpsc::channel(1);
    let ended = CancellationToken::new();
    let reading = ended.clone().drop_guard();
    std::thread::spawn(move || {
        let _reading = reading;
        // Only the order is a long line.
        for line in std::io::stdin().lock().take(LINE_BYTES_MAX).lines().map_while(Result::ok) {
            let _ = sender.blocking_send(line);
        }
    });
    let outcome = work(&mut lines, &ended).await;
    if let Err(error) = &outcome {
        say(&Report::Failed(format!("{error:#}")))?;
    }
    // Kubernetes may lose the last output of a container that exits.
    while lines.recv().await.is_some() {}
    outcome
}

async fn work(lines: &mut mpsc::Receiver<String>, ended: &CancellationToken) -> Result<()> {
    let line = lines.recv().await.context("the worker received no task")?;
    match serde_json::from_str(&line)
        .context("cannot parse the task; use the same version of tandem in the worker image")?
    {
        AnyOrder::Load(order) => say(&Report::Done(Box::new(load(order, lines, ended).await?))),
        AnyOrder::Fleet(order) => fleet::work(order, lines, ended).await,
    }
}

async fn load(order: Order, lines: &mut mpsc::Receiver<String>, ended: &CancellationToken) -> Result<OpenLoopDone> {
    order.check()?;
    let access = Arc::new(order.access.shared_by(order.slice.workers));
    let calls = order.calls.into_iter().map(Call::try_from).collect::<Result<_, _>>()?;
    bulk::allow_connections(order.connections.len()).map_err(anyhow::Error::msg)?;
    let mut connections = Vec::new();
    for (number, address) in order.connections.iter().enumerate() {
        let mut connection = Connection::to(address, &access, number)?;
        connection.open().await?;
        connections.push(connection);
    }
    if let (Some(_), Some(first)) = (access.user(), connections.first_mut()) {
        // Logs in now, so that no latency includes it.
        first.send(&Call::metrics(&access.api().context)?.with_any_status(), CALL_LIMIT).await?;
    }
    say(&Report::Ready)?;
    ensure!(lines.recv().await.as_deref() == Some(GO), "the worker received no start signal");
    open_loop::drive(connections, order.slice, calls, ended).await
}

pub(super) fn say(report: &Report) -> Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{}", serde_json::to_string(report)?)?;
    Ok(out.flush()?)
}
