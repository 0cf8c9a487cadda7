//! TLS on the HTTP port. Members call it in plain text all the same, or with [their own TLS](tandem_common::peers::tls).

use std::net::IpAddr;
use std::sync::Arc;

use tandem_common::settings::https::{HttpsSettings, PREFIX};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use super::connection::head::Head;
use super::firewall;
use super::response::Response;
use super::routes::Router;
use crate::node::Node;
use crate::tls::Rules;

/// The `User-Agent` of the commands of this program.
pub(crate) const OWN_AGENT: &str = "tandem-server";

/// The certificate of the port and its rules for clients.
#[derive(Debug, Clone)]
pub struct Https(pub(super) Arc<ServerConfig>);

impl Https {
    /// Reads the certificates and the key.
    ///
    /// # Errors
    /// One sentence that names the unusable setting.
    pub fn load(settings: &HttpsSettings) -> anyhow::Result<Self> {
        let HttpsSettings { identity, protocols, ciphers, needs_certificate, .. } = settings;
        let (chain, key) = identity.read()?;
        let mut client_issuers = None;
        if let Some(file) = &settings.client_issuers {
            let issuers = client_issuers.insert(RootCertStore::empty());
            file.certificates()?
                .into_iter()
                .try_for_each(|it| issuers.add(it))
                .map_err(|error| file.unusable(error))?;
        }
        let rules = Rules { prefix: PREFIX, protocols, ciphers, client_issuers, needs_certificate: *needs_certificate };
        let config = rules.config()?.with_single_cert(chain, key);
        let config = config.map_err(|error| {
            identity.certificates.unusable(format!("the private key does not match the certificate: {error}"))
        })?;
        Ok(Https(Arc::new(config)))
    }
}

/// Whether a request in plain text is that of a member, or of a command of this program on the node's host.
pub(super) fn is_of_member(node: &Node, router: &Router, head: &Head, peer: IpAddr) -> bool {
    let path = firewall::path(&head.method, &head.path).ok();
    let path = path.as_deref().and_then(|path| router.below_context(node, path));
    let is_signed =
        head.headers.text("user-agent").is_some_and(|agent| agent.starts_with("Nacos-Server") || agent == OWN_AGENT);
    let is_for_members = !node.settings.standalone && path.is_some_and(|path| router.is_for_members(path));
    let is_local = peer.to_canonical().is_loopback();
    // A proxy on this host would lend a stranger its address in the place of a certificate.
    let is_probe = path == Some("/v1/console/health/readiness");
    let is_command = is_local && (is_probe || !node.settings.demands_certificates());
    let may_prove = is_local || node.members.secret().is_some();
    let is_proved = || may_prove && node.callers.has_secret(peer, |name| head.headers.get(name));
    (is_command || node.callers.is_known(peer) || is_proved()) && (is_signed || is_for_members)
}

/// Tomcat's response to plain text at a port with TLS.
pub(super) fn required() -> Response {
    Response { status: 400, ..Response::text("Bad Request\r\nThis combination of host and port requires TLS.\r\n") }
}
