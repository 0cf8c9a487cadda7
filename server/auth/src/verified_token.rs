//! A token whose signature has been verified.
//!
//! A client sends the same token with every request, for hours. So the node caches the results of both checks of a token:
//! the signature with the cluster's key, and the seal with the user's secret.

use std::sync::OnceLock;

use super::token::TokenClaims;

/// A token that was signed with the cluster's key. It may have expired, or been revoked.
pub(crate) struct VerifiedToken {
    pub(crate) text: Box<str>,
    pub(crate) claims: TokenClaims,
    /// The secret that matches the seal in the claims, once it has been found.
    sealed_by: OnceLock<Box<[u8]>>,
}

impl VerifiedToken {
    pub(crate) fn new(text: &str, claims: TokenClaims) -> Self {
        VerifiedToken { text: text.into(), claims, sealed_by: OnceLock::new() }
    }

    /// Whether the token's seal was made with this secret. The secret is usually the user's password hash.
    pub(crate) fn is_sealed_by(&self, secret: &[u8]) -> bool {
        if let Some(known_secret) = self.sealed_by.get() {
            return **known_secret == *secret;
        }
        if self.claims.pwd != self.claims.seal(secret) {
            return false;
        }
        self.sealed_by.get_or_init(|| secret.into());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_token_matches_only_the_secret_that_sealed_it() {
        let claims = TokenClaims { sub: "zoe".to_owned(), ..TokenClaims::default() };
        let kept = VerifiedToken::new("t", TokenClaims { pwd: claims.seal(b"first"), ..claims });
        let secrets: [&[u8]; 4] = [b"other", b"first", b"second", b"first"];
        assert_eq!(secrets.map(|secret| kept.is_sealed_by(secret)), [false, true, false, true]);
    }
}
