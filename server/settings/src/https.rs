//! TLS on the HTTP port, under Spring's keys `server.ssl.*`.

use tandem_common::SettingsError;
use tandem_common::key_files::{Identity, KeyFile};

use super::layers::Layers;

/// The beginning of all keys.
pub const PREFIX: &str = "server.ssl.";

/// How the port speaks TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpsSettings {
    /// The certificate and the key of this node.
    pub identity: Identity,
    /// The issuers of client certificates. `None` if clients are not asked for one.
    pub client_issuers: Option<KeyFile>,
    /// `client-auth=need`: a client without a certificate is rejected.
    pub needs_certificate: bool,
    /// The allowed versions, by Java's names. Empty for all.
    pub protocols: Vec<String>,
    /// The allowed cipher suites, by Java's names. Empty for all.
    pub ciphers: Vec<String>,
}

/// Reads the settings. `None` if TLS is off. As in Spring, any of the keys switches it on.
pub(crate) fn read(layers: &Layers) -> Result<Option<HttpsSettings>, SettingsError> {
    let key = |name: &str| format!("{PREFIX}{name}");
    let is_set = |name: &str| name.to_ascii_lowercase().starts_with(PREFIX) && layers.named(name) != Ok(None);
    if !layers.switch(&key("enabled"), layers.keys().any(|(name, _)| is_set(name)))? {
        return Ok(None);
    }
    let file = |name: &str| {
        let Some(location) = layers.text(&key(name))? else { return Ok(None) };
        let password = layers.text(&key(&format!("{name}-password")))?.unwrap_or_default();
        KeyFile::at(&key(name), &location, password).map(Some)
    };
    let missing = |what: &str| SettingsError(format!("the keys {PREFIX}* enable TLS, but {PREFIX}{what} is not set"));
    let (certificates, private_key) = match file("certificate")? {
        Some(certificates) => (certificates, file("certificate-private-key")?),
        None => (file("key-store")?.ok_or_else(|| missing("key-store or certificate"))?, None),
    };
    let need = layers.parsed(&key("client-auth"), None, "none, want or need", |text| {
        [("none", None), ("want", Some(false)), ("need", Some(true))]
            .into_iter()
            .find_map(|(word, need)| text.eq_ignore_ascii_case(word).then_some(need))
    })?;
    let issuers = || file("trust-store")?.ok_or_else(|| missing("trust-store, which client-auth needs,"));
    let mut protocols = layers.list(&key("enabled-protocols"))?;
    let is_older = layers.parsed(&key("protocol"), false, "TLS, TLSv1.2 or TLSv1.3", |text| {
        ["TLS", "TLSv1.2", "TLSv1.3"].contains(&text).then_some(text == "TLSv1.2")
    })?;
    if is_older && protocols.is_empty() {
        protocols.push("TLSv1.2".to_owned());
    }
    Ok(Some(HttpsSettings {
        identity: Identity { certificates, key: private_key, alias: layers.text(&key("key-alias"))? },
        client_issuers: need.map(|_| issuers()).transpose()?,
        needs_certificate: need == Some(true),
        protocols,
        ciphers: layers.list(&key("ciphers"))?,
    }))
}
