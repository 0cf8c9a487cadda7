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
use tandem_http_server::response::Response;

use crate::failure::{Outcome, PARAMETER_INVALID, SUCCESS};
use crate::guard;
use crate::render::{Api, Bare, Data, Dialect, Render};
use crate::services::ConfigCall;

/// The paths at which a member reports its own clients.
pub(crate) const OF_NODE_IN_V1: &str = "/v1/cs/metrics/current";
pub(crate) const OF_NODE_IN_V3: &str = "/v3/admin/cs/metrics/ip";

const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of the content, bytes. A client sends it back twice, escaped twice, and a larger message would end its stream.
const CONTENT_BYTES_MAX: usize = 24 * 1024;

/// By the id of each client, its report.
type Reports = Map<String, Value>;

/// The response of a member at `/v3`. Official nodes send this once more within that for the cluster.
#[derive(Serialize, Deserialize)]
struct Enveloped {
    code: u32,
    message: String,
    data: Reports,
}

/// The reports of the clients of one node, or of all members.
pub(crate) struct ClientReports {
    reports: Reports,
    is_of_cluster: bool,
}

impl Render for ClientReports {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        if dialect.api == Api::V2 {
            return Bare(self.reports).render(dialect);
        }
        if self.is_of_cluster {
            return Data(Enveloped { code: SUCCESS.0, message: SUCCESS.1.to_owned(), data: self.reports })
                .render(dialect);
        }
        Data(self.reports).render(dialect)
    }
}

/// The parameters of a request, by the names of its version.
fn parameters(call: ConfigCall<'_>) -> [(&'static str, &str); 4] {
    let [group, namespace] = if call.api == Api::V2 { ["group", "tenant"] } else { ["groupName", "namespaceId"] };
    ["ip", "dataId", group, namespace].map(|name| (name, call.text(name)))
}

async fn own_reports(call: ConfigCall<'_>) -> Outcome<Reports> {
    call.request.user.iter().try_for_each(|user| user.check(resource::ADMIN, Action::Read))?;
    call.argument("ip", "String")?;
    let [address, data_id, group, namespace] = parameters(call).map(|(_, value)| value);
    validate::names(data_id, group)?;
    let key = ConfigKey::new(data_id, group, resource::namespace(namespace));
    let served =
        call.permitted()?.read(&key, Reader { address, tag: "", preferred_tag: "" }, &Labels::default()).await?;
    if served.and_then(|it| it.version).is_some_and(|(.., content)| content.len() > CONTENT_BYTES_MAX) {
        let why =
            format!("clients report contents of at most {CONTENT_BYTES_MAX} bytes: compare the MD5 of the listeners");
        return Err(PARAMETER_INVALID.because(why));
    }
    // SDKs of 2.x and 3.x spell the default namespace differently.
    let keys = if key.parts()[2].is_empty() { vec![key, ConfigKey::new(data_id, group, "public")] } else { vec![key] };
    Ok(match call.services.connections() {
        Some(connections) => connections.ask_for_metrics(address, &keys).await,
        None => Reports::new(),
    })
}

pub(crate) async fn of_node(call: ConfigCall<'_>) -> Outcome<ClientReports> {
    Ok(ClientReports { reports: own_reports(call).await?, is_of_cluster: false })
}

/// Members that do not respond are left out.
pub(crate) async fn of_cluster(call: ConfigCall<'_>) -> Outcome<ClientReports> {
    let mut reports = own_reports(call).await?;
    let query = parameters(call).map(|(name, value)| format!("{name}={}", encode(value))).join("&");
    // The address of a member proves too little for contents, and the cluster may have no identity.
    let token = encode(guard::token(call.request).unwrap_or_default());
    let path =
        format!("{}?{query}&accessToken={token}", if call.api == Api::V2 { OF_NODE_IN_V1 } else { OF_NODE_IN_V3 });
    let ask = async |address: String| -> Option<Reports> {
        let body = call.services.member_client().get(&address, &path, MEMBER_TIMEOUT).await.ok()?;
        if call.api == Api::V2 {
            serde_json::from_slice(&body).ok()
        } else {
            Some(serde_json::from_slice::<Enveloped>(&body).ok()?.data)
        }
    };
    reports.extend(
        join_all(call.services.members().peers().into_iter().map(|it| ask(it.address)))
            .await
            .into_iter()
            .flatten()
            .flatten(),
    );
    Ok(ClientReports { reports, is_of_cluster: true })
}
