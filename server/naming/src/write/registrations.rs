//! Writes to instances by the rules of Nacos 2.x: a registration belongs to its client, and keeps its own id, weight and
//! health ([`crate::model::origin`]).
//!
//! | the address already has a registration | after a new one of a connection | after a new one by HTTP |
//! |---|---|---|
//! | of the same connection, or of none | replaced | replaced |
//! | of another connection, with the same data | replaced: mostly the client has reconnected | replaced |
//! | of another connection, with other data | both are listed | replaced |
//!
//! Heartbeats name an address and no connection. While several connections share an address, their nodes therefore repeat
//! the registrations instead. One that is not repeated for `RENEWAL_MS` was held at a node that has died.

use smol_str::SmolStr;
use tandem_common::clock::now_ms;

use super::consistency::Consistency;
use super::instances::{self, ensure_legal_cluster, new_service, written};
use crate::changes::Change;
use crate::error::NamingError;
use crate::model::{Instance, InstanceKey, ServiceId, ServiceState, validate};
use crate::registry::Registry;

/// How long the registration of a connection that shares its address counts without a repetition, ms.
pub(crate) const RENEWAL_MS: i64 = 15_000;

/// Replaces what one client has at one address. All of `given` must have that address and an origin.
///
/// # Errors
/// When a name or size is invalid, or a persistent instance needs the Raft group.
pub fn register(
    registry: &Registry,
    consistency: &Consistency,
    id: &ServiceId,
    given: &[Instance],
) -> Result<(), NamingError> {
    let Some(first) = given.first() else { return Ok(()) };
    if !first.ephemeral {
        consistency.admit("a persistent instance")?;
    }
    if registry.get(id).is_none() {
        validate::later_service(id)?;
    }
    given.iter().try_for_each(validate::size)?;
    registry.upsert(
        id,
        || new_service(id),
        |state| match ensure_legal_cluster(state, &first.cluster_name) {
            Ok(()) => {
                let (now, mut all) = (now_ms(), given.to_vec());
                if let Some(connection) = first.connection() {
                    all.extend(of_others(state, &first.key(), connection, given, now));
                    // The order must not depend on who registered last, or each repetition would be a change.
                    all.sort_by(|one, other| other.connection().cmp(&one.connection()));
                }
                (Ok(()), put(state, all, now))
            }
            Err(error) => (Err(error), Change::default()),
        },
    )
}

/// The registrations of other connections that stay beside `given`.
fn of_others(
    state: &mut ServiceState,
    key: &InstanceKey,
    connection: &SmolStr,
    given: &[Instance],
    now: i64,
) -> Vec<Instance> {
    let ServiceState { ephemeral, renewals, .. } = state;
    let Some(known) = ephemeral.get(key) else { return Vec::new() };
    let was_shared = known.twins().iter().any(|twin| twin.connection() != known.connection());
    let mut stays = |one: &&Instance| {
        let Some(other) = one.connection().filter(|other| *other != connection) else { return false };
        if given.iter().any(|new| new.has_data_of(one)) {
            return false;
        }
        let renewed = renewals.entry((key.clone(), other.clone())).or_insert(now);
        if !was_shared {
            *renewed = now;
        }
        now - *renewed < RENEWAL_MS
    };
    let others: Vec<_> = known.registrations().filter(&mut stays).cloned().collect();
    if !others.is_empty() {
        renewals.retain(|_, renewed| now - *renewed < 4 * RENEWAL_MS);
        renewals.insert((key.clone(), connection.clone()), now);
    }
    others
}

/// Stores the registrations of an address as its record.
fn put(state: &mut ServiceState, all: Vec<Instance>, now: i64) -> Change {
    let Some(mut record) = Instance::of_registrations(all) else { return Change::default() };
    let (key, is_ephemeral) = (record.key(), record.ephemeral);
    record.last_beat = now;
    state.had_later_client = true;
    if record.connection().is_some() {
        record.healthy = !record.stays_unhealthy();
    }
    if is_ephemeral {
        state.removals.returned(&mut record);
        state.has_datum = true;
    } else if let Some(known) = state.persistent.get(&key) {
        // Health checks are the authority on it.
        record.healthy = known.healthy;
    }
    state.held[usize::from(is_ephemeral)] = 0;
    let list = state.instances_mut(is_ephemeral);
    let before = list.digest();
    list.insert(record);
    if list.digest() == before { Change::default() } else { written(is_ephemeral) }
}

/// Removes what a connection has at an address.
///
/// A record of other connections alone stays, unless the client `is_asking`: the record may then be that of its former
/// connection. A connection that is alive registers again when it finds the record gone.
///
/// # Errors
/// As [`instances::deregister`].
pub fn deregister(
    registry: &Registry,
    id: &ServiceId,
    key: &InstanceKey,
    connection: &SmolStr,
    is_asking: bool,
) -> Result<(), NamingError> {
    let Some(service) = registry.get(id) else {
        return instances::deregister(registry, &Consistency::default(), id, key, true);
    };
    registry.update(&service, |state| {
        let known = state.ephemeral.get(key).into_iter().flat_map(Instance::registrations);
        let has_own = known.clone().any(|one| one.connection() == Some(connection));
        let others: Vec<_> = known.filter(|one| one.connection().is_some_and(|it| it != connection)).cloned().collect();
        match (others.is_empty(), has_own) {
            (false, true) => (Ok(()), put(state, others, now_ms())),
            (false, false) if !is_asking => (Ok(()), Change::default()),
            _ => instances::remove(&service, state, key, true),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::Origin;
    use crate::write::beat;

    fn id() -> ServiceId {
        ServiceId::new("public", "G@@a$b")
    }

    fn of(connection: &str, version: &str) -> Instance {
        let origin = Some(Arc::new(Origin { connection: connection.into(), ..Origin::default() }));
        let metadata = Some([("v".to_owned(), version.to_owned())].into());
        Instance { ip: "1.1.1.1".into(), port: 80, metadata, origin, ..Instance::default() }
    }

    fn add(registry: &Registry, given: &[Instance]) {
        register(registry, &Consistency::default(), &id(), given).unwrap();
    }

    fn leave(registry: &Registry, connection: &str, is_asking: bool) {
        deregister(registry, &id(), &of("", "").key(), &connection.into(), is_asking).unwrap();
    }

    fn versions(registry: &Registry) -> Vec<String> {
        registry.get(&id()).unwrap().read().all_shown().map(|it| it.meta("v").unwrap().to_owned()).collect()
    }

    #[test]
    fn each_connection_has_its_own_registrations_at_an_address() {
        let registry = Registry::new();
        add(&registry, &[of("1", "a"), of("1", "b")]);
        add(&registry, &[of("2", "c")]);
        assert_eq!(versions(&registry), ["c", "a", "b"]);
        let revision = registry.revision();
        add(&registry, &[of("1", "a"), of("1", "b")]);
        assert_eq!(registry.revision(), revision, "a repetition is no change");
        leave(&registry, "2", true);
        assert_eq!(versions(&registry), ["a", "b"]);
        leave(&registry, "1", false);
        assert!(versions(&registry).is_empty());
    }

    #[test]
    fn the_end_of_a_former_connection_leaves_the_instance_of_the_new_one() {
        let registry = Registry::new();
        add(&registry, &[of("1", "a")]);
        add(&registry, &[of("2", "a")]);
        leave(&registry, "1", false);
        assert_eq!(versions(&registry), ["a"]);
        leave(&registry, "3", true);
        assert!(versions(&registry).is_empty(), "its new registration may not have arrived");
    }

    #[test]
    fn a_registration_that_is_not_repeated_beside_another_one_goes() {
        let registry = Registry::new();
        add(&registry, &[of("1", "a")]);
        add(&registry, &[of("2", "b")]);
        registry.update(&registry.get(&id()).unwrap(), |state| {
            state.renewals.values_mut().for_each(|renewed| *renewed -= RENEWAL_MS);
            ((), Change::default())
        });
        add(&registry, &[of("2", "b")]);
        assert_eq!(versions(&registry), ["b"]);
    }

    #[test]
    fn heartbeats_do_not_heal_what_a_connection_calls_unhealthy() {
        let registry = Registry::new();
        let origin = Origin { connection: "1".into(), stays_unhealthy: true, twins: Vec::new() };
        add(&registry, &[Instance { origin: Some(Arc::new(origin)), healthy: false, ..of("1", "a") }]);
        beat::refresh(&registry, &id(), &of("", "").key(), now_ms()).unwrap();
        assert!(!registry.get(&id()).unwrap().read().ephemeral[0].healthy);
    }
}
