//! An operator's changes to one instance.

use tandem_auth::resource::Action::Write;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{ServiceId, metadata};
use tandem_naming::push::user_agent::{Agent, ClientType};
use tandem_naming_service::edits::InstanceEdit;
use tandem_naming_service::overrides::OverridePatch;

use super::detail::shown_instance;
use super::parameters::{NO_VERSION, cluster, double, instance_of_1_4, key, service_id};
use crate::api_error::ApiError;
use crate::failure::{INSTANCE_ERROR, Outcome};
use crate::render::{Api, Dialect, Done, Render};
use crate::request::Params;
use crate::services::{NamingCall, NamingServices};

/// From Nacos 2.x on, the service must exist, but the instance need not be registered.
pub(crate) async fn update(call: NamingCall<'_>) -> Outcome<Done> {
    if call.api == Api::Nacos14 {
        return update_as_owner(call.services, call.params(), &call.request.agent()).await;
    }
    let id = call.service(Write)?;
    let mut instance = call.instance()?;
    if call.api == Api::V1 {
        instance = call.naming().check_instance(instance)?;
    }
    if !call.naming().wait_until_known(&id, None).await {
        return Err(INSTANCE_ERROR.because(no_service(&id, instance.ephemeral)));
    }
    let patch = if call.api == Api::V1 { edit_in_v1(call.params())?.into() } else { patch_in_form(call)? };
    call.naming().patch(&id, &instance.key(), patch).await?;
    Ok(Done)
}

/// Updates an instance by the rules of Nacos 1.4. Java clients can only update an existing instance. For other clients this is a
/// registration.
pub(crate) async fn update_as_owner(services: NamingServices<'_>, params: &Params, agent: &str) -> Outcome<Done> {
    let (id, mut instance) = instance_of_1_4(services, params)?;
    if params.get("ephemeral").is_none() {
        instance.ephemeral = services.naming().is_ephemeral(&id, &instance.key()).unwrap_or(instance.ephemeral);
    }
    let agent = Agent::parse(agent);
    let must_exist =
        agent.client == ClientType::Java && agent.version.ok_or_else(|| ApiError::internal(NO_VERSION))? >= [1, 0, 0];
    services.naming().edit_or_register_here(&id, edit_in_v1(params)?, instance, must_exist).await?;
    Ok(Done)
}

/// Some fields of an instance were changed.
pub(crate) struct Patched;

impl Render for Patched {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        // This endpoint of `/v2` has no envelope.
        if dialect.api == Api::V2 { Ok(Response::text("ok")) } else { Done.render(dialect) }
    }
}

/// Changes some fields of an instance, which must be registered.
pub(crate) async fn patch(call: NamingCall<'_>) -> Outcome<Patched> {
    let params = call.params();
    if call.api == Api::Nacos14 {
        return patch_as_owner(call.services, params).await;
    }
    let id = call.service_argument(Write)?;
    if call.api == Api::V1 {
        let key = key(params, cluster(params))?;
        let InstanceEdit { weight, enabled, metadata, .. } = edit_in_v1(params)?;
        let metadata = metadata.flatten();
        call.naming().check_metadata(metadata.as_ref())?;
        shown_instance(call.naming(), &id, &key).await?;
        call.naming().patch(&id, &key, OverridePatch { weight, enabled, metadata }).await?;
        return Ok(Patched);
    }
    let key = if call.api == Api::V2 {
        for (name, class) in [("weight", "Double"), ("enabled", "Boolean"), ("metadata", "String")] {
            call.argument(name, class)?;
        }
        let mut key = call.address()?.key();
        // This endpoint alone calls the parameter `cluster`.
        key.cluster = call.given("cluster").map_or(key.cluster, Into::into);
        key
    } else {
        call.instance()?.key()
    };
    shown_instance(call.naming(), &id, &key).await?;
    call.naming().patch(&id, &key, patch_in_form(call)?).await?;
    Ok(Patched)
}

async fn patch_as_owner(services: NamingServices<'_>, params: &Params) -> Outcome<Patched> {
    let id = service_id(params)?;
    let key = key(params, cluster(params))?;
    let edit = match edit_in_v1(params) {
        // Official nodes look for the instance before they parse its fields.
        Err(_) if !services.naming().is_registered(&id, &key) => Err(NamingError::illegal("instance not found")),
        parsed => parsed,
    };
    services.naming().edit_here(&id, &key, edit?).await?;
    Ok(Patched)
}

/// The fields that the parameters of `/v1` name. Empty metadata clears it.
fn edit_in_v1(params: &Params) -> Result<InstanceEdit, NamingError> {
    let given = |name| Some(params.optional(name, "")).filter(|text| !java::is_blank(text));
    Ok(InstanceEdit {
        metadata: params.get("metadata").map(|_| metadata::parse(&params.optional("metadata", ""))).transpose()?,
        app: given("app").map(Into::into),
        weight: given("weight").map(|text| double(&text)).transpose()?,
        healthy: given("healthy").map(|text| java::lang_bool(&text)),
        enabled: given("enabled").or_else(|| given("enable")).map(|text| java::lang_bool(&text)),
    })
}

/// The fields that a form of `/v2` or `/v3` names. Empty metadata clears it.
fn patch_in_form(call: NamingCall<'_>) -> Outcome<OverridePatch> {
    let weight = call.weight()?;
    let enabled = call.flag("enabled")?;
    let metadata = call.metadata()?;
    Ok(OverridePatch { weight, enabled, metadata: call.params().get("metadata").map(|_| metadata.unwrap_or_default()) })
}

/// The official message for an update in an unknown service.
fn no_service(id: &ServiceId, is_ephemeral: bool) -> String {
    format!(
        "service not found, namespace: {namespace}, service: Service{{namespace='{namespace}', group='{group}', \
         name='{name}', ephemeral={is_ephemeral}, revision=0}}",
        namespace = id.namespace,
        group = group_of(&id.name),
        name = name_of(&id.name),
    )
}
