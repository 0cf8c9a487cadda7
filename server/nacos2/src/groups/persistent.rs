//! Persistent instances: one for each address and service, whatever its cluster. Their health is in the log.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use serde_json::{Value as Json, json};
use smol_str::SmolStr;
use tandem_naming::model::{Instance, InstanceId, ServiceId};
use tandem_naming::write::instances::{new_service, written};
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;

use super::beans::{self, bean, text};
use super::machine::{Operation, PreparedWrite, Records, Shown, hash_of, map_in};
use crate::hessian::{self, Value};
use crate::instances::{Names, PublishInfo, client_id, plain_metadata};

/// The id of a client, and a service.
pub(super) type Key = (SmolStr, Names);

#[derive(Default)]
pub(crate) struct Persistent(BTreeMap<Key, Instance>);

impl Persistent {
    pub(super) fn request(operation: Operation, id: &ServiceId, instance: &Instance) -> WriteRequest {
        let fields = [
            ("instanceId", instance.id().as_deref().into()),
            ("ip", instance.ip.as_str().into()),
            ("port", Value::Int(instance.port)),
            ("weight", Value::Double(instance.weight)),
            ("healthy", Value::Bool(instance.healthy)),
            ("enabled", Value::Bool(instance.enabled)),
            ("ephemeral", Value::Bool(false)),
            ("clusterName", instance.cluster_name.as_str().into()),
            ("serviceName", (*id.name).into()),
            ("metadata", beans::map_of(plain_metadata(instance))),
        ];
        let fields = [
            ("clientId", client_id(instance).as_str().into()),
            ("service", beans::service(&Names::of(id), false)),
            ("instance", Value::object("com.alibaba.nacos.api.naming.pojo.Instance", fields)),
        ];
        operation.write::<Self>(&bean("service.impl.PersistentClientOperationServiceImpl$InstanceStoreRequest", fields))
    }

    fn set(&mut self, key: Key, now: Option<Instance>, shown: &Shown) {
        let id = key.1.id();
        let before = match &now {
            Some(now) => self.0.insert(key, now.clone()),
            None => self.0.remove(&key),
        };
        if before == now {
            return;
        }
        shown.registry.upsert(
            &id,
            || new_service(&id),
            |state| {
                if let Some(gone) = before.map(|it| it.key()).filter(|key| now.iter().all(|now| now.key() != *key)) {
                    state.persistent.shift_remove(&gone);
                }
                if let Some(now) = now {
                    state.ensure_cluster(&now.cluster_name);
                    state.persistent.insert(now);
                    state.declared_ephemeral = state.declared_ephemeral.and(Some(false));
                }
                state.had_later_client = true;
                ((), written(false))
            },
        );
    }
}

/// Reads an `InstancePublishInfo`, or with other names for two fields an `Instance`.
fn read_info(object: &Value, [cluster, data]: [&str; 2], id: &ServiceId) -> Result<Instance> {
    let entry = |(name, value): &(Value, Value)| {
        let json = value.text().map(Json::from).or(value.flag().map(Json::from)).or(value.double().map(Json::from));
        Some((name.text()?.to_owned(), json?))
    };
    let info = PublishInfo {
        ip: text(object, "ip")?,
        port: object.get("port").int().context("no port")?,
        healthy: object.get("healthy").flag().context("no health")?,
        cluster: text(object, cluster).ok(),
        extend_datum: object.get(data).pairs().iter().filter_map(entry).collect(),
    };
    Ok(info.instance(id, false, ""))
}

fn write_info(instance: &Instance) -> Value {
    let PublishInfo { ip, port, healthy, cluster, extend_datum } = PublishInfo::of(instance);
    let value = |json: &Json| match json {
        Json::Bool(flag) => Value::Bool(*flag),
        other => other.as_f64().map_or_else(|| other.as_str().into(), Value::Double),
    };
    let data = Value::map(extend_datum.iter().map(|(name, json)| (name.as_str().into(), value(json))));
    let address = [("ip", ip.as_str().into()), ("port", Value::Int(port)), ("cluster", cluster.as_deref().into())];
    bean(
        "pojo.InstancePublishInfo",
        address.into_iter().chain([("healthy", Value::Bool(healthy)), ("extendDatum", data)]),
    )
}

impl Records for Persistent {
    const GROUP: &str = "naming_persistent_service_v2";
    const ARCHIVE: &str = "persistent_instance.zip";
    type Write = (Operation, Key, Option<Instance>);

    fn parse(request: &WriteRequest) -> Result<Self::Write> {
        let (operation, data) = Operation::read(request)?;
        let (key, given) = ((text(&data, "clientId")?, beans::names(data.get("service"))?), data.get("instance"));
        if operation == Operation::Delete {
            return Ok((operation, key, None));
        }
        let mut instance = read_info(given, ["clusterName", "metadata"], &key.1.id())?;
        instance.weight = given.get("weight").double().context("no weight")?;
        instance.enabled = given.get("enabled").flag().context("no flag `enabled`")?;
        instance.instance_id = match given.get("instanceId").text() {
            None | Some("") => InstanceId::None,
            Some(text) if instance.is_usual_id(text) => InstanceId::Usual,
            Some(text) => text.into(),
        };
        Ok((operation, key, Some(instance)))
    }

    fn prepare(request: &mut WriteRequest, _: &Shown) -> Result<PreparedWrite> {
        let (operation, key, instance) = Self::parse(request)?;
        let health =
            instance.filter(|_| operation == Operation::Change).map(|checked| (checked.key(), checked.healthy));
        Ok(PreparedWrite::Instance { key, health })
    }

    fn apply(&mut self, (operation, key, instance): Self::Write, shown: &Shown) {
        if operation != Operation::Change || self.0.contains_key(&key) {
            self.set(key, instance, shown);
        }
    }

    fn hash(&self) -> u64 {
        hash_of(self.0.iter().map(|((_, names), instance)| json!([names, PublishInfo::of(instance)])))
    }

    fn save(&self, _: &Shown) -> Option<(String, Vec<u8>)> {
        let all: Vec<_> = self.0.iter().collect();
        let clients = all.chunk_by(|one, other| one.0.0 == other.0.0).map(|held| {
            let id = Value::from(held[0].0.0.as_str());
            let column = |of: fn(&Names) -> &str| Value::list(held.iter().map(|((_, names), _)| of(names).into()));
            let fields = [
                ("clientId", id.clone()),
                ("attributes", bean("client.ClientAttributes", [("clientAttributes", Value::map([]))])),
                ("namespaces", column(|it| &it.namespace)),
                ("groupNames", column(|it| &it.group)),
                ("serviceNames", column(|it| &it.name)),
                ("instancePublishInfos", Value::list(held.iter().map(|(_, instance)| write_info(instance)))),
            ];
            (id, bean("client.ClientSyncData", fields))
        });
        Some(("instance".to_owned(), hessian::encode(&Value::map(clients))))
    }

    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()> {
        let mut gone: BTreeSet<Key> = self.0.keys().cloned().collect();
        for (_, client) in map_in(files)?.pairs() {
            for (row, info) in client.get("instancePublishInfos").items().iter().enumerate() {
                let cell = |column| client.get(column).items().get(row).map(|it| it.text().unwrap_or_default().into());
                let [Some(namespace), Some(group), Some(name)] = ["namespaces", "groupNames", "serviceNames"].map(cell)
                else {
                    anyhow::bail!("an instance has no service");
                };
                let key = (text(client, "clientId")?, Names { namespace, group, name });
                let instance = read_info(info, ["cluster", "extendDatum"], &key.1.id())?;
                gone.remove(&key);
                self.set(key, Some(instance), shown);
            }
        }
        gone.into_iter().for_each(|key| self.set(key, None, shown));
        Ok(())
    }
}
