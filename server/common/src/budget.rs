//! Shares a limited resource, such as connections or memory, among the addresses that use it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::telemetry::logs::Seldom;

/// Time between two attempts of a request that waits for its share.
const ASK_AGAIN: Duration = Duration::from_millis(50);
/// Least time between two warnings about one budget.
const WARN_AGAIN: Duration = Duration::from_secs(10);

/// The size of a budget. One address may use at most three quarters: many clients may share a proxy, but a single host
/// must not lock out all others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shares {
    /// Total amount, for all addresses together.
    pub all: usize,
    /// The part of the total that clients cannot use.
    pub reserved: usize,
}

/// An address that asks for a share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Asker {
    /// The address that its connection comes from.
    pub address: IpAddr,
    /// Whether it may use the reserved part. Members of the cluster may, and so may this host, which runs health
    /// checks.
    pub is_member: bool,
}

/// A budget and its current use.
#[derive(Debug)]
pub struct Budget {
    shares: Shares,
    used: Mutex<Used>,
    warning: Option<Warning>,
}

/// Tells the operator that clients are refused.
#[derive(Debug)]
struct Warning {
    what: &'static str,
    setting: &'static str,
    seldom: Seldom,
}

#[derive(Debug, Default)]
struct Used {
    all: usize,
    clients: usize,
    by_address: HashMap<IpAddr, usize>,
}

impl Budget {
    /// A budget that is not used yet.
    pub fn new(shares: Shares) -> Arc<Self> {
        Arc::new(Budget { shares, used: Mutex::default(), warning: None })
    }

    /// As [`Budget::new`]. A refusal logs a warning with `what` is refused, and the setting that raises the limit.
    pub fn warning(shares: Shares, what: &'static str, setting: &'static str) -> Arc<Self> {
        let warning = Some(Warning { what, setting, seldom: Seldom::every(WARN_AGAIN) });
        Arc::new(Budget { shares, used: Mutex::default(), warning })
    }

    /// Opens an empty share, which can [`Share::grow`].
    pub fn open(self: &Arc<Self>, asker: Asker) -> Share {
        Share { budget: Arc::clone(self), asker, amount: 0 }
    }

    /// Takes a share of this amount. Returns `None` if less than that is left.
    pub fn take(self: &Arc<Self>, asker: Asker, amount: usize) -> Option<Share> {
        let mut share = self.open(asker);
        share.grow(amount).then_some(share)
    }
}

/// A part of a [`Budget`], given back when dropped.
#[derive(Debug)]
pub struct Share {
    budget: Arc<Budget>,
    asker: Asker,
    amount: usize,
}

impl Share {
    /// The amount.
    pub fn amount(&self) -> usize {
        self.amount
    }

    /// Ties the share to these bytes. It is given back with their last copy.
    pub fn hold(self, bytes: Bytes) -> Bytes {
        match self.amount {
            0 => bytes,
            _ => tie(bytes, self),
        }
    }

    /// Takes more. Returns false, and changes nothing, if less than that is left.
    pub fn grow(&mut self, more: usize) -> bool {
        if more == 0 {
            return true;
        }
        let Shares { all, reserved } = self.budget.shares;
        let clients = all.saturating_sub(reserved);
        let limit = if self.asker.is_member { all } else { clients };
        let mut used = self.budget.used.lock();
        let by_address = used.by_address.get(&self.asker.address).copied().unwrap_or_default();
        let has_room = used.all + more <= all && (self.asker.is_member || used.clients + more <= clients);
        if !has_room || by_address + more > limit - limit / 4 {
            drop(used);
            if let Some(Warning { what, setting, .. }) = self.budget.warning.as_ref().filter(|it| it.seldom.is_due()) {
                let why =
                    if has_room { "one address uses three quarters of the limit" } else { "the limit is reached" };
                tracing::warn!(address = %self.asker.address, limit = all, "{what} are refused: {why}; raise {setting}");
            }
            return false;
        }
        used.all += more;
        if !self.asker.is_member {
            used.clients += more;
        }
        used.by_address.insert(self.asker.address, by_address + more);
        self.amount += more;
        true
    }

    /// As [`Share::grow`], but waits up to `patience` for other shares to be given back.
    pub async fn grow_within(&mut self, more: usize, patience: Duration) -> bool {
        let give_up = tokio::time::Instant::now() + patience;
        while !self.grow(more) {
            if tokio::time::Instant::now() >= give_up {
                return false;
            }
            tokio::time::sleep(ASK_AGAIN).await;
        }
        true
    }
}

/// Keeps `guard` until the last copy of the returned bytes is dropped.
pub fn tie(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Held { bytes, _guard: guard })
}

struct Held<G> {
    bytes: Bytes,
    _guard: G,
}

impl<G> AsRef<[u8]> for Held<G> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if self.amount == 0 {
            return;
        }
        let mut used = self.budget.used.lock();
        used.all -= self.amount;
        if !self.asker.is_member {
            used.clients -= self.amount;
        }
        if let Some(by_address) = used.by_address.get_mut(&self.asker.address) {
            *by_address -= self.amount;
            if *by_address == 0 {
                used.by_address.remove(&self.asker.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asker(last: u8, is_member: bool) -> Asker {
        Asker { address: IpAddr::from([127, 0, 0, last]), is_member }
    }

    #[test]
    fn no_address_takes_everything_and_members_always_find_something() {
        let budget = Budget::new(Shares { all: 10, reserved: 2 });
        let greedy: Vec<Share> = std::iter::from_fn(|| budget.take(asker(1, false), 1)).collect();
        assert_eq!(greedy.len(), 6);
        let second: Vec<Share> = std::iter::from_fn(|| budget.take(asker(2, false), 1)).collect();
        assert_eq!(second.len(), 2);
        assert!(budget.take(asker(3, false), 1).is_none());
        let members: Vec<Share> = std::iter::from_fn(|| budget.take(asker(4, true), 1)).collect();
        assert_eq!(members.len(), 2);
        drop(greedy);
        assert!(budget.take(asker(3, false), 6).is_some() && budget.take(asker(3, false), 7).is_none());
        drop((second, members));
        assert!(budget.used.lock().by_address.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_share_waits_for_others_but_not_for_ever() {
        let budget = Budget::new(Shares { all: 4, reserved: 0 });
        let other = budget.take(asker(1, false), 3);
        let mut share = budget.open(asker(2, false));
        assert!(!share.grow_within(2, Duration::from_secs(1)).await);
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(500)).await;
            drop(other);
        });
        assert!(share.grow_within(2, Duration::from_secs(1)).await);
    }
}
