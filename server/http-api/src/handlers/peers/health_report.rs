//! `POST service/status`: the checksums of a member's services, by which official members exchange health
//! (compat/spec/naming-api.md §9.9, `tandem_distro::health_sync`).

use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::charset::Charset;
use tandem_java::jackson::bean;
use tandem_naming::error::NamingError;
use tandem_naming::json::{self, Text};

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::services::PeerCall;

/// A report, as it is received.
#[derive(Default)]
struct Report {
    /// The sender, `ip:port`.
    client_ip: Text,
    /// Checksums by service: a JSON document inside a JSON string.
    statuses: Text,
}

bean!(Report = Report::default(); "clientIP" => client_ip, "statuses" => statuses);

/// The sender must be a member, or a part of its address. Health is then fetched from that member, whoever the caller
/// is.
pub(crate) async fn status(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    let text = java::url_decode(&Charset::Utf8.decode(&request.body), Charset::Utf8).map_err(ApiError::illegal)?;
    let text = if java::is_blank(&text) { "{}".to_owned() } else { text };
    let report: Report = json::parse(&text)?;
    // Official nodes report a missing `statuses` first.
    let (statuses, sender) = (report.statuses.required()?, report.client_ip.required()?);
    if !call.services.members().has_member(&sender) {
        return Err(NamingError::invalid(format!("ip: {sender} is not in serverlist")).into());
    }
    let taken = call.services.distro().receive_status(&sender, &statuses);
    Ok(Response::text(if taken { "ok" } else { "fail" }))
}
