//! A token whose signature was checked. A client sends the same one with every request, for hours.

use std::ops;
use std::sync::OnceLock;

use super::token::TokenClaims;

/// A token with the signature of the cluster's key.
pub(crate) struct VerifiedToken {
    pub(crate) text: Box<str>,
    claims: TokenClaims,
    /// The secret that has proved to fit its seal.
    sealed_by: OnceLock<Box<[u8]>>,
}

impl ops::Deref for VerifiedToken {
    type Target = TokenClaims;

    fn deref(&self) -> &TokenClaims {
        &self.claims
    }
}

impl VerifiedToken {
    pub(crate) fn new(text: &str, claims: TokenClaims) -> Self {
        VerifiedToken { text: text.into(), claims, sealed_by: OnceLock::new() }
    }

    /// Whether its seal was made with this secret.
    pub(crate) fn is_sealed_by(&self, secret: &[u8]) -> bool {
        if let Some(known) = self.sealed_by.get() {
            return **known == *secret;
        }
        let fits = self.pwd == self.seal(secret);
        if fits {
            self.sealed_by.get_or_init(|| secret.into());
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kept_token_ends_with_the_password_that_sealed_it() {
        let claims = TokenClaims { sub: "zoe".to_owned(), ..TokenClaims::default() };
        let kept = VerifiedToken::new("t", TokenClaims { pwd: claims.seal(b"first"), ..claims });
        let secrets: [&[u8]; 4] = [b"other", b"first", b"second", b"first"];
        assert_eq!(secrets.map(|secret| kept.is_sealed_by(secret)), [false, true, false, true]);
    }
}
