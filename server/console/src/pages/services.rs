//! Services, their instances and their subscribers.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action, Kind};
use tandem_common::tasks;
use tandem_naming::model::validate::{WEIGHT_MAX, group_of, name_of};
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId, ServiceState};
use tandem_naming_service::edits::Edit;

use super::namespaces::in_registry;
use super::question::{Subject, ask_first};
use super::{Outcome, Reply, done, instance, is_found};
use crate::basis;
use crate::failure::Failure;
use crate::host::Client;
use crate::render::shortened;
use crate::visit::{ROWS, Visit, encode};

/// Maximum entries of metadata in a row, and characters of each key and value.
const METADATA_MAX: usize = 50;
const METADATA_CHARS_MAX: usize = 500;

pub(super) fn resource_of(id: &ServiceId) -> String {
    resource::of_service(&id.namespace, group_of(&id.name), name_of(&id.name))
}

/// The service that the parameters name, if the user has this permission for it.
pub(super) fn service(visit: &Visit<'_>, action: Action) -> Result<ServiceId, Failure> {
    let id = ServiceId::new(in_registry(visit.namespace()), visit.raw("service"));
    visit.need(&resource_of(&id), action).map(|()| id)
}

/// The query that names a service.
pub(super) fn at(visit: &Visit<'_>, id: &ServiceId) -> String {
    format!("ns={}&service={}", encode(visit.namespace()), encode(&id.name))
}

pub(super) fn heading(visit: &Visit<'_>, id: &ServiceId) -> Value {
    let (at, may_write) = (at(visit, id), visit.may(&resource_of(id), Action::Write));
    context! { at, may_write, name => name_of(&id.name), group => group_of(&id.name) }
}

pub(super) fn metadata(metadata: Option<&Metadata>) -> Value {
    let short = |text: &str| shortened(text, METADATA_CHARS_MAX);
    let entries = metadata.into_iter().flatten().map(|(key, value)| format!("{}={}", short(key), short(value)));
    let more = metadata.is_some_and(|all| all.len() > METADATA_MAX).then(|| "…".to_owned());
    entries.take(METADATA_MAX).chain(more).collect()
}

pub(super) fn list(visit: &Visit<'_>) -> Outcome {
    let (namespace, name, group) =
        (visit.need_namespace()?, visit.search("q")?.to_lowercase(), visit.search("g")?.to_lowercase());
    let (all, only_troubled) =
        (visit.host.naming().namespace(in_registry(namespace)).unwrap_or_default(), visit.given("troubled").is_some());
    let mut found = BTreeMap::new();
    tasks::wait(|| {
        for service in &all {
            let (id, (of_group, own)) = (service.id(), (group_of(&service.id().name), name_of(&service.id().name)));
            let is_wanted =
                is_found(own, &name) && is_found(of_group, &group) && visit.may(&resource_of(id), Action::Read);
            if is_wanted && (!only_troubled || service.read().all_shown().any(|it| !it.healthy || !it.enabled)) {
                found.insert((own, of_group, &*id.name), service);
            }
        }
    });
    let rows = found.values().skip((visit.page() - 1) * ROWS).take(ROWS).map(|service| {
        let (mut instances, mut healthy, mut offline) = (0, 0, 0);
        for it in service.read().all_shown() {
            (instances, healthy, offline) =
                (instances + 1, healthy + usize::from(it.healthy), offline + usize::from(!it.enabled));
        }
        context! { service => heading(visit, service.id()), instances, healthy, offline }
    });
    let may_create = visit.may_some(Kind::Service, namespace, Action::Write);
    Ok(Reply::Page("services", context! { list => visit.list(rows.collect(), found.len()), may_create }))
}

/// What the form for a weight is based on.
fn weight_state(weight: f64) -> String {
    format!("weight: {weight}\n")
}

pub(super) fn instances(visit: &Visit<'_>) -> Outcome {
    let (id, search) = (service(visit, Action::Read)?, visit.search("q")?.to_lowercase());
    let found = visit.host.naming().get(&id).ok_or_else(Failure::unregistered)?;
    let is_wanted = |it: &Instance| {
        search.is_empty()
            || is_found(&format!("{}:{} {}", it.ip, it.port, it.cluster_name), &search)
            || it.metadata.iter().flatten().any(|(key, value)| is_found(&format!("{key}={value}"), &search))
    };
    let row = |it: &Instance, state: &ServiceState| {
        context! {
            present => basis::fingerprint(&weight_state(it.weight)), is_overridden => state.override_at(&it.key()).is_some(),
            is_unchecked => !it.ephemeral && state.is_unchecked(&it.key()),
            ip => it.ip.as_str(), port => it.port, cluster => it.cluster_name.as_str(), weight => it.weight.to_string(),
            name => instance::name(&it.key()), healthy => it.healthy, enabled => it.enabled, ephemeral => it.ephemeral, metadata => metadata(it.metadata.as_ref()),
        }
    };
    let page = tasks::wait(|| {
        let state = found.read();
        let mut all: Vec<_> = state.all_shown().filter(|it| is_wanted(it)).collect();
        all.sort_unstable_by(|a, b| {
            (a.ip.len(), &a.ip, a.port, &a.cluster_name).cmp(&(b.ip.len(), &b.ip, b.port, &b.cluster_name))
        });
        context! {
            service => heading(visit, &id),
            list => visit.list(visit.on_page(&all).map(|it| row(it, &state)).collect(), all.len()),
            metadata => metadata(Some(&state.metadata)), threshold => state.protect_threshold.to_string(),
            is_protected => state.is_protected(),
        }
    });
    Ok(Reply::Page("service", page))
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    let id = service(visit, Action::Write)?;
    let port = visit.text("port").parse().map_err(|_| Failure::unregistered())?;
    let key = InstanceKey { ip: visit.raw("ip").into(), port, cluster: visit.raw("cluster").into() };
    let (present, naming) = (instance::shown(visit, &id, &key)?, visit.host.naming_service());
    match action {
        "online" => naming.edit(&id, &key, Edit { enabled: Some(true), ..Edit::default() }).await?,
        "offline" => {
            if let Some(question) = ask_before_offline(visit, &id, &present) {
                return Ok(question);
            }
            naming.edit(&id, &key, Edit { enabled: Some(false), ..Edit::default() }).await?;
        }
        "weight" => {
            let weight = typed_weight(visit)?;
            basis::check(visit, &weight_state(present.weight), &weight_state(weight))?;
            naming.edit(&id, &key, Edit { weight: Some(weight), ..Edit::default() }).await?;
        }
        "healthy" | "unhealthy" => {
            if present.ephemeral || !visit.host.naming().get(&id).is_some_and(|it| it.read().is_unchecked(&key)) {
                let english = "Health can be set only for a persistent instance whose cluster has no check.";
                return Err(Failure::invalid(english, "只有所在集群不做健康检查的持久实例才能手动设置健康状态。"));
            }
            naming.set_health(&id, key, action == "healthy").await?;
        }
        _ => return Err(Failure::unknown_action()),
    }
    done(visit, "saved")
}

fn typed_weight(visit: &Visit<'_>) -> Result<f64, Failure> {
    let is_legal = |weight: &f64| *weight == 0.0 || (0.01..=WEIGHT_MAX).contains(weight);
    let invalid = || {
        Failure::invalid(
            "A weight is 0, or a number from 0.01 to 10000.",
            "权重必须是 0，或 0.01 到 10000 之间的数字。",
        )
    };
    visit.text("weight").parse().ok().filter(is_legal).ok_or_else(invalid)
}

fn ask_before_offline(visit: &Visit<'_>, id: &ServiceId, instance: &Instance) -> Option<Reply> {
    let mut subject = Subject::named(instance::title(id, instance));
    let is_substitute = |other: &Instance| other.healthy && other.enabled && other.key() != instance.key();
    if !visit.host.naming().get(id).is_some_and(|it| it.read().all_shown().any(|other| is_substitute(&other))) {
        subject.note("No other healthy instance is online.", "没有其他在线的健康实例。");
    }
    let english = "Take this instance offline? Clients stop sending requests to it.";
    ask_first(visit, english, "下线此实例？客户端将不再向它发送请求。", &[subject])
}

/// The wanted page of the clients that the search finds.
pub(super) fn client_list(visit: &Visit<'_>, clients: Vec<Client>) -> Result<Value, Failure> {
    let search = visit.search("q")?.to_lowercase();
    let is_wanted = |it: &Client| [&it.address, &it.agent, &it.app].iter().any(|text| is_found(text, &search));
    let found: BTreeSet<_> = clients.into_iter().filter(is_wanted).collect();
    let row = |it: &Client| {
        let [address, agent, app] = [&it.address, &it.agent, &it.app].map(|text| shortened(text, METADATA_CHARS_MAX));
        context! { address, agent, app }
    };
    Ok(visit.list(found.iter().skip((visit.page() - 1) * ROWS).take(ROWS).map(row).collect(), found.len()))
}

pub(super) async fn subscribers(visit: &Visit<'_>) -> Outcome {
    let id = service(visit, Action::Read)?;
    let list = client_list(visit, visit.host.subscribers(&id).await)?;
    Ok(Reply::Page(
        "subscribers",
        context! { service => heading(visit, &id), list, is_unknown => visit.host.naming().get(&id).is_none() },
    ))
}
