//! The stream of one client, in the state-of-the-world variant of xDS.
//!
//! | the client | gets |
//! |---|---|
//! | asks for `ServiceEntry`, in any version of Istio's API | all entries |
//! | asks for another kind | an empty response; istiod waits for one of each kind |
//! | has acknowledged or rejected the last response | all entries again, as soon as they differ |
//!
//! So a slow client skips snapshots, and nothing queues up for it.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use tandem_common::limits::truncated;
use tokio::sync::watch;
use tonic::{Status, Streaming};
use tracing::{info, warn};

use crate::messages::{DiscoveryRequest, DiscoveryResponse};
use crate::snapshot::{Latest, Snapshot};

/// Maximum number of kinds that one stream asks for, and bytes of their names. istiod asks for about 15.
const KINDS_MAX: usize = 100;
const KIND_BYTES_MAX: usize = 256;
/// Bytes of a client's text that the log gets.
const LOGGED_MAX: usize = 1_000;

/// The last response of a kind.
struct Sent {
    version: u64,
    /// Its nonce, until the client has replied.
    pending: Option<String>,
}

pub(crate) struct Stream {
    peer: SocketAddr,
    requests: Streaming<DiscoveryRequest>,
    snapshots: watch::Receiver<Latest>,
    /// `None` for a kind that awaits its first response.
    kinds: HashMap<String, Option<Sent>>,
}

fn is_service_entry(kind: &str) -> bool {
    let version = kind.strip_prefix("networking.istio.io/").and_then(|rest| rest.strip_suffix("/ServiceEntry"));
    matches!(version, Some("v1" | "v1beta1" | "v1alpha3"))
}

impl Stream {
    pub(crate) fn new(
        peer: SocketAddr,
        requests: Streaming<DiscoveryRequest>,
        snapshots: watch::Receiver<Latest>,
    ) -> Self {
        Stream { peer, requests, snapshots, kinds: HashMap::new() }
    }

    /// The next response. `None` when the client has ended the stream.
    pub(crate) async fn next(&mut self) -> Result<Option<DiscoveryResponse>, Status> {
        let unavailable = || Status::unavailable("this node is not ready; use another node");
        loop {
            let snapshot: Arc<Snapshot> = self.snapshots.borrow_and_update().clone().ok_or_else(unavailable)?;
            if let Some(response) = self.due(&snapshot) {
                return Ok(Some(response));
            }
            tokio::select! {
                request = self.requests.message() => match request? {
                    Some(request) => self.take(request)?,
                    None => return Ok(None),
                },
                changed = self.snapshots.changed() => changed.map_err(|_| unavailable())?,
            }
        }
    }

    fn due(&mut self, snapshot: &Snapshot) -> Option<DiscoveryResponse> {
        let version_of = |kind: &str| if is_service_entry(kind) { snapshot.version } else { 0 };
        let (kind, sent) = self.kinds.iter_mut().find(|(kind, sent)| {
            sent.as_ref().is_none_or(|sent| sent.pending.is_none() && sent.version != version_of(kind))
        })?;
        let (version, nonce) = (version_of(kind), format!("{:016x}", rand::random::<u64>()));
        *sent = Some(Sent { version, pending: Some(nonce.clone()) });
        let resources = if is_service_entry(kind) { snapshot.resources.clone() } else { Vec::new() };
        Some(DiscoveryResponse { version_info: format!("{version:016x}"), resources, type_url: kind.clone(), nonce })
    }

    fn take(&mut self, request: DiscoveryRequest) -> Result<(), Status> {
        let (DiscoveryRequest { node, type_url: kind, response_nonce, error_detail }, peer) = (request, self.peer);
        if self.kinds.is_empty() {
            info!(%peer, client = ?truncated(&node.unwrap_or_default().id, LOGGED_MAX), "Istio is connected");
        }
        if kind.len() > KIND_BYTES_MAX || self.kinds.len() >= KINDS_MAX && !self.kinds.contains_key(&kind) {
            return Err(Status::resource_exhausted(format!(
                "at most {KINDS_MAX} kinds, of {KIND_BYTES_MAX} bytes each"
            )));
        }
        let replied = self.kinds.entry(kind.clone()).or_default().as_mut();
        let is_reply = replied.and_then(|sent| sent.pending.take_if(|nonce| *nonce == response_nonce)).is_some();
        if let Some(error) = error_detail.filter(|_| is_reply) {
            warn!(%peer, ?kind, why = ?truncated(&error.message, LOGGED_MAX), "Istio has rejected a response");
        }
        Ok(())
    }
}
