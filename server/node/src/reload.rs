//! Applies changes of the settings' files while the node runs. As at official nodes, the keys of authentication take
//! effect at once. The log names every other changed key.
//!
//! A mistake never opens the node: authentication goes off only by an explicit `false` in valid settings, and comes on
//! even if the settings are not valid.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::Duration;

use tandem_common::{SettingsError, clock};
use tandem_settings::auth::Access;
use tandem_settings::exceptions::Allowance;
use tandem_settings::flags::Flags;
use tandem_settings::sources::Sources;
use tracing::{error, info, warn};

use crate::Node;
use crate::home::memory::Memory;

/// Time between two looks at the files. A change counts when two looks agree, so that a half-written file does not.
const PERIOD: Duration = Duration::from_secs(1);

/// Inode, length and time of the last change of each file that exists.
type Stamps = Vec<Option<(u64, u64, i64, i64)>>;

fn stamps(sources: &Sources) -> Stamps {
    let stamp = |path| std::fs::metadata(path).ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
    sources.files.iter().map(stamp).collect()
}

/// The sources of a node's settings, as they were at the start.
pub struct Watch {
    flags: Flags,
    environment: BTreeMap<String, String>,
    first: Sources,
    applied: Stamps,
    takes_public_keys: bool,
}

impl Watch {
    /// Reads the sources.
    ///
    /// # Errors
    /// As [`Sources::read`].
    pub fn begin(flags: &Flags, environment: BTreeMap<String, String>) -> Result<Self, SettingsError> {
        let first = Sources::read(flags, environment.clone())?;
        Ok(Watch { flags: flags.clone(), environment, applied: stamps(&first), first, takes_public_keys: true })
    }

    /// From now on, a key that everybody knows is not applied.
    pub fn refuse_public_keys(&mut self) {
        self.takes_public_keys = false;
    }

    /// The sources at the start.
    pub fn sources(&self) -> &Sources {
        &self.first
    }

    /// Watches the files for ever.
    pub async fn run(mut self, node: Arc<Node>) {
        let (mut access, mut seen) = (node.settings.access(), self.applied.clone());
        loop {
            clock::next_tick(PERIOD).await;
            let before = std::mem::replace(&mut seen, stamps(&self.first));
            // The users are read once, with the settings of the start.
            if seen == self.applied || seen != before || node.auth().is_err() {
                continue;
            }
            self.applied = before;
            match Sources::read(&self.flags, self.environment.clone()) {
                Ok(sources) => {
                    access = self.next_access(&sources, access, &node.settings.allowances);
                    node.reconfigure(&access).await;
                    if let Err(error) = remember(&sources, &access) {
                        error!("cannot record in the home directory whether authentication is enabled: {error:#}");
                    }
                }
                Err(error) => error!("the changed settings are not applied, and would prevent the next start: {error}"),
            }
        }
    }

    fn access(&self, sources: &Sources, allowed: &[Allowance]) -> Result<Access, SettingsError> {
        let mut access = sources.access()?;
        if !self.takes_public_keys {
            access.auth.drop_public_key(allowed)?;
        }
        Ok(access)
    }

    fn next_access(&self, sources: &Sources, mut present: Access, allowed: &[Allowance]) -> Access {
        let keys = sources.changed_for_next_start(&self.first);
        if !keys.is_empty() {
            warn!(?keys, "these settings have changed, and take effect at the next start");
        }
        let were_on = [present.auth.is_enabled, present.auth.is_admin_enabled];
        let (mut next, is_valid) = match self.access(sources, allowed) {
            Ok(next) => (next, true),
            Err(error) => {
                error!(
                    "the changed settings can only enable authentication, and would prevent the next start: {error}"
                );
                present.auth.open_side = None;
                (present, false)
            }
        };
        let switches = [&mut next.auth.is_enabled, &mut next.auth.is_admin_enabled];
        for ((is_on, was_on), said) in switches.into_iter().zip(were_on).zip(sources.switches()) {
            if was_on && said.is_none() && is_valid && !*is_on {
                warn!(
                    "authentication stays enabled until the next start: its key was removed, and only `false` \
                     disables it"
                );
            }
            *is_on |= said.unwrap_or(was_on);
        }
        info!(authentication = next.auth.scope(), "the settings were reloaded");
        next
    }
}

/// Settings that have fallen silent do not make the home forget its authentication.
fn remember(sources: &Sources, access: &Access) -> anyhow::Result<()> {
    if sources.switches() == [None, None] {
        return Ok(());
    }
    Memory { had_authentication: access.auth.has_logins(), ..Memory::of(&sources.home)? }.store(&sources.home)
}
