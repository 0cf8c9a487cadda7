//! Removes containers that a killed harness left behind. Their labels contain the run.
//!
//! Several machines may share an engine. Only the machine of a run can check whether its harness still runs, so
//! containers of other machines are left alone.

use super::{Engine, LABEL, PLACE_LABEL};
use crate::guard;

/// Identifies this machine and its namespace of processes.
pub(super) fn place() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let namespace = std::fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    format!("{} {}", host.trim_end(), namespace.display())
}

/// Removes containers of harnesses that have ended.
pub(crate) async fn sweep(engine: &Engine) {
    remove_where(engine, |run| !guard::is_run_alive(run)).await;
}

/// Removes the containers of one run; for the guard process, which has no runtime.
pub(crate) fn remove_containers_of(run: &str) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return };
    runtime.block_on(async {
        if let Ok(engine) = Engine::connect().await {
            remove_where(&engine, |owner| owner == run).await;
        }
    });
}

async fn remove_where(engine: &Engine, is_due: impl Fn(&str) -> bool) {
    let here = format!("{PLACE_LABEL}={}", place());
    for (id, run) in engine.labelled(&[LABEL, &here]).await.unwrap_or_default() {
        if is_due(&run)
            && let Err(error) = engine.remove(&id).await
        {
            tracing::warn!(%error, id, "cannot remove a leftover container");
        }
    }
}
