//! Reads certificates and private keys from PEM files and PKCS#12 key stores. The content of a file tells its format.

use std::fmt;
use std::path::PathBuf;

use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tandem_text::Text;

use crate::{SettingsError, certificates};

/// The first bytes of Java's own formats, JKS and JCEKS.
const JAVA_MAGIC: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce; 4]];

/// A certificate followed by its issuers, and its private key.
pub type KeyPair = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// A file that a setting names.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyFile {
    /// The name of the setting, for error messages.
    pub setting: String,
    /// The file.
    pub path: PathBuf,
    /// The password of a key store.
    pub password: String,
}

impl fmt::Debug for KeyFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}={}", self.setting, self.path.display())
    }
}

/// The files with which one side of a TLS connection proves who it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// A key store, or the certificates.
    pub certificates: KeyFile,
    /// The private key, if it has a file of its own.
    pub key: Option<KeyFile>,
    /// The entry of the key store. `None` for its first key.
    pub alias: Option<String>,
}

enum Content {
    Pem(String),
    Store(KeyStore),
}

impl KeyFile {
    /// The file at a path or a `file:` URL.
    ///
    /// # Errors
    /// For a file on Java's class path.
    pub fn at(setting: &str, location: &str, password: String) -> Result<Self, SettingsError> {
        let path = PathBuf::from(location.strip_prefix("file:").unwrap_or(location));
        let file = KeyFile { setting: setting.to_owned(), path, password };
        match location.starts_with("classpath:") {
            true => Err(file.unusable("classpath: locations are not supported: specify the path of the file")),
            false => Ok(file),
        }
    }

    /// Reads all certificates.
    ///
    /// # Errors
    /// If there are none.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, SettingsError> {
        let found: Vec<_> = match self.content()? {
            Content::Pem(text) => CertificateDer::pem_slice_iter(text.as_bytes())
                .collect::<Result<_, _>>()
                .map_err(|error| self.unusable(format!("its PEM is damaged: {error}")))?,
            Content::Store(store) => (store.entries())
                .flat_map(|(_, entry)| match entry {
                    KeyStoreEntry::Certificate(certificate) => std::slice::from_ref(certificate),
                    KeyStoreEntry::PrivateKeyChain(chain) => chain.certs(),
                    KeyStoreEntry::Secret(_) => &[],
                })
                .map(|certificate| certificate.as_der().to_vec().into())
                .collect(),
        };
        certificates::note(&self.setting, &found);
        if found.is_empty() { Err(self.unusable("it has no certificate")) } else { Ok(found) }
    }

    fn content(&self) -> Result<Content, SettingsError> {
        let bytes = tandem_text::read_bytes(&self.path)
            .map_err(|error| self.unusable(format!("it cannot be read: {error}")))?;
        if JAVA_MAGIC.iter().any(|magic| bytes.starts_with(magic)) {
            let path = self.path.display();
            return Err(self.unusable(format!(
                "it is a JKS key store; convert it with `keytool -importkeystore -srckeystore {path} -destkeystore \
                 NEW.p12 -deststoretype PKCS12`"
            )));
        }
        match Text::decode(&bytes) {
            Ok(text) if text.as_str().contains("-----BEGIN") => {
                Ok(Content::Pem(text.as_str().lines().flat_map(|line| [line.trim(), "\n"]).collect()))
            }
            _ => KeyStore::from_pkcs12(&bytes, &self.password, Pkcs12ImportPolicy::Relaxed)
                .map(Content::Store)
                .map_err(|error| {
                    self.unusable(format!("it is neither PEM in UTF-8 nor PKCS#12 with that password ({error})"))
                }),
        }
    }

    /// The error for this file.
    pub fn unusable(&self, why: impl fmt::Display) -> SettingsError {
        SettingsError(format!("{} is \"{}\", but {why}", self.setting, self.path.display()))
    }
}

impl Identity {
    /// Reads the certificates and the key.
    ///
    /// # Errors
    /// If one of them is missing or unreadable.
    pub fn read(&self) -> Result<KeyPair, SettingsError> {
        let file = self.key.as_ref().unwrap_or(&self.certificates);
        let store = match file.content()? {
            Content::Store(store) => store,
            Content::Pem(text) => {
                let key = PrivateKeyDer::from_pem_slice(text.as_bytes());
                let key = key.map_err(|_| file.unusable("it has no unencrypted private key"))?;
                return Ok((self.certificates.certificates()?, key));
            }
        };
        // Java ignores the case of aliases.
        let is_wanted = |name: &str| self.alias.as_ref().is_none_or(|alias| alias.eq_ignore_ascii_case(name));
        let chain = store.entries().find_map(|(name, entry)| match entry {
            KeyStoreEntry::PrivateKeyChain(chain) if is_wanted(name) && !chain.certs().is_empty() => Some(chain),
            _ => None,
        });
        let alias = self.alias.as_ref().map(|alias| format!(" under the alias {alias:?}")).unwrap_or_default();
        let chain = chain.ok_or_else(|| file.unusable(format!("it has no private key with a certificate{alias}")))?;
        let found = Vec::from_iter(chain.certs().iter().map(|certificate| certificate.as_der().to_vec().into()));
        certificates::note(&file.setting, &found);
        Ok((found, PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec()).into()))
    }
}
