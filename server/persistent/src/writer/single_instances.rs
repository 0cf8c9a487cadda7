//! Registers and deregisters one persistent instance of a long list, by an entry that holds only that instance.
//!
//! Official members know only whole lists. While one is a member, every write is a whole list. When
//! one joins later, the leader writes the long lists once more, because it skips the entries of single instances.

use parking_lot::Mutex;
use prost::Message as _;
use tandem_naming::datum::keys::list_key;
use tandem_naming::error::NamingError;
use tandem_naming::model::{InstanceKey, ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_naming::write::consistency::{Consistency, Subject, Write};

use super::service_lock::Record;
use super::write_attempt::{Failure, NotApplied, Unconfirmed};
use super::{CHANGED_MEANWHILE, Writer};
use crate::entries::{self, Entry, SMALL_BYTES_MAX};
use crate::messages::WriteRequest;

/// A list with fewer instances is written whole. That costs about the same, and every reader of the log knows it.
const LONG: usize = 16;
/// Maximum number of persistent instances in a service. Some writes still hold the whole list in one entry.
const INSTANCES_MAX: usize = 50_000;

impl Writer {
    /// Commits a write that reads and changes no persistent instance but the one with this key.
    pub(super) async fn write_single(
        &self,
        id: &ServiceId,
        key: &InstanceKey,
        write: &Write<'_>,
    ) -> Result<(), NamingError> {
        let unconfirmed = Mutex::new(Unconfirmed::default());
        let length = || self.registry.get(id).map_or(0, |service| service.read().persistent.len());
        self.until_done(|| async {
            let _room = self.locks.for_adding(id, || INSTANCES_MAX.saturating_sub(length())).await;
            match self.plan_single(id, key, write)? {
                // The entry sets a state, so repeating it is harmless.
                Some(request) => self.commit_single(id, request).await,
                None => self.attempt_service(id, Subject::Instances, write, &unconfirmed).await,
            }
        })
        .await
    }

    /// Runs the write on a service that has only this instance. `None` if the whole list must be written.
    fn plan_single(
        &self,
        id: &ServiceId,
        key: &InstanceKey,
        write: &Write<'_>,
    ) -> Result<Option<WriteRequest>, NamingError> {
        let Some(service) = self.registry.get(id).filter(|_| self.data.contains(&list_key(id))) else {
            return Ok(None);
        };
        let (length, has_cluster, known) = {
            let state = service.read();
            (
                state.persistent.len(),
                state.clusters.contains_key(key.cluster.as_str()),
                state.persistent.get(key).cloned(),
            )
        };
        if length < LONG || !has_cluster || !self.consensus.takes_every_entry() {
            return Ok(None);
        }
        let (scratch, is_new) = (Registry::new(), known.is_none());
        let copy = scratch
            .get_or_create(id, || ServiceState { persistent: known.into_iter().collect(), ..ServiceState::new("") });
        write(&scratch, &Consistency::permitting())?;
        let after = copy.read().persistent.get(key).cloned();
        if is_new && after.is_some() && length >= INSTANCES_MAX {
            return Err(NamingError::illegal(format!(
                "a service may have at most {INSTANCES_MAX} persistent instances"
            )));
        }
        Ok(Some(entries::instance(id, key, after.as_ref())))
    }

    async fn commit_single(&self, id: &ServiceId, request: WriteRequest) -> Result<(), Failure> {
        let _lock = self.locks.shared(Record::Service(id.clone())).await;
        match self.send(self.route().await?, request, String::new()).await {
            Err(NotApplied::Refused(why)) if why == CHANGED_MEANWHILE => Err(Failure::again(why)),
            sent => Ok(sent?),
        }
    }

    /// Lifts the size limit of official members from a request, if there are none.
    pub(super) fn unlimited(&self, request: WriteRequest) -> WriteRequest {
        match request.encoded_len() > SMALL_BYTES_MAX && self.consensus.takes_every_entry() {
            true => entries::for_tandem_members(request),
            false => request,
        }
    }

    /// Writes every list whole that entries of single instances may have changed. Returns false if it must be repeated.
    pub(crate) async fn rewrite_long_lists(&self) -> bool {
        // A deregistration leaves such a list one instance shorter.
        for service in self.registry.services().into_iter().filter(|it| it.read().persistent.len() + 1 >= LONG) {
            let (id, key) = (service.id(), list_key(service.id()));
            let _lock = self.locks.of(Record::Service(id.clone())).await;
            if self.consensus.read().await.is_err() {
                return false;
            }
            let Some(value) = self.data.value(&key).filter(|_| entries::check_id(id).is_ok()) else { continue };
            match self.propose(&Entry::held(key, &value).into_request()).await {
                Ok(_) => {}
                Err(NotApplied::Refused(why)) => {
                    tracing::error!(service = %id.name, why, "Nacos members do not receive all instances of this \
                        service");
                }
                Err(NotApplied::NotLogged(_) | NotApplied::Unknown(_)) => return false,
            }
        }
        true
    }
}
