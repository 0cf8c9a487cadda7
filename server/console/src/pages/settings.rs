//! Creates and deletes a service, and edits its settings and the health checks of its clusters.

use minijinja::{Value, context};
use tandem_auth::resource::Action;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Cluster, HealthChecker, Selector};
use tandem_naming::write::services::Settings;
use tandem_naming_service::services::{Rules, ServiceError};

use super::instance::{metadata_text, typed_metadata};
use super::namespaces::in_registry;
use super::services::{at, gone, heading, resource_of, service};
use super::{Outcome, Reply, ask_first, done};
use crate::exchange::Failure;
use crate::visit::{Visit, encode};

/// Maximum characters of a name, and of a setting of a health check.
const NAME_CHARS_MAX: usize = 512;
const CHECK_CHARS_MAX: usize = 2_000;

/// The page of a service, or without one the form for a new service.
pub(super) fn show(visit: &Visit<'_>) -> Outcome {
    if visit.given("service").is_none() {
        visit.need_namespace()?;
        let has_kinds = visit.host.naming_service()?.has_later_rules();
        return Ok(Reply::Page("settings", context! { has_kinds, metadata => metadata_text(visit, "create", None) }));
    }
    // Health checks may have credentials in their headers.
    let id = service(visit, Action::Write)?;
    let found = visit.host.naming().get(&id).ok_or_else(|| gone(visit))?;
    let state = found.read();
    let mut clusters = Vec::from_iter(&state.clusters);
    clusters.sort_unstable_by_key(|(name, _)| *name);
    let rows = visit.on_page(&clusters).map(|(name, cluster)| check_form(name, cluster)).collect();
    let page = context! {
        service => heading(visit, &id), threshold => state.protect_threshold.to_string(),
        metadata => metadata_text(visit, "save", Some(&state.metadata)), list => visit.list(rows, clusters.len()),
        further => check_form("", &Cluster::default()),
    };
    Ok(Reply::Page("settings", page))
}

/// The values of the form for a health check. A password is never written into a page.
fn check_form(name: &str, cluster: &Cluster) -> Value {
    let (kind, [path, headers, user, query]) = match &cluster.health_checker {
        HealthChecker::Tcp => ("TCP", [""; 4]),
        HealthChecker::None => ("NONE", [""; 4]),
        HealthChecker::Http { path, headers, .. } => ("HTTP", [&**path, headers, "", ""]),
        HealthChecker::Mysql { user, cmd, .. } => {
            ("MYSQL", ["", "", user.as_deref().unwrap_or_default(), cmd.as_deref().unwrap_or_default()])
        }
    };
    let port = if cluster.use_instance_port { String::new() } else { cluster.check_port.to_string() };
    context! { cluster => name, kind, port, path, headers, user, query }
}

fn typed_settings(visit: &Visit<'_>, selector: Selector) -> Result<Settings, Failure> {
    let threshold = visit.text("threshold").parse().ok().filter(|share| (0.0..=1.0).contains(share));
    let invalid =
        || visit.invalid("The protection threshold is a number from 0 to 1.", "保护阈值必须是 0 到 1 之间的数字。");
    let (protect_threshold, metadata) = (threshold.ok_or_else(invalid)?, typed_metadata(visit)?);
    visit.host.naming_service()?.check_metadata(Some(&metadata))?;
    Ok(Settings { protect_threshold, metadata, selector })
}

fn failure(visit: &Visit<'_>, error: ServiceError) -> Failure {
    match error {
        ServiceError::Exists => visit.invalid("This service exists already.", "此服务已存在。"),
        ServiceError::Unknown => gone(visit),
        ServiceError::InUse => visit.invalid(
            "This service has instances. Remove them or stop their clients first.",
            "此服务仍有实例，请先删除实例或停止其客户端。",
        ),
        other => NamingError::from(other).into(),
    }
}

pub(super) async fn create(visit: &Visit<'_>) -> Outcome {
    let (namespace, naming) = (in_registry(visit.need_namespace()?), visit.host.naming_service()?);
    let name = visit.field("name", ["The name", "服务名"], 1, NAME_CHARS_MAX)?;
    let id = naming.service(namespace, visit.field("of_group", ["The group", "分组"], 1, NAME_CHARS_MAX)?, name)?;
    visit.need(&resource_of(&id), Action::Write)?;
    naming.check_new_service(&id)?;
    let is_ephemeral = naming.has_later_rules().then(|| visit.raw("kind") != "persistent");
    let rules = if is_ephemeral.is_some() { Rules::Later } else { Rules::V1 };
    let settings = typed_settings(visit, Selector::None)?;
    naming.create_service(rules, &id, &settings, is_ephemeral).await.map_err(|error| failure(visit, error))?;
    Ok(Reply::Go(format!("settings?{}&done=saved", at(visit, &id))))
}

pub(super) async fn save(visit: &Visit<'_>) -> Outcome {
    let (id, naming) = (service(visit, Action::Write)?, visit.host.naming_service()?);
    let selector = naming.read().get(&id).ok_or_else(|| gone(visit))?.read().selector.clone();
    let saved = naming.update_service(naming.rules_for(&id), &id, &typed_settings(visit, selector)?.into()).await;
    saved.map_err(|error| failure(visit, error))?;
    done(visit, "saved")
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    let id = service(visit, Action::Write)?;
    if let Some(question) = ask_first(visit, "Delete this service?", "删除此服务？", vec![id.name.to_string()]) {
        return Ok(question);
    }
    // The rules of 1.4 would delete its persistent instances with it.
    visit.host.naming_service()?.delete_service(Rules::Later, &id).await.map_err(|error| failure(visit, error))?;
    Ok(Reply::Go(format!("services?ns={}&done=deleted", encode(visit.namespace()))))
}

pub(super) async fn save_check(visit: &Visit<'_>) -> Outcome {
    let (id, naming) = (service(visit, Action::Write)?, visit.host.naming_service()?);
    let name = visit.field("cluster", ["The cluster", "集群名"], 1, NAME_CHARS_MAX)?;
    let known = naming.read().get(&id).ok_or_else(|| gone(visit))?.read().clusters.get(name).cloned();
    let mut cluster = known.unwrap_or_default();
    cluster.health_checker = typed_checker(visit, &cluster.health_checker)?;
    cluster.use_instance_port = visit.text("port").is_empty();
    if !cluster.use_instance_port {
        let port = visit.text("port").parse::<u16>().ok().filter(|port| *port > 0);
        let invalid = || visit.invalid("A port is a number from 1 to 65535.", "端口必须是 1 到 65535 之间的数字。");
        cluster.check_port = port.ok_or_else(invalid)?.into();
    }
    naming.update_cluster(&id, name, &cluster, false).await?;
    done(visit, "saved")
}

/// The check in the form. What the form does not show stays as in `known`.
fn typed_checker(visit: &Visit<'_>, known: &HealthChecker) -> Result<HealthChecker, Failure> {
    let text =
        |name| visit.field(name, ["A setting of a check", "健康检查的设置"], 0, CHECK_CHARS_MAX).map(str::to_owned);
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    Ok(match (visit.raw("kind"), known) {
        ("TCP", _) => HealthChecker::Tcp,
        ("NONE", _) => HealthChecker::None,
        ("HTTP", known) => {
            let code = if let HealthChecker::Http { expected_response_code: code, .. } = known { *code } else { 200 };
            HealthChecker::Http { path: text("path")?, headers: text("headers")?, expected_response_code: code }
        }
        ("MYSQL", known) => {
            let kept = if let HealthChecker::Mysql { pwd, .. } = known { pwd.clone() } else { None };
            let pwd = given(text("password").map(|_| visit.raw("password").to_owned())?).or(kept);
            HealthChecker::Mysql { user: given(text("user")?), pwd, cmd: given(text("query")?) }
        }
        _ => return Err(visit.invalid("There is no such kind of check.", "没有此类健康检查。")),
    })
}
