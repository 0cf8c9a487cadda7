//! The handlers that register instances, and that query, list and subscribe to services (compat/spec/grpc.md §4).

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
use crate::outbox::{Delivery, PushSubject};

const REGISTER: &str = "registerInstance";
const DEREGISTER: &str = "deregisterInstance";
const REGISTER_ALL: &str = "batchRegisterInstance";

/// Time from a subscription to the push that follows it. Java clients remove the unhealthy instances from their cached copy of
/// the response, and only this push restores them. It must therefore come after they have handled the response.
const FIRST_PUSH_DELAY: Duration = Duration::from_millis(500);

/// The beginning of the version of the Rust SDK.
///
/// Its blocking binding for Python holds the interpreter's lock during a call. A listener waits for that lock on the only thread
/// that could complete the call. So a push about the client's own write would deadlock it, and is delayed.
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
    /// The clusters of a subscription.
    clusters: String,
    /// The clusters of a query.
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
    /// Returns the service that the request names, after it has checked the sender's permission for that service.
    /// Before a write, it also calls [`delay_pushes_to_rust_sdk`].
    async fn permitted_service(&self, request: &ClientRequest<'_>, action: Action) -> Result<ServiceId, RequestError> {
        let namespace = rules::namespace(&self.namespace);
        let group = rules::group(&self.group_name);
        let user = request.user().await?;
        if action == Action::Write {
            delay_pushes_to_rust_sdk(request);
        }
        Ok(permitted::checked(
            user.as_ref(),
            request.client.node.naming.service(namespace, group, &self.service_name)?,
            action,
        )?)
    }
}

/// Delays the pushes to a client of the [`RUST_SDK`] by half a second, so that its write completes first.
fn delay_pushes_to_rust_sdk(request: &ClientRequest<'_>) {
    if request.info.version.starts_with(RUST_SDK) {
        request.client.outbox.hold_lists();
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

fn response_with_type(kind: &str) -> JsonBuffer {
    success_with(&InstanceResponse { r#type: kind })
}

fn unsupported(kind: &str) -> RequestError {
    RequestError::as_error_response(INVALID_PARAM, format!("Unsupported request type {kind}"))
}

/// Handles an `InstanceRequest`. A client has one instance in a service: registering another one replaces it, and deregistering any
/// one removes it.
pub(super) async fn instance(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.permitted_service(&request, Action::Write).await?;
    let session = &request.client.session;
    match fields.kind.as_str() {
        REGISTER => session.register(id, vec![fields.instance.unwrap_or_default()]).await?,
        DEREGISTER => session.deregister(id, fields.instance).await,
        other => return Err(unsupported(other)),
    }
    Ok(response_with_type(&fields.kind))
}

/// Handles a `BatchInstanceRequest`, which replaces all instances of the client in a service.
pub(super) async fn batch(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.permitted_service(&request, Action::Write).await?;
    if fields.kind != REGISTER_ALL {
        return Err(unsupported(&fields.kind));
    }
    // An empty list removes the client's instances. A missing list must not do that.
    let instances = fields
        .instances
        .ok_or_else(|| RequestError::in_regular_response(INVALID_PARAM, "Param 'instances' is required."))?;
    request.client.session.register(id, instances.0).await?;
    Ok(response_with_type(&fields.kind))
}

/// Handles a `PersistentInstanceRequest`. Such an instance outlasts the connection.
pub(super) async fn persistent(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.permitted_service(&request, Action::Write).await?;
    let naming = &request.client.node.naming;
    let given = fields.instance.unwrap_or_default();
    match fields.kind.as_str() {
        REGISTER => request.client.node.sessions().register_persistent(&id, given).await?,
        DEREGISTER => {
            let instance = naming.check_address(Instance { ephemeral: false, ..given })?;
            naming.deregister(&id, &instance).await?;
        }
        other => return Err(unsupported(other)),
    }
    Ok(response_with_type(&fields.kind))
}

/// Handles a `SubscribeServiceRequest`, which begins or ends a subscription. The response has the present instances.
pub(super) async fn subscribe(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.permitted_service(&request, Action::Read).await?;
    let client = request.client;
    client.node.naming.check_clusters(&fields.clusters)?;
    // The subscription begins before the instances are read, so that no change falls between the two.
    if fields.is_subscribe {
        let is_subscribed = client.subscribe(request.info, &id, &fields.clusters);
        if !is_subscribed {
            return Err(RequestError::as_error_response(SERVER_ERROR, "this node has too many subscribers"));
        }
        client.set_first_push(&id, Some(spawn_first_push(client, &id)));
    } else {
        client.unsubscribe(request.info, &id);
    }
    let mut json = success();
    json.raw(",\"message\":\"success\"");
    Ok(with_instances(json, client, &id, InstanceFilter::all_in(&fields.clusters)))
}

/// Handles a `ServiceQueryRequest`.
pub(super) async fn query(request: ClientRequest<'_>) -> HandlerResult {
    let fields: NamingRequest = request.fields()?;
    let id = fields.permitted_service(&request, Action::Read).await?;
    request.client.node.naming.check_clusters(&fields.cluster)?;
    let filter = InstanceFilter { clusters: &fields.cluster, healthy_only: fields.is_healthy_only };
    Ok(with_instances(success(), request.client, &id, filter))
}

/// The instances of a service that a client wants.
#[derive(Clone, Copy)]
struct InstanceFilter<'a> {
    /// The names of the clusters, separated by commas. Empty for all clusters.
    clusters: &'a str,
    healthy_only: bool,
}

impl<'a> InstanceFilter<'a> {
    fn all_in(clusters: &'a str) -> Self {
        InstanceFilter { clusters, healthy_only: false }
    }
}

/// Adds the instances of a service to a response. The outbox is told, because the response may replace the client's pushed list.
fn with_instances(mut json: JsonBuffer, client: &Client, id: &ServiceId, filter: InstanceFilter<'_>) -> JsonBuffer {
    json.raw(",\"serviceInfo\":");
    client.outbox.note_list_in_response(id, || write_instances(&mut json, client, id, filter));
    json
}

fn write_instances(json: &mut JsonBuffer, client: &Client, id: &ServiceId, filter: InstanceFilter<'_>) {
    let cache_millis = client.node.switches.get().default_push_cache_millis;
    let query = InfoQuery { clusters: filter.clusters, healthy_only: filter.healthy_only, cache_millis };
    client.node.naming.read().write_served(json, id, &query);
}

/// Starts the task that pushes the instances [`FIRST_PUSH_DELAY`] after a subscription.
fn spawn_first_push(client: &Arc<Client>, id: &ServiceId) -> AbortOnDropHandle<()> {
    let client = Arc::downgrade(client);
    let id = id.clone();
    AbortOnDropHandle::new(tasks::spawn(async move {
        tokio::time::sleep(FIRST_PUSH_DELAY).await;
        if let Some(client) = client.upgrade() {
            // This counts the push in the node's metrics.
            client.node.pushes.sent();
            push_list(&client, &id, Delivery::First);
            // Dropping the handle frees the memory of this task, which is finished now.
            client.set_first_push(&id, None);
        }
    }))
}

/// Pushes the present instances of a service to a subscriber.
pub(super) fn push_list(client: &Client, id: &ServiceId, delivery: Delivery) {
    let Some(clusters) = client.subscribed_clusters(id) else {
        client.outbox.forget(&PushSubject::Service(id.clone()));
        return;
    };
    client.outbox.push_list(id, delivery, || {
        let mut list = JsonBuffer::new();
        write_instances(&mut list, client, id, InstanceFilter::all_in(&clusters));
        list.into_bytes()
    });
}

/// Handles a `ServiceListRequest`.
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
    // Unlike the HTTP API, this request cannot search by name.
    let name_search = None;
    let services = request.client.node.naming.listed(user.as_ref(), &query.selection(Order::Names), name_search)?;
    let found = service_names::page(services, query)?;
    Ok(success_with(&ServiceListResponse { count: found.count, service_names: &found.names }))
}
