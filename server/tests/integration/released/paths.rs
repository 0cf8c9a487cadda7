//! Paths of earlier releases that `src/released.rs` restores. The test is that this file compiles.
#![allow(unused_imports, reason = "the imports are the test")]

use tandem_server::clock::{jumped_at as _, now_ms as _, watch as _};
use tandem_server::cluster::client::USER_AGENT as _;
use tandem_server::cluster::conf::{
    ConfError as _, DEFAULT_PORT as _, Entry as _, parse as _, parse_entry as _, parse_list as _, render as _,
    unresolved as _,
};
use tandem_server::cluster::leave::Departures as _;
use tandem_server::cluster::lookup::Lookup as _;
use tandem_server::cluster::member::{
    LAST_REFRESH_TIME as _, Member as _, MemberState as _, Outcome as _, REPORTED_VERSION as _, STREAM_VERSION as _,
    TANDEM as _,
};
use tandem_server::cluster::members::Members as _;
use tandem_server::cluster::reporter::Reporter as _;
use tandem_server::cluster::ring::{Ring as _, hash as _};
use tandem_server::cluster::status::{ServerStatus as _, Status as _};
use tandem_server::distro::Distro as _;
use tandem_server::distro::beats::Answered as _;
use tandem_server::distro::checksum::{checksum as _, utf16_order as _};
use tandem_server::distro::datum::{
    Datum as _, EPHEMERAL_PREFIX as _, HEART_BEAT_TIMEOUT_DEFAULT_MS as _, IP_DELETE_TIMEOUT_DEFAULT_MS as _,
    MapWriter as _, key as _, service_of as _,
};
use tandem_server::distro::peer_client::{
    BEATS as _, CHANGES as _, PeerClient as _, PeerError as _, TANDEM_NODE as _, TANDEM_RING as _, USER_AGENT as _,
    encode as _,
};
use tandem_server::distro::receive::{ReceiveError as _, Sender as _};
use tandem_server::distro::stream::Answer as _;
use tandem_server::distro::subscribers::RemoteSubscriber as _;
use tandem_server::health::ask as _;
use tandem_server::health_check::HealthCheck as _;
use tandem_server::http::accept::{Accept as _, parse as _};
use tandem_server::http::actuator::routes as _;
use tandem_server::http::catalog::routes as _;
use tandem_server::http::cluster::routes as _;
use tandem_server::http::core_cluster::routes as _;
use tandem_server::http::distro::routes as _;
use tandem_server::http::forward::as_handed_on as _;
use tandem_server::http::health::{UNREACHABLE as _, routes as _};
use tandem_server::http::instance::routes as _;
use tandem_server::http::operator::routes as _;
use tandem_server::http::raft::routes as _;
use tandem_server::http::service::routes as _;
use tandem_server::java::{
    bucket as _, decode_int as _, double_text as _, float_text as _, hash_order as _, is_blank as _,
    is_whitespace as _, lang_bool as _, parse_bool as _, parse_double as _, parse_float as _, parse_int as _,
    parse_long as _, sized_hash_order as _, split as _, string_hash as _, trim as _, url_encode as _,
};
use tandem_server::naming::agent::{Agent as _, ClientType as _, Version as _, version as _};
use tandem_server::naming::beat::{Known as _, refresh as _};
use tandem_server::naming::catalog::{
    ServicesQuery as _, catalog_cluster as _, catalog_service as _, full_instance as _, instances_page as _,
    service_detail as _, services_json as _, services_page as _, services_with_instances_json as _,
};
use tandem_server::naming::changes::{Change as _, Changes as _};
use tandem_server::naming::checksum::{of as _, text as _};
use tandem_server::naming::checksum_upkeep::run as _;
use tandem_server::naming::cleaner::{CleanSettings as _, Cleaner as _, run as _};
use tandem_server::naming::clusters::update as _;
use tandem_server::naming::consistency::{Answer as _, Consistency as _, Group as _, Subject as _, Write as _};
use tandem_server::naming::error::NamingError as _;
use tandem_server::naming::expiry::{
    Expiry as _, HealthIsTold as _, PERIOD as _, Responsible as _, heart_beat_timeout as _,
};
use tandem_server::naming::health_checker::{parse as _, write as _};
use tandem_server::naming::heard::{Heard as _, SETTLING_MS as _};
use tandem_server::naming::instance::{
    DEFAULT_CLUSTER as _, HEART_BEAT_INTERVAL as _, HEART_BEAT_TIMEOUT as _, INSTANCE_ID_GENERATOR as _,
    IP_DELETE_TIMEOUT as _, Instance as _, InstanceKey as _, Metadata as _,
};
use tandem_server::naming::instances::{
    deregister as _, exists_anywhere as _, find as _, new_service as _, patch as _, register as _, set_health as _,
    written as _,
};
use tandem_server::naming::json::{JsonBuffer as _, UNREADABLE as _, jackson_message as _, parse as _};
use tandem_server::naming::listing::{Disabled as _, ListQuery as _, render as _, unknown as _};
use tandem_server::naming::metadata::parse as _;
use tandem_server::naming::metadata_batch::{Action as _, Targets as _, apply as _};
use tandem_server::naming::push::Push as _;
use tandem_server::naming::registry::Registry as _;
use tandem_server::naming::removals::{Absent as _, Removals as _};
use tandem_server::naming::selector::{parse as _, write as _};
use tandem_server::naming::service::{
    Cluster as _, HealthChecker as _, Instances as _, Selector as _, Service as _, ServiceId as _, ServiceState as _,
};
use tandem_server::naming::services::{Settings as _, create as _, delete as _, update as _};
use tandem_server::naming::subscribers::{PushCount as _, Subscriber as _, Subscribers as _, address as _};
use tandem_server::naming::switch_entries::apply as _;
use tandem_server::naming::switches::{HealthParams as _, SwitchDomain as _, Switches as _};
use tandem_server::naming::validate::{
    SPLITTER as _, WEIGHT_MAX as _, WEIGHT_MIN as _, cluster_name_syntax as _, group_of as _, instance as _,
    is_ipv4 as _, name_of as _, service_name_format as _, storable_namespace as _, stored_weight as _, weight as _,
};
use tandem_server::naming::view::{
    HostView as _, ServiceView as _, clusters_in_order as _, instances_in_order as _, list_in_order as _,
};
use tandem_server::peer_http::{
    ANSWER_BYTES_MAX as _, AnswerBody as _, Call as _, PeerHttp as _, read as _, too_large as _,
};
use tandem_server::raft::core::member::Member as _;
use tandem_server::raft::core::message::{
    AppendKind as _, AppendRequest as _, CallId as _, Input as _, LogId as _, MembershipChange as _, NoAnswer as _,
    Output as _, Proposed as _, RaftError as _, Request as _, Response as _, Role as _, Status as _, Ticket as _,
    Token as _, VoteRequest as _,
};
use tandem_server::raft::core::options::{Options as _, Timing as _};
use tandem_server::raft::core::recovery::reconcile as _;
use tandem_server::raft::core::store::{
    Applied as _, ApplyError as _, Change as _, Chunk as _, Incoming as _, Snapshots as _, StateMachine as _,
    Store as _, StoreError as _, Stored as _,
};
use tandem_server::raft::core::types::{
    Configuration as _, Entry as _, HardState as _, Index as _, Payload as _, PeerId as _, SnapshotMeta as _, Term as _,
};
use tandem_server::raft::datum::{
    Entry as _, GROUP as _, Poison as _, SWITCH_KEY as _, batch as _, check_id as _, check_switches as _,
    list_key as _, meta_key as _,
};
use tandem_server::raft::driver::network::{Network as _, Readers as _};
use tandem_server::raft::driver::{GroupOptions as _, Parts as _, RaftGroup as _};
use tandem_server::raft::naming_state::command::{Command as _, Skipped as _, read_answer as _, read_keys as _};
use tandem_server::raft::naming_state::project::Projection as _;
use tandem_server::raft::naming_state::record::{Meta as _, Subject as _, list as _, meta as _, switches as _};
use tandem_server::raft::naming_state::{Base as _, KeyValues as _, NamingData as _, NamingState as _};
use tandem_server::raft::old_raft::{Blocked as _, OldRaft as _};
use tandem_server::raft::participation::{Around as _, Participation as _, peer_of_member as _};
use tandem_server::raft::persisted::Persisted as _;
use tandem_server::raft::plan::{Listing as _, Local as _, Plan as _, Scratch as _};
use tandem_server::raft::rpc::{RaftClient as _, ReadRequest as _, Response as _, WriteRequest as _};
use tandem_server::raft::snapshot::meta::{FilesMeta as _, Unreadable as _};
use tandem_server::raft::snapshot::{ARCHIVE_FILE as _, Archive as _, META_FILE as _};
use tandem_server::raft::store::Journal as _;
use tandem_server::raft::transport::cli_client::{
    add_peer as _, change_peers as _, peers as _, remove_peer as _, snapshot as _, transfer as _,
};
use tandem_server::raft::transport::peers::Peers as _;
use tandem_server::raft::transport::server::RaftServer as _;
use tandem_server::raft::voter::{
    CHANGED_MEANWHILE as _, Consensus as _, EXPECTED as _, Forwarded as _, NotDone as _, Voter as _,
};
use tandem_server::settings::environment::{SERVERS as _, apply as _, help as _, ignored as _, misspelt as _};
use tandem_server::settings::flags::{Flags as _, definition as _};
use tandem_server::settings::keys::{KEYS as _, Use as _, nearest as _, nearest_honoured as _, usage as _};
use tandem_server::settings::layers::{
    Found as _, Layers as _, Origin as _, SettingsError as _, environment_names as _, is_same_key as _,
};
use tandem_server::settings::properties::{Property as _, SyntaxError as _, parse as _};
use tandem_server::settings::{
    AddressServer as _, DistroSettings as _, LogSettings as _, LookupKind as _, MemberSettings as _,
    NamingSettings as _, Note as _, RaftSettings as _, Settings as _,
};
use tandem_server::tasks::{Tasks as _, spawn as _};
use tandem_server::telemetry::logs::{notes as _, start as _};
use tandem_server::telemetry::metrics::{
    Backlog as _, backlogs as _, monitor as _, render as _, request as _, start as _, sync_backlog as _,
    sync_failed as _, sync_sent as _, synced as _, upkeep as _,
};
