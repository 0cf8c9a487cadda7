//! `GET service/subscribers` (compat/spec/naming-api.md §9.8, v1-of-later-versions.md §2): the subscribers of this node, and with
//! `aggregation` those of the other members. An official node asks the others in a way that they refuse (compat/DIFFERENCES.md).

use std::sync::Arc;

use indexmap::IndexSet;
use serde::Serialize;
use tandem_common::compat::Behaviour;
use tandem_distro::subscribers::RemoteSubscriber;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::ServiceId;
use tandem_naming_service::permitted::may_read;
use tandem_node::Node;

use super::instance::namespace;
use super::service_list::int_or_zero;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::Answer;

#[derive(Serialize)]
struct SubscriberPage<'a> {
    subscribers: Vec<ListedSubscriber<'a>>,
    count: i32,
}

#[derive(Serialize)]
struct ListedSubscriber<'a> {
    #[serde(flatten)]
    subscriber: &'a RemoteSubscriber,
    /// From Nacos 2.0 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
}

pub(super) fn page<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (params, is_later) = (&request.params, node.compat().has(Behaviour::LaterV1));
        // Members of 2.x name no page when they ask each other.
        let number = |name, default| match is_later {
            true => Ok(int_or_zero(&params.optional(name, default))),
            false => params.required(name).map(|text| int_or_zero(&text)),
        };
        let (page, size) = (number("pageNo", "1")?, number("pageSize", "1000")?);
        let mut found = find(node, request, is_later).await?;
        if is_later {
            java::object_hash_order(&mut found, false, |it| {
                [&it.addr_str, &it.agent, &it.app, &it.ip, &it.namespace_id, &it.service_name].map(String::as_str)
            });
        }
        let count = i32::try_from(found.len()).unwrap_or(i32::MAX);
        let start = page.wrapping_sub(1).wrapping_mul(size).max(0);
        let end = usize::try_from(start.wrapping_add(size).min(count)).ok();
        let shown = end.and_then(|end| found.get(start as usize..end));
        let listed = shown.unwrap_or_default().iter().map(|subscriber| {
            let port = subscriber.addr_str.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
            ListedSubscriber { subscriber, port: is_later.then_some(port.unwrap_or(0)) }
        });
        let count = if shown.is_some() || is_later { count } else { 0 };
        Ok(Response::jackson(&SubscriberPage { subscribers: listed.collect(), count }))
    })
}

/// The subscribers that match a request and that its user may see, each once.
async fn find(node: &Node, request: &Request, is_later: bool) -> Result<Vec<RemoteSubscriber>, ApiError> {
    let (namespace, service) = (namespace(&request.params), request.params.required("serviceName")?);
    node.subscribers.forget_silent(tandem_common::clock::now_ms(), node.switches.get().default_push_cache_millis);
    let mut own = node.subscribers.search(&service, &namespace);
    // Nacos 1.4 also lists the namespaces that begin with this one, under its name. No permission covers those.
    if is_later || node.needs_login_at(None) {
        own.retain(|known| *known.service.namespace == *namespace);
    }
    let mut found: IndexSet<RemoteSubscriber> = own
        .into_iter()
        .map(|known| RemoteSubscriber {
            addr_str: format!("{}:{}", java::host_address(known.address.ip()), known.address.port()),
            agent: known.agent.clone(),
            app: known.app.clone(),
            ip: java::host_address(known.address.ip()),
            namespace_id: namespace.to_string(),
            service_name: known.service.name.to_string(),
        })
        .collect();
    if java::parse_bool(&request.params.optional("aggregation", "true")) {
        found.extend(node.distro.remote_subscribers(&namespace, &service).await);
    }
    // The search also finds the services whose names contain this one.
    found.retain(|it| may_read(request.user.as_ref(), &ServiceId::new(&*it.namespace_id, &*it.service_name)));
    Ok(found.into_iter().collect())
}
