//! The request that a handler gets, and the authentication of its sender.

use std::collections::HashMap;
use std::sync::Arc;

use tandem_auth::resource::Action;
use tandem_auth::{Credentials, User};
use tandem_common::telemetry::audit;
use tandem_config::permitted::Requester;
use tandem_java::jackson::{self, Jackson};

use super::error::{INVALID_PARAM, RequestError};
use crate::client::{Client, ClientInfo};

/// The maximum length of a token that a connection remembers without checking it.
const UNCHECKED_TOKEN_BYTES_MAX: usize = 2048;

/// A request from a client whose connection is set up.
pub(super) struct ClientRequest<'a> {
    pub(super) client: &'a Arc<Client>,
    pub(super) info: &'a ClientInfo,
    pub(super) headers: &'a HashMap<String, String>,
    pub(super) json: &'a [u8],
}

impl ClientRequest<'_> {
    /// Parses the JSON of the request, as leniently as the Java library Jackson does.
    pub(super) fn fields<'de, T: Jackson<'de>>(&'de self) -> Result<T, RequestError> {
        jackson::read_bytes(self.json)
            .map_err(|error| RequestError::in_regular_response(INVALID_PARAM, error.to_string()))
    }

    /// Returns the value of a header, unless it is missing or empty.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the token or the password in the headers.
    pub(super) fn credentials(&self) -> Credentials<'_> {
        let bearer = self.header("authorization").and_then(|value| value.strip_prefix("Bearer "));
        Credentials {
            token: bearer.or_else(|| self.header("accessToken")),
            login: self.header("username").zip(self.header("password")),
            asker: self.client.asker,
            is_operator: false,
        }
    }

    /// Authenticates the request. Returns `None` if authentication is disabled for clients.
    pub(super) async fn user(&self) -> Result<Option<User>, RequestError> {
        let node = &self.client.node;
        let credentials = self.credentials();
        if !node.needs_login() {
            if let Some(token) = credentials.token
                && token.len() <= UNCHECKED_TOKEN_BYTES_MAX
            {
                self.client.note_unchecked_token(token);
            }
            return Ok(None);
        }
        if credentials.token.is_none() && credentials.login.is_none() {
            audit::denied("request", "gRPC", "no credentials");
        }
        let user = node.auth()?.identify(credentials).await?;
        self.client.note_user(&user);
        Ok(Some(user))
    }

    /// Returns the identity whose permissions count, given the result of [`ClientRequest::user`].
    pub(super) fn requester<'u>(&self, user: Option<&'u User>) -> Requester<'u> {
        match user {
            None if self.client.node.needs_operator_login() => Requester::OpenClient(None),
            user => user.into(),
        }
    }

    /// Authenticates the request, and checks its permission for a resource. Succeeds if authentication is disabled.
    pub(super) async fn check_permission(&self, resource: &str, action: Action) -> Result<(), RequestError> {
        if let Some(user) = self.user().await? {
            user.check(resource, action)?;
        }
        Ok(())
    }
}
