//! The instances of a service, and what an operator does in their rows. An instance that stays offline is listed even while it is
//! not registered.

use std::borrow::Cow;

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_common::tasks;
use tandem_naming::model::validate::WEIGHT_MAX;
use tandem_naming::model::{Instance, InstanceKey, ServiceId, ServiceState};
use tandem_naming_service::edits::InstanceEdit;

use super::question::{Subject, ask_first};
use super::services::{heading, metadata, service};
use super::{Outcome, Reply, done, instance, is_found};
use crate::basis;
use crate::failure::Failure;
use crate::visit::{Visit, encode};

/// What the form for a weight is based on.
fn weight_state(weight: f64) -> String {
    format!("weight: {weight}\n")
}

/// An address in the list.
struct Row<'a> {
    key: InstanceKey,
    /// The instance there, as clients see it.
    registered: Option<Cow<'a, Instance>>,
}

impl Row<'_> {
    fn is_found(&self, search: &str) -> bool {
        let InstanceKey { ip, port, cluster } = &self.key;
        let mut entries = self.registered.iter().flat_map(|it| it.metadata.iter().flatten());
        search.is_empty()
            || is_found(&format!("{ip}:{port} {cluster}"), search)
            || entries.any(|(key, value)| is_found(&format!("{key}={value}"), search))
    }

    fn order(&self) -> impl Ord + '_ {
        (self.key.ip.len(), &self.key.ip, self.key.port, &self.key.cluster)
    }

    fn shown(&self, state: &ServiceState) -> Value {
        let Row { key, registered } = self;
        let (ip, cluster) = (key.ip.as_str(), key.cluster.as_str());
        let Some(it) = registered else { return context! { ip, port => key.port, cluster, is_absent => true } };
        context! {
            ip, port => key.port, cluster, name => instance::name(key), ephemeral => it.ephemeral,
            healthy => it.healthy, enabled => it.enabled, metadata => metadata(it.metadata.as_ref()),
            weight => it.weight.to_string(), present => basis::fingerprint(&weight_state(it.weight)),
            is_overridden => state.override_at(key).is_some(), is_unchecked => !it.ephemeral && state.is_unchecked(key),
        }
    }
}

pub(super) fn list(visit: &Visit<'_>) -> Outcome {
    let id = service(visit, Action::Read)?;
    let search = visit.search("q")?.to_lowercase();
    let absent = visit.host.naming().absent_offline(&id);
    let page = |state: &ServiceState| {
        let registered = state.all_shown().map(|it| Row { key: it.key(), registered: Some(it) });
        let absent = absent.iter().map(|key| Row { key: key.clone(), registered: None });
        let mut rows: Vec<_> = registered.chain(absent).filter(|row| row.is_found(&search)).collect();
        rows.sort_unstable_by(|one, other| one.order().cmp(&other.order()));
        context! {
            service => heading(visit, &id),
            list => visit.list(visit.on_page(&rows).map(|row| row.shown(state)).collect(), rows.len()),
            metadata => metadata(Some(&state.metadata)), threshold => state.protect_threshold.to_string(),
            is_protected => state.is_protected(),
        }
    };
    match visit.host.naming().get(&id) {
        Some(found) => Ok(Reply::Page("service", tasks::wait(|| page(&found.read())))),
        None if !absent.is_empty() => Ok(Reply::Page("service", page(&ServiceState::new("")))),
        None => Err(Failure::unregistered()),
    }
}

pub(super) async fn change(visit: &Visit<'_>, action: &str) -> Outcome {
    let id = service(visit, Action::Write)?;
    let port = visit.text("port").parse().map_err(|_| Failure::unregistered())?;
    let key = InstanceKey { ip: visit.raw("ip").into(), port, cluster: visit.raw("cluster").into() };
    let naming = visit.host.naming_service();
    if action == "online" && naming.read().absent_offline(&id).contains(&key) {
        return put_absent_online(visit, &id, &key).await;
    }
    let present = instance::shown(visit, &id, &key)?;
    match action {
        "online" => naming.put_online(&id, &key).await?,
        "offline" => {
            if let Some(question) = ask_before_offline(visit, &id, &present) {
                return Ok(question);
            }
            naming.take_offline(&id, &key).await?;
        }
        "weight" => {
            let weight = typed_weight(visit)?;
            basis::check(visit, &weight_state(present.weight), &weight_state(weight))?;
            naming.edit(&id, &key, InstanceEdit { weight: Some(weight), ..InstanceEdit::default() }).await?;
        }
        "healthy" | "unhealthy" => {
            if present.ephemeral || !visit.host.naming().get(&id).is_some_and(|it| it.read().is_unchecked(&key)) {
                let english = "Health can be set only for a persistent instance whose cluster has no health check.";
                return Err(Failure::invalid(english, "只有所在集群不做健康检查的持久实例才能手动设置健康状态。"));
            }
            naming.set_health(&id, key, action == "healthy").await?;
        }
        _ => return Err(Failure::unknown_action()),
    }
    done(visit, "saved")
}

async fn put_absent_online(visit: &Visit<'_>, id: &ServiceId, key: &InstanceKey) -> Outcome {
    visit.host.naming_service().put_online(id, key).await?;
    let naming = visit.host.naming();
    // The page of a service that has ended goes with its last row.
    if naming.get(id).is_none() && naming.absent_offline(id).is_empty() {
        return Ok(Reply::Go(format!("services?ns={}&done=may-register", encode(visit.namespace()))));
    }
    done(visit, "may-register")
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
    let [english, chinese] = match visit.host.naming_service().follows_2x_rules() {
        true => [
            "Take this instance offline? Clients stop sending requests to it. Its address stays offline until an \
             operator brings it online, even if it registers again.",
            "下线此实例？客户端将不再向它发送请求。即使重新注册，该地址也会保持下线，直到运维人员将其上线。",
        ],
        false => [
            "Take this instance offline? Clients stop sending requests to it. Because the cluster has a Nacos 1.4 \
             member, this lasts only until the instance registers again.",
            "下线此实例？客户端将不再向它发送请求。由于集群中有 Nacos 1.4 成员，它重新注册后会再次上线。",
        ],
    };
    ask_first(visit, english, chinese, &[subject])
}
