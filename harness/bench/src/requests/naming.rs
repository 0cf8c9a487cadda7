//! The requests about instances and services.

use anyhow::Result;
use http::Method;
use serde_json::json;
use tandem_client::api::GROUP;
use tandem_client::call::Expect;
use tandem_client::grpc::Message;
use tandem_client::{Api, Call, Instance, Protocol};

use super::data::{Data, LIST_SIZES, UNITS, unit};
use super::entries::{Entries, PAGE, PAGES};
use super::{Request, interfaces};

fn get(api: &Api, path: &str, query: &[(&str, &str)]) -> Result<Call> {
    Ok(api.scoped(Call::get(&api.context, path, query)?)?)
}

fn get_page(api: &Api, path: &str, query: &[(&str, &str)], page: usize) -> Result<Call> {
    get(api, path, &[query, &[("pageNo", &page.to_string()), ("pageSize", &PAGE.to_string())]].concat())
}

/// The path of the operators' requests about a thing; `None` for gRPC.
fn path_of(api: &Api, thing: &str) -> Option<String> {
    match api.protocol {
        Protocol::V1 => Some(format!("/v1/ns/{thing}")),
        Protocol::V2 => Some(format!("/v2/ns/{thing}")),
        Protocol::V3 => Some(format!("/v3/admin/ns/{thing}")),
        Protocol::Grpc => None,
    }
}

/// The requests about one instance or service that no disk sees.
pub(super) fn single(api: &Api, data: &Data) -> Result<Vec<Request>> {
    let mut requests = Vec::new();
    for api in &interfaces(api) {
        for instances in data.services.iter().take(LIST_SIZES.len()) {
            requests.extend(lists(api, instances)?);
        }
        requests.extend(details(api, data)?);
    }
    for api in &interfaces(api) {
        requests.extend(registrations(api, data)?);
    }
    Ok(requests)
}

fn lists(api: &Api, instances: &[Instance]) -> Result<Vec<Request>> {
    let Some(Instance { service, .. }) = instances.first() else { return Ok(Vec::new()) };
    let (count, addresses) = (instances.len(), instances.iter().map(|instance| &instance.ip));
    let whole = |name: &str, call| {
        let calls = vec![(call, Entries::all(addresses.clone()))];
        Request::read(&format!("{name} {count} instances"), api.protocol, calls)
    };
    let mut requests = vec![whole("list", api.list(service, Expect::Any)?)];
    match (api.protocol, count > PAGE) {
        (Protocol::Grpc, false) => requests.push(whole("subscribe to", api.subscribe(service))),
        (Protocol::V1 | Protocol::V2, true) => {
            let path = path_of(api, "catalog/instances").unwrap_or_default();
            let query = [("serviceName", &*format!("{GROUP}@@{service}")), ("clusterName", "DEFAULT")];
            let entries = Entries::all(addresses);
            let page = |page| Ok((get_page(api, &path, &query, page)?, entries.page(page)));
            let calls = (1..=PAGES).map(page).collect::<Result<_>>()?;
            requests.push(Request::read(&format!("a page of instances among {count}"), api.protocol, calls));
        }
        _ => {}
    }
    Ok(requests)
}

fn details(api: &Api, data: &Data) -> Result<Vec<Request>> {
    let Some((of_instance, of_service)) = path_of(api, "instance").zip(path_of(api, "service")) else {
        return Ok(Vec::new());
    };
    let (mut instances, mut services) = (Vec::new(), Vec::new());
    for Instance { service, ip, port, .. } in data.used_instances() {
        let address = [("serviceName", service.as_str()), ("ip", ip), ("port", &port.to_string())];
        instances.push((get(api, &of_instance, &address)?, Entries::all([ip])));
        services.push((get(api, &of_service, &[("serviceName", service)])?, Entries::all([service])));
    }
    Ok(vec![
        Request::read("details of an instance", api.protocol, instances),
        Request::read("details of a service", api.protocol, services),
    ])
}

/// Each registration changes a weight, so that it must be replicated.
fn registrations(api: &Api, data: &Data) -> Result<[Request; 2]> {
    let pool: Vec<Instance> = match api.protocol {
        Protocol::Grpc => data.used_instances().cloned().collect(),
        _ => data.beating_instances(),
    };
    let changes = [2, 1].into_iter().flat_map(|weight| pool.iter().map(move |it| api.register(it, weight)));
    let beats = pool.iter().map(|instance| api.heartbeat(instance));
    Ok([
        Request::write("register", api.protocol, changes.collect::<Result<_, _>>()?),
        Request::write("heartbeat", api.protocol, beats.collect::<Result<_, _>>()?),
    ])
}

/// The writes that Nacos replicates by Raft.
pub(super) fn stored(api: &Api, data: &Data) -> Result<Vec<Request>> {
    let mut requests = Vec::new();
    for api in &interfaces(api) {
        let versions = ["a", "b"].into_iter().flat_map(|version| data.used_instances().map(move |it| (it, version)));
        let changed =
            versions.map(|(it, version)| Instance { metadata: json!({"v": version}).to_string(), ..it.clone() });
        requests.push(match path_of(api, "instance") {
            Some(path) => {
                let calls = changed.map(|instance| change(api, &path, &instance)).collect::<Result<_>>()?;
                Request::write("an operator's change of an instance", api.protocol, calls)
            }
            None => {
                let kept = changed.map(|it| Instance { service: format!("kept-{}", it.port % 100), ..it });
                let calls = kept.map(|instance| api.persistent_over_grpc(&instance, false)).collect();
                Request::write("register a persistent instance", api.protocol, calls)
            }
        });
    }
    Ok(requests)
}

fn change(api: &Api, path: &str, Instance { service, ip, port, metadata }: &Instance) -> Result<Call> {
    let query = [("serviceName", service.as_str()), ("ip", ip), ("port", &port.to_string()), ("metadata", metadata)];
    let expect = if api.protocol == Protocol::V1 { Expect::Ok } else { Expect::CodeZero };
    Ok(api.scoped(Call::new(Method::PUT, &api.context, path, &query, expect)?)?)
}

/// The pages of all services, and searches among them.
pub(super) fn pages(api: &Api, data: &Data) -> Result<Vec<Request>> {
    let (all, among) = (Entries::all(data.service_names()), data.among());
    let mut requests = Vec::new();
    for api in &interfaces(api) {
        let paged = |name: &str, call: &dyn Fn(usize) -> Result<Call>| {
            let calls = (1..=PAGES).map(|page| Ok((call(page)?, all.page(page)))).collect::<Result<_>>()?;
            anyhow::Ok(Request::read(&format!("{name} {among}"), api.protocol, calls))
        };
        if api.protocol != Protocol::V3 {
            requests.push(paged("a page of names of services", &|page| names(api, page))?);
        }
        if matches!(api.protocol, Protocol::V1 | Protocol::V3) {
            requests.push(paged("a page of services", &|page| catalog(api, "", page))?);
            let search = |text: String| {
                let found = data.service_names().filter(|name| name.contains(&text));
                Ok((catalog(api, &text, 1)?, Entries::all(found).page(1)))
            };
            let calls = (0..UNITS.min(data.services.len())).map(unit).map(search).collect::<Result<_>>()?;
            requests.push(Request::read(&format!("a new search for services {among}"), api.protocol, calls));
        }
    }
    Ok(requests)
}

fn names(api: &Api, page: usize) -> Result<Call> {
    if let Some(path) = path_of(api, "service/list") {
        return get_page(api, &path, &[], page);
    }
    let request = json!({"namespace": api.naming_namespace(), "groupName": GROUP, "pageNo": page, "pageSize": PAGE});
    Ok(Call::grpc(Message::new("ServiceListRequest", request.to_string())))
}

/// As the official consoles ask, which hide empty services.
fn catalog(api: &Api, search: &str, page: usize) -> Result<Call> {
    let (path, only_filled) = match api.protocol {
        Protocol::V3 => ("/v3/admin/ns/service/list", "ignoreEmptyService"),
        _ => ("/v1/ns/catalog/services", "hasIpCount"),
    };
    let query =
        [(only_filled, "true"), ("withInstances", "false"), ("serviceNameParam", search), ("groupNameParam", "")];
    get_page(api, path, &query, page)
}
