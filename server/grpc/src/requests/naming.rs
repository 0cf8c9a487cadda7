//! Instances and services (compat/spec/grpc.md §4).

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tandem_auth::resource::Action;
use tandem_common::compat::Parameter;
use tandem_common::tasks;
use tandem_java::jackson::bean;
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::{Instance, ServiceId};
use tandem_naming::read::selection::Order;
use tandem_naming::read::service_info::InfoQuery;
use tandem_naming::read::service_names::{self, Query};
use tandem_naming_service::{permitted, rules};
use tokio_util::task::AbortOnDropHandle;

use super::{
    BoundedList, ClientRequest, HandlerResult, INVALID_PARAM, RequestError, SERVER_ERROR, success, success_with,
};
use crate::client::Client;
use crate::outbox::PushSubject;

const REGISTER: &str = "registerInstance";
const DEREGISTER: &str = "deregisterInstance";
const REGISTER_ALL: &str = "batchRegisterInstance";

/// Time from a subscription to the push that follows it. Java clients filter the list of the response in place, and only
/// this push restores it. It must therefore come after they have handled the response.
const FIRST_PUSH_DELAY: Duration = Duration::from_millis(500);

/// The version of the Rust SDK begins so. Its blocking binding for Python keeps the interpreter's lock during a call, and a
/// listener waits for that lock on the only thread that could end the call. So it must not hear of its own change at once.
const RUST_SDK: &str = "Nacos-Rust-Client";

/// The fields of all requests about services and instances.
#[derive(Debug, Default)]
pub(super) struct NamingRequest {
    namespace: String,
    service_name: String,
    group_name: String,
    kind: String,
    instance: Option<Instance>,
    instances: Option<BoundedList<Instance>>,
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

bean!(NamingRequest = NamingRequest::default();
    "namespace" => namespace, "serviceName" => service_name, "groupName" => group_name, "type" => kind,
    "instance" => instance, "instances" => instances, "subscribe" => is_subscribe, "clusters" => clusters,
    "cluster" => cluster, "healthyOnly" => is_healthy_only, "pageNo" => page, "pageSize" => page_size,
    "selector" => selector);

impl NamingRequest {
    /// The service, after the check of the permission for it.
    async fn service(&self, request: &ClientRequest<'_>, action: Action) -> Result<ServiceId, RequestError> {
        let (namespace, group) = (rules::namespace(&self.namespace), rules::group(&self.group_name));
        let user = request.user().await?;
        if action == Action::Write && request.info.version.starts_with(RUST_SDK) {
            request.client.outbox.hold_lists();
        }
        Ok(permitted::checked(
            user.as_ref(),
            request.client.node.naming.service(namespace, group, &self.service_name)?,
            action,
        )?)
    }
}

#[derive(Serialize)]
struct InstanceResponse<'a> {
    r#type: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceListResponse<'a, T> {
    count: i32,
    service_names: &'a [T],
}

fn answer_with_type(kind: &str) -> JsonBuffer {
    success_with(&InstanceResponse { r#type: kind })
}

fn unsupported(kind: &str) -> RequestError {
    RequestError::thrown(INVALID_PARAM, format!("Unsupported request type {kind}"))
}

/// `InstanceRequest`. A client has one instance in a service: registering another one replaces it, and deregistering any
/// one removes it.
pub(super) async fn instance(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.service(&request, Action::Write).await?;
    let session = &request.client.session;
    match fields.kind.as_str() {
        REGISTER => session.register(id, vec![fields.instance.unwrap_or_default()]).await?,
        DEREGISTER => session.deregister(id, fields.instance).await,
        other => return Err(unsupported(other)),
    }
    Ok(answer_with_type(&fields.kind))
}

/// `BatchInstanceRequest`: replaces all instances of the client in a service.
pub(super) async fn batch(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.service(&request, Action::Write).await?;
    if fields.kind != REGISTER_ALL {
        return Err(unsupported(&fields.kind));
    }
    // An empty list removes the instances of the client, which a forgotten one must not.
    let instances =
        fields.instances.ok_or_else(|| RequestError::regular(INVALID_PARAM, "Param 'instances' is required."))?;
    request.client.session.register(id, instances.0).await?;
    Ok(answer_with_type(&fields.kind))
}

/// `PersistentInstanceRequest`. No connection holds such an instance.
pub(super) async fn persistent(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.service(&request, Action::Write).await?;
    let (naming, given) = (&request.client.node.naming, fields.instance.unwrap_or_default());
    match fields.kind.as_str() {
        REGISTER => request.client.node.sessions().register_persistent(&id, given).await?,
        DEREGISTER => naming.deregister(&id, &naming.check_address(Instance { ephemeral: false, ..given })?).await?,
        other => return Err(unsupported(other)),
    }
    Ok(answer_with_type(&fields.kind))
}

/// `SubscribeServiceRequest`.
pub(super) async fn subscribe(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let (id, client) = (fields.service(&request, Action::Read).await?, request.client);
    client.node.naming.check_clusters(&fields.clusters)?;
    // Subscribed before the list is read, so that no change falls between the two.
    if !fields.is_subscribe {
        client.unsubscribe(request.info, &id);
    } else if client.subscribe(request.info, &id, &fields.clusters) {
        client.follow(&id, Some(push_soon(client, &id)));
    } else {
        return Err(RequestError::thrown(SERVER_ERROR, "this node has too many subscribers"));
    }
    let mut json = success();
    json.raw(",\"message\":\"success\"");
    Ok(with_list(json, client, &id, &fields.clusters, false))
}

/// `ServiceQueryRequest`.
pub(super) async fn query(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.service(&request, Action::Read).await?;
    request.client.node.naming.check_clusters(&fields.cluster)?;
    Ok(with_list(success(), request.client, &id, &fields.cluster, fields.is_healthy_only))
}

fn with_list(mut json: JsonBuffer, client: &Client, id: &ServiceId, clusters: &str, healthy_only: bool) -> JsonBuffer {
    json.raw(",\"serviceInfo\":");
    client.outbox.respond_with_list(id, || write_list(&mut json, client, id, clusters, healthy_only));
    json
}

fn write_list(json: &mut JsonBuffer, client: &Client, id: &ServiceId, clusters: &str, healthy_only: bool) {
    let cache_millis = client.node.switches.get().default_push_cache_millis;
    let query = InfoQuery { clusters, healthy_only, cache_millis };
    client.node.naming.read().write_served(json, id, &query);
}

fn push_soon(client: &Arc<Client>, id: &ServiceId) -> AbortOnDropHandle<()> {
    let (client, id) = (Arc::downgrade(client), id.clone());
    AbortOnDropHandle::new(tasks::spawn(async move {
        tokio::time::sleep(FIRST_PUSH_DELAY).await;
        if let Some(client) = client.upgrade() {
            client.node.pushes.sent();
            tell(&client, &id, false);
            client.follow(&id, None);
        }
    }))
}

/// Sends the present list of a service to a subscriber. `is_repeated` means that it did not acknowledge an earlier one.
pub(super) fn tell(client: &Client, id: &ServiceId, is_repeated: bool) {
    let Some(clusters) = client.subscription(id) else {
        return client.outbox.forget(&PushSubject::Service(id.clone()));
    };
    client.outbox.list(id, is_repeated, || {
        let mut list = JsonBuffer::new();
        write_list(&mut list, client, id, &clusters, false);
        list.into_bytes()
    });
}

/// `ServiceListRequest`.
pub(super) async fn list(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let user = request.user().await?;
    request.client.node.naming.check_parameter(Parameter::Group, &fields.group_name)?;
    let query = Query {
        namespace: rules::namespace(&fields.namespace),
        group: rules::group(&fields.group_name),
        selector: if service_names::has_expression(&fields.selector) { &fields.selector } else { "" },
        page: fields.page,
        size: fields.page_size,
    };
    let services = request.client.node.naming.listed(user.as_ref(), &query.selection(Order::Names), None)?;
    let found = service_names::page(services, query)?;
    Ok(success_with(&ServiceListResponse { count: found.count, service_names: &found.names }))
}
