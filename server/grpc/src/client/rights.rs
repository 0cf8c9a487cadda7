//! Ends the subscriptions, listeners and watches that the user of a connection may no longer read. The client's instances stay.
//!
//! An SDK repeats its subscriptions only on a new connection. So a client whose permission has returned is asked to reconnect.
//! A client whose token was revoked is asked to reconnect too, because it may have a newer token by now. The exception is a client
//! with instances: it could not register them again without a valid token, so it keeps its connection.

use tandem_auth::resource::Action;
use tandem_auth::{Auth, User};
use tandem_common::telemetry::audit;
use tandem_config::permitted::Requester;
use tandem_naming_service::permitted::resource_of;

use super::{Client, ClientInfo, ClientState};
use crate::outbox::PushSubject;

/// The maximum number of lost resources that a connection remembers.
const LOST_RESOURCES_MAX: usize = 1_000;

/// Who uses a connection. At most one of `user` and `unchecked_token` is set.
#[derive(Debug, Default)]
pub(super) struct LoginState {
    /// The authenticated user of the latest request.
    user: Option<User>,
    /// The token of the latest request, if authentication was disabled then.
    unchecked_token: Option<String>,
    /// The resources whose pushes were ended for lack of permission.
    lost_resources: Vec<String>,
}

impl LoginState {
    /// Returns the user with its present permissions, or `None` if the client has no valid login.
    fn current_user(&self, auth: &Auth) -> Option<User> {
        match &self.user {
            Some(user) => auth.refreshed_user(user),
            None => auth.user_of_token(self.unchecked_token.as_ref()?),
        }
    }
}

impl Client {
    /// Records the token of a request that needed no authentication. The token is checked if authentication is enabled later.
    pub(crate) fn note_unchecked_token(&self, token: &str) {
        let login = &mut self.state.lock().login;
        if login.unchecked_token.as_deref() != Some(token) {
            login.user = None;
            login.unchecked_token = Some(token.to_owned());
        }
    }

    /// Records the authenticated user of a request.
    pub(crate) fn note_user(&self, user: &User) {
        let mut state = self.state.lock();
        if state.login.user.as_ref().is_some_and(|known| known.is_same(user)) {
            return;
        }
        state.login.user = Some(user.clone());
        state.login.unchecked_token = None;
        let may_have_regained_access = !state.login.lost_resources.is_empty();
        drop(state);
        if may_have_regained_access {
            self.review_permissions();
        }
    }

    /// Returns the name of the client's user, unless the client has no login or has used the default password.
    pub(crate) fn user_with_own_password(&self) -> Option<String> {
        let login = &self.state.lock().login;
        let user = match &login.user {
            Some(user) => user.clone(),
            None => self.node.auth().ok()?.user_of_token(login.unchecked_token.as_ref()?)?,
        };
        if user.has_default_password() { None } else { Some(user.name) }
    }

    /// Checks the client's subscriptions, listeners and watches against the present permissions of its user.
    pub(crate) fn review_permissions(&self) {
        let mut state = self.state.lock();
        let Some(info) = state.info.clone() else { return };
        let Ok(auth) = self.node.auth() else { return };
        let user = state.login.current_user(auth);
        let requester = self.requester(user.as_ref());
        let may_read = |resource: &str| requester.is_some_and(|requester| requester.may(resource, Action::Read));

        if state.login.lost_resources.iter().any(|resource| may_read(resource)) {
            self.ask_to_reconnect(None);
        }

        let lost = self.end_forbidden_pushes(&mut state, &info, may_read);
        let Some(first_lost) = lost.first() else { return };
        if user.is_none() && !self.session.has_instances() {
            self.ask_to_reconnect(None);
        }
        self.node.audit().within("grpc", Some(self.asker.address), || {
            if let Some(user) = state.login.user.as_ref().or(user.as_ref()) {
                audit::identified(&user.name);
            }
            audit::denied(
                "read",
                first_lost,
                format_args!("a client has lost its permission, so {} subscriptions were ended", lost.len()),
            );
        });
        state.login.lost_resources.extend(lost);
        state.login.lost_resources.truncate(LOST_RESOURCES_MAX);
    }

    /// Returns the identity whose permissions count. Returns `None` if the client needs a valid login and has none.
    fn requester<'a>(&self, user: Option<&'a User>) -> Option<Requester<'a>> {
        if self.node.needs_login() {
            return user.map(Requester::User);
        }
        if self.node.needs_operator_login() {
            return Some(Requester::OpenClient(None));
        }
        Some(Requester::Trusted)
    }

    /// Ends every subscription, listener and watch whose resource the user may not read. Returns those resources.
    fn end_forbidden_pushes(
        &self,
        state: &mut ClientState,
        info: &ClientInfo,
        may_read: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        let mut lost = Vec::new();
        let services: Vec<_> = state.subscriptions.keys().filter(|id| !may_read(&resource_of(id))).cloned().collect();
        for id in &services {
            lost.push(resource_of(id));
            self.remove_subscription(state, info, id);
        }
        for (key, _listener) in state.listeners.extract_if(|key, _| !may_read(&key.resource())) {
            lost.push(key.resource());
            self.outbox.forget(&PushSubject::Config(key));
        }
        for (pattern, _task) in state.watches.extract_if(|pattern, _| !may_read(&pattern.resource())) {
            lost.push(pattern.resource());
        }
        lost
    }
}
