//! Slows down the guessing of passwords.
//!
//! Attempts are counted for each pair of user name and caller's address, so guesses from one address never delay a login
//! from another address. The first [`FREE_ATTEMPTS`] wrong passwords are checked at once. Further attempts are delayed, so
//! that they are 1, 2 and then 4 seconds apart. An attempt that would wait longer than [`DELAY_MAX`] is refused.
//!
//! A pair that has logged in before may repeat the same password without a delay. Otherwise somebody who guesses through
//! the same proxy could lock an application out.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const FREE_ATTEMPTS: u32 = 5;
const DELAY_MAX: Duration = Duration::from_secs(8);
/// Wrong passwords are forgotten after this time without an attempt.
const FORGET_AFTER: Duration = Duration::from_secs(600);
/// The maximum number of pairs in memory.
const KEYS_MAX: usize = 100_000;

/// The hash of a user name and a caller's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ThrottleKey(u64);

/// Counts login attempts, and decides when each may be checked.
#[derive(Debug, Default)]
pub(crate) struct LoginThrottle {
    hasher: RandomState,
    attempts: Mutex<HashMap<ThrottleKey, LoginAttempts>>,
}

#[derive(Debug)]
struct LoginAttempts {
    /// The number of attempts that have failed or are in progress.
    count: u32,
    /// The time for which the latest attempt was scheduled.
    last_scheduled: Instant,
    has_logged_in: bool,
}

impl LoginAttempts {
    /// Returns the time that must pass between the latest attempt and the next one.
    fn interval(&self) -> Duration {
        match self.count.checked_sub(FREE_ATTEMPTS) {
            None => Duration::ZERO,
            Some(0) => Duration::from_secs(1),
            Some(1) => Duration::from_secs(2),
            Some(_) => Duration::from_secs(4),
        }
    }

    fn is_delayed(&self) -> bool {
        self.count >= FREE_ATTEMPTS && self.last_scheduled.elapsed() < FORGET_AFTER
    }
}

impl LoginThrottle {
    pub(crate) fn key(&self, user: &str, address: IpAddr) -> ThrottleKey {
        ThrottleKey(match address.to_canonical() {
            IpAddr::V4(address) => self.hasher.hash_one((user, address)),
            // An IPv6 host can choose any address of its /64 network, so the network counts as one caller.
            IpAddr::V6(address) => self.hasher.hash_one((user, address.to_bits() >> 64)),
        })
    }

    /// Whether a password that is already known to be right may pass without being scheduled.
    pub(crate) fn may_skip_delay(&self, key: ThrottleKey) -> bool {
        self.with_attempts(key, |attempts| attempts.count < FREE_ATTEMPTS || attempts.has_logged_in)
    }

    /// Counts an attempt, and returns the time at which it may be checked. Returns `None` if the attempt is refused.
    ///
    /// An attempt counts before its result is known, so that simultaneous attempts gain nothing.
    pub(crate) fn schedule(&self, key: ThrottleKey) -> Option<Instant> {
        self.with_attempts(key, |attempts| {
            let now = Instant::now();
            let scheduled = now.max(attempts.last_scheduled + attempts.interval());
            if scheduled > now + DELAY_MAX {
                return None;
            }
            attempts.count = attempts.count.saturating_add(1);
            attempts.last_scheduled = scheduled;
            Some(scheduled)
        })
    }

    /// Records a successful login.
    pub(crate) fn record_success(&self, key: ThrottleKey) {
        self.with_attempts(key, |attempts| attempts.has_logged_in = true);
    }

    /// Takes back an attempt that [`LoginThrottle::schedule`] has counted, because its password was right.
    pub(crate) fn refund_attempt(&self, key: ThrottleKey) {
        self.with_attempts(key, |attempts| attempts.count = attempts.count.saturating_sub(1));
    }

    fn with_attempts<T>(&self, key: ThrottleKey, work: impl FnOnce(&mut LoginAttempts) -> T) -> T {
        let mut all = self.attempts.lock();
        if all.len() >= KEYS_MAX {
            make_room(&mut all);
        }
        let attempts = all.entry(key).or_insert_with(|| LoginAttempts {
            count: 0,
            last_scheduled: Instant::now(),
            has_logged_in: false,
        });
        if attempts.last_scheduled.elapsed() >= FORGET_AFTER {
            attempts.count = 0;
        }
        work(attempts)
    }
}

/// Removes about half of the entries or more. A flood of user names must neither free a guesser nor displace an
/// application, so the other entries go first.
fn make_room(all: &mut HashMap<ThrottleKey, LoginAttempts>) {
    all.retain(|_, attempts| attempts.has_logged_in || attempts.is_delayed());
    if all.len() > KEYS_MAX / 2 {
        all.retain(|_, _| rand::random());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn simultaneous_guesses_are_checked_far_apart_and_delay_no_other_address() {
        let throttle = LoginThrottle::default();
        let begun = Instant::now();
        let [guesser, application] = [1, 2].map(|host| throttle.key("zoe", [192, 0, 2, host].into()));
        let delays: Vec<_> =
            (0..1_000).filter_map(|_| throttle.schedule(guesser)).map(|at| (at - begun).as_secs()).collect();
        assert_eq!(delays, [0, 0, 0, 0, 0, 1, 3, 7]);
        assert!(!throttle.may_skip_delay(guesser));
        assert_eq!((throttle.may_skip_delay(application), throttle.schedule(application)), (true, Some(begun)));
        tokio::time::advance(FORGET_AFTER + DELAY_MAX).await;
        assert!(throttle.may_skip_delay(guesser));
    }
}
