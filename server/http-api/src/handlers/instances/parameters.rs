//! How each API names a service and an instance. The free functions read the parameters of `/v1`.

use std::borrow::Cow;
use std::sync::Arc;

use smol_str::SmolStr;
use tandem_auth::resource::Action;
use tandem_common::compat::Parameter;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::model::{
    DEFAULT_CLUSTER, Instance, InstanceId, InstanceKey, Metadata, ServiceId, metadata, validate,
};
use tandem_naming_service::forward::MISDIRECTED;
use tandem_naming_service::{NamingService, permitted, rules};

use crate::api_error::ApiError;
use crate::failure::{Code, Failure, Outcome};
use crate::render::Api;
use crate::request::{PEER_AGENT, Params};
use crate::services::{NamingCall, NamingServices};

/// The message of the JVM for a Java client without a version.
pub(super) const NO_VERSION: &str = "Cannot invoke \"org.codehaus.jackson.Version.compareTo(org.codehaus.\
                                     jackson.Version)\" because \"clientInfo.version\" is null";

pub(crate) fn namespace(params: &Params) -> Cow<'_, str> {
    params.optional("namespaceId", "public")
}

/// The service of a request, by its checked name with the group.
pub(crate) fn service_id(params: &Params) -> Result<ServiceId, ApiError> {
    let name = params.required("serviceName")?;
    validate::service_name_format(&name)?;
    Ok(ServiceId::new(namespace(params), name))
}

/// The service of a client before 1.0. Its name is in `dom`, and always belongs to the default group.
pub(super) fn service_id_by_dom(params: &Params) -> Result<ServiceId, ApiError> {
    let dom = params.required("dom")?;
    Ok(ServiceId::new(namespace(params), format!("DEFAULT_GROUP@@{dom}")))
}

pub(super) fn cluster(params: &Params) -> SmolStr {
    match params.optional("clusterName", "") {
        name if java::is_blank(&name) => params.optional("cluster", DEFAULT_CLUSTER).into(),
        name => name.into(),
    }
}

pub(super) fn int(text: &str) -> Result<i32, ApiError> {
    java::parse_int(text).map_err(ApiError::illegal)
}

pub(super) fn double(text: &str) -> Result<f64, NamingError> {
    java::parse_double(text).map_err(NamingError::Illegal)
}

/// The instance with the required `ip` and `port` in this cluster.
pub(super) fn key(params: &Params, cluster: SmolStr) -> Result<InstanceKey, ApiError> {
    Ok(InstanceKey { ip: params.required("ip")?.into(), port: int(&params.required("port")?)?, cluster })
}

/// The fields that the official `getIpAddress` reads: all except service name and metadata.
pub(crate) fn address(services: NamingServices<'_>, params: &Params) -> Result<Instance, ApiError> {
    let ip = params.required("ip")?;
    let port = params.required("port")?;
    let enabled = match params.optional("enabled", "") {
        text if java::is_blank(&text) => params.optional("enable", "true"),
        text => text,
    };
    let default_ephemeral = if services.switches().default_instance_ephemeral { "true" } else { "false" };
    Ok(Instance {
        ip: ip.into(),
        port: int(&port)?,
        weight: double(&params.optional("weight", "1"))?,
        healthy: java::lang_bool(&params.optional("healthy", "true")),
        enabled: java::lang_bool(&enabled),
        ephemeral: java::lang_bool(&params.optional("ephemeral", default_ephemeral)),
        cluster_name: cluster(params),
        ..Instance::default()
    })
}

/// A whole instance with its service, validated by the rules of Nacos 1.4.
pub(super) fn instance_of_1_4(
    services: NamingServices<'_>,
    params: &Params,
) -> Result<(ServiceId, Instance), ApiError> {
    let id = service_id(params)?;
    let mut instance = address(services, params)?;
    instance.app = Some(params.optional("app", "DEFAULT").into());
    instance.service_name = Arc::clone(&id.name).into();
    instance.last_beat = tandem_common::clock::now_ms();
    instance.metadata = metadata::parse(&params.optional("metadata", ""))?;
    validate::instance(&instance)?;
    Ok((id, instance))
}

impl<'a> NamingCall<'a> {
    pub(crate) fn naming(self) -> &'a NamingService {
        self.services.naming()
    }

    /// The service that a form names. `action` is what the caller does with it.
    pub(crate) fn service(self, action: Action) -> Outcome<ServiceId> {
        match self.api {
            Api::Nacos14 => Ok(service_id(self.params())?),
            Api::V1 => {
                self.check_raw_parameters()?;
                let named = service_id(self.params())?;
                let (group, name) = validate::split_group(&named.name).unwrap_or_default();
                if group.is_empty() {
                    return Err(ApiError::illegal("Param 'serviceName' is illegal, groupName can't be empty").into());
                }
                let id = self.naming().service(&named.namespace, group, name)?;
                Ok(permitted::checked(self.request.user.as_ref(), id, action)?)
            }
            _ => {
                self.field("serviceName", "String")?;
                let [namespace, group, name] = self.params().service_names();
                Ok(self.naming().service(namespace, group, name)?)
            }
        }
    }

    /// As [`Self::service`], where `/v2` takes the name as an argument, and so has another message if it is missing.
    pub(crate) fn service_argument(self, action: Action) -> Outcome<ServiceId> {
        if self.api == Api::V2 {
            self.argument("serviceName", "String")?;
        }
        self.service(action)
    }

    /// Validates the parameters of `/v1` before they are trimmed, as the filter of Nacos 2.x does.
    pub(crate) fn check_raw_parameters(self) -> Outcome<()> {
        for (name, value) in self.params().iter() {
            let parameter = match name {
                "namespaceId" => Parameter::Namespace,
                "clusterName" | "cluster" => Parameter::Cluster,
                "ip" => Parameter::Ip,
                "port" => Parameter::Port,
                _ => continue,
            };
            self.naming().check_parameter(parameter, value)?;
        }
        Ok(())
    }

    /// The address of an instance in `/v2` and `/v3`, and its kind.
    pub(super) fn address(self) -> Outcome<Instance> {
        let ip = self.field("ip", "String")?.into();
        let port = self.field("port", "Integer")?;
        let ephemeral = self.flag("ephemeral")?.unwrap_or_else(|| self.services.switches().default_instance_ephemeral);
        let port = port.parse().map_err(|_| Failure::Parameter(rules::ILLEGAL_PORT.to_owned()))?;
        let cluster_name = self.text("clusterName").into();
        Ok(self.naming().check_address(Instance { ip, port, ephemeral, cluster_name, ..Instance::default() })?)
    }

    /// A whole instance, by the rules of Nacos 2.x and later.
    pub(super) fn instance(self) -> Outcome<Instance> {
        if self.api.is_v1() {
            let address = address(self.services, self.params())?;
            validate::weight(address.weight)?;
            return Ok(Instance { instance_id: InstanceId::Usual, metadata: self.metadata()?, ..address });
        }
        let address = self.address()?;
        Ok(self.naming().check_instance(Instance {
            weight: self.weight()?.unwrap_or(1.0),
            healthy: self.flag("healthy")?.unwrap_or(true),
            enabled: self.flag("enabled")?.unwrap_or(true),
            metadata: self.metadata()?,
            ..address
        })?)
    }

    /// The weight in `/v2` and `/v3`.
    pub(super) fn weight(self) -> Outcome<Option<f64>> {
        let weight: Option<f64> = self.number("weight")?;
        if weight.is_some_and(|weight| !(0.0..=validate::WEIGHT_MAX).contains(&weight)) {
            let cause = "instance format invalid: The weights range from 0.0 to 10000.0";
            return Err(Code(21_001, "weight error").because(cause));
        }
        Ok(weight)
    }

    /// The parameter `metadata`, by the rules of Nacos 2.x and later.
    pub(crate) fn metadata(self) -> Outcome<Option<Metadata>> {
        if self.api.is_v1() {
            let metadata = metadata::parse(&self.params().optional("metadata", ""))?;
            self.naming().check_metadata(metadata.as_ref())?;
            return Ok(metadata);
        }
        Ok(self.given("metadata").map(metadata::parse).transpose()?.flatten())
    }

    /// Rejects a write that a member has forwarded to this node by `/v1`, if this node would forward it again.
    pub(super) fn check_owner(self, instance: &Instance) -> Result<(), ApiError> {
        let is_forwarded =
            self.api.is_v1() && instance.ephemeral && self.request.header("user-agent").contains(PEER_AGENT);
        if is_forwarded && self.naming().other_owner_of_address(&instance.ip, instance.port).is_some() {
            return Err(ApiError::illegal(format!("{MISDIRECTED} {}", self.request.peer.ip())));
        }
        Ok(())
    }
}
