//! Derives an operator's changes to instances from [their records](tandem_naming::datum::overrides).

use std::collections::BTreeSet;

use bytes::Bytes;
use tandem_naming::datum::overrides;
use tandem_naming::model::{Override, Overrides, ServiceId};

use super::KeyValues;
use super::project::Projection;

/// Applies the record with this key, or its absence. Other keys change nothing.
pub(super) fn changed(to: &Projection, held: &KeyValues, key: &Bytes) {
    if let Some((id, address)) = overrides::address(key) {
        let own = held.get(key).and_then(|value| of_address(to, key, value));
        to.registry().set_override(&id, &address, own.or_else(|| shared(to, held, &id).swap_remove(&address)));
    } else if let Some(id) = overrides::service(key) {
        to.registry().set_overrides(&id, of_service(to, held, &id));
    }
}

/// Applies all records of a table that has replaced another one.
pub(super) fn replaced(to: &Projection, before: &KeyValues, held: &KeyValues) {
    let service = |key: &Bytes| overrides::address(key).map(|(id, _)| id).or_else(|| overrides::service(key));
    for id in before.keys().chain(held.keys()).filter_map(service).collect::<BTreeSet<_>>() {
        to.registry().set_overrides(&id, of_service(to, held, &id));
    }
}

fn of_service(to: &Projection, held: &KeyValues, id: &ServiceId) -> Overrides {
    let beginning = Bytes::from(overrides::address_keys(id));
    let own = held.range(beginning.clone()..).take_while(|(key, _)| key.starts_with(&beginning));
    let mut all = shared(to, held, id);
    all.extend(own.filter_map(|(key, value)| Some((overrides::address(key)?.1, of_address(to, key, value)?))));
    all
}

/// The record that all addresses of a service share.
fn shared(to: &Projection, held: &KeyValues, id: &ServiceId) -> Overrides {
    let key = overrides::key(id);
    let read = |value: &Bytes| overrides::read(value).inspect_err(|error| to.not_readable(&key, error)).ok();
    held.get(key.as_bytes()).and_then(read).unwrap_or_default()
}

fn of_address(to: &Projection, key: &[u8], value: &[u8]) -> Option<Override> {
    serde_json::from_slice(value).inspect_err(|error| to.not_readable(&String::from_utf8_lossy(key), error)).ok()
}
