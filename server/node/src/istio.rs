//! Gives the port for Istio ([`tandem_istio`]) its certificates and the services of this node.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::BoxFuture;
use tandem_common::key_files::KeyFile;
use tandem_common::telemetry::logs::Seldom;
use tandem_istio::Admits;
use tandem_nacos2::survey;
use tandem_persistent::disk::folder::Folder;
use tandem_settings::Settings;
use tandem_settings::istio::{IstioSettings, TLS};
use tokio::net::TcpListener;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use crate::Node;
use crate::tls::Rules;

/// Within this time, official clients have registered again.
const RETURN_MAX: Duration = Duration::from_secs(15);
/// Time between two lines of the log about refused clients.
const WARNING_PERIOD: Duration = Duration::from_secs(30);

/// The settings of the port, with the files that they name already read.
#[derive(Debug)]
pub struct Istio {
    settings: IstioSettings,
    tls: Option<Arc<ServerConfig>>,
}

impl Istio {
    /// Reads the certificates and the key.
    ///
    /// # Errors
    /// One sentence that names the unusable setting.
    pub fn load(settings: IstioSettings) -> Result<Self> {
        let Some(identity) = &settings.identity else { return Ok(Istio { settings, tls: None }) };
        let client_issuers = settings.client_issuers.as_ref().map(issuers).transpose()?;
        let rules = Rules { prefix: TLS, protocols: &[], ciphers: &[], client_issuers, needs_certificate: true };
        let (chain, key) = identity.read()?;
        let config = rules.config()?.with_single_cert(chain, key);
        let mut config = config.map_err(|error| {
            identity.certificates.unusable(format!("the private key does not match the certificate: {error}"))
        })?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Istio { settings, tls: Some(Arc::new(config)) })
    }

    /// The number of the port.
    pub fn port(&self) -> u16 {
        self.settings.port
    }

    /// Serves until dropped.
    pub fn serve(self, listener: TcpListener, node: Arc<Node>) -> BoxFuture<'static, ()> {
        let home = &node.settings.home;
        let has_run_before = Folder::of_home(home).exists() || survey::folder(home).exists();
        Box::pin(async move {
            tracing::info!("services are served to Istio at {}", self.describe(&node.settings, node.needs_login()));
            let admits = self.admission(Arc::clone(&node));
            // Istio deletes what a response lacks, and clients need a moment to return to a node that has restarted alone.
            let complete_at = OnceLock::new();
            let wait = || {
                let has_clients = node.naming.read().services().iter().any(|it| it.read().has_instances(true));
                if has_run_before && !has_clients { RETURN_MAX } else { Duration::ZERO }
            };
            let is_serving =
                || node.serves_clients() && *complete_at.get_or_init(|| Instant::now() + wait()) <= Instant::now();
            tandem_istio::serve(listener, self.tls, &self.settings, node.naming.read(), &is_serving, admits).await;
        })
    }

    /// Whether the port would give away what another one demands. It knows no users.
    fn is_for_trusted_only(port: &IstioSettings, node: &Settings, needs_login: bool) -> bool {
        let lacks_tls = node.demands_tls() && port.identity.is_none();
        port.client_issuers.is_none() && (needs_login || node.demands_certificates() || lacks_tls)
    }

    fn admission(&self, node: Arc<Node>) -> Admits {
        let (port, warning) = (self.settings.clone(), Seldom::every(WARNING_PERIOD));
        Arc::new(move |address| {
            let is_open = !Self::is_for_trusted_only(&port, &node.settings, node.needs_login());
            let is_admitted = is_open || node.settings.members.trusted.contains(address);
            if !is_admitted && warning.is_due() {
                tracing::warn!(%address, "a connection to the port for Istio was refused: add istiod to \
                    tandem.peer.trusted, or set {TLS}ca");
            }
            is_admitted
        })
    }

    /// The port and its clients, in words.
    pub fn describe(&self, node: &Settings, needs_login: bool) -> String {
        let access = match (&self.tls, &self.settings.client_issuers) {
            _ if Self::is_for_trusted_only(&self.settings, node, needs_login) => "for tandem.peer.trusted alone",
            (None, _) => "open to everybody",
            (Some(_), None) => "with TLS, and open to everybody",
            (Some(_), Some(_)) => "for clients with a certificate",
        };
        format!("port {}, {access}", self.settings.port)
    }
}

fn issuers(file: &KeyFile) -> Result<RootCertStore> {
    let mut issuers = RootCertStore::empty();
    for issuer in file.certificates()? {
        issuers.add(issuer).map_err(|error| file.unusable(format!("a certificate in it is unusable: {error}")))?;
    }
    Ok(issuers)
}
