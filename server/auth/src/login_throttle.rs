//! Slows the guessing of passwords. Attempts count for each pair of user and address, so guesses from one address
//! delay no login from another.
//!
//! | the pair | an attempt |
//! |---|---|
//! | has had fewer than [`FREE`] wrong passwords | is checked at once |
//! | has had more | waits for its turn: turns are 1, 2, then 4 s apart. The attempt is refused if the wait exceeds [`WAIT_MAX`] |
//! | has logged in before, and sends the same password | passes at once: guesses through the same proxy lock no application out |

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const FREE: u32 = 5;
const WAIT_MAX: Duration = Duration::from_secs(8);
/// Wrong passwords are forgotten after this time without another one.
const MEMORY: Duration = Duration::from_secs(600);
/// Maximum number of pairs in memory.
const PAIRS_MAX: usize = 100_000;

/// The hash of a user's name and an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ThrottleKey(u64);

#[derive(Debug, Default)]
pub(crate) struct LoginThrottle {
    hasher: RandomState,
    pairs: Mutex<HashMap<ThrottleKey, Attempts>>,
}

#[derive(Debug)]
struct Attempts {
    /// Attempts that failed or are in progress.
    count: u32,
    last_turn: Instant,
    has_logged_in: bool,
}

impl LoginThrottle {
    /// A host of IPv6 can choose among all addresses of its network.
    pub(crate) fn pair(&self, user: &str, address: IpAddr) -> ThrottleKey {
        ThrottleKey(match address.to_canonical() {
            IpAddr::V4(address) => self.hasher.hash_one((user, address)),
            IpAddr::V6(address) => self.hasher.hash_one((user, address.to_bits() >> 64)),
        })
    }

    /// Whether a password that is known to be right passes without a turn.
    pub(crate) fn is_trusted(&self, pair: ThrottleKey) -> bool {
        self.with(pair, |attempts| attempts.count < FREE || attempts.has_logged_in)
    }

    /// Counts an attempt before it is checked, so that simultaneous ones gain nothing. Returns the time of its turn.
    pub(crate) fn turn(&self, pair: ThrottleKey) -> Option<Instant> {
        self.with(pair, |attempts| {
            let pause = attempts.count.checked_sub(FREE).map_or(0, |beyond| 1 << beyond.min(2));
            let now = Instant::now();
            let turn = (attempts.last_turn + Duration::from_secs(pause)).max(now);
            (turn <= now + WAIT_MAX).then(|| {
                (attempts.count, attempts.last_turn) = (attempts.count.saturating_add(1), turn);
                turn
            })
        })
    }

    /// Notes a right password, and takes back the turn that it has had.
    pub(crate) fn accepted(&self, pair: ThrottleKey, has_had_turn: bool) {
        self.with(pair, |attempts| {
            (attempts.count, attempts.has_logged_in) = (attempts.count.saturating_sub(has_had_turn.into()), true);
        });
    }

    fn with<T>(&self, pair: ThrottleKey, work: impl FnOnce(&mut Attempts) -> T) -> T {
        let mut pairs = self.pairs.lock();
        if pairs.len() >= PAIRS_MAX {
            // A flood of names must neither free a slowed pair nor displace an application.
            pairs.retain(|_, it| it.has_logged_in || it.count >= FREE && it.last_turn.elapsed() < MEMORY);
            if pairs.len() > PAIRS_MAX / 2 {
                pairs.retain(|_, _| rand::random());
            }
        }
        let new = || Attempts { count: 0, last_turn: Instant::now(), has_logged_in: false };
        let attempts = pairs.entry(pair).or_insert_with(new);
        if attempts.last_turn.elapsed() >= MEMORY {
            attempts.count = 0;
        }
        work(attempts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn simultaneous_guesses_get_turns_far_apart_and_delay_no_other_address() {
        let (guesses, begun) = (LoginThrottle::default(), Instant::now());
        let [stranger, application] = [1, 2].map(|host| guesses.pair("zoe", [192, 0, 2, host].into()));
        let turns: Vec<_> =
            (0..1_000).filter_map(|_| guesses.turn(stranger)).map(|at| (at - begun).as_secs()).collect();
        assert_eq!(turns, [0, 0, 0, 0, 0, 1, 3, 7]);
        assert!(!guesses.is_trusted(stranger));
        assert_eq!((guesses.is_trusted(application), guesses.turn(application)), (true, Some(begun)));
        tokio::time::advance(MEMORY + WAIT_MAX).await;
        assert!(guesses.is_trusted(stranger));
    }
}
