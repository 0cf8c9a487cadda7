//! Signs and verifies JSON Web Tokens that are compatible with Nacos (compat/spec/config-auth-console.md §5.2).
//!
//! A token has a user name and an expiry time, and is signed with HS256. Every node with the same key accepts it. The
//! tokens of Nacos 2.x and 3.x, which may be signed with HS384 or HS512, are accepted too.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tandem_common::by_text::ByText;
use tandem_settings::auth::SigningKey;

use super::Denied;
use super::verified_token::VerifiedToken;

/// The size of the cache of verified tokens. It is enough for 10,000 clients with one token each.
const CACHE_BYTES_MAX: usize = 8 << 20;
/// The length of a seal. It is a truncated MAC, which keeps tokens short.
const SEAL_BYTES: usize = 15;

#[derive(Deserialize)]
struct TokenHeader {
    alg: String,
}

/// The content of a token. Nacos writes only `sub` and `exp`, and ignores the other claims.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct TokenClaims {
    /// The user name.
    pub(crate) sub: String,
    /// The expiry time, in seconds since the epoch.
    pub(crate) exp: i64,
    /// The id of a console session, which a logout can end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sid: Option<String>,
    /// Whether an untrusted caller got the token with the default password, while authentication was disabled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) open: bool,
    /// The seal, as [`TokenClaims::seal`] computes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pwd: Option<String>,
}

impl TokenClaims {
    /// Computes the seal: a MAC of the other claims, whose key is a secret of the user, usually the password hash.
    ///
    /// A seal proves a login even if the cluster's key is publicly known. It stops matching when the password changes.
    pub(crate) fn seal(&self, secret: &[u8]) -> Option<String> {
        let sealed_claims = serde_json::to_vec(&(&self.sub, self.exp, &self.sid, self.open)).ok()?;
        let mac = Hmac::<Sha256>::new_from_slice(secret).ok()?.chain_update(sealed_claims).finalize();
        Some(URL_SAFE_NO_PAD.encode(mac.into_bytes().get(..SEAL_BYTES)?))
    }
}

/// Signs tokens with the cluster's key, and verifies their signatures.
#[derive(Debug)]
pub struct TokenSigner {
    key: SigningKey,
    /// The lifetime of new tokens.
    pub valid_seconds: i64,
    /// Whether the key is one that Nacos has published, so that anybody can sign with it.
    pub(crate) is_key_public: bool,
    cache: ByText<Arc<VerifiedToken>>,
}

impl TokenSigner {
    /// Creates a signer whose tokens are valid for this many seconds.
    pub fn new(key: SigningKey, valid_seconds: i64) -> Self {
        TokenSigner { is_key_public: key.is_public(), key, valid_seconds, cache: ByText::new(CACHE_BYTES_MAX) }
    }

    /// Returns a token as Nacos would issue it, without a seal. `now_ms` is in milliseconds since the epoch.
    pub fn sign(&self, user: &str, now_ms: i64) -> String {
        self.sign_claims(&self.new_claims(user, now_ms))
    }

    pub(crate) fn new_claims(&self, user: &str, now_ms: i64) -> TokenClaims {
        let expires_s = (now_ms / 1000).saturating_add(self.valid_seconds);
        TokenClaims { sub: user.to_owned(), exp: expires_s, ..TokenClaims::default() }
    }

    pub(crate) fn sign_claims(&self, claims: &TokenClaims) -> String {
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256"}"#);
        // Serialising texts and numbers cannot fail.
        let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(claims).unwrap_or_default());
        let signed = format!("{header}.{claims}");
        let signature = URL_SAFE_NO_PAD.encode(self.mac(&signed).finalize().into_bytes());
        format!("{signed}.{signature}")
    }

    /// Returns the user name in a token that has the right signature, and has not expired at `now_ms`.
    ///
    /// # Errors
    /// [`Denied::TokenExpired`] or [`Denied::TokenInvalid`].
    pub fn user(&self, token: &str, now_ms: i64) -> Result<String, Denied> {
        Ok(self.verify_unexpired(token, now_ms)?.claims.sub.clone())
    }

    /// Verifies the signature and the expiry time of a token.
    pub(crate) fn verify_unexpired(&self, token: &str, now_ms: i64) -> Result<Arc<VerifiedToken>, Denied> {
        let verified = self.verify(token).ok_or(Denied::TokenInvalid)?;
        if now_ms > verified.claims.exp.saturating_mul(1000) {
            return Err(Denied::TokenExpired);
        }
        Ok(verified)
    }

    /// Verifies only the signature of a token.
    pub(crate) fn verify(&self, token: &str) -> Option<Arc<VerifiedToken>> {
        if let Some(cached) = self.cache.get(token) {
            return Some(cached);
        }
        let verified = Arc::new(VerifiedToken::new(token, self.signed_claims(token)?));
        // The cached value holds a copy of the token, and claims of about the same size.
        let value_bytes = 2 * token.len();
        Some(self.cache.keep(token, verified, value_bytes))
    }

    /// Returns the claims of a token, if its signature is right.
    fn signed_claims(&self, token: &str) -> Option<TokenClaims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: TokenHeader = decode_json(header)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        if !self.key.has_signed(&header.alg, signed, &signature) {
            return None;
        }
        decode_json(claims)
    }

    fn mac(&self, signed: &str) -> Hmac<Sha256> {
        self.key.mac().chain_update(signed)
    }
}

fn decode_json<T: DeserializeOwned>(base64: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(base64).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key of the official package.
    const KEY: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";
    /// Given by a real 1.4.1 node with that key to the user `nacos`.
    const OFFICIAL: &str =
        "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTc5NzU2MDg1OX0.vNTAVG3j92st5LDijCgvjyJflU4zzRcqPfq58zLgu5w";
    const ENDS: i64 = 1_797_560_859_000;

    fn tokens() -> TokenSigner {
        TokenSigner::new(SigningKey::parse(KEY).unwrap(), 18_000)
    }

    #[test]
    fn a_token_equals_the_one_that_nacos_issues() {
        assert_eq!(tokens().sign("nacos", ENDS - 18_000_000), OFFICIAL);
        assert_eq!(tokens().user(OFFICIAL, ENDS), Ok("nacos".to_owned()));
        assert_eq!(tokens().user(OFFICIAL, ENDS + 1), Err(Denied::TokenExpired));
    }

    #[test]
    fn tokens_signed_with_hs384_or_hs512_are_accepted() {
        let secret = [7; 64];
        let signed = |alg: &str| {
            [format!(r#"{{"alg":"{alg}"}}"#), r#"{"sub":"zoe","exp":9}"#.to_owned()]
                .map(|it| URL_SAFE_NO_PAD.encode(it))
                .join(".")
        };
        let by_384 = Hmac::<sha2::Sha384>::new_from_slice(&secret).unwrap().chain_update(signed("HS384")).finalize();
        let by_512 = Hmac::<sha2::Sha512>::new_from_slice(&secret).unwrap().chain_update(signed("HS512")).finalize();
        let tokens = TokenSigner::new(SigningKey::parse(&URL_SAFE_NO_PAD.encode(secret)).unwrap(), 1);
        for (alg, signature) in [("HS384", by_384.into_bytes().to_vec()), ("HS512", by_512.into_bytes().to_vec())] {
            assert_eq!(
                tokens.user(&format!("{}.{}", signed(alg), URL_SAFE_NO_PAD.encode(signature)), 0),
                Ok("zoe".to_owned())
            );
        }
    }

    #[test]
    fn forged_tokens_are_invalid() {
        let encode = |text: &str| URL_SAFE_NO_PAD.encode(text);
        let claims = encode(r#"{"sub":"nacos","exp":9999999999}"#);
        let signature = OFFICIAL.rsplit_once('.').unwrap().1;
        let own = TokenSigner::new(SigningKey::random(), 18_000).sign("nacos", ENDS);
        for forged in [
            format!("{}.{claims}.", encode(r#"{"alg":"none"}"#)),
            format!("{}.{claims}.{signature}", encode(r#"{"alg":"none"}"#)),
            format!("{}.{claims}.{signature}", encode(r#"{"alg":"HS256"}"#)),
            OFFICIAL.replace("MTc5", "MTg5"),
            OFFICIAL.replace(signature, ""),
            own,
            "abc".to_owned(),
            "..".to_owned(),
            String::new(),
        ] {
            assert_eq!(tokens().user(&forged, 0), Err(Denied::TokenInvalid), "{forged}");
        }
    }

    #[test]
    fn another_algorithm_is_refused_although_the_signature_is_right() {
        let signed =
            format!("{}.{}", URL_SAFE_NO_PAD.encode(r#"{"alg":"HS512"}"#), OFFICIAL.split('.').nth(1).unwrap());
        let signature = URL_SAFE_NO_PAD.encode(tokens().mac(&signed).finalize().into_bytes());
        assert_eq!(tokens().user(&format!("{signed}.{signature}"), 0), Err(Denied::TokenInvalid));
    }
}
