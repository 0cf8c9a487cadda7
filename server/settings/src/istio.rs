//! `nacos.istio.*` and `tandem.istio.*`: the port at which Istio gets the services (docs/istio.md).

use tandem_common::SettingsError;
use tandem_common::key_files::{Identity, KeyFile};

use super::layers::Layers;
use super::push::LongestPause;

/// The beginning of the keys about TLS.
pub const TLS: &str = "tandem.istio.tls.";
/// Maximum characters of the suffix. A whole host has at most 253.
const SUFFIX_MAX: usize = 100;

/// What Istio gets, and how.
#[derive(Debug, Clone)]
pub struct IstioSettings {
    /// `mcp.server.port`.
    pub port: u16,
    /// `domain.suffix`: the end of every host, without a leading dot.
    pub suffix: String,
    /// `namespaces`: the ids of those that are served. Empty for all.
    pub namespaces: Vec<String>,
    /// `tls.certificate` and `tls.private-key`. `None` for plain text.
    pub identity: Option<Identity>,
    /// `tls.ca`: the issuers of client certificates. `None` if clients need none.
    pub client_issuers: Option<KeyFile>,
    /// The longest time between two responses while services keep changing.
    pub longest_pause: LongestPause,
}

/// Whether a text may stand between the dots of a host.
pub fn is_dns_label(text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    is_plain && (1..=63).contains(&text.len()) && !text.starts_with('-') && !text.ends_with('-')
}

/// Reads the settings. `None` if the port is off.
pub(crate) fn read(layers: &Layers) -> Result<Option<IstioSettings>, SettingsError> {
    if !layers.switch("nacos.istio.mcp.server.enabled", false)?
        || !layers.switch("nacos.extension.naming.istio.enabled", true)?
    {
        return Ok(None);
    }
    let file = |name: &str| {
        let key = format!("{TLS}{name}");
        layers.text(&key)?.map(|path| KeyFile::at(&key, &path, String::new())).transpose()
    };
    let client_issuers = file("ca")?;
    let identity = match (file("certificate")?, file("private-key")?) {
        (Some(certificates), key @ Some(_)) => Some(Identity { certificates, key, alias: None }),
        (None, None) if client_issuers.is_none() => None,
        _ => {
            return Err(SettingsError(format!(
                "the keys {TLS}* enable TLS, which needs both certificate and private-key"
            )));
        }
    };
    let right = format!("a domain of at most {SUFFIX_MAX} characters that does not end in a number");
    let suffix = layers.parsed("nacos.istio.domain.suffix", "nacos".to_owned(), &right, |text| {
        let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
        let is_domain = text.split('.').all(is_dns_label) && !text.rsplit('.').next().is_some_and(is_number);
        (is_domain && text.len() <= SUFFIX_MAX).then(|| text.to_owned())
    })?;
    let port = layers.parsed("nacos.istio.mcp.server.port", 18_848, "a port from 1 to 65535", |text| {
        text.parse().ok().filter(|port| *port > 0)
    })?;
    Ok(Some(IstioSettings {
        port,
        suffix,
        namespaces: layers.list("tandem.istio.namespaces")?,
        identity,
        client_issuers,
        longest_pause: LongestPause::read(layers)?,
    }))
}
