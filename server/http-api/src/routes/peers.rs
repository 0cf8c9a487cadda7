//! The routes for members. Other callers get responses as well, because an official member behind address translation looks like
//! a stranger. Their messages count only if the member concerned confirms them ([`Caller::Member`]).

use tandem_common::peers::client::{BEATS, CHANGES, CLIENT_CHANGES, CLIENTS, DIGEST, WRITES};
use tandem_nacos2::comparison::profile;
use tandem_node::connections::IS_CONNECTED;
use tandem_node::logouts;

use crate::handlers::peers::{distro, health_report, questions, report, tandem};
use crate::route::{Caller, Endpoints, Family, Resource, Route};

pub(super) fn all() -> Vec<Route> {
    let messages = messages().into_iter().map(|endpoints| endpoints.meant_for(Caller::Member));
    // The profile needs no login, because members with different authentication must be able to read it.
    let open = [operation!(questions::profile: V1 "GET" profile::PATH), protocol_before_jraft()];
    Family::Plain.of(messages.chain(open))
}

fn messages() -> Vec<Endpoints> {
    vec![
        operation!(distro::put_datum: V1 "PUT" "/v1/ns/distro/datum"),
        operation!(distro::put_checksum: V1 "PUT" "/v1/ns/distro/checksum"),
        operation!(distro::get_datum: V1 "GET" "/v1/ns/distro/datum").reads(Resource::Everything).reading_all(),
        operation!(distro::get_datums: V1 "GET" "/v1/ns/distro/datums").reads(Resource::Everything).reading_all(),
        operation!(tandem::changes: V1 "POST" CHANGES),
        operation!(tandem::digest: V1 "POST" DIGEST),
        operation!(tandem::writes: V1 "POST" WRITES),
        operation!(tandem::beats: V1 "POST" BEATS),
        operation!(tandem::client_changes: V1 "POST" CLIENT_CHANGES),
        operation!(tandem::clients: V1 "POST" CLIENTS),
        operation!(tandem::merge_logouts: V1 "POST" logouts::ROUTE),
        operation!(health_report::status: V1 "POST" "/v1/ns/service/status"),
        operation!(report::config_change: V1 "GET" "/v1/cs/communication/dataChange"),
        operation!(report::report: V1 "POST" "/v1/core/cluster/report"),
        operation!(questions::is_connected: V1 "GET" IS_CONNECTED).reads(Resource::Everything),
    ]
}

/// The official `RaftController`, under both of its prefixes. The second prefix lies outside the naming filters.
fn protocol_before_jraft() -> Endpoints {
    macro_rules! under_both_prefixes {
        ($($method:literal $path:literal),+) => {
            operation!(questions::refuse_old_raft: $(
                V1 $method concat!("/v1/ns/raft", $path),
                V1 $method concat!("/nacos/v1/ns/raft", $path)
            ),+)
        };
    }
    under_both_prefixes!(
        "POST" "/vote", "POST" "/beat", "GET" "/peer", "PUT" "/datum/reload", "POST" "/datum", "DELETE" "/datum",
        "GET" "/datum", "GET" "/state", "POST" "/datum/commit", "DELETE" "/datum/commit", "GET" "/leader", "GET" "/listeners"
    )
}
