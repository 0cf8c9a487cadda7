//! Services and their subscribers.

use std::collections::BTreeSet;

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_common::tasks;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Metadata, ServiceId};

use super::namespaces::in_registry;
use super::{Outcome, Reply, is_found};
use crate::failure::Failure;
use crate::host::Client;
use crate::render::shortened;
use crate::visit::{ROWS, Visit, encode};

/// Maximum entries of metadata in a row, and characters of each key and value.
const METADATA_MAX: usize = 50;
const METADATA_CHARS_MAX: usize = 500;

pub(super) fn resource_of(id: &ServiceId) -> String {
    resource::of_service(&id.namespace, group_of(&id.name), name_of(&id.name))
}

/// The service that the parameters name, if the user has this permission for it.
pub(super) fn service(visit: &Visit<'_>, action: Action) -> Result<ServiceId, Failure> {
    let id = ServiceId::new(in_registry(visit.namespace()), visit.raw("service"));
    visit.need(&resource_of(&id), action).map(|()| id)
}

/// The query that names a service.
pub(super) fn at(visit: &Visit<'_>, id: &ServiceId) -> String {
    format!("ns={}&service={}", encode(visit.namespace()), encode(&id.name))
}

pub(super) fn heading(visit: &Visit<'_>, id: &ServiceId) -> Value {
    let (at, may_write) = (at(visit, id), visit.may(&resource_of(id), Action::Write));
    context! { at, may_write, name => name_of(&id.name), group => group_of(&id.name) }
}

pub(super) fn metadata(metadata: Option<&Metadata>) -> Value {
    let short = |text: &str| shortened(text, METADATA_CHARS_MAX);
    let entries = metadata.into_iter().flatten().map(|(key, value)| format!("{}={}", short(key), short(value)));
    let more = metadata.is_some_and(|all| all.len() > METADATA_MAX).then(|| "…".to_owned());
    entries.take(METADATA_MAX).chain(more).collect()
}

/// The services of a namespace that the user may read. A service that has ended counts while an instance stays offline in it.
pub(super) fn readable_in(visit: &Visit<'_>, namespace: &str) -> Vec<ServiceId> {
    let (naming, namespace) = (visit.host.naming(), in_registry(namespace));
    let mut ids = naming.services_with_offline();
    ids.retain(|id| id.namespace == namespace && naming.get(id).is_none());
    ids.extend(naming.namespace(namespace).unwrap_or_default().iter().map(|service| service.id().clone()));
    ids.retain(|id| visit.may(&resource_of(id), Action::Read));
    ids
}

/// The instances of a service, by their state.
#[derive(Default)]
struct Counts {
    registered: usize,
    healthy: usize,
    /// These need not be registered.
    offline: usize,
}

impl Counts {
    fn of(visit: &Visit<'_>, id: &ServiceId) -> Self {
        let mut counts = Counts { offline: visit.host.naming().absent_offline(id).len(), ..Counts::default() };
        let Some(service) = visit.host.naming().get(id) else { return counts };
        for instance in service.read().all_shown() {
            counts.registered += 1;
            counts.healthy += usize::from(instance.healthy);
            counts.offline += usize::from(!instance.enabled);
        }
        counts
    }

    fn is_troubled(&self) -> bool {
        self.healthy < self.registered || self.offline > 0
    }
}

pub(super) fn list(visit: &Visit<'_>) -> Outcome {
    let namespace = visit.need_namespace()?;
    let (name, group) = (visit.search("q")?.to_lowercase(), visit.search("g")?.to_lowercase());
    let only_troubled = visit.given("troubled").is_some();
    let found = tasks::wait(|| {
        let mut found = readable_in(visit, namespace);
        found.retain(|id| is_found(name_of(&id.name), &name) && is_found(group_of(&id.name), &group));
        found.retain(|id| !only_troubled || Counts::of(visit, id).is_troubled());
        found.sort_by_cached_key(|id| (name_of(&id.name).to_owned(), group_of(&id.name).to_owned()));
        found
    });
    let row = |id: &ServiceId| {
        let Counts { registered, healthy, offline } = Counts::of(visit, id);
        context! { service => heading(visit, id), instances => registered, healthy, offline }
    };
    let list = visit.list(visit.on_page(&found).map(row).collect(), found.len());
    let may_create = visit.may_some(ResourceKind::Service, namespace, Action::Write);
    Ok(Reply::Page("services", context! { list, may_create }))
}

/// The wanted page of the clients that the search finds.
pub(super) fn client_list(visit: &Visit<'_>, clients: Vec<Client>) -> Result<Value, Failure> {
    let search = visit.search("q")?.to_lowercase();
    let is_wanted = |it: &Client| [&it.address, &it.agent, &it.app].iter().any(|text| is_found(text, &search));
    let found: BTreeSet<_> = clients.into_iter().filter(is_wanted).collect();
    let row = |it: &Client| {
        let [address, agent, app] = [&it.address, &it.agent, &it.app].map(|text| shortened(text, METADATA_CHARS_MAX));
        context! { address, agent, app }
    };
    Ok(visit.list(found.iter().skip((visit.page() - 1) * ROWS).take(ROWS).map(row).collect(), found.len()))
}

pub(super) async fn subscribers(visit: &Visit<'_>) -> Outcome {
    let id = service(visit, Action::Read)?;
    let list = client_list(visit, visit.host.subscribers(&id).await)?;
    Ok(Reply::Page(
        "subscribers",
        context! { service => heading(visit, &id), list, is_unknown => visit.host.naming().get(&id).is_none() },
    ))
}
