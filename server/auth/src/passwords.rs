//! Passwords as official nodes keep them: hashed with BCrypt, cost 10.
//!
//! The official table has no column for the time of a change, which ends the tokens of official members. So the salt
//! has it: a mark of three bytes, five bytes of seconds since the epoch, and eight random bytes.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bcrypt::{HashParts, Version};
use hmac::Mac as _;
use parking_lot::Mutex;
use rand::distr::{Alphanumeric, SampleString as _};
use tandem_common::budget::{Asker, Budget, Shares};
use tandem_common::clock::now_ms;
use tandem_settings::auth::SigningKey;
use tokio::sync::{OnceCell, Semaphore};

use super::Denied;
use super::login_throttle::LoginThrottle;

/// The cost that official nodes use: about 70 ms of processor time for each hash.
const COST: u32 = 10;
/// Hash of the password `nacos` in the official schema. Passwords of unknown users are compared with it, so that
/// response times do not reveal which users exist.
pub(crate) const DEFAULT_HASH: &str = tandem_database::tables::FIRST_PASSWORD;
/// The text of [`Denied::Failed`] for a caller that has sent too many wrong passwords.
pub const TOO_MANY_GUESSES: &str = "too many wrong passwords for this user from this address; try again later";
/// The asker of the hashes that the node computes for itself.
pub(crate) const THIS_NODE: Asker = Asker { address: IpAddr::V4(Ipv4Addr::LOCALHOST), is_member: true };
const SALT_MARK: [u8; 3] = *b"Tdm";
/// How long a login waits for a place among the computations.
const PATIENCE: Duration = Duration::from_secs(20);

/// A user and the digest of a password, with the result that all its senders wait for.
type Checks = HashMap<(String, [u8; 32]), Weak<OnceCell<bool>>>;

/// Hashes and compares passwords, without letting logins take all processors.
#[derive(Debug)]
pub(crate) struct PasswordChecker {
    /// Running and waiting computations, shared by client addresses.
    waiting: Arc<Budget>,
    /// Running computations.
    turns: Semaphore,
    /// For each user, a keyed digest of the last accepted password and its hash. Clients log in repeatedly, and some
    /// send the password with every request: only the first one computes a hash.
    confirmed: Mutex<HashMap<String, [u8; 32]>>,
    checks: Mutex<Checks>,
    guesses: LoginThrottle,
    key: SigningKey,
}

impl PasswordChecker {
    /// At most `waiting` hashes at once.
    pub(crate) fn new(waiting: Shares) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        PasswordChecker {
            waiting: Budget::new(waiting),
            turns: Semaphore::new((processors / 2).max(1)),
            confirmed: Mutex::default(),
            checks: Mutex::default(),
            guesses: LoginThrottle::default(),
            key: SigningKey::random(),
        }
    }

    /// Whether a password matches the hash of a user. The hash of an unknown user is `None`.
    ///
    /// # Errors
    /// Too many computations are waiting, or the caller has sent too many wrong passwords.
    pub(crate) async fn is_right(
        &self,
        user: &str,
        hash: Option<&str>,
        password: &str,
        asker: Asker,
    ) -> Result<bool, Denied> {
        let (compared, pair) = (hash.unwrap_or(DEFAULT_HASH), self.guesses.pair(user, asker.address));
        let seal = self.seal(compared, password);
        let is_confirmed = || hash.is_some() && self.confirmed.lock().get(user) == Some(&seal);
        let mut has_had_turn = false;
        let check = async || {
            self.take_turn(user, asker).await?;
            has_had_turn = true;
            let (compared, sent) = (compared.to_owned(), password.to_owned());
            let verify = move || bcrypt::verify(sent, &compared).unwrap_or(false);
            let is_right = is_confirmed() || self.compute(asker, verify).await? && hash.is_some();
            if is_right {
                self.confirmed.lock().insert(user.to_owned(), seal);
            }
            Ok::<_, Denied>(is_right)
        };
        let is_right = self.guesses.is_trusted(pair) && is_confirmed()
            || *self.shared_check(user, seal).get_or_try_init(check).await?;
        if is_right {
            self.guesses.accepted(pair, has_had_turn);
        }
        Ok(is_right)
    }

    /// Counts an attempt as a wrong password, and waits for its turn.
    pub(crate) async fn take_turn(&self, user: &str, asker: Asker) -> Result<(), Denied> {
        let turn = self.guesses.turn(self.guesses.pair(user, asker.address));
        tokio::time::sleep_until(turn.ok_or_else(|| Denied::Failed(TOO_MANY_GUESSES.to_owned()))?).await;
        Ok(())
    }

    /// A keyed digest of a login that a directory checks.
    pub(crate) fn digest(&self, user: &str, password: &str) -> [u8; 32] {
        self.seal(&format!("{}:{user}", user.len()), password)
    }

    /// Whether a password of this user that is known to be right passes without a turn.
    pub(crate) fn is_trusted(&self, user: &str, asker: Asker) -> bool {
        self.guesses.is_trusted(self.guesses.pair(user, asker.address))
    }

    /// Notes that a directory has accepted the password that [`Self::is_right`] has just counted as wrong.
    pub(crate) fn accept(&self, user: &str, asker: Asker) {
        self.guesses.accepted(self.guesses.pair(user, asker.address), true);
    }

    /// The check of this password that is in progress, or a new one.
    fn shared_check(&self, user: &str, seal: [u8; 32]) -> Arc<OnceCell<bool>> {
        let mut checks = self.checks.lock();
        if checks.len().is_multiple_of(64) {
            checks.retain(|_, check| check.strong_count() > 0);
        }
        let known = checks.entry((user.to_owned(), seal)).or_default();
        let check = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&check);
        check
    }

    /// The hash of a new password. A first one ends no token: clients may bring theirs from the cluster that they leave.
    pub(crate) async fn hash(&self, password: &str, replaces: bool, asker: Asker) -> Result<String, Denied> {
        let (password, seconds) = (password.to_owned(), if replaces { now_ms() / 1000 } else { 0 });
        self.compute(asker, move || hash_at(&password, seconds)).await?
    }

    async fn compute<T: Send + 'static>(
        &self,
        asker: Asker,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Denied> {
        let failed = |why: &str| Denied::Failed(why.to_owned());
        let mut place = self.waiting.open(asker);
        if !place.grow_within(1, PATIENCE).await {
            return Err(failed("too many logins at once"));
        }
        let _turn = self.turns.acquire().await.map_err(|_| failed("the node stops"))?;
        tokio::task::spawn_blocking(work).await.map_err(|_| failed("a password could not be hashed"))
    }

    fn seal(&self, hash: &str, password: &str) -> [u8; 32] {
        // Hashes have a fixed length, so different pairs never give the same input.
        self.key.mac().chain_update(hash).chain_update(password).finalize().into_bytes().into()
    }
}

/// A random password.
pub fn generate() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), 20)
}

/// The hash of a password that replaced another one at this time, seconds since the epoch. Blocks.
///
/// # Errors
/// None with the present library.
pub fn hash_at(password: &str, seconds: i64) -> Result<String, Denied> {
    let mut salt: [u8; 16] = rand::random();
    salt[..8].copy_from_slice(&seconds.to_be_bytes());
    salt[..3].copy_from_slice(&SALT_MARK);
    let hash = bcrypt::hash_with_salt(password, COST, salt).map_err(|error| Denied::Failed(error.to_string()))?;
    // Official nodes accept no other version.
    Ok(hash.format_for_version(Version::TwoA))
}

/// When a hash of this program replaced another one, seconds since the epoch; 0 for a first password. `None` for the
/// hashes of other programs.
pub(crate) fn changed_s(hash: &str) -> Option<i64> {
    let salt = hash.parse::<HashParts>().ok()?.get_salt_raw();
    Some(salt.strip_prefix(&SALT_MARK)?.iter().take(5).fold(0, |seconds, byte| seconds << 8 | i64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    const ASKER: Asker = Asker { address: IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), is_member: false };

    #[tokio::test]
    async fn hashes_are_those_of_official_nodes() {
        let passwords = PasswordChecker::new(Shares { all: 4, reserved: 0 });
        assert_eq!(passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        assert_eq!(passwords.is_right("nacos", None, "nacos", ASKER).await, Ok(false));
        let hash = passwords.hash("Y!k+#t@3%&Z", true, ASKER).await.unwrap();
        assert!(hash.starts_with("$2a$10$") && hash.len() == 60, "{hash}");
        assert!(changed_s(&hash).is_some_and(|seconds| (0..600).contains(&(now_ms() / 1000 - seconds))));
        assert_eq!(changed_s(DEFAULT_HASH), None);
        // The earlier password of the user is not remembered beyond its hash.
        assert_eq!(passwords.is_right("nacos", Some(&hash), "nacos", ASKER).await, Ok(false));
        assert_eq!(passwords.is_right("nacos", Some(&hash), "Y!k+#t@3%&Z", ASKER).await, Ok(true));
    }

    #[tokio::test]
    async fn logins_with_one_password_share_one_place() {
        let passwords = PasswordChecker::new(Shares { all: 4, reserved: 0 });
        let mut logins = Box::pin(futures::future::join_all(
            (0..300).map(|_| passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER)),
        ));
        let turn = passwords.turns.acquire_many(passwords.turns.available_permits() as u32).await;
        for _ in 0..300 {
            assert!(futures::poll!(&mut logins).is_pending());
            tokio::task::yield_now().await;
        }
        assert!(passwords.waiting.take(ASKER, 2).is_some());
        drop(turn);
        assert_eq!(logins.await, vec![Ok(true); 300]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_right_password_is_confirmed_once_and_others_wait_for_a_place() {
        let passwords = PasswordChecker::new(Shares { all: 4, reserved: 0 });
        assert_eq!(passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        let _taken = passwords.waiting.take(ASKER, 3).unwrap();
        assert_eq!(passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        let refused = passwords.is_right("nacos", Some(DEFAULT_HASH), "guess", ASKER).await;
        assert!(matches!(refused, Err(Denied::Failed(_))), "{refused:?}");
    }
}
