//! The names of changes to services and instances in the audit log (docs/audit.md). What clients do with their ephemeral
//! instances is not recorded.

use tandem_naming::model::{InstanceKey, ServiceId};

use crate::permitted::resource_of;

pub(crate) const SERVICE_CREATE: &str = "service.create";
pub(crate) const SERVICE_UPDATE: &str = "service.update";
pub(crate) const SERVICE_DELETE: &str = "service.delete";
/// The registration of a persistent instance.
pub const INSTANCE_REGISTER: &str = "instance.register";
/// Its deregistration.
pub const INSTANCE_DEREGISTER: &str = "instance.deregister";
/// An operator's change to an instance.
pub const INSTANCE_UPDATE: &str = "instance.update";
/// The end of such changes.
pub(crate) const INSTANCE_RESET: &str = "instance.reset";

pub(crate) fn instance(id: &ServiceId, key: &InstanceKey) -> String {
    instances(id, std::slice::from_ref(key))
}

/// The addresses come last, because the log cuts a long subject.
pub(crate) fn instances(id: &ServiceId, keys: &[InstanceKey]) -> String {
    let addresses = keys.iter().take(50).map(|key| format!(" {}:{}@{}", key.ip, key.port, key.cluster));
    resource_of(id) + &addresses.collect::<String>()
}
