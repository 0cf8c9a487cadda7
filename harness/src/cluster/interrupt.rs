//! Signals that ask the harness to stop.

use tokio::signal::unix::{SignalKind, signal};

/// Completes when this process is asked to stop: Ctrl-C, SIGTERM or the end of its terminal. Returns the name of the
/// signal. A caller that selects on it drops its clusters, which releases all resources.
pub(crate) async fn interrupted() -> &'static str {
    let caught = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()), signal(SignalKind::hangup()));
    match caught {
        (Ok(mut interrupt), Ok(mut terminate), Ok(mut hangup)) => tokio::select! {
            _ = interrupt.recv() => "Ctrl-C",
            _ = terminate.recv() => "SIGTERM",
            _ = hangup.recv() => "SIGHUP",
        },
        // Without handlers, the signals end the process, and the guard releases all resources.
        _ => std::future::pending().await,
    }
}
