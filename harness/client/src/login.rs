//! Logs in, and renews the token before it expires (`compat/spec/config-auth-console.md` §5).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderValue, Method};
use parking_lot::RwLock;
use serde::Deserialize;
use tokio::time::Instant;

use super::call::{Call, Expect};
use super::error::ClientError;
use super::http::Http;
use super::text::excerpt;

/// The paths of the login from Nacos 3.0 on, and before. Later versions answer the old path with 500 when they refuse.
const PATHS: [&str; 2] = ["/v3/auth/user/login", "/v1/auth/login"];

/// Timeout of a login. The server hashes the password slowly on purpose.
const LOGIN_LIMIT: Duration = Duration::from_secs(15);

/// Share of its lifetime after which a token is renewed.
const RENEWED_AFTER: f64 = 0.8;

/// Bounds for the lifetime that a server states, in seconds.
const LIFETIME_S: (u64, u64) = (1, 24 * 3600);

/// A token that is rejected at a lower age has not expired: the user lacks a permission.
const FRESH: Duration = Duration::from_secs(1);

/// A user of a server. `Debug` omits the password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// Name of the user.
    pub user: String,
    /// The password.
    pub password: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

/// The proof of a login.
pub(crate) struct Token {
    pub(crate) value: String,
    /// The value of the header `Authorization`.
    pub(crate) bearer: HeaderValue,
    issued: Instant,
    renew_at: Instant,
}

impl Token {
    /// The start of a response for a message, without the token: error pages of proxies may repeat the request.
    pub(crate) fn excerpt(token: Option<&Self>, body: &[u8]) -> String {
        let text = String::from_utf8_lossy(body);
        token.map_or_else(|| excerpt(&text), |it| excerpt(&text.replace(&it.value, "***")))
    }

    /// Whether it is time for a new token.
    pub(crate) fn is_due(&self) -> bool {
        Instant::now() >= self.renew_at
    }

    /// The token in the response to a login.
    fn read(body: &[u8], issued: Instant) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Response {
            access_token: String,
            token_ttl: Option<u64>,
        }
        let Response { access_token: value, token_ttl } = serde_json::from_slice(body).ok()?;
        let mut bearer = HeaderValue::from_str(&format!("Bearer {value}")).ok().filter(|_| !value.is_empty())?;
        bearer.set_sensitive(true);
        // Servers round the end of a token down to a whole second.
        let lifetime = token_ttl.unwrap_or(u64::MAX).saturating_sub(1).clamp(LIFETIME_S.0, LIFETIME_S.1);
        Some(Self { value, bearer, issued, renew_at: issued + Duration::from_secs(lifetime).mul_f64(RENEWED_AFTER) })
    }
}

/// A user with the present token, which is valid at all nodes of a cluster.
pub(crate) struct Login {
    pub(crate) credentials: Credentials,
    token: RwLock<Option<Arc<Token>>>,
    /// Held during a login, so that concurrent requests share one.
    logging_in: tokio::sync::Mutex<()>,
}

impl Login {
    pub(crate) fn new(credentials: Credentials) -> Self {
        Self { credentials, token: RwLock::default(), logging_in: tokio::sync::Mutex::default() }
    }

    /// Whether a login has succeeded.
    pub(crate) fn has_token(&self) -> bool {
        self.token.read().is_some()
    }

    /// The present token, unless a new one is due. Other requests go on with the old one during a renewal.
    pub(crate) fn present(&self) -> Option<Arc<Token>> {
        let token = self.token.read().clone()?;
        (!token.is_due() || self.logging_in.try_lock().is_err()).then_some(token)
    }

    /// Logs in at a node, unless another request has just done so.
    ///
    /// # Errors
    /// [`ClientError::Denied`] when the node refuses the credentials.
    pub(crate) async fn renew(&self, mut node: Http, context: &str) -> Result<Arc<Token>, ClientError> {
        let _alone = self.logging_in.lock().await;
        let is_new = |it: &Arc<Token>| it.issued.elapsed() < FRESH && !it.is_due();
        if let Some(token) = self.token.read().clone().filter(is_new) {
            return Ok(token);
        }
        let Credentials { user, password } = &self.credentials;
        let mut refusal = None;
        for path in PATHS {
            let form = [("username", user.as_str()), ("password", password)];
            let call = Call::new(Method::POST, context, path, &[], Expect::Answer)?.with_form(&form);
            let reply = node.send(&call, None, LOGIN_LIMIT).await?;
            if let Some(token) = Token::read(&reply.body, Instant::now()) {
                return Ok(self.token.write().insert(Arc::new(token)).clone());
            }
            refusal = refusal.or(Some(reply.status).filter(|it| *it != 404));
        }
        // The body is left out, because it may repeat the password.
        let hint = if password.trim() == password { "" } else { ", which begins or ends with white space" };
        let reason = match refusal {
            Some(status) => {
                format!(
                    "refuses the login of the user {user:?} with status {status}: check the user name and the \
                     password{hint}"
                )
            }
            None => format!("has no login endpoint under {context:?}: check the context path in the URL"),
        };
        Err(ClientError::Denied { address: node.address, reason })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_renewed_before_its_end_and_never_shown() {
        let now = Instant::now();
        let token = Token::read(br#"{"accessToken":"a.b.c","tokenTtl":101}"#, now).unwrap();
        assert_eq!(token.renew_at - now, Duration::from_secs(80));
        assert_eq!(Token::excerpt(Some(&token), b"Bearer a.b.c\n\x1b[31m"), "Bearer *** ␛[31m");
        for body in [r#"{"accessToken":""}"#, r#"{"accessToken":"a\nb"}"#, "unknown user!"] {
            assert!(Token::read(body.as_bytes(), now).is_none(), "{body}");
        }
        let credentials = Credentials { user: "u".to_owned(), password: "secret".to_owned() };
        assert!(!format!("{credentials:?}").contains("secret"));
    }
}
