//! `nacos.core.auth.*`: whether callers log in, and the key that their tokens are signed with.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine as _, alphabet};
use hmac::{Hmac, KeyInit, Mac as _};
use sha2::{Sha256, Sha384, Sha512};
use tandem_common::SettingsError;
use tandem_common::compat::{Behaviour, Version};

use super::exceptions::{self, Allowance};
use super::layers::Layers;
use super::{Note, compat, environment, keys, ldap};

/// The beginning of all keys.
pub(crate) const PREFIX: &str = "nacos.core.auth.";
/// The switch for all callers.
pub const ENABLED: &str = "nacos.core.auth.enabled";
/// The switches of 3.x for each [`OperatorSide`]. One without a value is on if the other one is.
pub(crate) const ADMIN_ENABLED: [&str; 2] = ["nacos.core.auth.admin.enabled", "nacos.core.auth.console.enabled"];
/// The key with the secret that tokens are signed with.
pub const KEY: &str = "nacos.core.auth.default.token.secret.key";
/// The key with the first password of the administrator.
pub const PASSWORD: &str = "tandem.auth.password";
const NEW_KEY: &str = "generate a key with `openssl rand -base64 32` and set the same key on all members";
/// The beginnings of the keys in the official packages and examples, as text or in Base64. People lengthen them with digits.
const EXAMPLE_KEYS: [&str; 2] = ["ThisIsMyCustomSecretKey0123456", "SecretKey01234567890123456789012"];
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
        let own = self.auth.has_logins().then(|| self.auth.member_header());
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
    /// Where the node writes the password that it generates in the place of a default one. `None` if it generates none.
    pub password_file: Option<PathBuf>,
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
            password_file: None,
        }
    }
}

impl AuthSettings {
    /// Who must log in, in words.
    pub fn scope(&self) -> &'static str {
        match self.open_side {
            _ if self.is_enabled => "on",
            _ if !self.is_admin_enabled => "off",
            None => "on for the admin API, off for the client API",
            Some(OperatorSide::Api) => "on for the console, off for all APIs",
            Some(OperatorSide::Console) => "on for the admin API, off for the console and the client API",
        }
    }

    /// Whether any caller must log in.
    pub fn has_logins(&self) -> bool {
        self.is_enabled || self.is_admin_enabled
    }

    /// Puts a random key in the place of one that everybody knows.
    ///
    /// # Errors
    /// If clients must log in: their tokens must be valid at all members, and after a restart.
    pub fn drop_public_key(&mut self, allowed: &[Allowance]) -> Result<(), SettingsError> {
        if !self.key.is_public() {
            return Ok(());
        }
        if self.is_enabled {
            let line = Allowance::PublicKey.line(allowed);
            return Err(SettingsError(format!(
                "{KEY} is the publicly known key from the Nacos examples: {NEW_KEY}, or add {line}"
            )));
        }
        self.key = SigningKey::random();
        Ok(())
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
pub(crate) fn read(layers: &Layers, home: &Path) -> Result<AuthSettings, SettingsError> {
    let is_enabled = is_enabled(layers)?;
    ldap::is_chosen(layers)?;
    let key = key(layers)?;
    if let (Err(wrong), Some(found)) = (&key, layers.get(ENABLED)?.filter(|_| is_enabled)) {
        let said = format!("{ENABLED} is \"{}\" (from {})", found.value, found.origin);
        return Err(SettingsError(format!("{said}, but {KEY} {wrong}: {NEW_KEY}")));
    }
    let right = "a whole number of seconds from 1 to 3155760000";
    let allowed = exceptions::allowed(layers)?;
    let keeps_default = [Allowance::DefaultPassword, Allowance::FirstPassword].iter().any(|it| allowed.contains(it));
    Ok(AuthSettings {
        is_enabled,
        is_admin_enabled: is_admin_enabled(layers)?,
        open_side: open_side(layers)?,
        is_cached: layers.switch("nacos.core.auth.caching.enabled", true)?,
        key: key.unwrap_or_else(|_| SigningKey::random()),
        valid_seconds: layers.parsed("nacos.core.auth.default.token.expire.seconds", 18_000, right, |text| {
            text.parse().ok().filter(|seconds| (1..=3_155_760_000).contains(seconds))
        })?,
        first_password: first_password(layers, &allowed)?,
        password_file: (!keeps_default).then(|| home.join("data").join("initial-password")),
    })
}

fn first_password(layers: &Layers, allowed: &[Allowance]) -> Result<Option<String>, SettingsError> {
    let password = layers.text(PASSWORD)?;
    if password.as_deref() == Some("nacos") && !allowed.contains(&Allowance::DefaultPassword) {
        let line = Allowance::DefaultPassword.line(allowed);
        return Err(SettingsError(format!(
            "{PASSWORD} is the publicly known default password: choose another password, or add {line}"
        )));
    }
    Ok(password)
}

/// Whether the settings say who must log in. Two deployments of the official image say so without a switch: one of 3.x with
/// its key, which closes the APIs of operators, and a cluster on MySQL without a key, as in the official StatefulSet.
pub(crate) fn is_decided(layers: &Layers) -> Result<bool, SettingsError> {
    let has_switch = [ENABLED, ADMIN_ENABLED[0], ADMIN_ENABLED[1]].iter().any(|key| layers.get(key) != Ok(None));
    let has_variable = |name| layers.environment(name).is_some();
    let is_official_deployment = match has_variable("NACOS_AUTH_TOKEN") {
        true => is_admin_enabled(layers)?,
        false => has_variable(environment::SERVERS) && has_variable(environment::MYSQL_HOST),
    };
    Ok(has_switch || is_enabled(layers)? || is_official_deployment)
}

/// Whether the settings have a key that nobody else knows.
pub(crate) fn has_secret_key(layers: &Layers) -> bool {
    matches!(key(layers), Ok(Ok(key)) if !key.is_public())
}

/// The key for tokens, or what is wrong with it.
fn key(layers: &Layers) -> Result<Result<SigningKey, &'static str>, SettingsError> {
    Ok(match layers.text(KEY)?.map(|text| SigningKey::parse(&text)) {
        None => Err("is not set"),
        Some(None) => Err("is not the Base64 encoding of at least 32 bytes"),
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
pub(crate) fn overruled(layers: &Layers) -> Result<Vec<Note>, SettingsError> {
    let is_enabled = is_enabled(layers)?;
    let keys = ADMIN_ENABLED.into_iter().filter(|key| is_enabled && layers.switch(key, true) == Ok(false));
    Ok(keys
        .map(|key| Note::Ignored(key.to_owned(), "the admin API requires authentication whenever the client API does"))
        .collect())
}

/// A remark on a key that operators would need, and that cannot be used.
pub(crate) fn warning(layers: &Layers) -> Result<Option<Note>, SettingsError> {
    let Err(wrong) = key(layers)? else { return Ok(None) };
    let said = format!("{KEY} {wrong}, so tokens are valid only on this node and until it restarts: {NEW_KEY}");
    Ok(is_admin_enabled(layers)?.then_some(Note::Warning(said)))
}

/// Whether everybody knows this value of an identity. A node sends such an identity, but does not accept it.
pub fn is_published(value: &str) -> bool {
    PUBLISHED_IDENTITIES.iter().any(|known| known.eq_ignore_ascii_case(value))
}

/// A remark on an identity that opens nothing.
pub(crate) fn identity_warning(layers: &Layers) -> Result<Option<Note>, SettingsError> {
    let said = "nacos.core.auth.server.identity.value is a well-known default, so this node grants no rights to callers \
         that send it";
    Ok(identity(layers)?.filter(|(_, value)| is_published(value)).map(|_| Note::Warning(said.to_owned())))
}

pub(crate) fn identity(layers: &Layers) -> Result<Option<(String, String)>, SettingsError> {
    let name = layers.text("nacos.core.auth.server.identity.key")?.map(header_name);
    let key = "nacos.core.auth.server.identity.value";
    let value = layers.text(key)?;
    if value.as_ref().is_some_and(|text| http::HeaderValue::try_from(text).is_err()) {
        // Without the value, which is a secret.
        return Err(SettingsError(format!("{key} must be a valid HTTP header value")));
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
    use crate::layers::Origin;

    fn read_with(values: &[(&str, &str)]) -> Result<AuthSettings, SettingsError> {
        let mut layers = Layers::default();
        for (key, value) in values {
            layers.set(key, *value, Origin::Default);
        }
        read(&layers, Path::new("home"))
    }

    #[test]
    fn an_identity_with_the_name_of_the_own_header_is_sent_as_given() {
        let identity = ("Tandem-Member".to_owned(), "given".to_owned());
        let auth = AuthSettings { is_enabled: true, ..read_with(&[]).unwrap() };
        assert_eq!(Access { auth, identity: Some(identity.clone()) }.identities(), [identity]);
    }

    #[test]
    fn logins_need_a_key_that_nobody_else_knows() {
        for (key, wrong) in [("", "is not set"), ("c2hvcnQ=", "is not the Base64 encoding of at least 32 bytes")] {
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
    fn a_public_key_is_refused_for_clients_and_replaced_for_operators() {
        let of_package = "SecretKey012345678901234567890123456789012345678901234567890123456789";
        // The last digit makes no byte.
        for key in [of_package, &of_package[..68], "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg="] {
            let refused = read_with(&[(KEY, key), (ENABLED, "true")]).unwrap().drop_public_key(&[]);
            assert!(refused.unwrap_err().0.contains("tandem.auth.allow=public-key"));
            let mut auth = read_with(&[(KEY, key), (ADMIN_ENABLED[0], "true")]).unwrap();
            auth.drop_public_key(&[]).unwrap();
            assert!(!auth.key.is_public());
        }
    }

    #[test]
    fn members_know_each_other_by_the_key() {
        let with = |key: SigningKey| AuthSettings { key, ..AuthSettings::default() }.member_header();
        let key = SigningKey::random();
        assert_eq!(with(key.clone()), with(key));
        assert_ne!(with(SigningKey::random()), with(SigningKey::random()));
    }
}
