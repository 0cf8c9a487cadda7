//! Takes an instance offline until further notice, and puts it online again. The console uses this.
//!
//! An operator's change to an instance is stored as an *override* ([`crate::overrides`]). The override for `enabled=false` from the
//! APIs is removed soon after its instance has gone, because stop hooks send it and the next pod may get the same address. An
//! operator who takes a faulty instance out of service needs the opposite: it must stay out, however long its repair takes.

use tandem_naming::model::{Field, InstanceKey, Override, OverrideRecord, ServiceId};

use crate::NamingService;
use crate::edits::InstanceEdit;
use crate::rules::Rejection;

impl NamingService {
    /// Takes an instance offline until an operator puts it online, whichever API has registered it. While a member follows the
    /// rules of Nacos 1.4, only the present registration changes: see [`Self::follows_2x_rules`].
    ///
    /// # Errors
    /// As [`Self::edit`].
    pub async fn take_offline(&self, id: &ServiceId, key: &InstanceKey) -> Result<(), Rejection> {
        if !self.follows_2x_rules() {
            return self.edit(id, key, InstanceEdit { enabled: Some(false), ..InstanceEdit::default() }).await;
        }
        self.require_started().await?;
        self.change_overrides(id, std::slice::from_ref(key), &OverrideRecord::keep_offline).await
    }

    /// Puts an instance online, or lets it be online when it registers again.
    ///
    /// # Errors
    /// As [`Self::edit`].
    pub async fn put_online(&self, id: &ServiceId, key: &InstanceKey) -> Result<(), Rejection> {
        if self.is_registered(id, key) {
            self.edit(id, key, InstanceEdit { enabled: Some(true), ..InstanceEdit::default() }).await?;
        } else {
            let left: &[Field] = if self.can_leave_to_client() { &[Field::Enabled] } else { &[] };
            let change = |changes: &mut OverrideRecord| {
                changes.set_enabled(true);
                changes.leave_to_client(left);
            };
            self.change_overrides(id, std::slice::from_ref(key), &change).await?;
        }
        // As long as an address has an override, even an empty one, changes by `/v1` go there instead of into the registration.
        if self.stored_override(id, key).is_some_and(|changes| !changes.has_effect()) {
            let is_empty = |address: &InstanceKey, changes: &Override| address == key && !changes.has_effect();
            self.writer()?.remove(id, &is_empty).await?;
        }
        Ok(())
    }
}
