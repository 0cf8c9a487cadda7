//! Stops a run in good order at Ctrl-C, SIGTERM or the end of its terminal.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use tandem_targets::Progress;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// A token that the next of these signals cancels.
///
/// # Errors
/// When the signals cannot be caught.
pub fn on_signal(progress: &Arc<dyn Progress>) -> Result<CancellationToken> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let stop = CancellationToken::new();
    let stopping = stop.clone();
    // The progress bar ends with its last owner, and this task outlives the run.
    let progress = Arc::downgrade(progress);
    tokio::spawn(async move {
        let name = tokio::select! {
            _ = interrupt.recv() => "Ctrl-C",
            _ = terminate.recv() => "SIGTERM",
            _ = hangup.recv() => "SIGHUP",
        };
        stopping.cancel();
        if let Some(progress) = progress.upgrade() {
            progress.line(&format!("Interrupted by {name}. Stopping the run and cleaning up."));
        }
    });
    Ok(stop)
}

/// Does work that has nothing to show before its end. At a stop it is dropped, which releases its clusters.
///
/// # Errors
/// When the work fails or is stopped.
pub async fn unless_stopped<T>(stop: &CancellationToken, work: impl Future<Output = Result<T>>) -> Result<T> {
    stop.run_until_cancelled(work).await.context("the run was interrupted")?
}
