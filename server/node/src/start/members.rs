//! What the members say before this node starts.

use std::time::Duration;

use tandem_cluster::lookup;
use tandem_nacos2::finish::Progress;
use tandem_nacos2::survey::{self, Cluster, Seen};
use tandem_settings::Settings;

/// Longest duration of a lookup in DNS.
const RESOLVE_MAX: Duration = Duration::from_secs(2);

pub(super) struct Members {
    /// Their cluster, if it is one of Nacos 2.x or 3.x.
    pub(super) cluster: Option<Cluster>,
    /// The addresses of the other members.
    pub(super) peers: Vec<String>,
    /// Those that respond.
    pub(super) seen: Vec<Seen>,
}

impl Members {
    pub(super) async fn ask(settings: &Settings) -> anyhow::Result<Self> {
        let mut settings = settings.clone();
        lookup::take_listed_name(&mut settings);
        // The node reports a list that it cannot read.
        let mut peers = lookup::listed(&settings).unwrap_or_default();
        peers.retain(|address| *address != settings.address());
        let cluster = match Progress::former_version(&settings.home) {
            Some(_) => None,
            None => Cluster::find(&settings, settings.compat.member_of(), &peers).await?,
        };
        let seen = match &cluster {
            Some(cluster) => cluster.members.clone(),
            None => survey::responding(&settings, &[peers.clone(), discovered(&settings).await].concat()).await,
        };
        Ok(Members { cluster, peers, seen })
    }

    /// The official members that respond.
    pub(super) fn official(&self) -> impl Iterator<Item = &Seen> {
        self.seen.iter().filter(|member| !member.is_tandem)
    }
}

/// The addresses behind `tandem.cluster.dns`.
async fn discovered(settings: &Settings) -> Vec<String> {
    let mut addresses = Vec::new();
    for (name, port) in settings.members.discovery.iter().flat_map(|discovery| &discovery.names) {
        let found = tokio::time::timeout(RESOLVE_MAX, tokio::net::lookup_host((name.as_str(), *port))).await;
        addresses.extend(found.into_iter().flatten().flatten().map(|address| address.to_string()));
    }
    addresses
}
