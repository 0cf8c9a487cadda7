//! The file in which the cleaner remembers, across restarts, which of the operators' settings have ever had an instance.
//!
//! Settings that have never had an instance are kept much longer, because their clients may not be deployed yet. So losing the file
//! only delays removals. A backup leaves the file out, so that restored settings wait for their clients.

use std::collections::HashSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use tandem_common::tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_raft::private;

static NOT_WRITTEN: Seldom = Seldom::every(Duration::from_secs(300));

/// The namespace and the name of a service, as the file stores them.
#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct StoredServiceId(SmolStr, Arc<str>);

impl StoredServiceId {
    pub(super) fn of(id: &ServiceId) -> Self {
        StoredServiceId(id.namespace.clone(), Arc::clone(&id.name))
    }

    pub(super) fn id(&self) -> ServiceId {
        ServiceId::new(self.0.clone(), Arc::clone(&self.1))
    }
}

/// The content of the file.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct CleanerState {
    /// The services with settings that have had instances.
    pub(super) services: HashSet<StoredServiceId>,
    /// The addresses with an override. If no instance has been seen at an address, the third value is the time of the override, in
    /// milliseconds since the epoch.
    pub(super) overrides: Vec<(StoredServiceId, InstanceKey, Option<i64>)>,
}

/// The state of the cleaner, and the file that it is saved to.
pub(super) struct StateFile {
    file: Option<PathBuf>,
    pub(super) state: Mutex<CleanerState>,
}

impl StateFile {
    pub(super) fn load(file: Option<PathBuf>) -> Self {
        let read = |path: &PathBuf| {
            let parsed = serde_json::from_slice(&std::fs::read(path).ok()?);
            parsed.inspect_err(|error| tracing::warn!(%error, "{} is damaged, and is recreated", path.display())).ok()
        };
        StateFile { state: Mutex::new(file.as_ref().and_then(read).unwrap_or_default()), file }
    }

    /// Changes the state, and saves it. Without a file, nothing is changed.
    pub(super) fn change(&self, change: impl FnOnce(&mut CleanerState)) {
        let Some(path) = &self.file else { return };
        let mut state = self.state.lock();
        change(&mut state);
        let outcome = tasks::wait(|| save(path, &state));
        if let Err(error) = outcome
            && NOT_WRITTEN.is_due()
        {
            tracing::warn!(%error, "{} cannot be written", path.display());
        }
    }
}

fn save(path: &Path, state: &CleanerState) -> io::Result<()> {
    let next = path.with_extension("next");
    private::create(&next)?.write_all(&serde_json::to_vec(state)?)?;
    std::fs::rename(next, path)
}
