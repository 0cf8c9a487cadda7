//! Finds the members by DNS. A node sends its report to every address behind the names, and to the members that the
//! replies name. Both sides list each other once they have proved the secret ([`crate::secret`]).
//!
//! DNS is only a hint, because caches lag by many seconds. A member is called where it last proved the secret, and it
//! leaves the list when it is gone: at once if it said that it leaves, otherwise after [`FORGOTTEN_AFTER`].

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tandem_common::clock;
use tandem_common::peers::transport::PeerHttp;
use tandem_common::telemetry::logs::Seldom;
use tandem_settings::discovery::{Discovery, MEMBERS_MAX, NAMES};
use tokio::net::lookup_host;
use tokio::time::timeout;
use tracing::warn;

use crate::members::Members;
use crate::report;
use crate::secret::VALID_SECONDS;

/// Time between two searches.
const PERIOD: Duration = Duration::from_secs(1);
/// Timeouts of a lookup and of a report.
const LOOKUP_MAX: Duration = Duration::from_secs(3);
const REPORT_MAX: Duration = Duration::from_millis(500);
/// How long a member that is down stays in the list. It gets the changes that it missed if it returns before.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);
/// Addresses that are asked in one search. DNS may have former ones beside those of the members.
const ASKED_MAX: usize = 4 * MEMBERS_MAX;
/// Time between two warnings.
const WARNING_PERIOD: Duration = Duration::from_secs(30);

/// The search for members.
#[derive(Debug)]
pub(super) struct Search {
    members: Arc<Members>,
    settings: Discovery,
    http: PeerHttp,
    context_path: String,
    port: u16,
    warning: Seldom,
}

impl Search {
    /// The search of the node with this context path and HTTP port.
    pub(super) fn new(members: Arc<Members>, settings: Discovery, http: PeerHttp, own: (&str, u16)) -> Self {
        let (context_path, port) = (own.0.to_owned(), own.1);
        Search { members, settings, http, context_path, port, warning: Seldom::every(WARNING_PERIOD) }
    }

    /// Searches until a name resolves or a member has called. Otherwise a node could take itself for the only one.
    pub(super) async fn start(&self) {
        while !self.once().await && self.members.peers().is_empty() {
            clock::next_tick(PERIOD).await;
        }
    }

    /// Searches for ever.
    pub(super) async fn run(self) {
        loop {
            clock::next_tick(PERIOD).await;
            self.members.forget_gone(FORGOTTEN_AFTER);
            self.once().await;
        }
    }

    /// Reports to the addresses at which no member is known. Returns whether a name resolved.
    async fn once(&self) -> bool {
        let mut found =
            join_all(self.settings.names.iter().map(|(name, port)| self.resolve(name, *port))).await.concat();
        let has_resolved = !found.is_empty();
        let own = self.settings.own.iter().map(|ip| SocketAddr::new(*ip, self.port));
        let mut asked: BTreeSet<SocketAddr> = own.collect();
        while !found.is_empty() {
            asked.extend(self.members.places());
            found.retain(|place| asked.len() < ASKED_MAX && asked.insert(*place));
            found = join_all(found.into_iter().map(|place| self.greet(place))).await.concat();
        }
        has_resolved
    }

    async fn resolve(&self, name: &str, port: u16) -> Vec<SocketAddr> {
        let found = timeout(LOOKUP_MAX, lookup_host((name, port))).await.unwrap_or_else(|late| Err(late.into()));
        found.map(Iterator::collect).unwrap_or_else(|error| {
            if self.warning.is_due() {
                warn!(name, %error, "{NAMES} does not resolve; a headless service needs publishNotReadyAddresses");
            }
            Vec::new()
        })
    }

    /// Sends a report. Returns the places of the members that the receiver knows.
    async fn greet(&self, place: SocketAddr) -> Vec<SocketAddr> {
        let call = report::call(&self.members, &place.to_string(), &self.context_path);
        let Ok(Ok((_, body))) = timeout(REPORT_MAX, self.http.ask(call)).await else { return Vec::new() };
        let proved = report::proved(&self.members, place, &body);
        if proved.is_none() && self.warning.is_due() {
            warn!(
                %place,
                "the server at an address of {NAMES} is not a member. It has another secret, it does not set \
                 {NAMES}, its clock differs by more than {VALID_SECONDS} s, or there is NAT between the nodes"
            );
        }
        proved.map(|(_, places)| places).unwrap_or_default()
    }
}
