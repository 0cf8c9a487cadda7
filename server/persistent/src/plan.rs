//! Plans a persistent write: runs it on a copy of the service and derives the log entries from the difference.

use std::collections::HashSet;

use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, ServiceId, ServiceState, validate};
use tandem_naming::read::service_checksum;
use tandem_naming::registry::Registry;
use tandem_naming::write::consistency::{Consistency, Subject, Write};
use tandem_naming::write::instances::new_service;

use super::entries::{Entry, Poison};
use super::persisted::Persisted;

/// The entries of a write, and what the group holds after them.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// Log entries in the order of their commit; empty when the group needs no change.
    pub entries: Vec<Entry>,
    /// The state of the group afterwards; `None` when the service is removed.
    pub after: Option<Persisted>,
    /// Whether the write removes an existing service.
    pub removes: bool,
    /// Changes that the group does not replicate.
    pub local: Local,
}

/// A copy of a service on which writes run one after the other.
#[derive(Debug)]
pub(crate) struct Scratch {
    id: ServiceId,
    registry: Registry,
    start: Option<ServiceState>,
    before: Option<Persisted>,
}

impl Scratch {
    /// Combines the state of the group (`before`) with the ephemeral instances of this node (`here`).
    pub(crate) fn new(id: &ServiceId, here: Option<ServiceState>, before: Option<Persisted>) -> Self {
        let registry = Registry::new();
        let start = start_of(id, here, before.as_ref());
        if let Some(state) = start.clone() {
            registry.get_or_create(id, || state);
        }
        Scratch { id: id.clone(), registry, start, before }
    }

    /// Runs a write. A refused write changes nothing, except that it may have created the service before.
    ///
    /// # Errors
    /// When the write is refused.
    pub(crate) fn run(&self, write: &Write<'_>) -> Result<(), NamingError> {
        write(&self.registry, &Consistency::permitting())
    }

    /// Derives the entries. `subject` is [`Subject::Service`] when any write was to the service itself.
    ///
    /// # Errors
    /// When the entries would damage official members.
    pub(crate) fn plan(&self, subject: Subject) -> Result<Plan, Poison> {
        let (id, before) = (&self.id, self.before.as_ref());
        let Some(service) = self.registry.get(id) else {
            let entries = before.map(|_| Entry::remove(id)).into_iter().collect();
            return Ok(Plan { entries, after: None, removes: self.start.is_some(), local: Local::default() });
        };
        let state = service.read();
        let after = Persisted::of(&state);
        let instances_changed = match before {
            Some(before) => before.instances != after.instances,
            None => !after.instances.is_empty(),
        };
        let mut entries = Vec::new();
        let mut recorded_clusters = self.start.as_ref().map_or(0, |start| start.recorded_clusters);
        let created = self.start.is_none() && validate::storable_namespace(id).is_ok();
        if subject == Subject::Service || (before.is_none() && instances_changed && !created) {
            // The record of a new service precedes its instance list.
            entries.push(Entry::meta(id, &state, &service_checksum::of(id, &state))?);
            recorded_clusters = state.clusters.len();
        } else if before.is_none() && created {
            // Official nodes create the service before they validate the instance. The record therefore names no
            // cluster, and a refused instance leaves an empty service behind.
            let empty = ServiceState { last_modified: state.last_modified, ..new_service(id) };
            entries.push(Entry::meta(id, &empty, &service_checksum::of(id, &empty))?);
        }
        if instances_changed {
            entries.push(Entry::list(id, after.instances.values()));
        }
        let local = Local::between(self.start.as_ref(), &state, recorded_clusters);
        Ok(Plan { entries, after: Some(after), removes: false, local })
    }
}

/// The part of a write that the group does not replicate.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Local {
    /// New, changed and removed (`None`) ephemeral instances.
    pub ephemeral: Vec<(InstanceKey, Option<Instance>)>,
    /// Health of persistent instances that was set by hand. Members keep their own view of health when they apply a
    /// list.
    pub health: Vec<(InstanceKey, bool)>,
    /// Clusters that are named by an instance and have no record.
    pub clusters: Vec<String>,
    /// The order of listings, when it differs from the one that the records alone produce.
    pub listing: Option<Listing>,
}

/// Properties of the hash tables in which official nodes keep a service. They decide the order of listings, and records
/// do not contain them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Listing {
    /// As [`ServiceState::linked_clusters`].
    pub linked_clusters: bool,
    /// As [`ServiceState::held`], of the persistent instances.
    pub held: usize,
    /// As [`ServiceState::recorded_clusters`].
    pub recorded_clusters: usize,
}

impl Local {
    /// Whether there is nothing to apply.
    pub(crate) fn is_empty(&self) -> bool {
        self.ephemeral.is_empty() && self.health.is_empty() && self.clusters.is_empty() && self.listing.is_none()
    }

    /// Compares two states. `recorded_clusters` is the value that the records produce.
    fn between(before: Option<&ServiceState>, after: &ServiceState, recorded_clusters: usize) -> Self {
        let known = |one: &Instance| before.and_then(|before| before.ephemeral.get(&one.key()));
        let set = after.ephemeral.values().filter(|one| known(one) != Some(*one));
        let mut ephemeral: Vec<_> = set.map(|one| (one.key(), Some(one.clone()))).collect();
        let gone = before.into_iter().flat_map(|before| before.ephemeral.values()).map(Instance::key);
        ephemeral.extend(gone.filter(|key| !after.ephemeral.contains_key(key)).map(|key| (key, None)));
        let known = |one: &Instance| before.and_then(|before| before.persistent.get(&one.key()));
        let set = after.persistent.values().filter(|one| known(one).is_some_and(|it| it.healthy != one.healthy));
        let health = set.map(|one| (one.key(), one.healthy)).collect();
        let is_new = |name: &&String| before.is_none_or(|before| !before.clusters.contains_key(*name));
        let clusters = after.clusters.keys().filter(is_new).cloned().collect();
        let listing = Listing {
            linked_clusters: after.linked_clusters,
            held: after.held[0],
            recorded_clusters: after.recorded_clusters,
        };
        // A record creates a linked table for a new service; a list leaves the table as it was.
        let linked_clusters = before.is_none_or(|before| before.linked_clusters);
        let by_records = Listing { linked_clusters, held: 0, recorded_clusters };
        Local { ephemeral, health, clusters, listing: (listing != by_records).then_some(listing) }
    }
}

/// The service before the write; `None` when neither the group nor this node knows it.
fn start_of(id: &ServiceId, here: Option<ServiceState>, group: Option<&Persisted>) -> Option<ServiceState> {
    let Some(group) = group else {
        // The group does not know the service, so its persistent part on this node is stale.
        let mut state = here?;
        let fresh = new_service(id);
        state.persistent.clear();
        state.declared_ephemeral = None;
        (state.protect_threshold, state.metadata, state.selector) =
            (fresh.protect_threshold, fresh.metadata, fresh.selector);
        let gone = state.declared && !state.has_instances(true);
        return (!gone).then_some(state);
    };
    let mut state = here.unwrap_or_else(|| new_service(id));
    assign(&mut state, group);
    Some(state)
}

/// Applies the state of the group to a service. Health and the clusters of ephemeral instances stay, as in official
/// members.
fn assign(state: &mut ServiceState, group: &Persisted) {
    state.protect_threshold = group.protect_threshold;
    state.metadata.clone_from(&group.metadata);
    state.selector.clone_from(&group.selector);
    state.declared_ephemeral = group.declared_ephemeral;
    let used: HashSet<_> =
        state.ephemeral.values().chain(state.connected()).map(|one| one.cluster_name.clone()).collect();
    state.clusters.retain(|name, _| group.clusters.contains_key(name) || used.contains(name.as_str()));
    for (name, cluster) in &group.clusters {
        state.clusters.insert(name.clone(), cluster.clone());
    }
    let known = std::mem::take(&mut state.persistent);
    state.persistent = group
        .instances
        .values()
        .map(|instance| {
            let healthy = known.get(&instance.key()).map_or(instance.healthy, |known| known.healthy);
            Instance { healthy, ..instance.clone() }
        })
        .collect();
    for cluster in state.persistent.values().map(|one| one.cluster_name.clone()).collect::<HashSet<_>>() {
        state.ensure_cluster(&cluster);
    }
    state.declared = true;
}

#[cfg(test)]
mod tests {
    use tandem_naming::model::{Cluster, Metadata, health_checker, selector};
    use tandem_naming::write::services::{self, Settings};
    use tandem_naming::write::{clusters, instances};

    use super::*;

    fn id() -> ServiceId {
        ServiceId::new("public", "g@@s")
    }

    fn instance(ip: &str) -> Instance {
        Instance { ip: ip.into(), port: 80, ephemeral: false, ..Instance::default() }
    }

    /// Plans one write, given the state of the group and the service on this node.
    fn plan(
        subject: Subject,
        write: &Write<'_>,
        here: Option<ServiceState>,
        before: Option<Persisted>,
    ) -> Result<Plan, NamingError> {
        let scratch = Scratch::new(&id(), here, before);
        scratch.run(write)?;
        Ok(scratch.plan(subject).unwrap())
    }

    /// Operation and kind of each entry.
    fn kinds(plan: &Plan) -> Vec<String> {
        let kind = |entry: &Entry| {
            let request = entry.clone().into_request();
            let is_meta = entry.key().contains(".domains.meta.");
            format!("{} {}", request.operation, if is_meta { "meta" } else { "list" })
        };
        plan.entries.iter().map(kind).collect()
    }

    fn register(ip: &'static str) -> impl Fn(&Registry, &Consistency) -> Result<(), NamingError> {
        move |registry, consistency| instances::register(registry, consistency, &id(), instance(ip))
    }

    #[test]
    fn a_first_instance_is_two_entries_and_a_second_one_whole_list() {
        // compat/spec/jraft.md §7
        let first = plan(Subject::Instances, &register("a"), None, None).unwrap();
        assert_eq!(kinds(&first), ["Write meta", "Write list"]);
        let before = first.after.unwrap();
        let second = plan(Subject::Instances, &register("b"), None, Some(before.clone())).unwrap();
        assert_eq!(kinds(&second), ["Write list"]);
        let after = second.after.clone().unwrap();
        assert_eq!(after.instances.len(), 2);
        assert!(after.shows(&after) && !before.shows(&after));

        let deregister = |registry: &Registry, consistency: &Consistency| {
            instances::deregister(registry, consistency, &id(), &instance("a").key(), false)
        };
        let third = plan(Subject::Instances, &deregister, None, Some(after.clone())).unwrap();
        assert_eq!((kinds(&third), third.after.unwrap().instances.len()), (vec!["Write list".to_owned()], 1));
        let unknown = plan(Subject::Instances, &deregister, None, None).unwrap();
        assert!(unknown.entries.is_empty());
    }

    #[test]
    fn a_refused_first_instance_leaves_an_empty_service() {
        // Found by a generated sequence at real 1.4.1: the name of the cluster is checked after the service was
        // created.
        let scratch = Scratch::new(&id(), None, None);
        let one = Instance { cluster_name: "服".into(), ..instance("a") };
        let refused = scratch.run(&|registry: &Registry, consistency: &Consistency| {
            instances::register(registry, consistency, &id(), one.clone())
        });
        assert!(refused.is_err());
        assert_eq!(kinds(&scratch.plan(Subject::Instances).unwrap()), ["Write meta"]);
    }

    #[test]
    fn health_set_by_hand_is_a_change_of_this_node_too() {
        // Found by a generated sequence (gs5n480): members keep the health that they know, and the writing node has the
        // new one.
        let before = plan(Subject::Instances, &register("a"), None, None).unwrap().after;
        let key = instance("a").key();
        let patch = |registry: &Registry, consistency: &Consistency| {
            instances::patch(registry, consistency, &id(), &key, |instance| {
                instance.healthy = false;
                Ok(())
            })
        };
        let patched = plan(Subject::Instances, &patch, None, before.clone()).unwrap();
        assert_eq!(
            (kinds(&patched), patched.local.health),
            (vec!["Write list".to_owned()], vec![(key.clone(), false)])
        );
        let again = plan(Subject::Instances, &register("a"), None, before).unwrap();
        assert!(again.local.health.is_empty());
    }

    #[test]
    fn the_groups_state_decides_and_ephemeral_instances_stay() {
        let mut here = new_service(&id());
        let own = Instance { ephemeral: true, ..instance("own") };
        here.ephemeral.insert(own);
        let create = |registry: &Registry, consistency: &Consistency| {
            let (metadata, selector) = (Metadata::default(), selector::parse("")?);
            services::create(registry, consistency, &id(), Settings { protect_threshold: 0.5, metadata, selector })
        };
        let created = plan(Subject::Service, &create, None, None).unwrap();
        assert_eq!(kinds(&created), ["Write meta"]);
        // The group has the service, but this node does not.
        let again = plan(Subject::Service, &create, None, created.after.clone());
        assert!(matches!(again, Err(NamingError::Illegal(_))));

        let registered = plan(Subject::Instances, &register("a"), Some(here), created.after.clone()).unwrap();
        let after = registered.after.unwrap();
        assert_eq!((after.protect_threshold, after.instances.len()), (0.5, 1), "the ephemeral one is not among them");

        let delete = |registry: &Registry, consistency: &Consistency| services::delete(registry, consistency, &id());
        let gone = plan(Subject::Service, &delete, None, Some(after.clone())).unwrap();
        assert_eq!((kinds(&gone), gone.after), (vec!["Delete meta".to_owned()], None));
    }

    #[test]
    fn a_damaged_cluster_goes_no_further() {
        let mut held = Persisted::of(&new_service(&id()));
        held.clusters.insert("BAD".to_owned(), Cluster { check_port: 0, ..Cluster::default() });
        let update = |registry: &Registry, consistency: &Consistency| {
            let health_checker = health_checker::parse("{\"type\":\"NONE\"}")?;
            let cluster = Cluster { health_checker, ..Cluster::default() };
            clusters::update(registry, consistency, &id(), "C", cluster)
        };
        let scratch = Scratch::new(&id(), None, Some(held));
        scratch.run(&update).unwrap();
        assert_eq!(scratch.plan(Subject::Service).map(|_| ()), Err(Poison::Port("BAD".to_owned())));
    }
}
