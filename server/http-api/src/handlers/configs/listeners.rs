//! Who listens to which configurations, at any member (compat/spec/config-auth-console.md §2.11).

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_cluster::member::Member;
use tandem_common::peers::client::encode;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Listener;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Unavailable;

use crate::failure::Outcome;
use crate::render::{Data, Dialect, Render};
use crate::services::{ConfigCall, ConfigServices};

/// The paths at which members ask each other for their own listeners.
pub(crate) const CONFIG_WATCHERS: &str = "/v1/cs/communication/configWatchers";
pub(crate) const WATCHER_CONFIGS: &str = "/v1/cs/communication/watcherConfigs";
/// As [`CONFIG_WATCHERS`], with labels. Only Tandem nodes have it.
pub(crate) const LABELLED: &str = "/v1/cs/communication/tandem/listeners";

/// Number of looks at the present listeners. A client is absent for a moment between two polls.
const SAMPLES: usize = 3;
/// Time between two looks.
const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
/// Timeout for the listeners of another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);

/// Clients or configurations, each with the MD5 that the client has.
type Md5ByName = HashMap<String, String>;

/// The response to a question about listeners.
pub(crate) enum Listeners {
    OfConfig(Md5ByName),
    OfClient(Md5ByName),
    /// Those of this node alone, for another member.
    Own(Md5ByName),
}

/// The official `GroupkeyListenserStatus` and `SampleResult`, with their spelling.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ListenersOfV1 {
    #[serde(skip_serializing_if = "Option::is_none")]
    collect_status: Option<u16>,
    lisenters_groupkey_status: serde_json::Map<String, Value>,
}

impl Render for Listeners {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        // The order in `/v1` is that of a Java hash map with this initial capacity.
        let (listeners, query_type, collect_status, capacity) = match self {
            Listeners::OfConfig(listeners) => (listeners, "config", Some(200), 16),
            Listeners::OfClient(listeners) => (listeners, "ip", Some(200), 128),
            Listeners::Own(listeners) => (listeners, "", None, 64),
        };
        if !dialect.api.is_v1() {
            return Data(json!({"queryType": query_type, "listenersStatus": listeners})).render(dialect);
        }
        let mut listeners = Vec::from_iter(listeners);
        java::sized_hash_order(&mut listeners, capacity, |(name, _)| name.clone());
        let lisenters_groupkey_status = listeners.into_iter().map(|(name, md5)| (name, Value::from(md5))).collect();
        Data(ListenersOfV1 { collect_status, lisenters_groupkey_status }).render(dialect)
    }
}

/// The clients that listen to a configuration.
pub(crate) async fn of_config(call: ConfigCall<'_>) -> Outcome<Listeners> {
    let key = asked_config(call)?;
    call.permitted()?.check(&key, Action::Read)?;
    let configs = call.services.configs()?;
    let path = format!("{CONFIG_WATCHERS}?{}", query(&key));
    Ok(Listeners::OfConfig(at_all_members(call.services, &path, sampled(|| configs.polls.of_config(&key))).await))
}

/// The configurations of a namespace that the client in the parameter `ip` listens to.
pub(crate) async fn of_client(call: ConfigCall<'_>) -> Outcome<Listeners> {
    call.text_argument("ip")?;
    let address = call.params().spring_required("ip")?;
    let wants_all = call.params().spring_bool("all")?;
    let tenant = call.tenant();
    let mut listened = listened_by(call.services, address).await?;
    if java::is_blank(tenant) {
        listened.retain(|key, _| wants_all || key.matches('+').count() < 2);
    } else {
        listened.retain(|key, _| key.contains(tenant));
    }
    let permitted = call.services.configs()?.for_user(call.request.user.as_ref());
    listened.retain(|key, _| permitted.may_read(&ConfigKey::of_text(key)));
    Ok(Listeners::OfClient(listened))
}

pub(crate) async fn own_of_config(call: ConfigCall<'_>) -> Outcome<Listeners> {
    let key = asked_config(call)?;
    let configs = call.services.configs()?;
    Ok(Listeners::Own(sampled(|| configs.polls.of_config(&key)).await))
}

pub(crate) async fn own_of_client(call: ConfigCall<'_>) -> Outcome<Listeners> {
    let address = call.params().spring_required("ip")?;
    let configs = call.services.configs()?;
    Ok(Listeners::Own(sampled(|| configs.polls.of_client(address)).await))
}

pub(crate) async fn own_labelled(call: ConfigCall<'_>) -> Outcome<Data<BTreeSet<Listener>>> {
    let key = asked_config(call)?;
    let configs = call.services.configs()?;
    Ok(Data(sampled(|| configs.polls.listeners(&key)).await))
}

/// The configurations of all namespaces that a client listens to. The caller checks the permissions.
pub(crate) async fn listened_by(services: ConfigServices<'_>, address: &str) -> Result<Md5ByName, Unavailable> {
    let configs = services.configs()?;
    let path = format!("{WATCHER_CONFIGS}?ip={}", encode(address));
    Ok(at_all_members(services, &path, sampled(|| configs.polls.of_client(address))).await)
}

/// The listeners of a configuration with their labels, as far as members tell them. The caller checks the permission.
pub(crate) async fn labelled(services: ConfigServices<'_>, key: &ConfigKey) -> Result<Vec<Listener>, Unavailable> {
    let configs = services.configs()?;
    let query = query(key);
    let ask = async |member: Member| -> Option<Vec<Listener>> {
        let client = services.member_client();
        let get = async |path| client.get(&member.address, &format!("{path}?{query}"), MEMBER_TIMEOUT).await.ok();
        if member.is_tandem()
            && let Some(body) = get(LABELLED).await
        {
            return serde_json::from_slice(&body).ok();
        }
        Some(in_response_of_member(&get(CONFIG_WATCHERS).await?)?.into_iter().map(Listener::from).collect())
    };
    let others = join_all(services.members().peers().into_iter().map(ask));
    let (mut all, others): (BTreeSet<_>, _) = futures::join!(sampled(|| configs.polls.listeners(key)), others);
    all.extend(others.into_iter().flatten().flatten());
    Ok(all.into_iter().collect())
}

/// `/v1` does not check the names here, and takes a blank group for the default one.
fn asked_config(call: ConfigCall<'_>) -> Outcome<ConfigKey> {
    if !call.api.is_v1() {
        return call.config();
    }
    let data_id = call.params().spring_required("dataId")?;
    let group = call.params().spring_required("group")?;
    Ok(ConfigKey::new(data_id, if java::is_blank(group) { "DEFAULT_GROUP" } else { group }, call.tenant()))
}

fn query(key: &ConfigKey) -> String {
    let [data_id, group, tenant] = key.parts();
    let tenant = if java::is_blank(&tenant) { String::new() } else { format!("&tenant={}", encode(&tenant)) };
    format!("dataId={}&group={}{tenant}", encode(&data_id), encode(&group))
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

fn in_response_of_member(body: &[u8]) -> Option<Md5ByName> {
    serde_json::from_slice::<HashMap<String, Md5ByName>>(body).ok()?.into_values().next()
}

/// The listeners of this node and of all others. Members that do not respond are left out.
async fn at_all_members(services: ConfigServices<'_>, path: &str, own: impl Future<Output = Md5ByName>) -> Md5ByName {
    let client = services.member_client();
    let ask = async |address: String| in_response_of_member(&client.get(&address, path, MEMBER_TIMEOUT).await.ok()?);
    let others = join_all(services.members().peers().into_iter().map(|member| ask(member.address)));
    let (mut listeners, others) = futures::join!(own, others);
    listeners.extend(others.into_iter().flatten().flatten());
    listeners
}
