//! Ends the pushes that the user of a connection may no longer read. Its instances stay.
//!
//! An SDK repeats its subscriptions only on a new connection. So a client whose permission returns is asked to reconnect. So is
//! one whose login has become void: it may have a newer token by now. A client with instances could not register them again
//! without one, so it keeps its connection.

use tandem_auth::User;
use tandem_auth::resource::Action;
use tandem_common::telemetry::audit;
use tandem_config::permitted::Requester;
use tandem_naming_service::permitted::resource_of;

use super::Client;
use crate::outbox::PushSubject;

/// Maximum number of ended pushes that a connection remembers.
const LOST_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct LoginState {
    /// The user of the latest request.
    user: Option<User>,
    /// The latest token that was sent while callers needed no login.
    unchecked: Option<String>,
    /// The resources whose pushes were ended.
    lost: Vec<String>,
}

impl Client {
    /// Notes the token of a request that needed none. It counts if authentication is switched on.
    pub(crate) fn note_unchecked_token(&self, token: &str) {
        let rights = &mut self.state.lock().rights;
        if rights.unchecked.as_deref() != Some(token) {
            (rights.user, rights.unchecked) = (None, Some(token.to_owned()));
        }
    }

    /// Notes the user of a request.
    pub(crate) fn note_user(&self, user: &User) {
        let mut state = self.state.lock();
        if state.rights.user.as_ref().is_some_and(|known| known.is_same(user)) {
            return;
        }
        (state.rights.user, state.rights.unchecked) = (Some(user.clone()), None);
        let has_lost = !state.rights.lost.is_empty();
        drop(state);
        if has_lost {
            self.review_permissions();
        }
    }

    /// The user of the latest token, unless that rests on the default password.
    pub(crate) fn user_with_own_password(&self) -> Option<String> {
        let LoginState { user, unchecked, .. } = &self.state.lock().rights;
        let user = user.clone().or_else(|| self.node.auth().ok()?.user_of_token(unchecked.as_ref()?))?;
        (!user.has_default_password()).then_some(user.name)
    }

    /// Holds subscriptions, listeners and watches to the present permissions.
    pub(crate) fn review_permissions(&self) {
        let mut state = self.state.lock();
        let (Some(info), Ok(auth)) = (state.info.clone(), self.node.auth()) else { return };
        let LoginState { user: former, unchecked, .. } = &state.rights;
        let user = former
            .as_ref()
            .map_or_else(|| auth.user_of_token(unchecked.as_ref()?), |former| auth.refreshed_user(former));
        let (name, is_open) = (former.as_ref().or(user.as_ref()).map(|it| it.name.clone()), !self.node.needs_login());
        let requester = match (is_open, self.node.needs_operator_login()) {
            (true, false) => Some(Requester::Trusted),
            (true, true) => Some(Requester::OpenClient(None)),
            (false, _) => user.as_ref().map(Requester::User),
        };
        let may_read = |resource: &str| requester.is_some_and(|it| it.may(resource, Action::Read));
        if state.rights.lost.iter().any(|resource| may_read(resource)) {
            self.reset(None);
        }
        let mut lost = Vec::new();
        let mut keeps = |resource: String| {
            may_read(&resource) || {
                lost.push(resource);
                false
            }
        };
        for id in state.subscriptions.keys().filter(|id| !keeps(resource_of(id))).cloned().collect::<Vec<_>>() {
            self.leave(&mut state, &info, &id);
        }
        for (key, _) in state.listeners.extract_if(|key, _| !keeps(key.resource())) {
            self.outbox.forget(&PushSubject::Config(key));
        }
        state.watches.retain(|pattern, _| keeps(pattern.resource()));
        if let Some(first) = lost.first() {
            if user.is_none() && !self.session.has_instances() {
                self.reset(None);
            }
            self.node.audit().within("grpc", Some(self.asker.address), || {
                name.iter().for_each(|name| audit::identified(name));
                audit::denied(
                    "read",
                    first,
                    format_args!("a client has lost its permission, so {} subscriptions were ended", lost.len()),
                );
            });
        }
        state.rights.lost.extend(lost);
        state.rights.lost.truncate(LOST_MAX);
    }
}
