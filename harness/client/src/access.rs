//! The state that all clients of one cluster share: protocol and namespace, TLS, the login, and a rate limit.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Exchange;
use super::api::{Api, Protocol};
use super::call::Call;
use super::error::ClientError;
use super::holders::Holders;
use super::http::Http;
use super::login::{Credentials, Login, Token};
use super::tls::Tls;

/// The way to the nodes of a cluster. The default is plain HTTP v1 in the default namespace, without credentials.
#[derive(Default)]
pub struct Access {
    pub(crate) api: Api,
    pub(crate) tls: Option<Tls>,
    pub(crate) holders: Holders,
    /// The gRPC ports that are not at the usual offset, by the HTTP address of their node.
    pub(crate) grpc_ports: BTreeMap<String, u16>,
    login: Option<Login>,
    /// Time between two requests, and the earliest time for the next one.
    pace: Option<(Duration, Mutex<Instant>)>,
    /// The first request that a node forbade, in words.
    denial: OnceLock<String>,
    is_denied: CancellationToken,
}

impl Access {
    /// Plain access without credentials.
    #[must_use]
    pub fn new(api: Api) -> Self {
        Self { api, ..Self::default() }
    }

    /// Encrypts all connections.
    #[must_use]
    pub fn with_tls(self, tls: Option<Tls>) -> Self {
        Self { tls, ..self }
    }

    /// Logs in before the first request.
    #[must_use]
    pub fn with_credentials(self, credentials: Option<Credentials>) -> Self {
        Self { login: credentials.map(Login::new), ..self }
    }

    /// Limits the requests per second to all nodes together.
    #[must_use]
    pub fn with_rate_limit(self, rate: Option<u32>) -> Self {
        let pace = rate.map(|rate| (Duration::from_secs(1) / rate.max(1), Mutex::new(Instant::now())));
        Self { pace, ..self }
    }

    /// Names the gRPC ports of nodes by their HTTP addresses (`host:port`).
    #[must_use]
    pub fn with_grpc_ports(self, grpc_ports: BTreeMap<String, u16>) -> Self {
        Self { grpc_ports, ..self }
    }

    /// The same way to the nodes, without a login and a rate limit.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        Self::new(self.api.clone()).with_tls(self.tls.clone()).with_grpc_ports(self.grpc_ports.clone())
    }

    /// The address for gRPC clients of the node with this HTTP address.
    pub(crate) fn grpc_address(&self, address: &str) -> Option<String> {
        match self.grpc_ports.get(address) {
            Some(port) => Some(format!("{}:{port}", address.rsplit_once(':')?.0)),
            None => super::grpc::address_of(address),
        }
    }

    /// The requests of the protocol.
    pub fn api(&self) -> &Api {
        &self.api
    }

    /// `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Name of the user, if there are credentials.
    pub fn user(&self) -> Option<&str> {
        self.login.as_ref().map(|it| it.credentials.user.as_str())
    }

    pub(crate) fn credentials(&self) -> Option<&Credentials> {
        self.login.as_ref().map(|it| &it.credentials)
    }

    /// Whether requests have a rate limit.
    pub fn is_rate_limited(&self) -> bool {
        self.pace.is_some()
    }

    /// The rate limit in requests per second.
    pub fn rate_max(&self) -> Option<f64> {
        self.pace.as_ref().map(|(interval, _)| interval.as_secs_f64().recip())
    }

    /// Whether a rendered request can be written to a socket as it is.
    pub(crate) fn allows_raw_http(&self) -> bool {
        self.api.protocol != Protocol::Grpc && self.tls.is_none() && self.login.is_none() && self.pace.is_none()
    }

    /// A token that is cancelled when a node forbids a request for the first time.
    pub fn denied(&self) -> CancellationToken {
        self.is_denied.clone()
    }

    /// The first forbidden request with its likely cause, as a sentence.
    pub fn denial(&self) -> Option<&str> {
        self.denial.get().map(String::as_str)
    }

    /// Notes that a node answered a call with 403.
    pub(crate) fn deny(&self, address: &str, call: &Call) {
        let namespace = self.api.naming_namespace();
        let cause = match self.user() {
            None => "it requires authentication; specify a user with --user".to_owned(),
            Some(user) => format!(
                "the user {user:?} lacks a permission in the namespace {namespace:?}; use --namespace to choose \
                 another namespace"
            ),
        };
        let name = call.name();
        self.end(format!("{address} responded with 403 to {}: {cause}", name.split('?').next().unwrap_or_default()));
    }

    fn end(&self, reason: String) {
        // Only the first denial counts.
        let _ = self.denial.set(reason);
        self.is_denied.cancel();
    }

    /// Waits until the rate limit allows another request.
    pub(crate) async fn await_turn(&self) {
        let Some((interval, next)) = &self.pace else { return };
        let turn = {
            let mut next = next.lock();
            let turn = Instant::now().max(*next);
            *next = turn + *interval;
            turn
        };
        if turn > Instant::now() {
            sleep_until(turn).await;
        }
    }

    /// The token for a request to a node; `None` without credentials.
    pub(crate) async fn token(&self, address: &str) -> Result<Option<Arc<Token>>, ClientError> {
        let Some(login) = &self.login else { return Ok(None) };
        match login.present() {
            Some(token) => Ok(Some(token)),
            None => Box::pin(self.log_in(login, address)).await.map(Some),
        }
    }

    /// The text of that token, for requests that are written by hand.
    ///
    /// # Errors
    /// When the login fails.
    pub fn token_text<'a>(&'a self, address: &'a str) -> Exchange<'a, Option<String>, ClientError> {
        Box::pin(async move { Ok(self.token(address).await?.map(|token| token.value.clone())) })
    }

    /// A replacement for a token that a node rejected; `None` if the rejected token is new.
    pub(crate) async fn replace(
        &self,
        address: &str,
        rejected: &Arc<Token>,
    ) -> Result<Option<Arc<Token>>, ClientError> {
        let Some(login) = &self.login else { return Ok(None) };
        Ok(Some(self.log_in(login, address).await?).filter(|new| !Arc::ptr_eq(new, rejected)))
    }

    async fn log_in(&self, login: &Login, address: &str) -> Result<Arc<Token>, ClientError> {
        let had_token = login.has_token();
        let token = login.renew(Http::new(address, self.tls.clone())?, &self.api.context).await;
        // The first login is the caller's to judge: a node that has just started does not know its users yet.
        if let (Err(error @ ClientError::Denied { .. }), true) = (&token, had_token) {
            self.end(error.to_string());
        }
        token
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("api", &self.api).field("user", &self.user()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_rate_limit_spaces_concurrent_requests() {
        let began = Instant::now();
        let access = Access::default().with_rate_limit(Some(100));
        futures::future::join_all((0..11).map(|_| access.await_turn())).await;
        assert!(began.elapsed() >= Duration::from_millis(100));
    }
}
