//! A token whose signature was checked. A client sends the same one with every request, for hours.

use std::ops;
use std::sync::OnceLock;

use super::token::Claims;

/// A token with the signature of the cluster's key.
pub(crate) struct Verified {
    pub(crate) text: Box<str>,
    claims: Claims,
    /// The secret that has proved to fit its seal.
    sealed_by: OnceLock<Box<[u8]>>,
}

impl ops::Deref for Verified {
    type Target = Claims;

    fn deref(&self) -> &Claims {
        &self.claims
    }
}

impl Verified {
    pub(crate) fn new(text: &str, claims: Claims) -> Self {
        Verified { text: text.into(), claims, sealed_by: OnceLock::new() }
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
        let claims = Claims { sub: "zoe".to_owned(), ..Claims::default() };
        let kept = Verified::new("t", Claims { pwd: claims.seal(b"first"), ..claims });
        let secrets: [&[u8]; 4] = [b"other", b"first", b"second", b"first"];
        assert_eq!(secrets.map(|secret| kept.is_sealed_by(secret)), [false, true, false, true]);
    }
}
