//! The actions and subjects under which the audit log records changes to services and instances (docs/audit.md). The writes of
//! clients to their ephemeral instances are not recorded.

use tandem_naming::model::{InstanceKey, ServiceId};

use crate::permitted::resource_of;

pub(crate) const SERVICE_CREATE: &str = "service.create";
pub(crate) const SERVICE_UPDATE: &str = "service.update";
pub(crate) const SERVICE_DELETE: &str = "service.delete";
/// The registration of a persistent instance.
pub const INSTANCE_REGISTER: &str = "instance.register";
/// The deregistration of a persistent instance.
pub const INSTANCE_DEREGISTER: &str = "instance.deregister";
/// An operator's change to an instance.
pub const INSTANCE_UPDATE: &str = "instance.update";
/// The automatic removal of an operator's changes, after their instance has gone.
pub(crate) const INSTANCE_RESET: &str = "instance.reset";

/// Returns the subject for one instance.
pub(crate) fn instance(id: &ServiceId, key: &InstanceKey) -> String {
    instances(id, std::slice::from_ref(key))
}

/// Returns the subject for up to 50 instances. The addresses come last, because the log truncates a long subject.
pub(crate) fn instances(id: &ServiceId, keys: &[InstanceKey]) -> String {
    let addresses = keys.iter().take(50).map(|key| format!(" {}:{}@{}", key.ip, key.port, key.cluster));
    resource_of(id) + &addresses.collect::<String>()
}
