//! `nacos.core.auth.*`: whether callers log in, and the key that their tokens are signed with.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use hmac::{Hmac, KeyInit, Mac as _};
use sha2::{Sha256, Sha384, Sha512};

use super::layers::{Layers, SettingsError};
use super::{Note, compat, keys, ldap};
use crate::compat::{Behaviour, Version};

/// The beginning of all keys.
pub(super) const PREFIX: &str = "nacos.core.auth.";
pub(super) const ENABLED: &str = "nacos.core.auth.enabled";
/// The switches of 3.x for each [`OperatorSide`]. One without a value is on if the other one is.
pub(super) const ADMIN_ENABLED: [&str; 2] = ["nacos.core.auth.admin.enabled", "nacos.core.auth.console.enabled"];
const KEY: &str = "nacos.core.auth.default.token.secret.key";
const NEW_KEY: &str = "make a key with `openssl rand -base64 32` and set the same one at all members";
/// The beginnings of the keys in the examples of 2.x and 3.x, as text or in Base64. People lengthen them with digits.
const EXAMPLE_KEYS: [&str; 2] = ["ThisIsMyCustomSecretKey0123456", "SecretKey01234567890123456789012"];
/// The key of the official package. Everybody can sign tokens with it.
const PUBLISHED_KEY: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";
/// Values of the identity in the official image, chart and examples.
const PUBLISHED_IDENTITIES: [&str; 5] = ["security", "nil", "example", "nacos", "2xxx"];
/// Header that proves the knowledge of the key to other members.
pub const MEMBER: &str = "tandem-member";

/// The settings that official nodes reload while they run, and this node too.
#[derive(Clone)]
pub struct Access {
    /// Authentication of clients.
    pub auth: AuthSettings,
    /// `nacos.core.auth.server.identity.*`: the header by which members know each other.
    pub identity: Option<(String, String)>,
}

impl fmt::Debug for Access {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Access").field("auth", &self.auth).finish_non_exhaustive()
    }
}

impl Access {
    /// The headers that mark a request as that of a member.
    pub fn identities(&self) -> Vec<(String, String)> {
        let own = (self.auth.is_enabled || self.auth.is_admin_enabled).then(|| self.auth.member_header());
        // A request has one value per header, and official members know only the operator's.
        let own = own.filter(|_| self.identity.as_ref().is_none_or(|(key, _)| !key.eq_ignore_ascii_case(MEMBER)));
        self.identity.clone().into_iter().chain(own).collect()
    }
}

/// One of the two ways in for operators. Nacos 3 has a switch for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperatorSide {
    /// `nacos.core.auth.admin.enabled`: the APIs that SDKs do not call.
    Api,
    /// `nacos.core.auth.console.enabled`: the console.
    Console,
}

/// Logins of clients.
#[derive(Clone)]
pub struct AuthSettings {
    /// `nacos.core.auth.enabled`: callers must log in.
    pub is_enabled: bool,
    /// `nacos.core.auth.admin.enabled` or `console.enabled`: callers must log in for at least one [`OperatorSide`].
    pub is_admin_enabled: bool,
    /// The side that needs no login, although the other one does.
    pub open_side: Option<OperatorSide>,
    /// `nacos.core.auth.caching.enabled`: users and permissions are kept in memory.
    pub is_cached: bool,
    /// `nacos.core.auth.default.token.secret.key`; random when it is unusable and clients need not log in.
    pub key: SigningKey,
    /// `nacos.core.auth.default.token.expire.seconds`.
    pub valid_seconds: i64,
    /// `tandem.auth.password`: replaces the default password of the user `nacos`.
    pub first_password: Option<String>,
}

impl fmt::Debug for AuthSettings {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("AuthSettings").field("is_enabled", &self.is_enabled).finish_non_exhaustive()
    }
}

impl Default for AuthSettings {
    fn default() -> Self {
        AuthSettings {
            is_enabled: false,
            is_admin_enabled: false,
            open_side: None,
            is_cached: true,
            key: SigningKey::random(),
            valid_seconds: 18_000,
            first_password: None,
        }
    }
}

impl AuthSettings {
    /// Who must log in, in words.
    pub fn scope(&self) -> &'static str {
        match self.open_side {
            _ if self.is_enabled => "on",
            _ if !self.is_admin_enabled => "off",
            None => "on for operators, off for the API of clients",
            Some(OperatorSide::Api) => "on for the console, off for all APIs",
            Some(OperatorSide::Console) => "on for the APIs of operators, off for the console and the API of clients",
        }
    }

    /// Whether callers of the APIs of operators must log in.
    pub fn closes_operator_api(&self) -> bool {
        self.is_enabled || self.is_admin_enabled && self.open_side != Some(OperatorSide::Api)
    }

    /// Header and value that prove to other members that this node has the same key.
    pub fn member_header(&self) -> (String, String) {
        let proof = self.key.mac().chain_update(MEMBER).finalize().into_bytes();
        (MEMBER.to_owned(), URL_SAFE_NO_PAD.encode(proof))
    }
}

/// A secret that texts are signed with.
#[derive(Clone)]
pub struct SigningKey {
    secret: Arc<[u8]>,
    mac: Hmac<Sha256>,
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SigningKey")
    }
}

impl SigningKey {
    /// A random key.
    pub fn random() -> Self {
        SigningKey::of(&rand::random::<[u8; 32]>())
    }

    fn of(secret: &[u8]) -> Self {
        SigningKey { secret: secret.into(), mac: keyed(secret) }
    }

    /// A key in Base64. As in official nodes, a last digit that makes no byte is dropped, and less than 32 bytes are no
    /// key.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.trim().trim_end_matches('=');
        let whole = if digits.len() % 4 == 1 { digits.get(..digits.len() - 1)? } else { digits };
        LENIENT.decode(whole).ok().filter(|secret| secret.len() >= 32).map(|secret| SigningKey::of(&secret))
    }

    fn is(&self, text: &str) -> bool {
        Self::parse(text).is_some_and(|other| other.secret == self.secret)
    }

    /// Whether the key is from an official example, so that anybody can sign with it.
    pub fn is_public(&self) -> bool {
        let text = LENIENT.encode(&self.secret);
        EXAMPLE_KEYS.iter().any(|start| self.secret.starts_with(start.as_bytes()) || text.starts_with(start))
    }

    /// A new computation with this key.
    pub fn mac(&self) -> Hmac<Sha256> {
        self.mac.clone()
    }

    /// Whether this key made a signature with an algorithm of JSON Web Tokens. From 2.x on, official nodes choose the
    /// algorithm by the length of the key.
    pub fn has_signed(&self, algorithm: &str, signed: &str, signature: &[u8]) -> bool {
        match (algorithm, self.secret.len()) {
            ("HS256", _) => self.mac().chain_update(signed).verify_slice(signature).is_ok(),
            ("HS384", 48..) => keyed::<Hmac<Sha384>>(&self.secret).chain_update(signed).verify_slice(signature).is_ok(),
            ("HS512", 64..) => keyed::<Hmac<Sha512>>(&self.secret).chain_update(signed).verify_slice(signature).is_ok(),
            _ => false,
        }
    }
}

#[allow(clippy::expect_used, reason = "HMAC takes keys of every length")]
fn keyed<M: KeyInit>(secret: &[u8]) -> M {
    M::new_from_slice(secret).expect("a key of any length")
}

/// Without padding, and whatever the bits say that make no byte.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireNone),
);

/// Reads all of it. No message repeats the key.
pub(super) fn read(layers: &Layers) -> Result<AuthSettings, SettingsError> {
    let is_enabled = is_enabled(layers)?;
    ldap::is_chosen(layers)?;
    let key = key(layers)?;
    if let (Err(wrong), Some(found)) = (&key, layers.get(ENABLED)?.filter(|_| is_enabled)) {
        let said = format!("{ENABLED} is \"{}\" (from {})", found.value, found.origin);
        return Err(SettingsError(format!("{said}, but {KEY} {wrong}: {NEW_KEY}")));
    }
    let right = "a whole number of seconds from 1 to 3155760000";
    Ok(AuthSettings {
        is_enabled,
        is_admin_enabled: is_admin_enabled(layers)?,
        open_side: open_side(layers)?,
        is_cached: layers.switch("nacos.core.auth.caching.enabled", true)?,
        key: key.unwrap_or_else(|_| SigningKey::random()),
        valid_seconds: layers.parsed("nacos.core.auth.default.token.expire.seconds", 18_000, right, |text| {
            text.parse().ok().filter(|seconds| (1..=3_155_760_000).contains(seconds))
        })?,
        first_password: layers.text("tandem.auth.password")?,
    })
}

/// The key for tokens, or what is wrong with it.
fn key(layers: &Layers) -> Result<Result<SigningKey, &'static str>, SettingsError> {
    Ok(match layers.text(KEY)?.map(|text| SigningKey::parse(&text)) {
        None => Err("is not set"),
        Some(None) => Err("is no Base64 of at least 32 bytes"),
        Some(Some(key)) if key.is(PUBLISHED_KEY) => Err("is that of the official package, which everybody knows"),
        Some(Some(key)) => Ok(key),
    })
}

/// Whether the stated version has a default, or the version whose keys the settings have.
fn by_default(layers: &Layers, behaviour: Behaviour) -> Result<bool, SettingsError> {
    let is_of_3_3 = layers.keys().any(|(key, _)| keys::first_version(key) == Some(Version::V3_3));
    Ok(is_of_3_3 || compat::read(layers)?.has(behaviour))
}

fn is_enabled(layers: &Layers) -> Result<bool, SettingsError> {
    layers.switch(ENABLED, by_default(layers, Behaviour::ClientsLogIn)?)
}

fn is_admin_enabled(layers: &Layers) -> Result<bool, SettingsError> {
    // Only the files of 3.x have this key.
    let default = layers.has("nacos.server.main.port") || by_default(layers, Behaviour::OperatorsLogIn)?;
    Ok(layers.switch(ADMIN_ENABLED[0], default)? | layers.switch(ADMIN_ENABLED[1], default)?)
}

/// The side whose switch is `false`, if the other one is on.
fn open_side(layers: &Layers) -> Result<Option<OperatorSide>, SettingsError> {
    let (of_api, of_console) = (layers.switch(ADMIN_ENABLED[0], true)?, layers.switch(ADMIN_ENABLED[1], true)?);
    let side = if of_api { OperatorSide::Console } else { OperatorSide::Api };
    Ok((of_api != of_console && is_admin_enabled(layers)?).then_some(side))
}

/// The switches that open nothing, because clients must log in.
pub(super) fn overruled(layers: &Layers) -> Result<Vec<Note>, SettingsError> {
    let is_enabled = is_enabled(layers)?;
    let keys = ADMIN_ENABLED.into_iter().filter(|key| is_enabled && layers.switch(key, true) == Ok(false));
    Ok(keys.map(|key| Note::Ignored(key.to_owned(), "operators log in wherever clients do")).collect())
}

/// A remark on a key that is in use and is no secret, or that is not in use.
pub(super) fn warning(layers: &Layers) -> Result<Option<Note>, SettingsError> {
    if !is_enabled(layers)? && !is_admin_enabled(layers)? {
        // The variables of a container of 3.x do not tell its version.
        let is_told = layers.has(ADMIN_ENABLED[0]) || compat::read(layers)?.stated().is_some();
        let is_unclear = layers.environment("NACOS_AUTH_TOKEN").is_some() && !is_told;
        let said = "NACOS_AUTH_TOKEN is set, but authentication is off. Nacos 3 would require it of operators: set \
                    TANDEM_COMPAT to the version that this node replaces, such as 3.1, or set NACOS_AUTH_ADMIN_ENABLE";
        return Ok(is_unclear.then(|| Note::Warning(said.to_owned())));
    }
    let what = match key(layers)? {
        Err(wrong) => format!("{wrong}, so tokens are valid only at this node and until it restarts"),
        Ok(key) if key.is_public() => {
            "is that of the official examples, so everybody can make tokens with the permissions of any user".to_owned()
        }
        Ok(_) => return Ok(None),
    };
    Ok(Some(Note::Warning(format!("{KEY} {what}: {NEW_KEY}"))))
}

/// Whether everybody knows this value of an identity. A node sends such an identity, but does not accept it.
pub fn is_published(value: &str) -> bool {
    PUBLISHED_IDENTITIES.iter().any(|known| known.eq_ignore_ascii_case(value))
}

/// A remark on an identity that opens nothing.
pub(super) fn identity_warning(layers: &Layers) -> Result<Option<Note>, SettingsError> {
    let said = "nacos.core.auth.server.identity.value is a well-known default, so it gives its sender no rights here";
    Ok(identity(layers)?.filter(|(_, value)| is_published(value)).map(|_| Note::Warning(said.to_owned())))
}

pub(super) fn identity(layers: &Layers) -> Result<Option<(String, String)>, SettingsError> {
    let name = layers.text("nacos.core.auth.server.identity.key")?.map(header_name);
    let key = "nacos.core.auth.server.identity.value";
    let value = layers.text(key)?;
    if value.as_ref().is_some_and(|text| http::HeaderValue::try_from(text).is_err()) {
        // Without the value, which is a secret.
        return Err(SettingsError(format!("{key} must be the value of an HTTP header")));
    }
    Ok(name.zip(value))
}

/// People make the key in Base64, whose `/` and `=` no name of a header may have. Such a key is sent percent-encoded.
fn header_name(key: String) -> String {
    match http::HeaderName::try_from(&key) {
        Ok(_) => key,
        Err(_) => url::form_urlencoded::byte_serialize(key.as_bytes()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::layers::Origin;

    fn read_with(values: &[(&str, &str)]) -> Result<AuthSettings, SettingsError> {
        let mut layers = Layers::default();
        for (key, value) in values {
            layers.set(key, *value, Origin::Default);
        }
        read(&layers)
    }

    #[test]
    fn an_identity_with_the_name_of_the_own_header_is_sent_as_given() {
        let identity = ("Tandem-Member".to_owned(), "given".to_owned());
        let auth = AuthSettings { is_enabled: true, ..read_with(&[]).unwrap() };
        assert_eq!(Access { auth, identity: Some(identity.clone()) }.identities(), [identity]);
    }

    #[test]
    fn logins_need_a_key_that_nobody_else_knows() {
        for (key, wrong) in [
            ("", "is not set"),
            ("c2hvcnQ=", "is no Base64 of at least 32 bytes"),
            (PUBLISHED_KEY, "everybody knows"),
            // The last digit makes no byte.
            (&PUBLISHED_KEY[..68], "everybody knows"),
        ] {
            assert!(read_with(&[(KEY, key)]).is_ok(), "without logins {key} does no harm");
            let error = read_with(&[(KEY, key), (ENABLED, "true")]).unwrap_err().to_string();
            assert!(error.contains(wrong) && error.contains("openssl rand -base64 32"), "{error}");
            assert!(key.is_empty() || !error.contains(key), "{error}");
        }
        let key = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
        assert!(read_with(&[(KEY, key), (ENABLED, "true")]).unwrap().is_enabled);
        assert!(read_with(&[("nacos.core.auth.system.type", "oidc")]).is_err());
    }

    #[test]
    fn members_know_each_other_by_the_key() {
        let with = |key: SigningKey| AuthSettings { key, ..AuthSettings::default() }.member_header();
        let key = SigningKey::random();
        assert_eq!(with(key.clone()), with(key));
        assert_ne!(with(SigningKey::random()), with(SigningKey::random()));
    }
}
