//! The state of the node and its members, and commands of operators (compat/spec/http-v2-v3.md §7).

use serde_json::{Map, Value, json};
use tandem_cluster::member::{Member, MemberState, TANDEM};
use tandem_common::limits::CONTENT_BYTES_MAX;
use tandem_nacos2::finish;
use tandem_node::{Node, host_load};
use tandem_persistent::disk::folder::Folder;
use tandem_settings::storage::StorageSettings;

use super::ADMIN;
use super::call::Call;
use super::clients::{Kind, census};
use super::envelope::{Code, Outcome, SERVER_ERROR, ok};
use crate::api::console::fails_for_database;
use crate::guard::Resource;
use crate::operators::{core_cluster, operator};
use crate::routes::{Caller, Route};

const SWITCHES: Resource = Resource::Named(tandem_auth::resource::SWITCHES);

pub(super) fn routes() -> Vec<Route> {
    let open = [
        route!(V2 "GET" "/v2/console/health/liveness" => liveness),
        route!(V2 "GET" "/v2/console/health/readiness" => readiness),
        route!(V3 "GET" "/v3/console/health/liveness" => liveness),
        route!(V3 "GET" "/v3/console/health/readiness" => readiness),
        route!(V3 "GET" "/v3/admin/core/state/liveness" => liveness),
        route!(V3 "GET" "/v3/admin/core/state/readiness" => readiness),
        // The maintainer client 3.1.0 asks here.
        route!(V3 "GET" "/v3/admin/core/ops/readiness" => readiness),
        route!(V3 "GET" "/v3/admin/core/state" => state),
        route!(V2 "GET" "/v2/ns/operator/switches" => switches),
        route!(V2 "GET" "/v2/ns/ops/switches" => switches),
        route!(V2 "GET" "/v2/ns/operator/metrics" => metrics),
        route!(V2 "GET" "/v2/ns/ops/metrics" => metrics),
    ];
    let reads = [
        route!(V3 "GET" "/v3/admin/ns/ops/switches" => switches),
        route!(V3 "GET" "/v3/admin/ns/ops/metrics" => metrics),
        route!(V2 "GET" "/v2/core/cluster/node/self" => own),
        route!(V2 "GET" "/v2/core/cluster/node/self/health" => own_state),
        route!(V2 "GET" "/v2/core/cluster/node/list" => members),
        route!(V2 "GET" "/v2/core/ops/ids" => ids),
        route!(V3 "GET" "/v3/admin/core/cluster/node/self" => own),
        route!(V3 "GET" "/v3/admin/core/cluster/node/list" => members),
        route!(V3 "GET" "/v3/admin/core/ops/ids" => ids),
    ];
    let writes = [
        route!(V2 "PUT" "/v2/ns/operator/switches" => set_switch).writes(SWITCHES),
        route!(V2 "PUT" "/v2/ns/ops/switches" => set_switch).writes(SWITCHES),
        route!(V3 "PUT" "/v3/admin/ns/ops/switches" => set_switch).writes(SWITCHES),
        route!(V2 "PUT" "/v2/core/cluster/lookup" => switch_lookup).writes(ADMIN),
        route!(V3 "PUT" "/v3/admin/core/cluster/lookup" => switch_lookup).writes(ADMIN),
        route!(V2 "POST" "/v2/core/ops/raft" => raft).writes(ADMIN),
        route!(V3 "POST" "/v3/admin/core/ops/raft" => raft).writes(ADMIN),
        route!(V2 "PUT" "/v2/core/cluster/node/list" => edit_members).writes(ADMIN),
        route!(V2 "DELETE" "/v2/core/cluster/nodes" => edit_members).writes(ADMIN),
        route!(V3 "PUT" "/v3/admin/core/cluster/node/list" => edit_members).writes(ADMIN),
    ];
    [&open[..], &reads.map(|route| route.reads(ADMIN)), &writes.map(|route| route.meant_for(Caller::Operator))].concat()
}

async fn liveness(call: Call<'_>) -> Outcome {
    if call.node.tasks.has_failed() { Err(SERVER_ERROR.with_status(500, "the node has failed")) } else { ok("ok") }
}

async fn readiness(call: Call<'_>) -> Outcome {
    match (fails_for_database(call.node, call.request), call.node.is_ready()) {
        (true, _) => Err(SERVER_ERROR.with_status(500, "config not in readiness")),
        (_, false) => Err(SERVER_ERROR.with_status(500, "naming not in readiness")),
        _ => ok("ok"),
    }
}

async fn state(call: Call<'_>) -> Outcome {
    ok(state_of(call.node))
}

/// Nacos shows its settings as texts.
pub(super) fn state_of(node: &Node) -> Value {
    let settings = &node.settings;
    let mut state = json!({
        "version": node.compat().version().to_string(),
        TANDEM: env!("CARGO_PKG_VERSION"),
        "startup_mode": if settings.standalone { "standalone" } else { "cluster" },
        "function_mode": settings.function_mode,
        "server_port": settings.port.to_string(),
        "auth_enabled": node.needs_login().to_string(),
        "auth_system_type": if node.auth().is_ok_and(|auth| auth.has_directory()) { "ldap" } else { "nacos" },
        "datasource_platform": match &settings.storage {
            StorageSettings::Embedded => String::new(),
            server => server.kind().to_lowercase(),
        },
        "maxContent": CONTENT_BYTES_MAX.to_string(),
        "config_retention_days": (settings.history_retention.as_secs() / 86_400).to_string(),
    });
    if let Ok(Some(progress)) = finish::Progress::read(&settings.home) {
        state[finish::STAGE] = progress.stage().into();
        if let Some(cluster) = Folder::of_home(&settings.home).cluster() {
            state[finish::NEW_CLUSTER] = cluster.to_string().into();
        }
    }
    for (name, value) in node.replication.state_fields() {
        state[name] = value.into();
    }
    state
}

async fn switches(call: Call<'_>) -> Outcome {
    let switches = call.node.switches.get();
    if call.is_v2() {
        return ok(&*switches);
    }
    let renamed = |(name, value): (String, Value)| (later_switch_name(&name).unwrap_or(name), value);
    // By way of text, so that floats keep their digits.
    let fields = serde_json::to_string(&*switches).and_then(|text| serde_json::from_str::<Map<_, _>>(&text));
    ok(fields.unwrap_or_default().into_iter().map(renamed).collect::<Map<_, _>>())
}

/// The name of a switch in Nacos 3.1, if that version has renamed it.
pub(super) fn later_switch_name(name: &str) -> Option<String> {
    let language = name.strip_prefix("push")?.strip_suffix("Version")?;
    Some(format!("pushVersionOf{}", language.replace("CSharp", "Csharp")))
}

async fn set_switch(call: Call<'_>) -> Outcome {
    let (entry, value) = (call.field("entry", "String")?, call.field("value", "String")?);
    operator::change_switch(call.node, entry, value, call.flag("debug")? == Some(true)).await?;
    ok("ok")
}

async fn metrics(call: Call<'_>) -> Outcome {
    let (node, status) = (call.node, call.node.status.current().as_str());
    if call.flag("onlyStatus")? != Some(false) {
        return ok(json!({"status": status}));
    }
    let _turn = node.reads_of_all.acquire().await;
    let clients = tandem_common::tasks::wait(|| census(node, &node.naming.read().services()));
    let count = |kind| clients.values().filter(|client| client.kind == kind).count();
    let own = clients.values().filter(|client| match client.kind {
        Kind::Connection => client.connection.is_some(),
        _ => client.published.first().is_none_or(|(service, _)| node.naming.owns(&service.name)),
    });
    let mut shown = json!({
        "status": status,
        "serviceCount": node.naming.read().count(),
        "instanceCount": clients.values().map(|client| client.published.len()).sum::<usize>(),
        "subscribeCount": clients.values().map(|client| client.subscribed.len()).sum::<usize>(),
        "clientCount": clients.len(),
        "connectionBasedClientCount": count(Kind::Connection),
        "ephemeralIpPortClientCount": count(Kind::Ephemeral),
        "persistentIpPortClientCount": count(Kind::Persistent),
        "responsibleClientCount": own.count(),
    });
    if call.is_v2() {
        for (name, figure) in [("cpu", host_load::cpu()), ("load", host_load::load()), ("mem", host_load::memory())] {
            shown[name] = figure.into();
        }
    }
    ok(shown)
}

async fn own(call: Call<'_>) -> Outcome {
    ok(call.node.members.own().map(Member::as_official))
}

async fn own_state(call: Call<'_>) -> Outcome {
    ok(call.node.members.own().map(|member| member.state))
}

async fn members(call: Call<'_>) -> Outcome {
    members_at(call, call.text("address"))
}

/// The members whose address begins with this text.
pub(super) fn members_at(call: Call<'_>, address: &str) -> Outcome {
    let illegal = |text| Code(23_000, "illegal state").because(format!("Illegal state: {text}"));
    let parse = |text: &str| {
        serde_json::from_value::<MemberState>(text.to_uppercase().into()).map_err(|_| illegal(text.to_owned()))
    };
    let (state, mut all) = (call.given("state").map(parse).transpose()?, call.node.members.all());
    all.retain(|member| member.address.starts_with(address) && state.is_none_or(|it| it == member.state));
    ok(all.into_iter().map(Member::as_official).collect::<Vec<_>>())
}

/// The database makes all ids.
async fn ids(_: Call<'_>) -> Outcome {
    ok([(); 0])
}

async fn switch_lookup(call: Call<'_>) -> Outcome {
    let switched = call.node.lookup.switch(call.field("type", "String")?).await;
    switched.map_or_else(|why| Err(SERVER_ERROR.with_status(500, why)), |()| ok(true))
}

async fn raft(call: Call<'_>) -> Outcome {
    let done = core_cluster::maintain(call.node, call.request).await?;
    done.map_or_else(|why| Err(SERVER_ERROR.with_status(500, why)), |()| ok(()))
}

async fn edit_members(_: Call<'_>) -> Outcome {
    Err(SERVER_ERROR.with_status(405, "change the members in cluster.conf, or on the address server"))
}
