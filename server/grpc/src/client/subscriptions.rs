//! The three ways in which a client asks for pushes: it subscribes to a service, listens to a configuration, or watches the
//! names that match a pattern. The client owns the task of each, so ending an entry also ends its task.

use std::sync::Arc;

use tandem_config::key::ConfigKey;
use tandem_naming::model::ServiceId;
use tandem_naming::push::subscribers::{FOR_EVER, Subscriber};
use tokio_util::task::AbortOnDropHandle;

use super::{Client, ClientInfo, ClientState};
use crate::outbox::PushSubject;
use crate::watch_patterns::WatchPattern;

/// A subscription to one service.
#[derive(Debug)]
pub(super) struct Subscription {
    /// The clusters whose instances the client wants, separated by commas. Empty for all clusters.
    clusters: String,
    /// The task that sends the first push shortly after the subscription, until it has done so.
    first_push: Option<AbortOnDropHandle<()>>,
}

/// A listener for one configuration.
#[derive(Debug)]
pub(super) struct ConfigListener {
    /// The id under which the configuration service knows this listener.
    poll_id: u64,
    /// The task that notifies the client of changes.
    _task: AbortOnDropHandle<()>,
}

impl Client {
    /// Subscribes to a service. Returns false if the node has no memory left for another subscriber.
    pub(crate) fn subscribe(&self, info: &ClientInfo, id: &ServiceId, clusters: &str) -> bool {
        let mut state = self.state.lock();
        if state.has_ended {
            return true;
        }
        if state.subscriptions.get(id).is_some_and(|existing| existing.clusters != clusters) {
            self.remove_subscription(&mut state, info, id);
        }
        let subscriber = Subscriber {
            service: id.clone(),
            clusters: clusters.to_owned(),
            address: self.peer,
            connection: Some(Arc::clone(&self.outbox) as _),
            by_name: false,
            asked_from: self.peer.ip(),
            agent: info.version.clone(),
            app: info.app.clone(),
            last_asked: FOR_EVER,
        };
        let is_subscribed = self.node.subscribers.subscribe(subscriber);
        if is_subscribed {
            self.outbox.track_lists_of(id);
            state.subscriptions.insert(id.clone(), Subscription { clusters: clusters.to_owned(), first_push: None });
        }
        is_subscribed
    }

    pub(crate) fn unsubscribe(&self, info: &ClientInfo, id: &ServiceId) {
        self.remove_subscription(&mut self.state.lock(), info, id);
    }

    pub(super) fn remove_subscription(&self, state: &mut ClientState, info: &ClientInfo, id: &ServiceId) {
        if let Some(subscription) = state.subscriptions.remove(id) {
            self.node.subscribers.unsubscribe(id, &subscription.clusters, self.peer, &info.version);
            self.outbox.forget(&PushSubject::Service(id.clone()));
        }
    }

    /// Returns the clusters that the client has subscribed to, or `None` if it has no subscription to this service.
    pub(crate) fn subscribed_clusters(&self, id: &ServiceId) -> Option<String> {
        self.state.lock().subscriptions.get(id).map(|subscription| subscription.clusters.clone())
    }

    /// Stores or removes the task that sends the first push of a subscription.
    pub(crate) fn set_first_push(&self, id: &ServiceId, task: Option<AbortOnDropHandle<()>>) {
        if let Some(subscription) = self.state.lock().subscriptions.get_mut(id) {
            subscription.first_push = task;
        }
    }

    /// Stores the task that waits for changes of a configuration. It replaces an earlier task for the same configuration.
    pub(crate) fn add_listener(&self, key: ConfigKey, poll_id: u64, task: AbortOnDropHandle<()>) {
        let mut state = self.state.lock();
        if !state.has_ended {
            state.listeners.insert(key, ConfigListener { poll_id, _task: task });
        }
    }

    pub(crate) fn remove_listener(&self, key: &ConfigKey) {
        self.state.lock().listeners.remove(key);
        self.outbox.forget(&PushSubject::Config(key.clone()));
    }

    /// Returns the id under which the configuration service knows the client's listener for a configuration.
    pub(crate) fn listener_poll_id(&self, key: &ConfigKey) -> Option<u64> {
        self.state.lock().listeners.get(key).map(|listener| listener.poll_id)
    }

    /// Stores the task of a fuzzy watch. It replaces an earlier task for the same pattern.
    pub(crate) fn add_watch(&self, pattern: WatchPattern, task: AbortOnDropHandle<()>) {
        let mut state = self.state.lock();
        if !state.has_ended {
            state.watches.insert(pattern, task);
        }
    }

    pub(crate) fn remove_watch(&self, pattern: &WatchPattern) {
        self.state.lock().watches.remove(pattern);
    }

    /// Returns the number of patterns that the client watches besides this one.
    pub(crate) fn count_other_watches(&self, pattern: &WatchPattern) -> usize {
        self.state.lock().watches.keys().filter(|watched| *watched != pattern).count()
    }

    /// Ends all subscriptions, listeners and watches, and prevents new ones.
    pub(super) fn end_all_subscriptions(&self) {
        let mut state = self.state.lock();
        state.has_ended = true;
        state.listeners.clear();
        state.watches.clear();
        let info = state.info.clone().unwrap_or_default();
        let services: Vec<ServiceId> = state.subscriptions.keys().cloned().collect();
        for id in &services {
            self.remove_subscription(&mut state, &info, id);
        }
    }
}
