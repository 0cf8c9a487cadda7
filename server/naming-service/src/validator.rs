//! Validates the names and the instances in requests, and builds the records to register.
//!
//! Nacos 2.x allows more names and values than Nacos 1.4 ([`crate::rules`]). The function [`checked`] applies the rules of 1.4.
//! The methods of [`NamingService`] apply those of 2.x, and those of 1.4 as well while the cluster has such a member.

use std::sync::Arc;

use smol_str::{SmolStr, format_smolstr};
use tandem_common::clock::now_ms;
use tandem_common::compat::{Behaviour, Parameter};
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use tandem_naming::model::origin::REGISTRATIONS_MAX;
use tandem_naming::model::validate::{self, illegal_characters};
use tandem_naming::model::{
    DEFAULT_CLUSTER, INSTANCE_ID_GENERATOR, Instance, InstanceId, Metadata, Origin, ServiceId, USUAL_ID,
};

use crate::NamingService;
use crate::rules::{ILLEGAL_PORT, Rejection, group, namespace};

/// Maximum length of an id that a client chooses, bytes.
const ID_BYTES_MAX: usize = 4096;

fn invalid_parameter(error: NamingError) -> Rejection {
    Rejection::Parameter(error.to_string())
}

/// An instance with its address trimmed, and in the default cluster if it names none.
fn with_usual_address(given: Instance) -> Instance {
    let cluster_name = if java::is_blank(&given.cluster_name) { DEFAULT_CLUSTER.into() } else { given.cluster_name };
    Instance { ip: java::trim(&given.ip).into(), cluster_name, ..given }
}

/// Returns the record to register for an instance. It takes over only the fields that every version lets a client choose.
fn record(id: &ServiceId, given: Instance) -> Instance {
    let Instance { ip, port, weight, healthy, enabled, ephemeral, cluster_name, metadata, .. } = given;
    Instance {
        ip,
        port,
        weight,
        healthy,
        enabled,
        ephemeral,
        cluster_name,
        service_name: Arc::clone(&id.name).into(),
        metadata: Some(metadata.filter(|metadata| !metadata.is_empty()).unwrap_or_default()),
        app: Some("DEFAULT".into()),
        ..Instance::default()
    }
}

/// Whether Nacos 2.x rejects a character in the name of a service and in an address.
fn is_excluded(character: char) -> bool {
    character.is_whitespace() || ('\u{4e00}'..='\u{9fa5}').contains(&character)
}

/// Validates an instance as an owner with the rules of Nacos 1.4 will, and returns the record to register. The fields that a server assigns, such as
/// the id, are not taken from the client.
///
/// # Errors
/// When the owner would refuse the service or the instance.
pub fn checked(id: &ServiceId, given: Instance, ephemeral: bool) -> Result<Instance, NamingError> {
    let instance = Instance { ephemeral, ..record(id, with_usual_address(given)) };
    if instance.ip.is_empty() {
        return Err(NamingError::illegal("Param 'ip' is required."));
    }
    validate::service(id)?;
    validate::storable_namespace(id)?;
    validate::cluster_name_syntax(&instance.cluster_name)?;
    validate::instance(&instance)?;
    validate::size(&instance)?;
    Ok(instance)
}

impl NamingService {
    /// Rejects the parameter with this name unless it is legal, or the operator has switched these checks off.
    fn check_characters(&self, name: &str, is_legal: impl FnOnce() -> bool) -> Result<(), Rejection> {
        if self.settings.checks_parameters && !is_legal() {
            return Err(Rejection::Parameter(illegal_characters(name)));
        }
        Ok(())
    }

    /// Validates a parameter, if the emulated version of Nacos does.
    ///
    /// # Errors
    /// When it is invalid.
    pub fn check_parameter(&self, parameter: Parameter, text: &str) -> Result<(), Rejection> {
        self.compat.check(parameter, text).map_err(Rejection::Parameter)
    }

    /// As [`Self::check_parameter`], for the names of clusters, with commas between them.
    ///
    /// # Errors
    /// When one is invalid.
    pub fn check_clusters(&self, names: &str) -> Result<(), Rejection> {
        names.split(',').try_for_each(|name| self.check_parameter(Parameter::Cluster, name))
    }

    /// As [`Self::check_parameter`], for metadata.
    ///
    /// # Errors
    /// When it is too long.
    pub fn check_metadata(&self, metadata: Option<&Metadata>) -> Result<(), Rejection> {
        let entries = metadata.into_iter().flat_map(|metadata| metadata.iter());
        self.compat
            .check_metadata(entries.flat_map(|(name, value)| [name.as_str(), value]))
            .map_err(Rejection::Parameter)
    }

    /// The limit of [`Self::check_metadata`], in characters.
    pub fn metadata_max(&self) -> Option<usize> {
        self.compat.metadata_max()
    }

    /// The service with these names. A blank namespace or group is the default one.
    ///
    /// # Errors
    /// When a name is invalid.
    pub fn service(&self, namespace_id: &str, group_name: &str, name: &str) -> Result<ServiceId, Rejection> {
        let namespace_id = namespace(namespace_id);
        let group = group(group_name);
        let name = java::trim(name);
        self.check_parameter(Parameter::Namespace, namespace_id)?;
        self.check_parameter(Parameter::Service, name)?;
        self.check_parameter(Parameter::Group, group)?;
        self.check_characters("namespaceId/tenant", || !namespace_id.contains(char::is_whitespace))?;
        self.check_characters("serviceName", || !name.chars().skip(1).any(is_excluded))?;
        self.check_characters("group", || {
            group.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_:.".contains(&byte))
        })?;
        if group.contains('@') {
            return Err(Rejection::Parameter(illegal_characters("group")));
        }
        let id = ServiceId::new(namespace_id, [group, validate::SPLITTER, name].concat());
        validate::later_service(&id).map_err(invalid_parameter)?;
        Ok(id)
    }

    /// Validates a service that an operator creates.
    ///
    /// # Errors
    /// When a member could not hold its name.
    pub fn check_new_service(&self, id: &ServiceId) -> Result<(), Rejection> {
        validate::service(id).or_else(|error| self.rules().require_2x(error))
    }

    /// Validates the address of an instance, and gives it the default cluster if it has none.
    ///
    /// # Errors
    /// When a part of the address is invalid.
    pub fn check_address(&self, given: Instance) -> Result<Instance, Rejection> {
        let instance = with_usual_address(given);
        let Instance { ip, port, cluster_name, .. } = &instance;
        self.check_parameter(Parameter::Cluster, cluster_name)?;
        self.check_parameter(Parameter::Ip, ip)?;
        self.check_characters("cluster", || {
            cluster_name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        })?;
        self.check_characters("ip", || !ip.contains(is_excluded))?;
        if self.settings.checks_parameters && u16::try_from(*port).is_err() {
            return Err(Rejection::Parameter(ILLEGAL_PORT.to_owned()));
        }
        if ip.is_empty() {
            return Err(Rejection::Parameter("Param 'ip' is required.".to_owned()));
        }
        validate::size(&instance).map_err(invalid_parameter)?;
        Ok(instance)
    }

    /// As [`Self::check_address`], and validates the data of the instance as well.
    ///
    /// # Errors
    /// When the instance is invalid.
    pub fn check_instance(&self, given: Instance) -> Result<Instance, Rejection> {
        self.check_metadata(given.metadata.as_ref())?;
        self.check_heartbeat_instance(given)
    }

    /// Validates an instance except for the size of its metadata, which Nacos does not limit in a heartbeat.
    fn check_heartbeat_instance(&self, given: Instance) -> Result<Instance, Rejection> {
        let instance = self.check_address(given)?;
        let interval = heart_beat_interval(&instance);
        if heart_beat_timeout(&instance) < interval || ip_delete_timeout(&instance) < interval {
            let message = "Instance 'heart beat interval' must less than 'heart beat timeout' and 'ip delete timeout'.";
            return Err(Rejection::Instance(message.to_owned()));
        }
        if validate::cluster_name_syntax(&instance.cluster_name).is_err() {
            return Err(Rejection::Instance(format!(
                "Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: {})",
                instance.cluster_name
            )));
        }
        Ok(instance)
    }

    /// Validates an instance, and returns the registration to write. `connection` is the id of the gRPC connection that
    /// will hold it, or empty. An instance without an id keeps none.
    ///
    /// # Errors
    /// When the instance is invalid, or does not fit its service or the members.
    pub fn check_registration(
        &self,
        id: &ServiceId,
        given: Instance,
        connection: &SmolStr,
    ) -> Result<Instance, Rejection> {
        self.registration(id, self.check_instance(given)?, connection)
    }

    /// As [`Self::check_registration`], for the instance in a heartbeat.
    pub(crate) fn check_heartbeat_registration(&self, id: &ServiceId, given: Instance) -> Result<Instance, Rejection> {
        self.registration(id, self.check_heartbeat_instance(given)?, &SmolStr::default())
    }

    /// Builds the record for a valid instance, and checks that it fits its service and the members.
    fn registration(&self, id: &ServiceId, given: Instance, connection: &SmolStr) -> Result<Instance, Rejection> {
        let ephemeral = given.ephemeral;
        // No heartbeat makes the instance of a gRPC connection healthy.
        let stays_unhealthy = !given.healthy && !connection.is_empty();
        let origin = Some(Arc::new(Origin { connection: connection.clone(), stays_unhealthy, twins: Vec::new() }));
        let mut instance = Instance { instance_id: given.instance_id.clone(), origin, ..record(id, given) };
        if self.compat.has(Behaviour::ParameterCheck) && instance.instance_id == InstanceId::Usual {
            check_generator(&instance)?;
        }
        instance.instance_id = stored_id(&instance)?;
        let rules = self.rules();
        if rules.is_2x() {
            self.check_kind(id, ephemeral)?;
        } else if let Err(error) = checked(id, instance.clone(), ephemeral) {
            rules.require_2x(error)?;
        }
        Ok(instance)
    }

    /// By the rules of Nacos 2.x, a service has either ephemeral or persistent instances.
    fn check_kind(&self, id: &ServiceId, is_ephemeral: bool) -> Result<(), Rejection> {
        let is_of_other_kind = self.parts.registry.get(id).is_some_and(|service| {
            let state = service.read();
            match state.declared_ephemeral {
                Some(declared) => declared != is_ephemeral,
                // Clients of 1.x may have given the service both kinds. Either kind is accepted then.
                None => !state.has_instances(is_ephemeral) && state.has_instances(!is_ephemeral),
            }
        });
        if !is_of_other_kind {
            return Ok(());
        }
        let (kind, other) = if is_ephemeral { ("ephemeral", "persistent") } else { ("persistent", "ephemeral") };
        Err(Rejection::Kind(format!("Current service {} is {other} service, can't register {kind} instance.", id.name)))
    }
}

/// Groups the registrations of a batch by their addresses. Equal ones count once.
///
/// # Errors
/// When an address has too many.
pub fn by_address(batch: Vec<Instance>) -> Result<Vec<Arc<[Instance]>>, Rejection> {
    let mut addresses = indexmap::IndexMap::<_, Vec<Instance>>::with_capacity(batch.len());
    for instance in batch {
        let known = addresses.entry(instance.key()).or_insert_with(|| Vec::with_capacity(1));
        if !known.iter().any(|one| one.has_data_of(&instance)) {
            known.push(instance);
        }
        if known.len() > REGISTRATIONS_MAX {
            return Err(Rejection::Parameter(format!(
                "an address may have at most {REGISTRATIONS_MAX} different instances"
            )));
        }
    }
    Ok(addresses.into_values().map(Arc::from).collect())
}

/// Validates the generator that the metadata names for the id.
fn check_generator(instance: &Instance) -> Result<(), Rejection> {
    match instance.meta(INSTANCE_ID_GENERATOR) {
        Some(name) if !java::is_blank(name) && name != "simple" && name != "snowflake" => {
            Err(Rejection::Instance("The InstanceIdGenerator type is not found".to_owned()))
        }
        _ => Ok(()),
    }
}

/// The id of a registration, in the form that lists store. [`InstanceId::Usual`] asks the server to make one.
fn stored_id(instance: &Instance) -> Result<InstanceId, Rejection> {
    let is_snowflake = || instance.meta(INSTANCE_ID_GENERATOR).is_some_and(|it| it.eq_ignore_ascii_case("snowflake"));
    match &instance.instance_id {
        InstanceId::Other(text) if text.len() > ID_BYTES_MAX => {
            Err(Rejection::Parameter(format!("Param 'instanceId' has more than {ID_BYTES_MAX} bytes")))
        }
        InstanceId::Other(text) if text == USUAL_ID || instance.is_usual_id(text) => Ok(InstanceId::Usual),
        InstanceId::Usual if is_snowflake() => {
            /// The start of time in official ids, ms since the epoch.
            const EPOCH_MS: i64 = 1_533_429_240_000;
            // Random bits stand for the number of the node and its sequence.
            let number = ((now_ms() - EPOCH_MS) << 22) | rand::random_range(0..1 << 22);
            Ok(format_smolstr!("{number}#{}#{}", instance.cluster_name, instance.service_name).into())
        }
        other => Ok(other.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_set_the_fields_of_the_server() {
        let id = ServiceId::new("public", "g@@web");
        let given = Instance { ip: " 10.0.0.1 ".into(), port: 80, cluster_name: "".into(), ..Instance::default() };
        let forged =
            Instance { instance_id: "mine".into(), marked: true, service_name: "other".into(), ..given.clone() };
        let record = checked(&id, forged, false).unwrap();
        assert_eq!(record, checked(&id, given, false).unwrap());
        assert_eq!((&*record.ip, &*record.cluster_name, &*record.service_name), ("10.0.0.1", "DEFAULT", "g@@web"));
        assert!(!record.ephemeral && !record.marked);
    }

    #[test]
    fn what_the_owner_would_refuse_is_refused_at_once() {
        let valid = Instance { ip: "10.0.0.1".into(), ..Instance::default() };
        for (name, instance) in [
            ("g@@web", Instance { ip: " ".into(), ..valid.clone() }),
            ("g@@web", Instance { weight: -1.0, ..valid.clone() }),
            ("g@@web", Instance { cluster_name: "a b".into(), ..valid.clone() }),
            ("g@@w b", valid),
        ] {
            assert!(checked(&ServiceId::new("public", name), instance.clone(), true).is_err(), "{name}: {instance:?}");
        }
    }
}
