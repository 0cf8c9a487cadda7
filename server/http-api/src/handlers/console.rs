//! Serves the built-in console ([`tandem_console`]), and gives it the services of this node.

use std::sync::Arc;

use futures::future::BoxFuture;
use http::Method;
use parking_lot::Mutex;
use tandem_ai::AiState;
use tandem_auth::{Auth, User};
use tandem_cluster::members::Members;
use tandem_common::telemetry::alarm::Alarm;
use tandem_config::Configs;
use tandem_config::archive::Layout;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Listener;
use tandem_config::store::search::Search;
use tandem_config::transfer::Policy;
use tandem_console::exchange;
use tandem_console::failure::Failure;
use tandem_console::host::{Check, Client, Host, Pending};
use tandem_console::trends::{self, Sample, Trends};
use tandem_database::Database;
use tandem_http_server::response::Response;
use tandem_naming::model::ServiceId;
use tandem_naming_service::NamingService;
use tandem_node::Node;
use tandem_settings::auth::OperatorSide;

use super::configs::import::{self, ImportRules};
use super::configs::{export, listeners};
use super::node::backup;
use super::services::subscribers;
use crate::api_error::ApiError;
use crate::call::Call;
use crate::failure::Outcome;
use crate::render::Api;
use crate::request::Request;
use crate::route::Router;
use crate::services::NodeCall;
use crate::{firewall, guard};

/// Longest `X-Forwarded-Prefix` that counts.
const PREFIX_BYTES_MAX: usize = 256;

/// Lets the root of the node lead to the console.
pub(crate) fn enter(node: &Node, router: &Router, request: &mut Request) {
    let is_root = match request.path.as_str() {
        "/" | "/index.html" | "/console" => true,
        // Users bring this address from the main port.
        "/nacos" | "/nacos/" => router.is_of_console_port(),
        _ => false,
    };
    if is_root && node.settings.has_console && request.method != Method::POST {
        tandem_console::HOME.clone_into(&mut request.path);
        request.raw_path = [router.context_path(node), tandem_console::HOME].concat();
    }
}

/// Starts to sample the figures for the plots.
pub(crate) fn start(node: &Arc<Node>) {
    if !node.settings.has_console {
        return;
    }
    let weak = Arc::downgrade(node);
    node.tasks.spawn("figures of the console", async move {
        while weak.upgrade().map(|node| node.trends.record(sample(&node))).is_some() {
            tokio::time::sleep(trends::PERIOD).await;
        }
    });
}

fn sample(node: &Node) -> Sample {
    let configs = node.configs.get();
    let (reads, publications) = configs.map(|configs| configs.calls()).unwrap_or_default();
    let count = |service: &Arc<tandem_naming::model::Service>| {
        let state = service.read();
        state.count() as u64
    };
    Sample {
        instances: node.naming.read().services().iter().map(count).sum(),
        clients: node.connected().len() as u64,
        listeners: configs.map_or(0, |configs| configs.polls.len() as u64),
        pushes: node.pushes.get().0 as u64,
        reads,
        publications,
    }
}

pub(crate) async fn serve(call: NodeCall<'_>) -> Outcome<Response> {
    let NodeCall { services: node, request, .. } = call;
    let host = Serving { node, request, download: Mutex::default() };
    // It differs between the ports.
    let whole_path = firewall::path(&request.method, &request.raw_path).unwrap_or_default();
    let context_path = whole_path.strip_suffix(request.path.as_str()).unwrap_or(&node.settings.context_path);
    let prefix = request.header("x-forwarded-prefix");
    let context_path = public_path(context_path, prefix);
    // The paths of two ports have only the root in common. Behind a proxy, other applications may be there.
    let is_shared = prefix.is_empty() && matches!(node.settings.console_port, Ok(Some(_)));
    let asked = exchange::Request {
        is_post: request.method == Method::POST,
        path: &request.path,
        context_path: &context_path,
        cookie_path: if is_shared { "" } else { &context_path },
        query: request.raw_query.as_deref().unwrap_or_default(),
        params: request.params.iter().collect(),
        header: &|name| request.header(name),
        peer: request.peer.ip(),
        address: request.client_address(),
        is_https: request.is_https,
        is_operator: guard::speaks_as_member(node, request),
        needs_login: node.needs_login_at(Some(OperatorSide::Console)),
        clients_need_login: node.needs_login(),
    };
    let Some(exchange::Response { status, content_type, headers, body }) = tandem_console::serve(&host, &asked).await
    else {
        return host.download.lock().take().ok_or_else(|| ApiError::internal("the download is missing").into());
    };
    let content_type = Some(content_type.into());
    Ok(Response { status, content_type, headers, body: body.into(), is_fixed: true, ..Response::default() })
}

/// The context path as the browser has it. Some proxies name the prefix that they have removed, and others the whole path.
fn public_path(context_path: &str, prefix: &str) -> String {
    let prefix = prefix.trim_end_matches('/');
    let is_segment =
        |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.~".contains(&it));
    match prefix.len() <= PREFIX_BYTES_MAX && prefix.strip_prefix('/').is_some_and(|it| it.split('/').all(is_segment)) {
        true => [prefix.strip_suffix(context_path).unwrap_or(prefix), context_path].concat(),
        false => context_path.to_owned(),
    }
}

/// The node, while it serves one request of the console.
struct Serving<'a> {
    node: &'a Node,
    request: &'a Request,
    download: Mutex<Option<Response>>,
}

impl Serving<'_> {
    /// The request as controllers get it from the guard.
    fn by(&self, user: Option<&User>) -> Request {
        Request { user: user.cloned(), ..self.request.clone() }
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Failure::of_api(error.status, error.causes.join("; "))
    }
}

impl Host for Serving<'_> {
    fn configs(&self) -> Result<&Arc<Configs>, Failure> {
        match self.node.serves_configs() {
            true => Ok(self.node.configs().map_err(ApiError::from)?),
            false => Err(Failure::new(
                404,
                "This node serves no configurations: see nacos.functionMode and db.url.",
                "此节点不提供配置服务，请检查 nacos.functionMode 和 db.url。",
            )),
        }
    }

    fn auth(&self) -> Result<&Arc<Auth>, Failure> {
        Ok(self.node.auth()?)
    }

    fn database(&self) -> Result<&Arc<Database>, Failure> {
        Ok(self.node.current_database()?)
    }

    fn naming_service(&self) -> &NamingService {
        &self.node.naming
    }

    fn ai_state(&self) -> Result<&AiState, Failure> {
        let absent =
            |why| Failure::new(404, "This node has no AI registries.", "此节点未启用 AI 注册中心。").because(why);
        self.node.ai_state().map_err(absent)
    }

    fn members(&self) -> &Members {
        &self.node.members
    }

    fn trends(&self) -> &Trends {
        &self.node.trends
    }

    fn is_leader(&self) -> bool {
        self.node.raft().is_some_and(|raft| raft.is_leader())
    }

    fn alarms(&self) -> Vec<(Alarm, String)> {
        self.node.alarms()
    }

    fn unready_status(&self) -> Option<&'static str> {
        (!self.node.is_ready()).then(|| self.node.status.current().as_str())
    }

    fn allowances(&self) -> Vec<&'static str> {
        self.node.settings.allowances.iter().map(|it| it.name()).collect()
    }

    fn clients(&self) -> Vec<Client> {
        let all = self.node.connected().into_iter();
        all.map(|it| Client { address: it.peer.to_string(), agent: it.version, app: it.app }).collect()
    }

    fn listeners<'a>(&'a self, key: &'a ConfigKey) -> Pending<'a, Vec<Listener>> {
        Box::pin(async { Ok(listeners::labelled(self.node.into(), key).await.map_err(ApiError::from)?) })
    }

    fn listened_by<'a>(&'a self, address: &'a str) -> Pending<'a, Vec<(ConfigKey, String)>> {
        Box::pin(async {
            let listened = listeners::listened_by(self.node.into(), address).await.map_err(ApiError::from)?;
            Ok(listened.into_iter().map(|(key, md5)| (ConfigKey::of_text(&key), md5)).collect())
        })
    }

    fn subscribers<'a>(&'a self, id: &'a ServiceId) -> BoxFuture<'a, Vec<Client>> {
        Box::pin(async {
            let all = subscribers::of_service(self.node.into(), id, true).await.into_iter();
            all.map(|one| Client { address: one.addr_str, agent: one.agent, app: one.app }).collect()
        })
    }

    fn import<'a>(&'a self, user: Option<&'a User>, check: Check<'a>) -> Pending<'a, serde_json::Value> {
        Box::pin(async move {
            let request = self.by(user);
            let rules = ImportRules { namespace_parameter: "ns", check, overwriting: Policy::Replace };
            Ok(import::import_by(Call::new(self.node, &request, Api::V1), rules).await?.for_console())
        })
    }

    fn send_export<'a>(&'a self, user: Option<&'a User>, namespace: &'a str, ids: &'a [i64]) -> Pending<'a, ()> {
        Box::pin(async move {
            let search = Search { tenant: namespace, ..Search::default() };
            let request = self.by(user);
            let archive = export::archive(Call::new(self.node, &request, Api::V1), ids, search, Layout::V2).await?;
            *self.download.lock() = Some(archive);
            Ok(())
        })
    }

    fn send_backup<'a>(&'a self, user: Option<&'a User>) -> Pending<'a, ()> {
        Box::pin(async move {
            let mut response = backup::download(self.node, &self.by(user)).await?;
            let name = format!("attachment;filename=tandem-{}.backup", jiff::Timestamp::now().strftime("%F"));
            response.headers.push(("Content-Disposition", name));
            *self.download.lock() = Some(response);
            Ok(())
        })
    }
}
