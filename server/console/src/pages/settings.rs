//! Creates and deletes a service, and edits its settings and the health checks of its clusters.

use minijinja::{Value, context};
use tandem_auth::resource::{Action, ResourceKind};
use tandem_naming::health_check::unusable_header;
use tandem_naming::model::{Cluster, HealthChecker, Metadata, Selector, ServiceState, validate};
use tandem_naming::write::services::Settings;
use tandem_naming_service::services::{ServiceRules, SettingsEdit};

use super::instance::{metadata_state, metadata_text, typed_metadata};
use super::namespaces::in_registry;
use super::question::{Subject, ask_first};
use super::services::{at, heading, resource_of, service};
use super::{Outcome, Reply, done};
use crate::basis;
use crate::failure::Failure;
use crate::visit::{Visit, encode};

/// Maximum characters of a name, and of a setting of a health check.
const NAME_CHARS_MAX: usize = 512;
const CHECK_CHARS_MAX: usize = 2_000;

/// The page of a service, or without one the form for a new service.
pub(super) fn show(visit: &Visit<'_>) -> Outcome {
    if visit.given("service").is_none() {
        visit.need_some(ResourceKind::Service, visit.need_namespace()?, Action::Write)?;
        let has_kinds = visit.host.naming_service().follows_2x_rules();
        return Ok(Reply::Page("settings", context! { has_kinds, metadata => metadata_text(visit, "create", None) }));
    }
    // Health checks may have credentials in their headers.
    let id = service(visit, Action::Write)?;
    let found = visit.host.naming().get(&id).ok_or_else(Failure::unregistered)?;
    let state = found.read();
    let mut clusters = Vec::from_iter(&state.clusters);
    clusters.sort_unstable_by_key(|(name, _)| *name);
    let rows = visit.on_page(&clusters).map(|(name, cluster)| check_form(name, cluster)).collect();
    let page = context! {
        service => heading(visit, &id), threshold => state.protect_threshold.to_string(),
        metadata => metadata_text(visit, "save", Some(&state.metadata)), list => visit.list(rows, clusters.len()),
        further => check_form("", &Cluster::default()),
        present => basis::fingerprint(&settings_state(state.protect_threshold, &state.metadata)),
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
    context! { cluster => name, kind, port, path, headers, user, query, present => basis::fingerprint(&check_state(cluster)) }
}

/// What the form for the settings is based on.
fn settings_state(threshold: f32, metadata: &Metadata) -> String {
    format!("threshold: {threshold}\n{}", metadata_state(Some(metadata)))
}

/// What the form for a health check is based on. Of a password, it tells only whether it has changed.
fn check_state(cluster: &Cluster) -> String {
    let port = if cluster.use_instance_port { String::new() } else { format!("port: {}\n", cluster.check_port) };
    let checker = match &cluster.health_checker {
        HealthChecker::Tcp => "TCP\n".to_owned(),
        HealthChecker::None => "NONE\n".to_owned(),
        HealthChecker::Http { path, headers, .. } => format!("HTTP\npath: {path}\nheaders: {headers}\n"),
        HealthChecker::Mysql { user, pwd, cmd } => {
            let [user, password, query] = [user, pwd, cmd].map(|text| text.as_deref().unwrap_or_default());
            format!("MYSQL\nuser: {user}\npassword: #{:.4}\nquery: {query}\n", basis::fingerprint(password))
        }
    };
    checker + &port
}

/// All that the deletion of a service takes with it.
fn whole_state(state: &ServiceState) -> String {
    let checks: String =
        state.clusters.iter().map(|(name, cluster)| format!("{name}: {}", check_state(cluster))).collect();
    settings_state(state.protect_threshold, &state.metadata) + &checks
}

fn typed_settings(visit: &Visit<'_>) -> Result<Settings, Failure> {
    let threshold = visit.text("threshold").parse().ok().filter(|share| (0.0..=1.0).contains(share));
    let invalid =
        || Failure::invalid("The protection threshold is a number from 0 to 1.", "保护阈值必须是 0 到 1 之间的数字。");
    let (protect_threshold, metadata) = (threshold.ok_or_else(invalid)?, typed_metadata(visit)?);
    Ok(Settings { protect_threshold, metadata, selector: Selector::None })
}

pub(super) async fn create(visit: &Visit<'_>) -> Outcome {
    let (namespace, naming) = (in_registry(visit.need_namespace()?), visit.host.naming_service());
    let name = visit.field("name", ["The name", "服务名"], 1, NAME_CHARS_MAX)?;
    let group = visit.field("of_group", ["The group", "分组"], 1, NAME_CHARS_MAX)?;
    let id = naming.service(namespace, group, name).map_err(|cause| {
        Failure::invalid(
            "A service name must not contain spaces, Chinese characters, @@ or ##. A group may contain only ASCII \
             letters, digits and _ - . :",
            "服务名不能包含空格、汉字、@@ 或 ##。分组只能包含英文字母、数字和 _ - . :。",
        )
        .because(cause)
    })?;
    visit.need(&resource_of(&id), Action::Write)?;
    naming.check_new_service(&id)?;
    let is_ephemeral = naming.follows_2x_rules().then(|| visit.raw("kind") != "persistent");
    let rules = if is_ephemeral.is_some() { ServiceRules::Later } else { ServiceRules::V1 };
    let settings = typed_settings(visit)?;
    naming.create_service(rules, &id, &settings, is_ephemeral).await?;
    Ok(Reply::Go(format!("settings?{}&done=saved", at(visit, &id))))
}

pub(super) async fn save(visit: &Visit<'_>) -> Outcome {
    let (id, naming) = (service(visit, Action::Write)?, visit.host.naming_service());
    let service = naming.read().get(&id).ok_or_else(Failure::unregistered)?;
    let typed = typed_settings(visit)?;
    let stored = {
        let state = service.read();
        settings_state(state.protect_threshold, &state.metadata)
    };
    basis::check(visit, &stored, &settings_state(typed.protect_threshold, &typed.metadata))?;
    let edit = SettingsEdit { selector: None, ..typed.into() };
    naming.update_service(naming.rules_for(&id), &id, &edit).await?;
    done(visit, "saved")
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    let id = service(visit, Action::Write)?;
    if !visit.host.naming().absent_offline(&id).is_empty() {
        return Err(Failure::invalid(
            "This service lists offline instances that are not registered. Bring them online first.",
            "此服务仍有未注册的已下线实例，请先将它们上线。",
        ));
    }
    let service = visit.host.naming().get(&id).ok_or_else(Failure::unregistered)?;
    let subject = Subject::named(format!("{} / {}", id.namespace, id.name)).in_state(whole_state(&service.read()));
    let english = "Delete this service with its threshold, metadata and health checks?";
    if let Some(question) = ask_first(visit, english, "删除此服务及其保护阈值、元数据和健康检查？", &[subject])
    {
        return Ok(question);
    }
    // The rules of 1.4 would delete its persistent instances with it.
    visit.host.naming_service().delete_service(ServiceRules::Later, &id).await?;
    Ok(Reply::Go(format!("services?ns={}&done=deleted", encode(visit.namespace()))))
}

pub(super) async fn save_check(visit: &Visit<'_>) -> Outcome {
    let (id, naming) = (service(visit, Action::Write)?, visit.host.naming_service());
    let name = visit.field("cluster", ["The cluster", "集群名"], 1, NAME_CHARS_MAX)?;
    let known = naming.read().get(&id).ok_or_else(Failure::unregistered)?.read().clusters.get(name).cloned();
    if known.is_some() && visit.given("of") == Some("") {
        let english = "This cluster already exists. Change its health check in its own row.";
        return Err(Failure::invalid(english, "该集群已存在，请在它所在的行修改健康检查。").about(name));
    }
    validate::cluster_name_syntax(name).map_err(|_| {
        Failure::invalid(
            "The name of a cluster may contain only ASCII letters, digits and -.",
            "集群名只能包含英文字母、数字和 -。",
        )
    })?;
    let mut cluster = known.unwrap_or_default();
    let stored = check_state(&cluster);
    cluster.health_checker = typed_checker(visit, &cluster.health_checker)?;
    cluster.use_instance_port = visit.text("port").is_empty();
    if !cluster.use_instance_port {
        let port = visit.text("port").parse::<u16>().ok().filter(|port| *port > 0);
        let invalid = || Failure::invalid("A port is a number from 1 to 65535.", "端口必须是 1 到 65535 之间的数字。");
        cluster.check_port = port.ok_or_else(invalid)?.into();
    }
    basis::check(visit, &stored, &check_state(&cluster))?;
    naming.update_cluster(&id, name, &cluster, true).await?;
    done(visit, "saved")
}

/// The check in the form. What the form does not show, and what the user has not edited, stays as in `known`.
fn typed_checker(visit: &Visit<'_>, known: &HealthChecker) -> Result<HealthChecker, Failure> {
    let edited = |name, shown: &str| {
        let checked =
            |text| visit.field(name, ["A setting of a check", "健康检查的设置"], 0, CHECK_CHARS_MAX).map(|_| text);
        visit.edited(name, shown).map(checked).transpose()
    };
    let optional = |name, stored: Option<String>| -> Result<_, Failure> {
        Ok(match edited(name, stored.as_deref().unwrap_or_default())? {
            Some(text) if text.is_empty() => None,
            Some(text) => Some(text),
            None => stored,
        })
    };
    Ok(match visit.raw("kind") {
        "TCP" => HealthChecker::Tcp,
        "NONE" => HealthChecker::None,
        "HTTP" => {
            let (path, headers, expected_response_code) = match known.clone() {
                HealthChecker::Http { path, headers, expected_response_code } => {
                    (path, headers, expected_response_code)
                }
                _ => (String::new(), String::new(), 200),
            };
            let new_headers = edited("headers", &headers)?;
            if let Some(wrong) = new_headers.as_deref().and_then(unusable_header) {
                let english = "Write a header as NAME:VALUE, and separate several headers with |.";
                return Err(Failure::invalid(english, "请求头的格式为 名称:值，多个用 | 分隔。").about(wrong));
            }
            let path = edited("path", &path)?.unwrap_or(path);
            HealthChecker::Http { path, headers: new_headers.unwrap_or(headers), expected_response_code }
        }
        "MYSQL" => {
            let (user, mut pwd, cmd) = match known.clone() {
                HealthChecker::Mysql { user, pwd, cmd } => (user, pwd, cmd),
                _ => (None, None, None),
            };
            // The field of the password starts empty, and blanks are part of a password.
            if edited("password", "")?.is_some() {
                pwd = Some(visit.raw("password").to_owned());
            }
            HealthChecker::Mysql { user: optional("user", user)?, pwd, cmd: optional("query", cmd)? }
        }
        _ => return Err(Failure::invalid("There is no such kind of health check.", "没有此类健康检查。")),
    })
}
