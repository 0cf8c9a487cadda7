//! The messages of Distro (compat/spec/members-2.md §3).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use tandem_naming::model::{Instance, ServiceId};

use crate::instances::{Names, PublishInfo};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Operation {
    Add,
    Change,
    Delete,
    Verify,
    Snapshot,
    Query,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Request {
    pub(super) data_operation: Operation,
    #[serde(flatten)]
    pub(super) body: Body,
}

/// A response, and the rest of a request.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Body {
    #[serde(skip_serializing_if = "Option::is_none")]
    distro_data: Option<Data>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    distro_key: Key,
    r#type: Option<Operation>,
    /// JSON in Base64.
    content: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Key {
    resource_key: SmolStr,
    resource_type: SmolStr,
}

impl Request {
    pub(crate) fn new(operation: Operation, client: &str, content: &[u8]) -> Self {
        Request { data_operation: operation, body: Body::new(operation, client, content) }
    }
}

impl Body {
    pub(super) fn new(operation: Operation, client: &str, content: &[u8]) -> Self {
        let resource_type = SmolStr::new_static("Nacos:Naming:v2:ClientData");
        let distro_key = Key { resource_key: client.into(), resource_type };
        Body {
            distro_data: Some(Data { distro_key, r#type: Some(operation), content: Some(STANDARD.encode(content)) }),
        }
    }

    pub(super) fn client(&self) -> &str {
        self.distro_data.as_ref().map_or("", |data| &data.distro_key.resource_key)
    }

    pub(super) fn content(&self) -> Result<Vec<u8>, base64::DecodeError> {
        STANDARD.decode(self.distro_data.as_ref().and_then(|data| data.content.as_deref()).unwrap_or_default())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Verification {
    pub(super) client_id: SmolStr,
    #[serde(default)]
    pub(super) revision: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Snapshot<T> {
    pub(crate) client_sync_data_list: Vec<T>,
}

/// The official `ClientSyncData`: a client with all its instances. Lists run in parallel.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ClientData {
    pub(crate) client_id: SmolStr,
    attributes: Attributes,
    #[serde(flatten)]
    services: Services,
    instance_publish_infos: Vec<PublishInfo>,
    batch_instance_data: Batches,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Attributes {
    client_attributes: Revision,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Revision {
    revision: i64,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Services {
    namespaces: Vec<SmolStr>,
    group_names: Vec<SmolStr>,
    service_names: Vec<SmolStr>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Batches {
    #[serde(flatten)]
    services: Services,
    batch_instance_publish_infos: Vec<Batch>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Batch {
    instance_publish_infos: Vec<PublishInfo>,
}

impl Services {
    fn push(&mut self, id: &ServiceId) {
        let Names { namespace, group, name } = Names::of(id);
        self.namespaces.push(namespace);
        self.group_names.push(group);
        self.service_names.push(name);
    }

    fn ids(self) -> impl Iterator<Item = ServiceId> {
        let names = self.namespaces.into_iter().zip(self.group_names).zip(self.service_names);
        names.map(|((namespace, group), name)| Names { namespace, group, name }.id())
    }
}

impl ClientData {
    /// Official members read the revision as a signed 32-bit number.
    pub(super) fn new(client_id: SmolStr, revision: i32) -> Self {
        let attributes = Attributes { client_attributes: Revision { revision: revision.into() } };
        ClientData { client_id, attributes, ..ClientData::default() }
    }

    pub(super) fn revision(&self) -> i64 {
        self.attributes.client_attributes.revision
    }

    /// Adds all that the client has in a service.
    pub(super) fn push<'a>(&mut self, id: &ServiceId, instances: impl IntoIterator<Item = &'a Instance>) {
        self.push_as(false, id, instances);
    }

    /// The same. With `is_batch`, a single instance becomes a batch too.
    pub(super) fn push_as<'a>(
        &mut self,
        is_batch: bool,
        id: &ServiceId,
        instances: impl IntoIterator<Item = &'a Instance>,
    ) {
        let mut instance_publish_infos: Vec<_> = instances.into_iter().map(PublishInfo::of).collect();
        if instance_publish_infos.len() == 1 && !is_batch {
            self.services.push(id);
            self.instance_publish_infos.append(&mut instance_publish_infos);
        } else {
            self.batch_instance_data.services.push(id);
            self.batch_instance_data.batch_instance_publish_infos.push(Batch { instance_publish_infos });
        }
    }

    /// The instances in each service. `connection` is empty for a client without one.
    pub(crate) fn services(self, connection: &str) -> Vec<(ServiceId, Vec<Instance>)> {
        let single = self.services.ids().zip(self.instance_publish_infos.into_iter().map(|it| vec![it]));
        let Batches { services, batch_instance_publish_infos } = self.batch_instance_data;
        let batches = services.ids().zip(batch_instance_publish_infos.into_iter().map(|it| it.instance_publish_infos));
        let instances = |id: &ServiceId, all: Vec<PublishInfo>| {
            all.into_iter().map(|info| info.instance(id, true, connection)).collect()
        };
        single.chain(batches).map(|(id, all)| (id.clone(), instances(&id, all))).collect()
    }
}
