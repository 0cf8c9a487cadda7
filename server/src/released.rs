//! The paths of release 26ea54e, in which the server was one crate. The node itself uses none of them.
//!
//! A function whose signature has changed gets a wrapper, which shadows the glob import beside it. docs/upgrade.md
//! lists what is missing.
#![allow(missing_docs, reason = "each item is documented at its present path")]

pub use tandem_common::peers::transport as peer_http;
pub use tandem_common::{clock, settings, tasks};
pub use tandem_naming::health_check;

pub mod cluster {
    pub use tandem_cluster::{leave, lookup, members, readiness as status, reporter, ring};

    pub mod client {
        pub use tandem_common::peers::headers::USER_AGENT;
    }

    pub mod conf {
        pub use tandem_cluster::conf_syntax::*;

        pub fn parse(text: &str) -> Result<Vec<Entry>, ConfError> {
            tandem_cluster::conf_syntax::parse(text).map_err(|line| line.error)
        }
    }

    pub mod member {
        pub use tandem_cluster::member::*;
        pub use tandem_common::peers::headers::VERSION as REPORTED_VERSION;
    }
}

pub mod distro {
    pub use tandem_distro::{Distro, forward_writes as beats, receive, stream, subscribers};

    pub mod checksum {
        pub use tandem_common::java::compare as utf16_order;
        use tandem_naming::model::{self, Instance};

        pub fn checksum<'a>(instances: impl IntoIterator<Item = &'a Instance>) -> String {
            model::checksum::of(instances).to_string()
        }
    }

    pub mod datum {
        pub use tandem_naming::datum::instances::{Datum, MapWriter};
        pub use tandem_naming::datum::keys::{ephemeral_key as key, ephemeral_service as service_of};

        pub const EPHEMERAL_PREFIX: &str = "com.alibaba.nacos.naming.iplist.ephemeral.";
        pub const HEART_BEAT_TIMEOUT_DEFAULT_MS: i64 = 15_000;
        pub const IP_DELETE_TIMEOUT_DEFAULT_MS: i64 = 30_000;
    }

    pub mod peer_client {
        pub use tandem_common::peers::PeerError;
        pub use tandem_common::peers::client::*;
        pub use tandem_common::peers::headers::USER_AGENT;
    }
}

pub mod health {
    use tandem_common::settings::{Endpoint, Settings};

    pub fn ask(settings: &Settings) -> anyhow::Result<()> {
        let context_path = settings.context_path.clone();
        crate::cli_probe::ask(&Endpoint { listen: settings.listen, port: settings.port, context_path })
    }
}

/// The paths below [`crate::http`].
pub(crate) mod in_http {
    pub use crate::http::api::{catalog, cluster, health, instance, service};
    pub use crate::http::operators::{actuator, core_cluster, operator};
    pub use crate::http::peers::{before_jraft as raft, distro};

    pub mod accept {
        pub use crate::http::content_type::Accept;

        pub fn parse(header: &str) -> Accept<'_> {
            Accept(header)
        }
    }
}

pub mod java {
    pub use tandem_common::java::*;

    pub fn double_text(value: f64) -> String {
        tandem_common::java::double_text(value).into()
    }

    pub fn float_text(value: f32) -> String {
        tandem_common::java::float_text(value).into()
    }
}

pub mod naming {
    pub use tandem_naming::expiry::empty_services as cleaner;
    pub use tandem_naming::model::{health_checker, metadata, removals, selector};
    pub use tandem_naming::push::user_agent as agent;
    pub use tandem_naming::read::{catalog, listing, service_checksum as checksum, view};
    pub use tandem_naming::write::{clusters, consistency, instances, services};
    pub use tandem_naming::{
        changes, error, model as instance, model as service, push, registry, switch_entries, switches,
    };

    pub mod beat {
        use tandem_common::clock::now_ms;
        use tandem_naming::model::{InstanceKey, ServiceId};
        use tandem_naming::registry::Registry;
        pub use tandem_naming::write::beat::BeatAnswer as Known;

        pub fn refresh(registry: &Registry, id: &ServiceId, key: &InstanceKey) -> Option<Known> {
            tandem_naming::write::beat::refresh(registry, id, key, now_ms())
        }
    }

    pub mod checksum_upkeep {
        pub use tandem_naming::read::service_checksum::keep_refreshing as run;
    }

    pub mod expiry {
        pub use tandem_naming::expiry::{HealthIsReplicated as HealthIsTold, *};
    }

    pub mod heard {
        pub use tandem_naming::expiry::beat_grace::{BeatGrace as Heard, SETTLING_MS};
    }

    pub mod json {
        pub use tandem_common::java::jackson::complaint as jackson_message;
        use tandem_naming::error::NamingError;
        pub use tandem_naming::json::{JsonBuffer, UNREADABLE};

        pub fn parse(text: &str) -> Result<serde_json::Value, NamingError> {
            serde_json::from_str(text)
                .map_err(|_| NamingError::Internal(vec![UNREADABLE.to_owned(), jackson_message(text)]))
        }
    }

    pub mod metadata_batch {
        use tandem_naming::error::NamingError;
        use tandem_naming::model::{Metadata, ServiceId};
        use tandem_naming::registry::Registry;
        use tandem_naming::write::consistency::Consistency;
        pub use tandem_naming::write::metadata_batch::{Action, Targets};

        pub fn apply(
            registry: &Registry,
            consistency: &Consistency,
            id: &ServiceId,
            targets: &Targets,
            metadata: &Metadata,
            action: Action,
        ) -> Result<Vec<String>, NamingError> {
            tandem_naming::write::metadata_batch::apply(
                registry,
                consistency,
                id,
                targets,
                metadata,
                action,
                usize::MAX,
            )
        }
    }

    pub mod subscribers {
        pub use tandem_naming::push::PushCount;
        pub use tandem_naming::push::subscribers::*;
    }

    pub mod validate {
        pub use tandem_naming::model::validate::*;

        pub fn is_ipv4(text: &str) -> bool {
            ipv4(text).is_some()
        }
    }
}

pub mod raft {
    pub use tandem_persistent::{persisted, plan};
    pub use tandem_raft::{driver, store};

    pub mod core {
        pub use tandem_raft::core::{reconcile as recovery, *};
    }

    pub mod datum {
        pub use tandem_naming::datum::keys::{SWITCH_KEY, list_key, meta_key};
        pub use tandem_persistent::entries::*;
    }

    pub mod naming_state {
        pub use tandem_persistent::state::*;

        pub mod record {
            pub use tandem_naming::datum::keys::Key as Subject;
            pub use tandem_naming::datum::record::*;
        }
    }

    pub mod old_raft {
        pub use tandem_persistent::before_jraft::{BeforeJraft as OldRaft, Blocked};
    }

    pub mod participation {
        pub use tandem_persistent::member::{Dependencies as Around, GroupMember as Participation, peer_of_member};
    }

    pub mod rpc {
        pub use tandem_persistent::messages::{ReadRequest, Response, WriteRequest};
        pub use tandem_raft::transport::client::RaftClient;
    }

    pub mod snapshot {
        pub use tandem_raft::snapshot::*;

        pub const ARCHIVE_FILE: &str = "naming_persistent.zip";
    }

    pub mod transport {
        pub use tandem_raft::transport::{peers, server};

        pub mod cli_client {
            use std::time::Duration;

            use tandem_persistent::entries::GROUP;
            use tandem_raft::core::PeerId;
            use tandem_raft::transport::cli_client;
            use tandem_raft::transport::client::RaftClient;

            pub async fn peers(client: &RaftClient, leader: &PeerId, timeout: Duration) -> Result<Vec<PeerId>, String> {
                cli_client::peers(client, GROUP, leader, timeout).await
            }

            pub async fn add_peer(client: &RaftClient, leader: &PeerId, peer: &PeerId) -> Result<(), String> {
                cli_client::add_peer(client, GROUP, leader, peer).await
            }

            pub async fn remove_peer(client: &RaftClient, leader: &PeerId, peer: &PeerId) -> Result<(), String> {
                cli_client::remove_peer(client, GROUP, leader, peer).await
            }

            pub async fn change_peers(client: &RaftClient, leader: &PeerId, peers: &[PeerId]) -> Result<(), String> {
                cli_client::change_peers(client, GROUP, leader, peers).await
            }

            pub async fn transfer(client: &RaftClient, leader: &PeerId, peer: &PeerId) -> Result<(), String> {
                cli_client::transfer(client, GROUP, leader, peer).await
            }

            pub async fn snapshot(client: &RaftClient, peer: &PeerId) -> Result<(), String> {
                cli_client::snapshot(client, GROUP, peer).await
            }
        }
    }

    pub mod voter {
        pub use tandem_persistent::messages::Forwarded;
        pub use tandem_persistent::writer::{CHANGED_MEANWHILE, Consensus, EXPECTED, Writer as Voter};
        pub use tandem_raft::driver::NotDone;
    }
}

pub mod telemetry {
    pub use tandem_common::telemetry::logs;

    pub mod metrics {
        pub use tandem_common::telemetry::metrics::*;

        use crate::http::operators::actuator::figures;
        use crate::node::Node;

        pub fn render(node: &Node) -> Option<String> {
            tandem_common::telemetry::metrics::render(&figures(node))
        }
    }
}
