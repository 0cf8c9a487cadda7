//! Long polls: clients that wait for a change of their configurations. [`super::poll_time`] says how long.
//!
//! A poll is registered before its sums are compared, so that no change falls between the two; official nodes can miss
//! one.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tandem_common::budget::{Asker, Budget, Share};
use tokio::sync::oneshot;

use super::key::ConfigKey;
use super::labels::{Labels, Listener};
use super::probe::Probe;
use super::releases::Concerned;

/// Bytes that a poll takes besides its texts.
const POLL_BYTES: usize = 512;

/// All held polls.
#[derive(Debug)]
pub struct Polls {
    next_id: AtomicU64,
    held: Mutex<Held>,
    memory: Arc<Budget>,
}

#[derive(Debug, Default)]
struct Held {
    polls: HashMap<u64, Poll>,
    by_key: HashMap<ConfigKey, Vec<u64>>,
}

/// How a client waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// With a long poll.
    Http,
    /// On its connection.
    Grpc,
}

#[derive(Debug)]
struct Poll {
    protocol: Protocol,
    address: Box<str>,
    labels: Labels,
    keys: Box<[(ConfigKey, Arc<str>)]>,
    answer: oneshot::Sender<ConfigKey>,
    _memory: Share,
}

/// A registered poll; dropping it ends the wait.
#[derive(Debug)]
pub struct Waiting {
    polls: Arc<Polls>,
    id: u64,
    protocol: Protocol,
    changed: oneshot::Receiver<ConfigKey>,
}

impl Waiting {
    /// The number by which [`Polls::note_read`] finds this poll.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Registers the poll again under its number, after [`Waiting::changed`] has returned. Returns false when polls take all
    /// the memory there is for them.
    pub fn renew(&mut self, probe: &Probe, address: &str, labels: &Labels, asker: Asker) -> bool {
        let Some(changed) = self.polls.hold(self.id, self.protocol, probe, address, labels, asker) else {
            return false;
        };
        self.changed = changed;
        true
    }

    /// The first of its configurations that changes.
    pub async fn changed(&mut self) -> ConfigKey {
        match (&mut self.changed).await {
            Ok(key) => key,
            // Only the owner of this value ends the poll in another way.
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.polls.held.lock().remove(self.id);
    }
}

impl Held {
    fn remove(&mut self, id: u64) -> Option<Poll> {
        let poll = self.polls.remove(&id)?;
        for (key, _) in &poll.keys {
            if let Some(ids) = self.by_key.get_mut(key) {
                if let Some(at) = ids.iter().position(|known| *known == id) {
                    ids.swap_remove(at);
                }
                if ids.is_empty() {
                    self.by_key.remove(key);
                }
            }
        }
        Some(poll)
    }
}

impl Polls {
    /// No polls, which may take so much memory.
    pub fn new(memory: Arc<Budget>) -> Arc<Self> {
        Arc::new(Polls { next_id: AtomicU64::new(0), held: Mutex::default(), memory })
    }

    /// Registers a poll. `None` when polls take all the memory there is for them.
    pub fn wait(
        self: &Arc<Self>,
        protocol: Protocol,
        probe: &Probe,
        address: &str,
        labels: &Labels,
        asker: Asker,
    ) -> Option<Waiting> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let changed = self.hold(id, protocol, probe, address, labels, asker)?;
        Some(Waiting { polls: Arc::clone(self), id, protocol, changed })
    }

    fn hold(
        &self,
        id: u64,
        protocol: Protocol,
        probe: &Probe,
        address: &str,
        labels: &Labels,
        asker: Asker,
    ) -> Option<oneshot::Receiver<ConfigKey>> {
        let texts: usize = probe.iter().map(|(key, md5)| 2 * key.as_str().len() + md5.len() + 64).sum();
        let memory = self.memory.take(asker, POLL_BYTES + texts)?;
        let (answer, changed) = oneshot::channel();
        let mut held = self.held.lock();
        let mut keys = Vec::with_capacity(probe.len());
        for (key, md5) in probe {
            // Polls for the same configuration share its name.
            let key = held.by_key.get_key_value(key).map_or(key, |(known, _)| known).clone();
            held.by_key.entry(key.clone()).or_default().push(id);
            keys.push((key, Arc::clone(md5)));
        }
        let (address, labels) = (address.into(), labels.clone());
        held.polls.insert(id, Poll { protocol, address, labels, keys: keys.into(), answer, _memory: memory });
        Some(changed)
    }

    /// Notes that the client of a poll has read the content with this MD5. The Python SDK reports that only minutes later.
    pub fn note_read(&self, id: u64, key: &ConfigKey, md5: Arc<str>) {
        let mut held = self.held.lock();
        let Some(poll) = held.polls.get_mut(&id) else { return };
        if let Some((_, known_md5)) = poll.keys.iter_mut().find(|(known, _)| known == key) {
            *known_md5 = md5;
        }
    }

    /// Answers the polls that a change concerns.
    pub fn wake(&self, key: &ConfigKey, concerned: &Concerned) {
        let mut held = self.held.lock();
        let ids = match concerned {
            // Taken out at once: removing thousands of polls from this list one by one takes long.
            Concerned::All => held.by_key.remove(key),
            Concerned::Addresses(_) => held.by_key.get(key).cloned(),
        };
        for id in ids.unwrap_or_default() {
            let is_concerned = match concerned {
                Concerned::All => true,
                Concerned::Addresses(addresses) => {
                    held.polls.get(&id).is_some_and(|poll| addresses.iter().any(|known| **known == *poll.address))
                }
            };
            if is_concerned && let Some(poll) = held.remove(id) {
                // A client that is gone needs no answer.
                let _ = poll.answer.send(key.clone());
            }
        }
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.held.lock().polls.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The clients that wait for a configuration, with the MD5 that each has.
    pub fn of_config(&self, key: &ConfigKey) -> Vec<(String, String)> {
        self.listeners(key).into_iter().map(|listener| (listener.address, listener.md5)).collect()
    }

    /// The same with their labels.
    pub fn listeners(&self, key: &ConfigKey) -> Vec<Listener> {
        let held = self.held.lock();
        let polls = held.by_key.get(key).into_iter().flatten().filter_map(|id| held.polls.get(id));
        let client = |poll: &Poll| {
            let (_, md5) = poll.keys.iter().find(|(known, _)| known == key)?;
            Some(Listener { address: poll.address.to_string(), labels: poll.labels.clone(), md5: md5.to_string() })
        };
        polls.filter_map(client).collect()
    }

    /// The addresses of the clients that wait with a long poll.
    pub fn http_clients(&self) -> Vec<String> {
        let held = self.held.lock();
        let long_polls = held.polls.values().filter(|poll| poll.protocol == Protocol::Http);
        long_polls.map(|poll| poll.address.to_string()).collect()
    }

    /// The configurations that a client waits for, with the MD5 that it has.
    pub fn of_client(&self, address: &str) -> Vec<(String, String)> {
        let held = self.held.lock();
        let keys = held.polls.values().filter(|poll| *poll.address == *address).flat_map(|poll| &poll.keys);
        keys.map(|(key, md5)| (key.to_string(), md5.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use futures::FutureExt as _;
    use tandem_common::budget::Shares;

    use super::*;

    const ASKER: Asker = Asker { address: std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), is_member: false };

    fn polls(bytes: usize) -> Arc<Polls> {
        Polls::new(Budget::new(Shares { all: bytes, reserved: 0 }))
    }

    fn key(name: &str) -> ConfigKey {
        ConfigKey::new(name, "G", "")
    }

    fn probe(names: &[&str]) -> Probe {
        names.iter().map(|name| (key(name), "md5".into())).collect()
    }

    #[test]
    fn a_listener_on_a_connection_is_no_http_client() {
        let polls = polls(1 << 20);
        let _http = polls.wait(Protocol::Http, &probe(&["a"]), "1.1.1.1", &Labels::default(), ASKER).unwrap();
        let _grpc = polls.wait(Protocol::Grpc, &probe(&["a"]), "2.2.2.2", &Labels::default(), ASKER).unwrap();
        assert_eq!(polls.http_clients(), ["1.1.1.1"]);
    }

    #[test]
    fn only_those_concerned_are_woken() {
        let polls = polls(1 << 20);
        let mut one = polls.wait(Protocol::Http, &probe(&["a", "b"]), "1.1.1.1", &Labels::default(), ASKER).unwrap();
        let mut other = polls.wait(Protocol::Http, &probe(&["b"]), "2.2.2.2", &Labels::default(), ASKER).unwrap();
        polls.wake(&key("c"), &Concerned::All);
        polls.wake(&key("b"), &Concerned::Addresses(vec!["2.2.2.2".to_owned()]));
        assert_eq!((one.changed().now_or_never(), other.changed().now_or_never()), (None, Some(key("b"))));
        assert_eq!(polls.of_config(&key("b")), [("1.1.1.1".to_owned(), "md5".to_owned())]);
        assert_eq!(polls.of_client("1.1.1.1").len(), 2);
        polls.wake(&key("a"), &Concerned::All);
        assert_eq!(one.changed().now_or_never(), Some(key("a")));
        assert!(polls.is_empty() && polls.held.lock().by_key.is_empty());
    }

    #[test]
    fn a_client_that_leaves_takes_nothing_with_it() {
        let polls = polls(4 * POLL_BYTES);
        let waiting: Vec<_> =
            std::iter::from_fn(|| polls.wait(Protocol::Http, &probe(&["a"]), "x", &Labels::default(), ASKER)).collect();
        assert_eq!((waiting.len(), polls.len()), (2, 2), "one address gets three quarters");
        drop(waiting);
        assert!(polls.is_empty() && polls.held.lock().by_key.is_empty());
        assert!(polls.wait(Protocol::Http, &probe(&["a"]), "x", &Labels::default(), ASKER).is_some());
    }
}
