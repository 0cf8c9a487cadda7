//! The actions and subjects under which the audit log records changes to services and instances (docs/audit.md). The writes of
//! clients to their ephemeral instances are not recorded.

use tandem_naming::model::{InstanceKey, ServiceId};

use crate::permitted::resource_of;

/// The maximum number of addresses in one record. Further addresses are omitted.
const ADDRESSES_MAX: usize = 50;

pub(crate) const SERVICE_CREATE: &str = "service.create";
pub(crate) const SERVICE_UPDATE: &str = "service.update";
pub(crate) const SERVICE_DELETE: &str = "service.delete";
/// The registration of a persistent instance.
pub const INSTANCE_REGISTER: &str = "instance.register";
/// The deregistration of a persistent instance.
pub const INSTANCE_DEREGISTER: &str = "instance.deregister";
/// An operator's change to an instance.
pub const INSTANCE_UPDATE: &str = "instance.update";
/// The automatic removal of the weight, `enabled` and metadata that were set at an address, after its instance has gone.
pub(crate) const INSTANCE_RESET: &str = "instance.reset";

/// Returns the text that names one changed instance, such as `dev:DEFAULT_GROUP:naming/orders 10.0.0.1:80@DEFAULT`.
pub(crate) fn instance(id: &ServiceId, key: &InstanceKey) -> String {
    instances(id, std::slice::from_ref(key))
}

/// As [`instance`], for several instances. The addresses come last, because the log truncates a long text.
pub(crate) fn instances(id: &ServiceId, keys: &[InstanceKey]) -> String {
    let addresses = keys.iter().take(ADDRESSES_MAX).map(|key| format!(" {}:{}@{}", key.ip, key.port, key.cluster));
    resource_of(id) + &addresses.collect::<String>()
}
