//! TLS on the HTTP port.

use std::sync::Arc;

use tandem_settings::https::{HttpsSettings, PREFIX};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

use super::Rules;

/// The certificate of the port and its rules for clients.
#[derive(Debug, Clone)]
pub struct Https(pub Arc<ServerConfig>);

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
