//! What one connection has registered in one service, in memory and between members.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::error::NamingError;
use crate::model::{DEFAULT_CLUSTER, Instance, InstanceId, InstanceKey, Metadata, Origin, ServiceId, validate};

/// What one connection has registered at one address: mostly one instance, and never none.
pub type Registrations = Arc<[Instance]>;

/// The instances of a connection in a service. Without any, it is the tombstone of an earlier publication.
#[derive(Debug, Clone)]
pub(super) struct Publication {
    /// The place in the log of its holder.
    pub(super) revision: u64,
    pub(super) connection: SmolStr,
    pub(super) service: ServiceId,
    pub(super) held: Box<[Registrations]>,
    /// Addresses that the connection gave up.
    pub(super) withdrawn: Box<[InstanceKey]>,
    /// When the client asked for this, ms since the epoch. Later than all claims that its holder knew at these addresses.
    pub(super) at: i64,
    /// The latest claim that the connection has outlived, and at least `at`.
    pub(super) confirmed: i64,
    /// Whether the client was sent to another node, so that it will confirm nothing.
    pub(super) is_leaving: bool,
}

impl Publication {
    /// All its addresses, each with its registrations unless it is withdrawn.
    pub(super) fn addresses(&self) -> impl Iterator<Item = (InstanceKey, Option<&Registrations>)> {
        let held = self.held.iter().map(|given| (given[0].key(), Some(given)));
        held.chain(self.withdrawn.iter().map(|key| (key.clone(), None)))
    }

    /// About its size in a message.
    pub(super) fn bytes(&self) -> usize {
        let held: usize = self.held.iter().flat_map(|given| given.iter()).map(|one| 64 + one.metadata_bytes()).sum();
        160 + self.service.name.len() + held + 64 * self.withdrawn.len()
    }
}

/// A [`Publication`] in a message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Written {
    revision: u64,
    connection: SmolStr,
    namespace: SmolStr,
    name: Arc<str>,
    at: i64,
    confirmed: i64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_leaving: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    held: Vec<Vec<Registration>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    withdrawn: Vec<InstanceKey>,
}

/// The fields of an instance that its client chooses. Usual values are left out.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Registration {
    ip: SmolStr,
    port: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<SmolStr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<SmolStr>,
    /// As bits, because JSON has no `NaN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    weight: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    disabled: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unhealthy: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Metadata>,
}

impl From<&Instance> for Registration {
    fn from(one: &Instance) -> Self {
        Registration {
            ip: one.ip.clone(),
            port: one.port,
            cluster: (one.cluster_name != DEFAULT_CLUSTER).then(|| one.cluster_name.clone()),
            id: if let InstanceId::Other(id) = &one.instance_id { Some(id.clone()) } else { None },
            weight: (one.weight != 1.0).then(|| one.weight.to_bits()),
            disabled: !one.enabled,
            unhealthy: one.stays_unhealthy(),
            metadata: one.metadata.clone().filter(|metadata| !metadata.is_empty()),
        }
    }
}

impl From<&Publication> for Written {
    fn from(publication: &Publication) -> Self {
        Written {
            revision: publication.revision,
            connection: publication.connection.clone(),
            namespace: publication.service.namespace.clone(),
            name: Arc::clone(&publication.service.name),
            at: publication.at,
            confirmed: publication.confirmed,
            is_leaving: publication.is_leaving,
            held: publication.held.iter().map(|given| given.iter().map(Registration::from).collect()).collect(),
            withdrawn: publication.withdrawn.to_vec(),
        }
    }
}

impl Written {
    pub(super) fn instances(&self) -> usize {
        self.held.iter().map(Vec::len).sum()
    }

    /// Validates the publication. `share` gets all its instances, and returns the identity to keep for the service.
    pub(super) fn read(
        self,
        share: impl FnOnce(ServiceId, &mut dyn Iterator<Item = &mut Instance>) -> ServiceId,
    ) -> Result<Publication, NamingError> {
        let Written { revision, connection, namespace, name, at, confirmed, is_leaving, held, withdrawn } = self;
        let service = ServiceId::new(namespace, name);
        validate::later_service(&service)?;
        let origin = |stays_unhealthy| Origin { connection: connection.clone(), stays_unhealthy, twins: Vec::new() };
        let usual = Arc::new(origin(false));
        let instance = |given: Registration| Instance {
            instance_id: given.id.map_or(InstanceId::Usual, InstanceId::Other),
            ip: given.ip,
            port: given.port,
            weight: given.weight.map_or(1.0, f64::from_bits),
            healthy: !given.unhealthy,
            enabled: !given.disabled,
            cluster_name: given.cluster.unwrap_or(SmolStr::new_static(DEFAULT_CLUSTER)),
            service_name: Arc::clone(&service.name).into(),
            metadata: Some(given.metadata.unwrap_or_default()),
            app: Some("DEFAULT".into()),
            origin: Some(if given.unhealthy { Arc::new(origin(true)) } else { Arc::clone(&usual) }),
            ..Instance::default()
        };
        let mut held: Vec<Vec<Instance>> =
            held.into_iter().map(|all| all.into_iter().map(instance).collect()).collect();
        for given in &held {
            let first = given.first().ok_or_else(|| NamingError::illegal("an address has no instance"))?;
            validate::cluster_name_syntax(&first.cluster_name)?;
        }
        let service = share(service, &mut held.iter_mut().flatten());
        let held = held.into_iter().map(Arc::from).collect();
        Ok(Publication { revision, connection, service, held, withdrawn: withdrawn.into(), at, confirmed, is_leaving })
    }
}
