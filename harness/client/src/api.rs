//! The requests that workloads need, in each protocol.
//!
//! | request | HTTP v1 | HTTP v2 | HTTP v3 | gRPC |
//! |---|---|---|---|---|
//! | register, deregister, list | `/v1/ns/instance` | `/v2/ns/instance` | `/v3/client/ns/instance` | `InstanceRequest`, `ServiceQueryRequest` |
//! | heartbeat | `…/beat` | `…/beat` | `heartBeat=true` | `HealthCheckRequest`, for the whole connection |
//! | subscribe | UDP push | as v1 | as v1 | `SubscribeServiceRequest` |
//! | publish, remove | `/v1/cs/configs` | `/v2/cs/config` | `/v3/admin/cs/config` | `ConfigPublishRequest`, `ConfigRemoveRequest` |
//! | read | `/v1/cs/configs` | `/v2/cs/config` | `/v3/client/cs/config` | `ConfigQueryRequest` |
//! | listen | long poll | as v1 | as v1 | `ConfigBatchListenRequest` |
//!
//! Services and configurations are in the default group. Each function fails when its request is not valid HTTP.

use std::sync::Arc;

use http::{Method, Uri};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::call::{Body, Call, Expect, GrpcRequest, Instance, encoded};
use super::error::ClientError;
use super::grpc::{Message, REQUEST_PATH};
use super::nacos::{ListedHost, Listing};

/// The group of all services and configurations.
pub const GROUP: &str = "DEFAULT_GROUP";

type Rendered = Result<Call, ClientError>;

/// A protocol of Nacos clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    /// The HTTP API of 1.x clients, which all versions serve.
    #[default]
    V1,
    /// The HTTP API of Nacos 2.x.
    V2,
    /// The HTTP API of Nacos 3.x.
    V3,
    /// The protocol of official clients from 2.0 on.
    Grpc,
}

impl Protocol {
    /// The name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::V1 => "HTTP v1",
            Self::V2 => "HTTP v2",
            Self::V3 => "HTTP v3",
            Self::Grpc => "gRPC",
        }
    }
}

/// Renders requests for one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Api {
    /// The protocol.
    pub protocol: Protocol,
    /// Context path, normally `/nacos`.
    pub context: String,
    /// Id of the namespace; empty for the default one.
    pub namespace: String,
}

impl Api {
    /// Registers an ephemeral instance. A repeated registration replaces the record, so a new `weight` is a real change.
    pub fn register(&self, instance: &Instance, weight: u32) -> Rendered {
        match self.protocol {
            Protocol::V1 => self.scoped(Call::register(&self.context, instance, weight)?),
            Protocol::Grpc => Ok(self.instance_request(instance, weight, false)),
            _ => {
                let more = [("weight", &*weight.to_string()), ("metadata", &instance.metadata)];
                self.instance_call(Method::POST, instance)?.with(&more)
            }
        }
    }

    /// Deregisters an ephemeral instance. The request succeeds even when the instance does not exist.
    pub fn deregister(&self, instance: &Instance) -> Rendered {
        match self.protocol {
            Protocol::V1 => self.scoped(Call::deregister(&self.context, instance)?),
            Protocol::Grpc => Ok(self.instance_request(instance, 1, true)),
            _ => self.instance_call(Method::DELETE, instance),
        }
    }

    /// Registers or replaces a persistent instance over gRPC, or deregisters it. No connection holds such an instance.
    #[must_use]
    pub fn persistent_over_grpc(&self, instance: &Instance, is_removal: bool) -> Call {
        self.persistent_with_health(instance, is_removal, true)
    }

    /// The same for an instance that starts with this health.
    #[must_use]
    pub fn persistent_with_health(&self, instance: &Instance, is_removal: bool, is_healthy: bool) -> Call {
        let mut request = self.instance_change(instance, 1, is_removal);
        request["instance"]["ephemeral"] = false.into();
        request["instance"]["healthy"] = is_healthy.into();
        let message = Message::new("PersistentInstanceRequest", request.to_string());
        grpc_call(GrpcRequest { message, instance: None, is_removal })
    }

    /// The regular heartbeat. Over HTTP it fails when the server does not know the instance.
    pub fn heartbeat(&self, instance: &Instance) -> Rendered {
        match self.protocol {
            Protocol::V1 => self.scoped(Call::beat_light(&self.context, instance)?),
            Protocol::V2 => {
                let (service, port) = (format!("{GROUP}@@{}", instance.service), instance.port.to_string());
                let query = [("serviceName", service.as_str()), ("ip", &instance.ip), ("port", &port)];
                self.scoped(Call::new(Method::PUT, &self.context, "/v2/ns/instance/beat", &query, Expect::BeatKnown)?)
            }
            Protocol::V3 => self.instance_call(Method::POST, instance)?.with(&[("heartBeat", "true")]),
            Protocol::Grpc => Ok(grpc("HealthCheckRequest", &json!({}))),
        }
    }

    /// The instances of a service at the asked node. [`Self::listing`] reads the answer.
    pub fn list(&self, service: &str, expect: Expect) -> Rendered {
        let path = match self.protocol {
            Protocol::V1 => "/v1/ns/instance/list",
            Protocol::V2 => "/v2/ns/instance/list",
            Protocol::V3 => "/v3/client/ns/instance/list",
            Protocol::Grpc => {
                let request = self.naming(service, json!({ "cluster": "", "healthyOnly": false, "udpPort": 0 }));
                return Ok(Call { expect, ..grpc("ServiceQueryRequest", &request) });
            }
        };
        self.scoped(Call::new(Method::GET, &self.context, path, &[("serviceName", service)], expect)?)
    }

    /// Reads the answer to [`Self::list`], or a gRPC push.
    ///
    /// # Errors
    /// When the body has no list.
    pub fn listing(&self, body: &[u8]) -> serde_json::Result<Listing> {
        #[derive(Deserialize)]
        struct Wrapped<T> {
            #[serde(alias = "serviceInfo")]
            data: T,
        }
        match self.protocol {
            Protocol::V1 => serde_json::from_slice(body),
            Protocol::V2 | Protocol::Grpc => serde_json::from_slice::<Wrapped<Listing>>(body).map(|it| it.data),
            Protocol::V3 => serde_json::from_slice::<Wrapped<Vec<ListedHost>>>(body)
                .map(|it| Listing { name: String::new(), hosts: it.data }),
        }
    }

    /// The true health of a service's instances at the asked node, by HTTP v1. Nacos 3 lacks this request.
    pub fn statuses(&self, service: &str) -> Rendered {
        let namespace = if self.namespace.is_empty() { String::new() } else { format!("{}##", self.namespace) };
        Call::get(&self.context, "/v1/ns/instance/statuses", &[("key", &format!("{namespace}{GROUP}@@{service}"))])
    }

    /// The id of the namespace for the naming module.
    #[must_use]
    pub fn naming_namespace(&self) -> &str {
        if self.namespace.is_empty() { "public" } else { &self.namespace }
    }

    /// Subscribes a gRPC connection to a service.
    #[must_use]
    pub fn subscribe(&self, service: &str) -> Call {
        grpc("SubscribeServiceRequest", &self.naming(service, json!({ "subscribe": true, "clusters": "" })))
    }

    /// Moves a naming request of HTTP v1 into the namespace.
    pub fn scoped(&self, call: Call) -> Rendered {
        if self.namespace.is_empty() { Ok(call) } else { call.with(&[("namespaceId", &self.namespace)]) }
    }

    /// Creates or replaces a configuration.
    pub fn publish(&self, data_id: &str, content: &str) -> Rendered {
        match self.protocol {
            Protocol::Grpc => Ok(grpc("ConfigPublishRequest", &self.config(data_id, Some(("content", content))))),
            _ => Ok(self.config_call(Method::POST, data_id)?.with_form(&[("content", content)])),
        }
    }

    /// As [`Self::publish`], with a description.
    pub fn publish_described(&self, data_id: &str, content: &str, description: &str) -> Rendered {
        if self.protocol != Protocol::Grpc {
            return Ok(self.publish(data_id, content)?.with_form(&[("content", content), ("desc", description)]));
        }
        let mut request = self.config(data_id, Some(("content", content)));
        request["additionMap"] = json!({"desc": description});
        Ok(grpc("ConfigPublishRequest", &request))
    }

    /// Reads a configuration; fails when it does not exist. [`Self::content`] reads the answer.
    pub fn read(&self, data_id: &str) -> Rendered {
        match self.protocol {
            Protocol::Grpc => Ok(grpc("ConfigQueryRequest", &self.config(data_id, None))),
            _ => self.config_call(Method::GET, data_id),
        }
    }

    /// The content in the answer to [`Self::read`].
    #[must_use]
    pub fn content(&self, body: &[u8]) -> Option<String> {
        let pointer = match self.protocol {
            Protocol::V1 => return String::from_utf8(body.to_vec()).ok(),
            Protocol::V2 => "/data",
            Protocol::V3 => "/data/content",
            Protocol::Grpc => "/content",
        };
        Some(serde_json::from_slice::<Value>(body).ok()?.pointer(pointer)?.as_str()?.to_owned())
    }

    /// Removes a configuration.
    pub fn remove(&self, data_id: &str) -> Rendered {
        match self.protocol {
            Protocol::Grpc => Ok(grpc("ConfigRemoveRequest", &self.config(data_id, None))),
            _ => self.config_call(Method::DELETE, data_id),
        }
    }

    /// Listens to a configuration whose known content has this MD5 sum. Over HTTP the answer waits for the change, for 30
    /// s at most. Over gRPC it comes at once, and the change is pushed.
    pub fn listen(&self, data_id: &str, md5: &str) -> Rendered {
        self.listen_to_all(&[(data_id, md5)])
    }

    /// As [`Self::listen`], for several configurations, each with its MD5 sum.
    pub fn listen_to_all(&self, configs: &[(&str, &str)]) -> Rendered {
        if self.protocol == Protocol::Grpc {
            let listened =
                Vec::from_iter(configs.iter().map(|&(data_id, md5)| self.config(data_id, Some(("md5", md5)))));
            return Ok(grpc("ConfigBatchListenRequest", &json!({ "listen": true, "configListenContexts": listened })));
        }
        let tenant = if self.namespace.is_empty() { String::new() } else { format!("\u{2}{}", self.namespace) };
        let listened: String =
            configs.iter().map(|(data_id, md5)| format!("{data_id}\u{2}{GROUP}\u{2}{md5}{tenant}\u{1}")).collect();
        // Servers with authentication take the namespace from the parameter.
        let call = Call::new(Method::POST, &self.context, "/v1/cs/configs/listener", &[], Expect::Any)?;
        let call = if self.namespace.is_empty() { call } else { call.with(&[("tenant", &self.namespace)])? };
        Ok(Call { body: Body::LongPoll(encoded(&[("Listening-Configs", &listened)]).into()), ..call })
    }

    /// A request of HTTP v2 or v3 about an ephemeral instance.
    fn instance_call(&self, method: Method, instance: &Instance) -> Rendered {
        let path = if self.protocol == Protocol::V2 { "/v2/ns/instance" } else { "/v3/client/ns/instance" };
        let port = instance.port.to_string();
        let query = [("serviceName", &*instance.service), ("ip", &instance.ip), ("port", &port), ("ephemeral", "true")];
        self.scoped(Call::new(method, &self.context, path, &query, Expect::CodeZero)?)
    }

    fn instance_request(&self, instance: &Instance, weight: u32, is_removal: bool) -> Call {
        let message = Message::new("InstanceRequest", self.instance_change(instance, weight, is_removal).to_string());
        grpc_call(GrpcRequest { message, instance: Some(Arc::new(instance.clone())), is_removal })
    }

    /// The content of a gRPC request that registers or deregisters an instance.
    fn instance_change(&self, instance: &Instance, weight: u32, is_removal: bool) -> Value {
        let kind = if is_removal { "deregisterInstance" } else { "registerInstance" };
        self.naming(&instance.service, json!({ "type": kind, "instance": instance.as_json(weight) }))
    }

    /// A gRPC request about a service, with these further fields.
    fn naming(&self, service: &str, mut fields: Value) -> Value {
        fields["namespace"] = self.naming_namespace().into();
        fields["groupName"] = GROUP.into();
        fields["serviceName"] = service.into();
        fields
    }

    fn config_call(&self, method: Method, data_id: &str) -> Rendered {
        let (path, [group, namespace], expect) = match (self.protocol, method == Method::GET) {
            (Protocol::V2, _) => ("/v2/cs/config", ["group", "namespaceId"], Expect::CodeZero),
            (Protocol::V3, true) => ("/v3/client/cs/config", ["groupName", "namespaceId"], Expect::CodeZero),
            (Protocol::V3, false) => ("/v3/admin/cs/config", ["groupName", "namespaceId"], Expect::CodeZero),
            (_, true) => ("/v1/cs/configs", ["group", "tenant"], Expect::Any),
            (_, false) => ("/v1/cs/configs", ["group", "tenant"], Expect::True),
        };
        let call = Call::new(method, &self.context, path, &[("dataId", data_id), (group, GROUP)], expect)?;
        if self.namespace.is_empty() { Ok(call) } else { call.with(&[(namespace, &self.namespace)]) }
    }

    /// The name of a configuration in a gRPC request, with a further field.
    fn config(&self, data_id: &str, field: Option<(&str, &str)>) -> Value {
        let mut request = json!({ "dataId": data_id, "group": GROUP, "tenant": self.namespace });
        if let Some((name, value)) = field {
            request[name] = value.into();
        }
        request
    }
}

fn grpc(kind: &str, request: &Value) -> Call {
    Call::grpc(Message::new(kind, request.to_string()))
}

impl Call {
    /// A request for the gRPC port that registers no instance.
    #[must_use]
    pub fn grpc(message: Message) -> Self {
        grpc_call(GrpcRequest { message, instance: None, is_removal: false })
    }
}

fn grpc_call(request: GrpcRequest) -> Call {
    let (target, body) = (Uri::from_static(REQUEST_PATH), Body::Grpc(Arc::new(request)));
    Call { method: Method::POST, target, expect: Expect::Any, body }
}
