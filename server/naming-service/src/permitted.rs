//! What a user may do with services. A permission is checked on the id that is read or written, and lists are filtered
//! before they are counted and paged. Without a user, everything is permitted.

use std::sync::Arc;

use tandem_auth::resource::{self, Action, Kind};
use tandem_auth::{Denied, User};
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Service, ServiceId};

use super::NamingService;

/// The name that permissions must cover.
pub fn resource_of(id: &ServiceId) -> String {
    resource::of_service(&id.namespace, group_of(&id.name), name_of(&id.name))
}

/// Whether a list may show a service.
pub fn may_read(user: Option<&User>, id: &ServiceId) -> bool {
    user.is_none_or(|user| user.may(&resource_of(id), Action::Read))
}

/// Returns the id if the user has this permission for it.
///
/// # Errors
/// [`Denied::NotAllowed`].
pub fn checked(user: Option<&User>, id: ServiceId, action: Action) -> Result<ServiceId, Denied> {
    user.map_or(Ok(()), |user| user.check(&resource_of(&id), action)).map(|()| id)
}

impl NamingService {
    /// The services of a namespace that a user may read. `None` for an unknown namespace.
    ///
    /// # Errors
    /// If the user has no permission to read any service there.
    pub fn readable(&self, user: Option<&User>, namespace: &str) -> Result<Option<Vec<Arc<Service>>>, Denied> {
        user.map_or(Ok(()), |user| user.check_some(Kind::Service, Some(namespace), Action::Read))?;
        let mut services = self.parts.registry.namespace(namespace);
        services.iter_mut().for_each(|services| services.retain(|service| may_read(user, service.id())));
        Ok(services)
    }
}
