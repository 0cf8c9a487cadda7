//! An operator's changes to instances, which Nacos calls their metadata.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use serde_json::json;
use smol_str::SmolStr;
use tandem_naming::model::{InstanceKey, Override, OverrideRecord, ServiceId};
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;

use super::beans::{self, bean};
use super::machine::{Operation, Records, Shown, hash_of, map_in};
use crate::hessian::{self, Value};
use crate::instances::Names;

/// A service, and `ip:port:cluster`.
type Key = (Names, SmolStr);

#[derive(Default)]
pub(crate) struct Overrides(BTreeMap<Key, Override>);

impl Overrides {
    /// Sets or removes the changes at an address.
    pub(super) fn request(id: &ServiceId, address: &InstanceKey, changes: Option<&Override>) -> WriteRequest {
        let tag = format!("{}:{}:{}", address.ip, address.port, address.cluster);
        let operation = if changes.is_some() { Operation::Change } else { Operation::Delete };
        operation.write::<Self>(&beans::operation(&Names::of(id), Some(&tag), changes.map_or(Value::Null, write)))
    }

    fn set(&mut self, key: Key, changes: Option<Override>, shown: &Shown) {
        if let Some(address) = address(&key.1).filter(|_| self.0.get(&key) != changes.as_ref()) {
            shown.registry.set_override(&key.0.id(), &address, changes.clone());
        }
        match changes {
            Some(changes) => self.0.insert(key, changes),
            None => self.0.remove(&key),
        };
    }
}

fn address(tag: &str) -> Option<InstanceKey> {
    let (rest, cluster) = tag.rsplit_once(':')?;
    let (ip, port) = rest.rsplit_once(':')?;
    Some(InstanceKey { ip: ip.into(), port: port.parse().ok()?, cluster: cluster.into() })
}

fn read(record: &Value) -> Result<Override> {
    let (weight, enabled) = record.get("weight").double().zip(record.get("enabled").flag()).context("no changes")?;
    Ok(OverrideRecord { weight, enabled, metadata: beans::metadata(record.get("extendData")) }.into())
}

fn write(changes: &Override) -> Value {
    let OverrideRecord { weight, enabled, metadata } = changes.record();
    let fields = [
        ("weight", Value::Double(*weight)),
        ("enabled", Value::Bool(*enabled)),
        ("extendData", beans::map_of(metadata)),
    ];
    bean("metadata.InstanceMetadata", fields)
}

impl Records for Overrides {
    const GROUP: &str = "naming_instance_metadata";
    const ARCHIVE: &str = "instance_metadata.zip";
    type Write = (Key, Option<Override>);

    fn parse(request: &WriteRequest) -> Result<Self::Write> {
        let (operation, data) = Operation::read(request)?;
        let changes = (operation != Operation::Delete).then(|| read(data.get("metadata"))).transpose()?;
        Ok(((beans::names(&data)?, beans::text(&data, "tag")?), changes))
    }

    fn apply(&mut self, (key, changes): Self::Write, shown: &Shown) {
        let removed = address(&key.1).filter(|_| changes.is_none() && self.0.contains_key(&key));
        if removed.is_some_and(|address| shown.rescue.keeps(&shown.registry, key.0.id(), address)) {
            // The records follow the log at every member. Only what this node shows waits for the next entry.
            self.0.remove(&key);
        } else {
            self.set(key, changes, shown);
        }
    }

    fn hash(&self) -> u64 {
        hash_of(self.0.iter().map(|record| json!(record)))
    }

    fn save(&self, shown: &Shown) -> Option<(String, Vec<u8>)> {
        let all: Vec<_> = self.0.iter().collect();
        let services = all.chunk_by(|one, other| one.0.0 == other.0.0).map(|held| {
            let by_tag = held.iter().map(|((_, tag), changes)| (tag.as_str().into(), write(changes)));
            (beans::service_as_shown(&held[0].0.0, shown), Value::map(by_tag))
        });
        Some(("metadata".to_owned(), hessian::encode(&Value::map(services))))
    }

    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()> {
        let mut gone: BTreeSet<Key> = self.0.keys().cloned().collect();
        for (service, by_tag) in map_in(files)?.pairs() {
            for (tag, record) in by_tag.pairs() {
                let key = (beans::names(service)?, tag.text().context("no address")?.into());
                gone.remove(&key);
                self.set(key, Some(read(record)?), shown);
            }
        }
        gone.into_iter().for_each(|key| self.set(key, None, shown));
        Ok(())
    }
}
