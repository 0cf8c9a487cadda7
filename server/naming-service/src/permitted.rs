//! What a user may do with services. A permission is checked on the id that is read or written, and lists are filtered
//! before they are counted and paged. Without a user, everything is permitted.

use std::sync::Arc;

use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_auth::{Denied, User};
use tandem_common::name_index::Search;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Service, ServiceId};
use tandem_naming::read::selection::{Selected, Selection, retain};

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
        let (user, mut services) = (limited(user, namespace)?, self.parts.registry.namespace(namespace));
        services.iter_mut().for_each(|services| services.retain(|service| may_read(user, service.id())));
        Ok(services)
    }

    /// The services of a list that a search finds and a user may read. `None` if the namespace has no service.
    ///
    /// # Errors
    /// As [`NamingService::readable`].
    pub fn listed(
        &self,
        user: Option<&User>,
        selection: &Selection,
        search: Option<&Search>,
    ) -> Result<Option<Selected>, Denied> {
        let user = limited(user, &selection.namespace)?;
        let services = self.parts.registry.select(selection, search);
        Ok(services.map(|all| if user.is_some() { retain(&all, |it| may_read(user, it.id())) } else { all }))
    }

    /// Whether [`NamingService::listed`] need not look at every service.
    pub fn can_list_from_cache(&self, user: Option<&User>, selection: &Selection) -> bool {
        user.is_none_or(|user| user.may_all(ResourceKind::Service, &selection.namespace, Action::Read))
            && self.parts.registry.keeps(selection)
    }
}

/// The user, unless it may read all services of the namespace.
fn limited<'a>(user: Option<&'a User>, namespace: &str) -> Result<Option<&'a User>, Denied> {
    let user = user.filter(|user| !user.may_all(ResourceKind::Service, namespace, Action::Read));
    user.map(|user| user.check_some(ResourceKind::Service, Some(namespace), Action::Read).map(|()| user)).transpose()
}
