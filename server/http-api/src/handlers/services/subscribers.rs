//! The subscribers of a service at this node, and with `aggregation` those of the other members (compat/spec/naming-api.md §9.8,
//! v1-of-later-versions.md §2). An official node asks the others in a way that they refuse (compat/DIFFERENCES.md).

use indexmap::IndexSet;
use serde::Serialize;
use serde_json::json;
use tandem_auth::resource::Action::Read;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_database::page::Page;
use tandem_distro::subscribers::RemoteSubscriber;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::ServiceId;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::push::subscribers::Subscriber;
use tandem_naming_service::permitted::may_read;

use crate::failure::Outcome;
use crate::handlers::instances::parameters::namespace;
use crate::params::int_or_zero;
use crate::render::{Data, Dialect, Render};
use crate::services::{NamingCall, NamingServices};

/// All subscribers that a request has found, and the page of them that it asks for.
pub(crate) struct SubscriberPage {
    found: Vec<RemoteSubscriber>,
    page: i32,
    size: i32,
}

pub(crate) async fn list(call: NamingCall<'_>) -> Outcome<SubscriberPage> {
    if !call.api.is_v1() {
        let service = call.service(Read)?;
        let (page, size) = call.page()?;
        let found = of_service(call.services, &service, call.flag("aggregation")? != Some(false)).await;
        return Ok(SubscriberPage { found, page, size });
    }
    // Members of 2.x name no page when they ask each other.
    let number = |name, default| {
        let text = if call.has(Behaviour::LaterV1) {
            Ok(call.params().optional(name, default))
        } else {
            call.params().required(name)
        };
        text.map(|text| int_or_zero(&text))
    };
    let page = number("pageNo", "1")?;
    let size = number("pageSize", "1000")?;
    Ok(SubscriberPage { found: search(call).await?, page, size })
}

/// The subscribers of exactly this service, each once.
pub(crate) async fn of_service(
    services: NamingServices<'_>,
    id: &ServiceId,
    asks_members: bool,
) -> Vec<RemoteSubscriber> {
    let own = services.subscribers().of(id, now_ms(), services.switches().default_push_cache_millis);
    let mut found: IndexSet<_> = own.iter().map(|subscriber| described(subscriber, &id.namespace)).collect();
    if asks_members {
        // Members also report services whose names only contain this one.
        let others = services.distro().remote_subscribers(&id.namespace, &id.name).await;
        found.extend(others.into_iter().filter(|subscriber| *subscriber.service_name == *id.name));
    }
    found.into_iter().collect()
}

/// The subscribers of all services whose names contain the one of the request, as far as its user may see them.
async fn search(call: NamingCall<'_>) -> Outcome<Vec<RemoteSubscriber>> {
    let namespace = namespace(call.params());
    let service = call.params().required("serviceName")?;
    call.services.subscribers().forget_silent(now_ms(), call.services.switches().default_push_cache_millis);
    let mut own = call.services.subscribers().search(&service, &namespace);
    // Nacos 1.4 also lists the namespaces that begin with this one, under its name. No permission covers those.
    if call.has(Behaviour::LaterV1) || call.services.needs_any_login() {
        own.retain(|subscriber| *subscriber.service.namespace == *namespace);
    }
    let mut found: IndexSet<_> = own.iter().map(|subscriber| described(subscriber, &namespace)).collect();
    if java::parse_bool(&call.params().optional("aggregation", "true")) {
        found.extend(call.services.distro().remote_subscribers(&namespace, &service).await);
    }
    let is_visible = |subscriber: &RemoteSubscriber| {
        may_read(call.request.user.as_ref(), &ServiceId::new(&*subscriber.namespace_id, &*subscriber.service_name))
    };
    Ok(found.into_iter().filter(is_visible).collect())
}

/// A subscriber of this node, in the form in which members report theirs.
fn described(subscriber: &Subscriber, namespace: &str) -> RemoteSubscriber {
    let ip = java::host_address(subscriber.address.ip());
    RemoteSubscriber {
        addr_str: format!("{ip}:{}", subscriber.address.port()),
        agent: subscriber.agent.clone(),
        app: subscriber.app.clone(),
        ip,
        namespace_id: namespace.to_owned(),
        service_name: subscriber.service.name.to_string(),
    }
}

fn ip_and_port(subscriber: &RemoteSubscriber) -> (&str, u16) {
    let (ip, port) = subscriber.addr_str.rsplit_once(':').unwrap_or_default();
    (ip, port.parse().unwrap_or(0))
}

impl Render for SubscriberPage {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api.is_v1() {
            return Ok(self.render_for_v1(dialect.has(Behaviour::LaterV1)));
        }
        let page = Page::of(self.found, self.page, self.size).map(|subscriber| {
            let (ip, port) = ip_and_port(&subscriber);
            json!({
                "namespaceId": subscriber.namespace_id, "groupName": group_of(&subscriber.service_name),
                "serviceName": name_of(&subscriber.service_name), "ip": ip, "port": port, "agent": subscriber.agent,
                "appName": subscriber.app, "address": subscriber.addr_str,
            })
        });
        Data(page).render(dialect)
    }
}

#[derive(Serialize)]
struct PageOfV1<'a> {
    subscribers: Vec<SubscriberOfV1<'a>>,
    count: i32,
}

#[derive(Serialize)]
struct SubscriberOfV1<'a> {
    #[serde(flatten)]
    subscriber: &'a RemoteSubscriber,
    /// From Nacos 2.0 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
}

impl SubscriberPage {
    fn render_for_v1(mut self, is_nacos_2_or_later: bool) -> Response {
        if is_nacos_2_or_later {
            java::object_hash_order(&mut self.found, false, |one| {
                [&one.addr_str, &one.agent, &one.app, &one.ip, &one.namespace_id, &one.service_name].map(String::as_str)
            });
        }
        let count = i32::try_from(self.found.len()).unwrap_or(i32::MAX);
        let start = self.page.wrapping_sub(1).wrapping_mul(self.size).max(0);
        let end = usize::try_from(start.wrapping_add(self.size).min(count)).ok();
        let shown = end.and_then(|end| self.found.get(start as usize..end));
        let listed =
            |subscriber| SubscriberOfV1 { subscriber, port: is_nacos_2_or_later.then(|| ip_and_port(subscriber).1) };
        Response::jackson(&PageOfV1 {
            subscribers: shown.unwrap_or_default().iter().map(listed).collect(),
            count: if shown.is_some() || is_nacos_2_or_later { count } else { 0 },
        })
    }
}
