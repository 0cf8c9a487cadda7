//! TLS on the port for clients from 2.0 on, under the names of official 2.x nodes (compat/spec/grpc.md §1).

use std::path::PathBuf;

use tandem_common::SettingsError;

use super::https::HttpsSettings;
use super::layers::Layers;

/// The beginning of all keys.
pub const PREFIX: &str = "nacos.remote.server.rpc.tls.";

/// How the port speaks TLS. All files are in PEM format.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// `certChainFile`: the certificate of this node, followed by its issuers.
    pub chain: PathBuf,
    /// `certPrivateKey`: the key of that certificate.
    pub key: PathBuf,
    /// `trustCollectionCertFile`: the issuers of client certificates. `None` if clients need no certificate.
    pub client_issuers: Option<PathBuf>,
    /// `compatibility`: whether the port also serves clients without TLS.
    pub allows_plain_text: bool,
    /// `protocols`: the allowed versions, by Java's names. Empty for all.
    pub protocols: Vec<String>,
    /// `ciphers`: the allowed cipher suites, by Java's names. Empty for all.
    pub ciphers: Vec<String>,
}

/// Reads the settings. `None` if TLS is off.
pub(crate) fn read(layers: &Layers, has_https: bool) -> Result<Option<TlsSettings>, SettingsError> {
    let key = |name: &str| format!("{PREFIX}{name}");
    if !layers.switch(&key("enableTls"), false)? {
        return Ok(None);
    }
    let file = |name: &str, needed_by: &str| {
        let missing = || SettingsError(format!("{PREFIX}{needed_by} is true, but {PREFIX}{name} is not set"));
        let path = |text: &str| {
            (!text.starts_with("classpath:")).then(|| Some(PathBuf::from(text.strip_prefix("file:").unwrap_or(text))))
        };
        layers
            .parsed(&key(name), None, "the path of a file, because classpath: locations are not supported", path)?
            .ok_or_else(missing)
    };
    // With `trustAll` any self-made certificate passes, so asking for a certificate would prove nothing.
    let is_mutual = layers.switch(&key("mutualAuthEnable"), false)?;
    let checks_clients = is_mutual && !layers.switch(&key("trustAll"), false)?;
    Ok(Some(TlsSettings {
        chain: file("certChainFile", "enableTls")?,
        key: file("certPrivateKey", "enableTls")?,
        client_issuers: checks_clients.then(|| file("trustCollectionCertFile", "mutualAuthEnable")).transpose()?,
        allows_plain_text: layers.switch(&key("compatibility"), !is_mutual && !has_https)?,
        protocols: layers.list(&key("protocols"))?,
        ciphers: layers.list(&key("ciphers"))?,
    }))
}

/// Checks that neither of the two ports for clients gives away in silence what the other one demands. Both serve the same data.
pub(crate) fn match_ports(
    layers: &Layers,
    https: Option<&HttpsSettings>,
    grpc: Option<&TlsSettings>,
) -> Result<(), SettingsError> {
    let strict_grpc = grpc.filter(|tls| !tls.allows_plain_text);
    let (enable, mutual) = (format!("{PREFIX}enableTls"), format!("{PREFIX}mutualAuthEnable"));
    let (demand, key, [strict, lax]) = match (https, grpc) {
        (Some(_), None) => ("the HTTP port requires TLS", &*enable, ["true", "false"]),
        (None, _) if strict_grpc.is_some() => ("the gRPC port requires TLS", "server.ssl.enabled", ["true", "false"]),
        (Some(https), Some(grpc)) if https.needs_certificate && grpc.client_issuers.is_none() => {
            ("the HTTP port requires client certificates", &*mutual, ["true", "false"])
        }
        (Some(https), _) if !https.needs_certificate && strict_grpc.is_some_and(|it| it.client_issuers.is_some()) => {
            ("the gRPC port requires client certificates", "server.ssl.client-auth", ["need", "none"])
        }
        _ => return Ok(()),
    };
    match layers.get(key)? {
        Some(_) => Ok(()),
        None => Err(SettingsError(format!(
            "{demand}, but this is not configured for the other port, which serves the same data: add {key}={strict} \
             with its files (docs/expose-a-node.md), or add {key}={lax} to leave that port unprotected"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::layers::Origin;

    const ON: &str = "enableTls=true certChainFile=file:/c.pem certPrivateKey=k.pem";

    fn read_text(properties: &str) -> Result<Option<TlsSettings>, SettingsError> {
        let mut layers = Layers::new(BTreeMap::new());
        for (name, value) in properties.split(' ').filter_map(|property| property.split_once('=')) {
            layers.set(&format!("{PREFIX}{name}"), value, Origin::Default);
        }
        read(&layers, false)
    }

    #[test]
    fn keys_are_read_in_every_spelling_of_spring() {
        let (chain, key) = ("/c.pem".into(), "k.pem".into());
        let expected = Ok(Some(TlsSettings { chain, key, allows_plain_text: true, ..TlsSettings::default() }));
        assert_eq!(read_text(ON), expected);
        assert_eq!(read_text("enable-tls=on cert-chain-file=file:///c.pem cert_private_key=k.pem"), expected);
        assert_eq!(read_text("certChainFile=/c.pem"), Ok(None));
    }

    #[test]
    fn clients_need_a_certificate_unless_all_are_trusted() {
        let issuers = |more: &str| read_text(&format!("{ON} {more}")).unwrap().unwrap().client_issuers;
        assert_eq!(issuers("mutualAuthEnable=true trustCollectionCertFile=ca.pem"), Some("ca.pem".into()));
        assert_eq!(issuers("mutualAuthEnable=true trustAll=true"), None);
        assert_eq!(issuers("trustCollectionCertFile=ca.pem"), None);
    }

    #[test]
    fn a_missing_file_name_prevents_the_start() {
        for (properties, said) in [
            ("enableTls=true".to_owned(), "certChainFile is not set"),
            (format!("{ON} mutualAuthEnable=true"), "trustCollectionCertFile is not set"),
            (format!("{ON} certPrivateKey=classpath:k.pem"), "classpath: locations are not supported"),
        ] {
            let error = read_text(&properties).unwrap_err();
            assert!(error.0.contains(said), "{error}");
        }
    }
}
