//! Serves the services of a node to Istio, as `ServiceEntry` resources over the aggregated discovery service (ADS) of
//! Envoy (docs/istio.md). An adapter: it only reads.
//!
//! # Layout
//! - [`messages`]: the few messages of Envoy and Istio that this needs
//! - `entry`: a service as a `ServiceEntry`; `names`: hosts and labels that Istio accepts
//! - `snapshot`: follows the services, and keeps all entries encoded
//! - `stream`: the requests and responses of one client
//! - `port`: connections

mod entry;
pub mod messages;
mod names;
mod port;
mod snapshot;
mod stream;

use std::net::IpAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use tandem_naming::read::Reader;
use tandem_settings::istio::IstioSettings;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::rustls::ServerConfig;

/// Whether a client at this address may have the services at present.
pub type Admits = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// Serves until dropped. Istio deletes what a response lacks, so clients are sent away unless the node `is_serving`.
pub fn serve<'a>(
    listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
    settings: &'a IstioSettings,
    services: Reader<'a>,
    is_serving: &'a (dyn Fn() -> bool + Sync),
    admits: Admits,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let (sender, snapshots) = watch::channel(None);
        tokio::join!(
            snapshot::follow(services, settings, is_serving, sender),
            port::serve(listener, tls, admits, snapshots)
        );
    })
}
