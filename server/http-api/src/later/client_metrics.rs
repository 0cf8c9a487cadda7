//! Asks the gRPC clients at an address which content of a configuration they have in memory and on disk. A user needs the
//! permissions to read that configuration and `nacos/admin`.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tandem_auth::resource::{self, Action};
use tandem_common::peers::client::encode;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Labels;
use tandem_config::releases::Reader;
use tandem_config::validate;

use super::call::Call;
use super::envelope::{Failure, Outcome, PARAMETER_INVALID, SUCCESS, bare, ok};
use crate::guard::{self, Resource};
use crate::routes::Route;

pub(super) const OF_V1: [&str; 2] = ["/v1/cs/metrics/current", "/v1/cs/metrics/cluster"];
const OF_V3: [&str; 2] = ["/v3/admin/cs/metrics/ip", "/v3/admin/cs/metrics/cluster"];

const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of the content, bytes. A client sends it back twice, escaped twice, and a larger message would end its stream.
const CONTENT_BYTES_MAX: usize = 24 * 1024;

/// By the id of each client, its report.
type Reports = Map<String, Value>;

pub(super) fn routes() -> Vec<Route> {
    [
        route!(V2 "GET" OF_V1[0] => of_node),
        route!(V2 "GET" OF_V1[1] => of_cluster),
        route!(V3 "GET" OF_V3[0] => of_node),
        route!(V3 "GET" OF_V3[1] => of_cluster),
    ]
    .map(|route| route.reads(Resource::Configs))
    .to_vec()
}

/// The response of a member at `/v3`. Official nodes send this once more within that for the cluster.
#[derive(Serialize, Deserialize)]
struct Enveloped {
    code: u32,
    message: String,
    data: Reports,
}

/// The parameters of a request, by the names of its version.
fn parameters(call: Call<'_>) -> [(&'static str, &str); 4] {
    let [group, namespace] = if call.is_v2() { ["group", "tenant"] } else { ["groupName", "namespaceId"] };
    ["ip", "dataId", group, namespace].map(|name| (name, call.text(name)))
}

async fn own_reports(call: Call<'_>) -> Result<Reports, Failure> {
    call.request.user.iter().try_for_each(|user| user.check(resource::ADMIN, Action::Read))?;
    call.argument("ip", "String")?;
    let [address, data_id, group, namespace] = parameters(call).map(|(_, value)| value);
    validate::names(data_id, group)?;
    let key = ConfigKey::new(data_id, group, resource::namespace(namespace));
    let served = call.configs()?.read(&key, Reader { address, tag: "", preferred_tag: "" }, &Labels::default()).await?;
    if served.and_then(|it| it.version).is_some_and(|(.., content)| content.len() > CONTENT_BYTES_MAX) {
        let why =
            format!("clients report contents of at most {CONTENT_BYTES_MAX} bytes: compare the MD5 of the listeners");
        return Err(PARAMETER_INVALID.because(why));
    }
    // SDKs of 2.x and 3.x spell the default namespace differently.
    let keys = if key.parts()[2].is_empty() { vec![key, ConfigKey::new(data_id, group, "public")] } else { vec![key] };
    Ok(match call.node.connections.get() {
        Some(connections) => connections.ask_for_metrics(address, &keys).await,
        None => Reports::new(),
    })
}

async fn of_node(call: Call<'_>) -> Outcome {
    let reports = own_reports(call).await?;
    if call.is_v2() { bare(&reports) } else { ok(reports) }
}

/// Members that do not respond are left out.
async fn of_cluster(call: Call<'_>) -> Outcome {
    let mut reports = own_reports(call).await?;
    let query = parameters(call).map(|(name, value)| format!("{name}={}", encode(value))).join("&");
    // The address of a member proves too little for contents, and the cluster may have no identity.
    let token = encode(guard::token(call.request).unwrap_or_default());
    let path = format!("{}?{query}&accessToken={token}", if call.is_v2() { OF_V1[0] } else { OF_V3[0] });
    let ask = async |address: String| -> Option<Reports> {
        let body = call.node.distro.client().get(&address, &path, MEMBER_TIMEOUT).await.ok()?;
        if call.is_v2() {
            serde_json::from_slice(&body).ok()
        } else {
            Some(serde_json::from_slice::<Enveloped>(&body).ok()?.data)
        }
    };
    reports.extend(
        join_all(call.node.members.peers().into_iter().map(|it| ask(it.address))).await.into_iter().flatten().flatten(),
    );
    if call.is_v2() {
        bare(&reports)
    } else {
        ok(Enveloped { code: SUCCESS.0, message: SUCCESS.1.to_owned(), data: reports })
    }
}
