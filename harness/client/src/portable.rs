//! Calls and the access to a cluster as plain data, so that another process can send the same requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::api::{Api, Protocol};
use super::call::{Body, Call, Expect, GrpcRequest, Instance};
use super::error::ClientError;
use super::grpc::Message;
use super::login::Credentials;
use super::tls::Tls;

/// A [`Call`] as data.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PortableCall {
    method: String,
    target: String,
    expect: Expect,
    body: PortableBody,
}

/// Forms are percent-encoded and gRPC messages are JSON, so every body is text.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum PortableBody {
    None,
    Form(String),
    LongPoll(String),
    Grpc { kind: String, json: String, instance: Option<Instance>, is_removal: bool },
}

impl From<&Call> for PortableCall {
    fn from(call: &Call) -> Self {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let body = match &call.body {
            Body::None => PortableBody::None,
            Body::Form(form) => PortableBody::Form(text(form)),
            Body::LongPoll(form) => PortableBody::LongPoll(text(form)),
            Body::Grpc(request) => PortableBody::Grpc {
                kind: request.message.kind.clone(),
                json: text(&request.message.json),
                instance: request.instance.as_deref().cloned(),
                is_removal: request.is_removal,
            },
        };
        Self { method: call.method.to_string(), target: call.target.to_string(), expect: call.expect, body }
    }
}

impl TryFrom<PortableCall> for Call {
    type Error = ClientError;

    fn try_from(call: PortableCall) -> Result<Self, ClientError> {
        let (Ok(method), Ok(target)) = (call.method.parse(), call.target.parse()) else {
            return Err(ClientError::Unsendable { reason: "invalid method or path".to_owned(), what: call.target });
        };
        let body = match call.body {
            PortableBody::None => Body::None,
            PortableBody::Form(form) => Body::Form(form.into()),
            PortableBody::LongPoll(form) => Body::LongPoll(form.into()),
            PortableBody::Grpc { kind, json, instance, is_removal } => {
                let (message, instance) = (Message::new(&kind, json), instance.map(Arc::new));
                Body::Grpc(Arc::new(GrpcRequest { message, instance, is_removal }))
            }
        };
        Ok(Self { method, target, expect: call.expect, body })
    }
}

/// An [`Access`] as data, with its password. It has no `Debug`, so that no log shows the password.
#[derive(Clone, Serialize, Deserialize)]
pub struct PortableAccess {
    protocol: Protocol,
    context: String,
    namespace: String,
    is_encrypted: bool,
    login: Option<(String, String)>,
    rate_max: Option<f64>,
    #[serde(default)]
    grpc_ports: BTreeMap<String, u16>,
}

impl From<&Access> for PortableAccess {
    fn from(access: &Access) -> Self {
        let Api { protocol, context, namespace } = access.api.clone();
        let login = access.credentials().map(|it| (it.user.clone(), it.password.clone()));
        let (is_encrypted, grpc_ports) = (access.tls.is_some(), access.grpc_ports.clone());
        Self { protocol, context, namespace, is_encrypted, login, rate_max: access.rate_max(), grpc_ports }
    }
}

impl PortableAccess {
    /// The access of one among `processes`, which share the rate limit. It trusts only the public issuers.
    #[must_use]
    pub fn shared_by(self, processes: usize) -> Access {
        let Self { protocol, context, namespace, is_encrypted, login, rate_max, grpc_ports } = self;
        Access::new(Api { protocol, context, namespace })
            .with_grpc_ports(grpc_ports)
            .with_tls(is_encrypted.then(Tls::public))
            .with_credentials(login.map(|(user, password)| Credentials { user, password }))
            .with_rate_limit(rate_max.map(|it| (it.round() / processes as f64).ceil() as u32))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn calls_of_every_protocol_arrive_unchanged() {
        let instance = Instance::kept("服务", "127.0.0.1".to_owned(), 80, Duration::from_secs(1));
        for protocol in [Protocol::V1, Protocol::V2, Protocol::V3, Protocol::Grpc] {
            let api = Api { protocol, context: "/nacos".to_owned(), namespace: "n".to_owned() };
            for call in
                [api.register(&instance, 2), api.deregister(&instance), api.publish("a", "é"), api.listen("a", "")]
            {
                let call = call.unwrap();
                let text = serde_json::to_string(&PortableCall::from(&call)).unwrap();
                let read = Call::try_from(serde_json::from_str::<PortableCall>(&text).unwrap()).unwrap();
                assert_eq!(format!("{read:?}"), format!("{call:?}"));
            }
        }
    }
}
