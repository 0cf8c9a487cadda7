//! Keeps an offline instance offline after its client has moved to another member.
//!
//! An official member removes the override of an address a minute after any connection with that instance has ended, also
//! if a newer connection has it (compat/spec/members-2.md §5). This node goes on showing such an override, and writes it
//! again. It does the same for an instance that stays offline while it is not registered. An override without effect may go,
//! so an operator empties an override before removing it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::clock;
use tandem_naming::error::NamingError;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::registry::Registry;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::Groups;
use super::overrides::Overrides;

/// Time between two looks at the leader, and between two attempts at a write.
const PERIOD: Duration = Duration::from_millis(500);
/// How long a node must have followed a leader until the entries that it applies count as new. An old removal may be
/// about an instance that has returned since.
const STEADY: Duration = Duration::from_secs(5);

/// The overrides that this node shows against the log.
#[derive(Default)]
pub(crate) struct Rescue {
    is_steady: AtomicBool,
    due: Mutex<Vec<(ServiceId, InstanceKey)>>,
    has_due: Notify,
}

impl Rescue {
    /// Whether the override at an address must stay. If so, it will be written again.
    pub(super) fn keeps(&self, registry: &Registry, id: ServiceId, address: InstanceKey) -> bool {
        let is_registered = registry.get(&id).is_some_and(|service| service.read().record(&address).is_some());
        let changes = registry.overrides(&id).and_then(|all| all.get(&address).cloned());
        let is_needed = changes.is_some_and(|changes| changes.stays_offline() || is_registered && changes.has_effect());
        let keeps = is_needed && self.is_steady.load(Ordering::Relaxed);
        if keeps {
            self.due.lock().push((id, address));
            self.has_due.notify_one();
        }
        keeps
    }
}

impl Groups {
    /// Writes the kept overrides, until dropped.
    pub(crate) async fn rescue_overrides(&self) {
        let rescue = &self.common.shown.rescue;
        let watch = async {
            let mut since = Instant::now();
            loop {
                let asleep = Instant::now();
                clock::next_tick(PERIOD).await;
                if asleep.elapsed() > STEADY || self.overrides.raft.status().leader.is_none() {
                    since = Instant::now();
                }
                let is_steady = since.elapsed() > STEADY;
                let was_steady = rescue.is_steady.swap(is_steady, Ordering::Relaxed);
                if is_steady && !was_steady {
                    tracing::debug!("this node now restores the overrides that the log removes");
                }
            }
        };
        let write = async {
            loop {
                rescue.has_due.notified().await;
                let due = std::mem::take(&mut *rescue.due.lock());
                for (id, address) in due {
                    tracing::info!(service = %id.name, ip = %address.ip, address.port, "an override is written again");
                    while self.write_again(&id, &address).await.is_err() {
                        sleep(PERIOD).await;
                    }
                }
            }
        };
        tokio::join!(watch, write);
    }

    /// Writes the override as it is now: an operator may have changed it meanwhile.
    async fn write_again(&self, id: &ServiceId, address: &InstanceKey) -> Result<(), NamingError> {
        self.overrides.read().await?;
        let Some(kept) = self.registry().overrides(id).and_then(|all| all.get(address).cloned()) else { return Ok(()) };
        self.overrides.write(Overrides::request(id, address, Some(&kept))).await
    }
}
