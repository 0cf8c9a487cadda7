//! Instances and services (compat/spec/grpc.md §4).

use std::sync::Arc;

use tandem_auth::resource::{self, Action};
use tandem_common::java;
use tandem_common::java::jackson::bean;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::{Instance, ServiceId, validate};
use tandem_naming::read::service_info::{self, InfoQuery};
use tandem_naming::read::service_names::{self, Query};
use tandem_naming_service::write::checked;

use super::{Answer, INVALID_PARAM, List, Refusal, Request, SERVER_ERROR, success};
use crate::grpc::client::Client;

const REGISTER: &str = "registerInstance";
const DEREGISTER: &str = "deregisterInstance";
const REGISTER_ALL: &str = "batchRegisterInstance";

/// The fields of all requests about services and instances.
#[derive(Debug, Default)]
pub(super) struct Asked {
    namespace: String,
    service_name: String,
    group_name: String,
    kind: String,
    instance: Option<Instance>,
    instances: List<Instance>,
    is_subscribe: bool,
    /// Of a subscription.
    clusters: String,
    /// Of a query.
    cluster: String,
    is_healthy_only: bool,
    page: i32,
    page_size: i32,
    selector: String,
}

bean!(Asked = Asked::default();
    "namespace" => namespace, "serviceName" => service_name, "groupName" => group_name, "type" => kind,
    "instance" => instance, "instances" => instances, "subscribe" => is_subscribe, "clusters" => clusters,
    "cluster" => cluster, "healthyOnly" => is_healthy_only, "pageNo" => page, "pageSize" => page_size,
    "selector" => selector);

impl Asked {
    fn namespace(&self) -> &str {
        if java::is_blank(&self.namespace) { "public" } else { java::trim(&self.namespace) }
    }

    fn group(&self) -> &str {
        if java::is_blank(&self.group_name) { "DEFAULT_GROUP" } else { java::trim(&self.group_name) }
    }

    fn id(&self) -> Result<ServiceId, Refusal> {
        let name = format!("{}@@{}", self.group(), java::trim(&self.service_name));
        validate::service_name_format(&name)?;
        Ok(ServiceId::new(self.namespace(), name))
    }

    fn resource(&self) -> String {
        resource::of_service(self.namespace(), self.group(), java::trim(&self.service_name))
    }
}

fn answer_with_type(kind: &str) -> JsonBuffer {
    let mut json = success();
    json.raw(",\"type\":").string(kind);
    json
}

fn unsupported(kind: &str) -> Refusal {
    Refusal::thrown(INVALID_PARAM, format!("Unsupported request type {kind}"))
}

/// `InstanceRequest`. A client has one instance in a service: registering another one replaces it, and deregistering any
/// one removes it.
pub(super) async fn instance(request: Request<'_>) -> Answer {
    let fields: Asked = request.fields()?;
    request.permit(&fields.resource(), Action::Write).await?;
    let id = fields.id()?;
    let instances = match fields.kind.as_str() {
        REGISTER => vec![checked(&id, fields.instance.unwrap_or_default(), true)?],
        DEREGISTER => Vec::new(),
        other => return Err(unsupported(other)),
    };
    request.client.publish(&id, instances).await;
    Ok(answer_with_type(&fields.kind))
}

/// `BatchInstanceRequest`: replaces all instances of the client in a service.
pub(super) async fn batch(request: Request<'_>) -> Answer {
    let fields: Asked = request.fields()?;
    request.permit(&fields.resource(), Action::Write).await?;
    let id = fields.id()?;
    if fields.kind != REGISTER_ALL {
        return Err(unsupported(&fields.kind));
    }
    let checked = fields.instances.0.into_iter().map(|instance| checked(&id, instance, true));
    request.client.publish(&id, checked.collect::<Result<_, _>>()?).await;
    Ok(answer_with_type(&fields.kind))
}

/// `PersistentInstanceRequest`. No connection holds such an instance.
pub(super) async fn persistent(request: Request<'_>) -> Answer {
    let fields: Asked = request.fields()?;
    request.permit(&fields.resource(), Action::Write).await?;
    let id = fields.id()?;
    let (naming, instance) = (&request.client.node.naming, checked(&id, fields.instance.unwrap_or_default(), false));
    match fields.kind.as_str() {
        REGISTER => naming.register(&id, instance?).await?,
        DEREGISTER => naming.deregister(&id, &instance?).await?,
        other => return Err(unsupported(other)),
    }
    Ok(answer_with_type(&fields.kind))
}

/// `SubscribeServiceRequest`.
pub(super) async fn subscribe(request: Request<'_>) -> Answer {
    let fields: Asked = request.fields()?;
    request.permit(&fields.resource(), Action::Read).await?;
    let (id, client) = (fields.id()?, request.client);
    // Subscribed before the list is read, so that no change falls between the two.
    if !fields.is_subscribe {
        client.unsubscribe(request.about, &id);
    } else if !client.subscribe(request.about, &id, &fields.clusters) {
        return Err(Refusal::thrown(SERVER_ERROR, "this node has too many subscribers"));
    }
    let mut json = success();
    json.raw(",\"message\":\"success\"");
    Ok(with_list(json, client, &id, &fields.clusters, false))
}

/// `ServiceQueryRequest`.
pub(super) async fn query(request: Request<'_>) -> Answer {
    let fields: Asked = request.fields()?;
    request.permit(&fields.resource(), Action::Read).await?;
    Ok(with_list(success(), request.client, &fields.id()?, &fields.cluster, fields.is_healthy_only))
}

fn with_list(mut json: JsonBuffer, client: &Client, id: &ServiceId, clusters: &str, healthy_only: bool) -> JsonBuffer {
    json.raw(",\"serviceInfo\":");
    write_list(&mut json, client, id, clusters, healthy_only);
    json
}

fn write_list(json: &mut JsonBuffer, client: &Client, id: &ServiceId, clusters: &str, healthy_only: bool) {
    let cache_millis = client.node.switches.get().default_push_cache_millis;
    let query = InfoQuery { clusters, healthy_only, cache_millis };
    service_info::write(json, &client.node.registry, id, &query);
}

/// Sends the present list of a service to a client that did not acknowledge an earlier one.
pub(super) fn tell_again(client: &Arc<Client>, id: &ServiceId) {
    let Some(clusters) = client.subscription(id) else { return };
    let mut list = JsonBuffer::new();
    write_list(&mut list, client, id, &clusters, false);
    client.outbox.repeat_list(id, &list.into_bytes());
}

/// `ServiceListRequest`.
pub(super) async fn list(request: Request<'_>) -> Answer {
    let fields: Asked = request.fields()?;
    request.permit(&resource::of_service(fields.namespace(), "", ""), Action::Read).await?;
    let query = Query {
        namespace: fields.namespace(),
        group: fields.group(),
        selector: java::trim(&fields.selector),
        page: fields.page,
        size: fields.page_size,
    };
    let found = service_names::page(&request.client.node.registry, query)?;
    let mut json = success();
    json.raw(",\"count\":").int(found.count.into()).raw(",\"serviceNames\":").array(&found.names, |json, name| {
        json.string(name);
    });
    Ok(json)
}
