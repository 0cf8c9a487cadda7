//! JSON Web Tokens as official nodes issue them: signed with HS256, with a user name and an expiry time
//! (compat/spec/config-auth-console.md §5.2). Every node with the same key accepts them, and those that later versions
//! sign with HS384 or HS512.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tandem_common::by_text::ByText;
use tandem_settings::auth::SigningKey;

use super::Denied;
use super::verified_token::VerifiedToken;

/// Memory for checked tokens: enough for 10,000 clients with one each.
const VERIFIED_BYTES_MAX: usize = 8 << 20;

#[derive(Serialize, Deserialize)]
struct TokenHeader {
    alg: String,
}

/// The content of a token. Official nodes write the first two claims, and ignore the others.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct TokenClaims {
    /// The user.
    pub(crate) sub: String,
    /// Expiry time, seconds since the epoch.
    pub(crate) exp: i64,
    /// The id of a login at the console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sid: Option<String>,
    /// Whether a stranger got the token with the default password, while nobody had to log in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) open: bool,
    /// The [`TokenClaims::seal`] by the user's password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pwd: Option<String>,
}

impl TokenClaims {
    /// A MAC of the other claims, whose key is a secret of the user. It proves a login without the key of the cluster,
    /// and ends with the password.
    pub(crate) fn seal(&self, secret: &[u8]) -> Option<String> {
        let TokenClaims { sub, exp, sid, open, .. } = self;
        let mac =
            Hmac::<Sha256>::new_from_slice(secret).ok()?.chain_update(serde_json::to_vec(&(sub, exp, sid, open)).ok()?);
        Some(URL_SAFE_NO_PAD.encode(mac.finalize().into_bytes().get(..15)?))
    }
}

/// Signs and checks tokens.
#[derive(Debug)]
pub struct TokenSigner {
    key: SigningKey,
    /// Lifetime of new tokens.
    pub valid_seconds: i64,
    /// Whether anybody can sign with the key.
    pub(crate) is_key_public: bool,
    verified: ByText<Arc<VerifiedToken>>,
}

impl TokenSigner {
    /// With this key.
    pub fn new(key: SigningKey, valid_seconds: i64) -> Self {
        TokenSigner { is_key_public: key.is_public(), key, valid_seconds, verified: ByText::new(VERIFIED_BYTES_MAX) }
    }

    /// A token for a user; `now` in milliseconds since the epoch.
    pub fn sign(&self, user: &str, now: i64) -> String {
        self.sign_claims(&self.new_claims(user, now))
    }

    pub(crate) fn new_claims(&self, user: &str, now: i64) -> TokenClaims {
        TokenClaims {
            sub: user.to_owned(),
            exp: (now / 1000).saturating_add(self.valid_seconds),
            ..TokenClaims::default()
        }
    }

    pub(crate) fn sign_claims(&self, claims: &TokenClaims) -> String {
        // Texts and numbers always become JSON.
        let claims = serde_json::to_vec(claims).unwrap_or_default();
        let signed = format!("{}.{}", URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256"}"#), URL_SAFE_NO_PAD.encode(claims));
        let signature = URL_SAFE_NO_PAD.encode(self.mac(&signed).finalize().into_bytes());
        format!("{signed}.{signature}")
    }

    /// The user of a token that is still valid at `now`.
    ///
    /// # Errors
    /// [`Denied::TokenExpired`] or [`Denied::TokenInvalid`].
    pub fn user(&self, token: &str, now: i64) -> Result<String, Denied> {
        self.valid_claims(token, now).map(|claims| claims.sub.clone())
    }

    pub(crate) fn valid_claims(&self, token: &str, now: i64) -> Result<Arc<VerifiedToken>, Denied> {
        let claims = self.claims(token).ok_or(Denied::TokenInvalid)?;
        match now > claims.exp.saturating_mul(1000) {
            true => Err(Denied::TokenExpired),
            false => Ok(claims),
        }
    }

    /// The claims of a token that has the signature of this key.
    pub(crate) fn claims(&self, token: &str) -> Option<Arc<VerifiedToken>> {
        self.verified.get(token).or_else(|| {
            let verified = VerifiedToken::new(token, self.verify(token)?);
            // The token and its claims.
            Some(self.verified.keep(token, verified.into(), 2 * token.len()))
        })
    }

    fn verify(&self, token: &str) -> Option<TokenClaims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: TokenHeader = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).ok()?).ok()?;
        if !self.key.has_signed(&header.alg, signed, &URL_SAFE_NO_PAD.decode(signature).ok()?) {
            return None;
        }
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
    }

    fn mac(&self, signed: &str) -> Hmac<Sha256> {
        self.key.mac().chain_update(signed)
    }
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
    fn tokens_are_those_of_official_nodes() {
        assert_eq!(tokens().sign("nacos", ENDS - 18_000_000), OFFICIAL);
        assert_eq!(tokens().user(OFFICIAL, ENDS), Ok("nacos".to_owned()));
        assert_eq!(tokens().user(OFFICIAL, ENDS + 1), Err(Denied::TokenExpired));
    }

    #[test]
    fn tokens_of_later_versions_outlive_a_move() {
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
