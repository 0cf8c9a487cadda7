//! A request to `/v2` or `/v3`, and its parameters. Blanks around a value do not count, and an empty one is missing.

use std::str::FromStr;
use std::sync::Arc;

use tandem_java as java;
use tandem_naming::model::{Instance, Metadata, ServiceId, metadata, validate};
use tandem_naming_service::rules;
use tandem_node::Node;

use super::envelope::{Code, Failure, PARAMETER_INVALID, PARAMETER_MISSING, SERVER_ERROR};
use crate::request::{Params, Request};

/// Maximum number of entries on a page.
const PAGE_MAX: i32 = 100_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V2,
    V3,
}

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) node: &'a Arc<Node>,
    pub(super) request: &'a Request,
    pub(super) version: Version,
}

/// The value of a parameter; empty if it is missing. The guard and the handlers must read names in the same way.
pub(crate) fn text<'a>(params: &'a Params, name: &str) -> &'a str {
    params.get_joined(name).map(java::trim).unwrap_or_default()
}

/// Namespace, group and name of the service of a request. A group in the name counts before `groupName`.
pub(crate) fn service_names(params: &Params) -> [&str; 3] {
    let name = text(params, "serviceName");
    let (group, name) = validate::split_group(name).unwrap_or((text(params, "groupName"), name));
    [rules::namespace(text(params, "namespaceId")), rules::group(group), java::trim(name)]
}

impl<'a> Call<'a> {
    pub(super) fn is_v2(self) -> bool {
        self.version == Version::V2
    }

    pub(super) fn text(self, name: &str) -> &'a str {
        text(&self.request.params, name)
    }

    pub(super) fn given(self, name: &str) -> Option<&'a str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    /// A required field of a form. `class` is its Java type, for the message.
    pub(super) fn field(self, name: &str, class: &str) -> Result<&'a str, Failure> {
        let missing = || PARAMETER_MISSING.because(format!("Required parameter '{name}' type {class} is not present"));
        self.given(name).ok_or_else(missing)
    }

    /// A required argument of a controller, which may be empty.
    pub(super) fn argument(self, name: &str, class: &str) -> Result<&'a str, Failure> {
        let cause = || format!("Required request parameter '{name}' for method parameter type {class} is not present");
        self.request.params.get(name).map(|_| self.text(name)).ok_or_else(|| PARAMETER_MISSING.because(cause()))
    }

    /// A parameter that v2 takes as an argument, and v3 as a field.
    pub(super) fn required(self, name: &str, class: &str) -> Result<&'a str, Failure> {
        if self.is_v2() { self.argument(name, class) } else { self.field(name, class) }
    }

    pub(super) fn number<T: FromStr>(self, name: &str) -> Result<Option<T>, Failure> {
        let invalid = |text| SERVER_ERROR.with_status(500, format!("Param '{name}' is not a valid number: {text}"));
        self.given(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    /// A number that must be there.
    pub(super) fn required_number<T: FromStr>(self, name: &str, class: &str) -> Result<T, Failure> {
        self.argument(name, class)?;
        self.field(name, class)?;
        self.number(name)?.ok_or_else(|| PARAMETER_MISSING.because(name))
    }

    pub(super) fn flag(self, name: &str) -> Result<Option<bool>, Failure> {
        Ok(self.given(name).map(|_| self.request.params.spring_bool(name)).transpose()?)
    }

    /// Number and size of a page.
    pub(super) fn page(self) -> Result<(i32, i32), Failure> {
        let positive = |name, default| match self.number(name)?.unwrap_or(default) {
            number @ 1.. => Ok(number),
            number => Err(PARAMETER_INVALID
                .because(format!("Required parameter '{name}' should be positive integer, current is {number}"))),
        };
        Ok((positive("pageNo", 1)?, positive("pageSize", 100)?.min(PAGE_MAX)))
    }

    pub(super) fn namespace(self) -> &'a str {
        rules::namespace(self.text("namespaceId"))
    }

    /// The service of a form.
    pub(super) fn service(self) -> Result<ServiceId, Failure> {
        self.field("serviceName", "String")?;
        let [namespace, group, name] = service_names(&self.request.params);
        Ok(self.node.naming.service(namespace, group, name)?)
    }

    /// The service of a read.
    pub(super) fn asked_service(self) -> Result<ServiceId, Failure> {
        self.required("serviceName", "String")?;
        self.service()
    }

    /// The address of an instance, and its kind.
    pub(super) fn address(self) -> Result<Instance, Failure> {
        let (ip, port) = (self.field("ip", "String")?.into(), self.field("port", "Integer")?);
        let ephemeral = self.flag("ephemeral")?.unwrap_or_else(|| self.node.switches.get().default_instance_ephemeral);
        let port = port.parse().map_err(|_| Failure::Parameter(rules::ILLEGAL_PORT.to_owned()))?;
        let instance =
            Instance { ip, port, ephemeral, cluster_name: self.text("clusterName").into(), ..Instance::default() };
        Ok(self.node.naming.check_address(instance)?)
    }

    /// A whole instance.
    pub(super) fn instance(self) -> Result<Instance, Failure> {
        let address = self.address()?;
        Ok(self.node.naming.check_instance(Instance {
            weight: self.weight()?.unwrap_or(1.0),
            healthy: self.flag("healthy")?.unwrap_or(true),
            enabled: self.flag("enabled")?.unwrap_or(true),
            metadata: self.metadata()?,
            ..address
        })?)
    }

    pub(super) fn weight(self) -> Result<Option<f64>, Failure> {
        let weight: Option<f64> = self.number("weight")?;
        match weight.is_none_or(|weight| (0.0..=validate::WEIGHT_MAX).contains(&weight)) {
            true => Ok(weight),
            false => {
                Err(Code(21_001, "weight error")
                    .because("instance format invalid: The weights range from 0.0 to 10000.0"))
            }
        }
    }

    /// The metadata of an update: `None` keeps the present one, and an empty parameter clears it.
    pub(super) fn named_metadata(self) -> Result<Option<Metadata>, Failure> {
        let metadata = self.metadata()?;
        Ok(self.request.params.get("metadata").map(|_| metadata.unwrap_or_default()))
    }

    pub(super) fn metadata(self) -> Result<Option<Metadata>, Failure> {
        Ok(self.given("metadata").map(metadata::parse).transpose()?.flatten())
    }
}
