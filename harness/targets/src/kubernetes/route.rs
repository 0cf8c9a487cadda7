//! Finds out whether a service leads to its pod yet, at a port that serves nothing else.
//!
//! A connection that meets no rule of kube-proxy stays untranslated in the kernel's connection tracking for two minutes.
//! In that time, any connection with the same addresses and ports is lost as well. Polling the HTTP port of a starting
//! node would leave such entries for the load to hit. The proxy sets the rules for all ports of a service together.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::manifest::ROUTE_PORT;

/// Time for one attempt to connect.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// Whether the service at this address leads to a pod that listens.
pub(crate) async fn is_routed(ip: &str) -> bool {
    matches!(timeout(CONNECT_LIMIT, TcpStream::connect((ip, ROUTE_PORT))).await, Ok(Ok(_)))
}
