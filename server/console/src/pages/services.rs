//! Services, their instances and their subscribers.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::{Value, context};
use tandem_auth::resource::{self, Action, Kind};
use tandem_common::tasks;
use tandem_naming::model::validate::{WEIGHT_MAX, group_of, name_of};
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId};
use tandem_naming_service::edits::Edit;

use super::namespaces::in_registry;
use super::{Outcome, Reply, ask_first, done, instance, is_found};
use crate::exchange::Failure;
use crate::host::{Client, InstanceChange};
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

fn metadata(metadata: Option<&Metadata>) -> Value {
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
    let may_create =
        visit.checked_user().is_none_or(|it| it.may_some(Kind::Service, Some(in_registry(namespace)), Action::Write));
    Ok(Reply::Page("services", context! { list => visit.list(rows.collect(), found.len()), may_create }))
}

pub(super) fn gone(visit: &Visit<'_>) -> Failure {
    visit.absent("This service or instance is not registered.", "该服务或实例未注册。")
}

pub(super) fn instances(visit: &Visit<'_>) -> Outcome {
    let (id, search) = (service(visit, Action::Read)?, visit.search("q")?.to_lowercase());
    let found = visit.host.naming().get(&id).ok_or_else(|| gone(visit))?;
    let is_wanted = |it: &Instance| {
        search.is_empty()
            || is_found(&format!("{}:{} {}", it.ip, it.port, it.cluster_name), &search)
            || it.metadata.iter().flatten().any(|(key, value)| is_found(&format!("{key}={value}"), &search))
    };
    let row = |it: &Instance| {
        context! {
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
            list => visit.list(visit.on_page(&all).map(|it| row(it)).collect(), all.len()),
            metadata => metadata(Some(&state.metadata)), threshold => state.protect_threshold.to_string(),
        }
    });
    Ok(Reply::Page("service", page))
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    let id = service(visit, Action::Write)?;
    let port = visit.text("port").parse().map_err(|_| gone(visit))?;
    let key = InstanceKey { ip: visit.raw("ip").into(), port, cluster: visit.raw("cluster").into() };
    let present = visit.host.naming().get(&id).and_then(|service| {
        let state = service.read();
        state.shown(state.record(&key)?).next().map(|it| (it.weight, it.enabled))
    });
    let (weight, enabled) = present.ok_or_else(|| gone(visit))?;
    let mut edit = Edit::default();
    match action {
        "online" => edit.enabled = Some(true),
        "offline" => {
            let (english, subject) = (
                "Take this instance offline? Clients stop sending requests to it.",
                format!("{} {}:{port}", id.name, key.ip),
            );
            if let Some(question) = ask_first(visit, english, "下线此实例？客户端将不再向它发送请求。", vec![subject])
            {
                return Ok(question);
            }
            edit.enabled = Some(false);
        }
        "weight" => {
            let weight = visit.text("weight").parse().ok().filter(|weight| (0.0..=WEIGHT_MAX).contains(weight));
            let invalid =
                || visit.invalid("A weight is a number from 0 to 10000.", "权重必须是 0 到 10000 之间的数字。");
            edit.weight = Some(weight.ok_or_else(invalid)?);
        }
        _ => return Err(visit.unknown_action()),
    }
    match visit.host.naming_service() {
        Ok(naming) => naming.edit(&id, &key, edit).await?,
        // Such a host takes only both fields at once.
        Err(_) => {
            let (weight, enabled) = (edit.weight.unwrap_or(weight), edit.enabled.unwrap_or(enabled));
            visit
                .host
                .change_instance(visit.checked_user(), InstanceChange { service: id, key, weight, enabled })
                .await?;
        }
    }
    done(visit, "saved")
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
    Ok(Reply::Page("subscribers", context! { service => heading(visit, &id), list }))
}
