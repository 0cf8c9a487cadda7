//! Checks a user's permissions for services. Every function takes `None` as the user when authentication is disabled, and then
//! permits everything.
//!
//! A permission is checked on the id that is really read or written. A list is filtered before it is counted and split into pages.

use std::sync::Arc;

use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_auth::{Denied, User};
use tandem_common::name_index::Search;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Service, ServiceId};
use tandem_naming::read::selection::{Selected, Selection, retain};

use super::NamingService;

/// Returns the resource name that a permission for this service must cover.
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
    if let Some(user) = user {
        user.check(&resource_of(&id), action)?;
    }
    Ok(id)
}

impl NamingService {
    /// The services of a namespace that a user may read. `None` for an unknown namespace.
    ///
    /// # Errors
    /// If the user has no permission to read any service there.
    pub fn readable(&self, user: Option<&User>, namespace: &str) -> Result<Option<Vec<Arc<Service>>>, Denied> {
        let user = user_to_filter_by(user, namespace)?;
        let Some(mut services) = self.parts.registry.namespace(namespace) else { return Ok(None) };
        services.retain(|service| may_read(user, service.id()));
        Ok(Some(services))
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
        let user = user_to_filter_by(user, &selection.namespace)?;
        let services = self.parts.registry.select(selection, search);
        Ok(services.map(|all| if user.is_some() { retain(&all, |it| may_read(user, it.id())) } else { all }))
    }

    /// Whether [`NamingService::listed`] is cheap, because the selection is cached and needs no filtering.
    pub fn can_list_from_cache(&self, user: Option<&User>, selection: &Selection) -> bool {
        user.is_none_or(|user| user.may_all(ResourceKind::Service, &selection.namespace, Action::Read))
            && self.parts.registry.keeps(selection)
    }
}

/// Returns the user whose permissions must filter a list of the namespace, or `None` if every service may be shown.
///
/// Fails if the user may not read any service there.
fn user_to_filter_by<'a>(user: Option<&'a User>, namespace: &str) -> Result<Option<&'a User>, Denied> {
    let Some(user) = user else { return Ok(None) };
    if user.may_all(ResourceKind::Service, namespace, Action::Read) {
        return Ok(None);
    }
    user.check_some(ResourceKind::Service, Some(namespace), Action::Read)?;
    Ok(Some(user))
}
