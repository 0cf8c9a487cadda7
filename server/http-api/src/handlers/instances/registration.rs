//! Registers and deregisters instances.

use smol_str::SmolStr;
use tandem_auth::resource::Action::Write;
use tandem_common::telemetry::metrics;
use tandem_http_server::response::Response;

use super::parameters::{address, instance_of_1_4, service_id};
use crate::failure::{Code, Outcome};
use crate::render::{Api, Dialect, Done, Render, enveloped};
use crate::request::Params;
use crate::services::{NamingCall, NamingServices};

pub(crate) async fn register(call: NamingCall<'_>) -> Outcome<Done> {
    if call.api == Api::Nacos14 {
        return register_as_owner(call.services, call.params()).await;
    }
    let id = call.service(Write)?;
    let instance = call.naming().check_registration(&id, call.instance()?, &SmolStr::default())?;
    call.check_owner(&instance)?;
    call.naming().register_all(&id, &[instance]).await?;
    Ok(Done)
}

/// Registers an instance by the rules of Nacos 1.4.
pub(crate) async fn register_as_owner(services: NamingServices<'_>, params: &Params) -> Outcome<Done> {
    let (id, instance) = instance_of_1_4(services, params)?;
    services.naming().register_here(&id, instance).await?;
    Ok(Done)
}

pub(crate) async fn deregister(call: NamingCall<'_>) -> Outcome<Done> {
    if call.api == Api::Nacos14 {
        return deregister_as_owner(call.services, call.params()).await;
    }
    let id = call.service(Write)?;
    let instance = if call.api == Api::V1 { call.instance()? } else { call.address()? };
    call.check_owner(&instance)?;
    call.naming().deregister(&id, &instance).await?;
    Ok(Done)
}

/// Deregisters an instance by the rules of Nacos 1.4.
pub(crate) async fn deregister_as_owner(services: NamingServices<'_>, params: &Params) -> Outcome<Done> {
    let instance = address(services, params)?;
    services.naming().deregister_here(&service_id(params)?, &instance.key(), instance.ephemeral).await?;
    Ok(Done)
}

/// Whether an instance is registered after a request of a client of `/v3`.
pub(crate) enum Presence {
    Registered,
    Unknown,
}

impl Render for Presence {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        match self {
            Presence::Registered => Done.render(dialect),
            Presence::Unknown => enveloped(Code(21_003, "instance not found"), ()),
        }
    }
}

/// Clients of `/v3` send registrations and heartbeats to the same path.
pub(crate) async fn register_or_beat(call: NamingCall<'_>) -> Outcome<Presence> {
    if call.flag("heartBeat")? != Some(true) {
        register(call).await?;
        return Ok(Presence::Registered);
    }
    metrics::beat();
    let known = call.naming().beat_or_register(&call.service(Write)?, call.address()?, false).await?;
    Ok(if known.is_some() { Presence::Registered } else { Presence::Unknown })
}
