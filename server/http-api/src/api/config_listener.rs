//! Listeners of configurations: the long poll of clients, and lists of listeners (compat/spec/config-auth-console.md
//! §2.11, §3.1).

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use serde_json::Value;
use tandem_auth::resource::Action;
use tandem_cluster::member::Member;
use tandem_common::budget::Asker;
use tandem_common::peers::client::encode;
use tandem_config::Configs;
use tandem_config::key::ConfigKey;
use tandem_config::labels::{Labels, Listener};
use tandem_config::poll_time::{self, Hold};
use tandem_config::probe::{self, Probe};
use tandem_http_server::response::{JSON, Response};
use tandem_java as java;
use tandem_node::Node;

use super::config::{NOT_CACHED, plain_tenant};
use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Answer, Caller, Route};

/// Number of looks at the present listeners. A client is absent for a moment between two polls.
const SAMPLES: usize = 3;
/// Time between two looks.
const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
/// Timeout for the listeners of another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);

/// Client or configuration, with the MD5 that the client has.
pub(crate) type Listeners = HashMap<String, String>;

/// The endpoints. Members ask each other for their own listeners.
pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::local("POST", "/v1/cs/configs/listener", listen).reads(Resource::Config),
        Route::local("GET", "/v1/cs/configs/listener", of_config).reads(Resource::Config),
        Route::local("GET", "/v1/cs/listener", of_client).reads(Resource::FoundConfigs),
        Route::local("GET", CONFIG_WATCHERS, own_of_config).meant_for(Caller::Member).reads(Resource::Everything),
        Route::local("GET", WATCHER_CONFIGS, own_of_client).meant_for(Caller::Member).reads(Resource::Everything),
        Route::local("GET", LABELLED, own_labelled).meant_for(Caller::Member).reads(Resource::Everything),
    ]
}

const CONFIG_WATCHERS: &str = "/v1/cs/communication/configWatchers";
const WATCHER_CONFIGS: &str = "/v1/cs/communication/watcherConfigs";
/// As [`CONFIG_WATCHERS`], with labels. Only Tandem nodes have it.
const LABELLED: &str = "/v1/cs/communication/tandem/listeners";

fn listen<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let configs = node.configs()?;
        let sent = probe::read(request.params.get("Listening-Configs").unwrap_or_default())?;
        let (probe, spellings) = Spellings::take(configs, sent);
        for key in probe.keys() {
            request.configs(node)?.check(key, Action::Read)?;
        }
        let (address, labels) = (request.client_address(), Labels::default().with_tag(request.header("vipserver-tag")));
        if request.headers.get("long-pulling-timeout").is_none() {
            return Ok(at_once(
                spellings.of(configs.outdated(&probe, &address, &labels)),
                request.header("client-version"),
            ));
        }
        let client_ms = java::parse_long(request.header("long-pulling-timeout")).map_err(ApiError::illegal)?;
        let asker = Asker { address: request.peer.ip(), is_member: false };
        let wait = |probe: &Probe| {
            let full = || ApiError { status: 503, causes: vec!["too many listeners are waiting".to_owned()] };
            configs.polls.wait(probe, &address, &labels, asker).ok_or_else(full)
        };
        match poll_time::hold(&configs.cache, client_ms) {
            Hold::Fixed(time) => {
                let (configs, waiting, address) = (Arc::clone(configs), wait(&probe)?, address.clone());
                let labels = labels.clone();
                Ok(Response::later(async move {
                    tokio::time::sleep(time).await;
                    drop(waiting);
                    changed(spellings.of(configs.outdated(&probe, &address, &labels)))
                }))
            }
            Hold::UntilChange(time) => {
                let mut waiting = wait(&probe)?;
                let outdated = configs.outdated(&probe, &address, &labels);
                let is_urgent = request.header("long-pulling-timeout-no-hangup").eq_ignore_ascii_case("true");
                if !outdated.is_empty() || is_urgent {
                    return Ok(changed(spellings.of(outdated)));
                }
                Ok(Response::later(async move {
                    let key = tokio::time::timeout(time, waiting.changed()).await;
                    changed(spellings.of(key.into_iter().collect()))
                }))
            }
        }
    })
}

/// The names of a poll that call the default namespace `public`. The client must be told the same names.
struct Spellings(HashMap<ConfigKey, Vec<ConfigKey>>);

impl Spellings {
    fn take(configs: &Configs, sent: Probe) -> (Probe, Self) {
        let (mut probe, mut spellings) = (Probe::new(), HashMap::<_, Vec<_>>::new());
        if !sent.keys().any(|key| key.as_str().ends_with("+public")) {
            return (sent, Spellings(spellings));
        }
        for (key, md5) in sent {
            let normal = configs.store.normal(&key);
            spellings.entry(normal.clone()).or_default().push(key);
            probe.insert(normal, md5);
        }
        (probe, Spellings(spellings))
    }

    fn of(&self, keys: Vec<ConfigKey>) -> Vec<ConfigKey> {
        keys.into_iter().flat_map(|key| self.0.get(&key).cloned().unwrap_or_else(|| vec![key])).collect()
    }
}

fn nothing() -> Response {
    Response { status: 200, content_type: Some(JSON.into()), ..Response::default() }
}

/// The answer to a poll that waits. Nothing at all says that nothing changed.
fn changed(keys: Vec<ConfigKey>) -> Response {
    if keys.is_empty() {
        return nothing();
    }
    let headers = NOT_CACHED.map(|(name, value)| (name, value.to_owned())).to_vec();
    Response { headers, body: (probe::answer(keys) + "\n").into(), ..nothing() }
}

/// The answer to clients that do not wait: in headers, and for later versions nowhere.
fn at_once(keys: Vec<ConfigKey>, version: &str) -> Response {
    /// Clients from 2.0.4 on wait.
    const WAITING: i64 = 204;
    let version = if version.is_empty() { "2.0.0" } else { version };
    let parts = version.split('.').filter_map(|part| java::parse_int(part).ok());
    let number = parts.fold(0i64, |sum, part| sum.wrapping_mul(10).wrapping_add(part.into()));
    let mut headers = Vec::new();
    if number < WAITING {
        headers.push(("Probe-Modify-Response", probe::old_answer(&keys)));
        headers.push(("Probe-Modify-Response-New", probe::answer(keys)));
    }
    headers.extend(NOT_CACHED.map(|(name, value)| (name, value.to_owned())));
    Response { headers, ..nothing() }
}

/// `GroupkeyListenserStatus` and `SampleResult`, with their spelling.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Told {
    #[serde(skip_serializing_if = "Option::is_none")]
    collect_status: Option<u16>,
    lisenters_groupkey_status: serde_json::Map<String, Value>,
}

/// In the order of a Java hash map that starts with so many places.
fn told(collect_status: Option<u16>, listeners: Listeners, capacity: usize) -> Result<Response, ApiError> {
    let mut listeners: Vec<_> = listeners.into_iter().collect();
    java::sized_hash_order(&mut listeners, capacity, |(name, _)| name.clone());
    let lisenters_groupkey_status = listeners.into_iter().map(|(name, md5)| (name, Value::from(md5))).collect();
    Response::json(&Told { collect_status, lisenters_groupkey_status })
}

async fn sampled<T, All: Default + Extend<T>>(look: impl Fn() -> Vec<T>) -> All {
    let mut listeners = All::default();
    for sample in 0..SAMPLES {
        if sample > 0 {
            tokio::time::sleep(SAMPLE_PERIOD).await;
        }
        listeners.extend(look());
    }
    listeners
}

/// The listeners in the response of a member.
fn of_member(body: &[u8]) -> Option<Listeners> {
    serde_json::from_slice::<HashMap<String, Listeners>>(body).ok()?.into_values().next()
}

/// The listeners of this node and of all others; members that do not answer are left out.
async fn everywhere(node: &Node, path: &str, own: impl Future<Output = Listeners>) -> Listeners {
    let client = node.distro.client();
    let ask = async |address: String| of_member(&client.get(&address, path, MEMBER_TIMEOUT).await.ok()?);
    let others = join_all(node.members.peers().into_iter().map(|member| ask(member.address)));
    let (mut listeners, others) = futures::join!(own, others);
    listeners.extend(others.into_iter().flatten().flatten());
    listeners
}

/// The configuration that is asked about.
fn key(request: &Request) -> Result<ConfigKey, ApiError> {
    let params = &request.params;
    let (data_id, group) = (params.spring_required("dataId")?, params.spring_required("group")?);
    let group = if java::is_blank(group) { "DEFAULT_GROUP" } else { group };
    Ok(ConfigKey::new(data_id, group, plain_tenant(params.spring_optional("tenant", ""))))
}

/// The clients that listen to a configuration at any member.
pub(crate) async fn listeners_of(node: &Node, request: &Request, key: &ConfigKey) -> Result<Listeners, ApiError> {
    request.configs(node)?.check(key, Action::Read)?;
    let configs = node.configs()?;
    Ok(everywhere(node, &format!("{CONFIG_WATCHERS}?{}", query(key)), sampled(|| configs.polls.of_config(key))).await)
}

fn query(key: &ConfigKey) -> String {
    let [data_id, group, tenant] = key.parts();
    let tenant = if java::is_blank(&tenant) { String::new() } else { format!("&tenant={}", encode(&tenant)) };
    format!("dataId={}&group={}{tenant}", encode(&data_id), encode(&group))
}

/// The same with their labels, as far as members tell them. The caller checks the permission.
pub(crate) async fn labelled_listeners(node: &Node, key: &ConfigKey) -> Result<Vec<Listener>, ApiError> {
    let (configs, client, query) = (node.configs()?, node.distro.client(), query(key));
    let ask = async |member: Member| -> Option<Vec<Listener>> {
        let get = async |path| client.get(&member.address, &format!("{path}?{query}"), MEMBER_TIMEOUT).await.ok();
        if member.is_tandem()
            && let Some(body) = get(LABELLED).await
        {
            return serde_json::from_slice(&body).ok();
        }
        Some(of_member(&get(CONFIG_WATCHERS).await?)?.into_iter().map(Listener::from).collect())
    };
    let others = join_all(node.members.peers().into_iter().map(ask));
    let (mut all, others): (BTreeSet<_>, _) = futures::join!(sampled(|| configs.polls.listeners(key)), others);
    all.extend(others.into_iter().flatten().flatten());
    Ok(all.into_iter().collect())
}

fn own_labelled<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (key, configs) = (key(request)?, node.configs()?);
        Response::json(&sampled::<_, BTreeSet<_>>(|| configs.polls.listeners(&key)).await)
    })
}

fn of_config<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { told(Some(200), listeners_of(node, request, &key(request)?).await?, 16) })
}

fn own_of_config<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (key, configs) = (key(request)?, node.configs()?);
        told(None, sampled(|| configs.polls.of_config(&key)).await, 64)
    })
}

fn of_client<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let tenant = request.params.spring_optional("tenant", "");
        told(Some(200), listened_by(node, request, tenant).await?, 128)
    })
}

/// The configurations of a namespace that the client in the parameter `ip` listens to at any member.
pub(crate) async fn listened_by(node: &Node, request: &Request, tenant: &str) -> Result<Listeners, ApiError> {
    let (address, all) = (request.params.spring_required("ip")?, request.params.spring_bool("all")?);
    let (tenant, configs) = (plain_tenant(tenant), node.configs()?);
    let mut listeners = all_listened_by(node, address).await?;
    listeners.retain(|key, _| match java::is_blank(tenant) {
        true => all || key.matches('+').count() < 2,
        false => key.contains(tenant),
    });
    listeners.retain(|key, _| configs.for_user(request.user.as_ref()).may_read(&ConfigKey::of_text(key)));
    Ok(listeners)
}

/// The same in all namespaces. The caller checks the permissions.
pub(crate) async fn all_listened_by(node: &Node, address: &str) -> Result<Listeners, ApiError> {
    let configs = node.configs()?;
    let own = sampled(|| configs.polls.of_client(address));
    Ok(everywhere(node, &format!("{WATCHER_CONFIGS}?ip={}", encode(address)), own).await)
}

fn own_of_client<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (address, configs) = (request.params.spring_required("ip")?, node.configs()?);
        told(None, sampled(|| configs.polls.of_client(address)).await, 64)
    })
}
