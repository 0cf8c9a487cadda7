//! Hashes and verifies passwords as Nacos does, with BCrypt at cost 10.
//!
//! Changing a password must revoke the tokens that Nacos members have issued, but the table of Nacos has no column for the
//! time of the change. So the salt stores that time. It consists of a marker of three bytes, five bytes of seconds since
//! the epoch, and eight random bytes.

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

use super::login_throttle::LoginThrottle;
use super::{DEFAULT_USER, Denied};

/// The cost that Nacos uses. One hash takes about 70 ms of processor time.
const COST: u32 = 10;
/// The hash of the default password in the schemas of Nacos.
pub(crate) const DEFAULT_HASH: &str = tandem_database::tables::FIRST_PASSWORD;
/// The caller for the hashes that the node computes for itself.
pub(crate) const THIS_NODE: Asker = Asker { address: IpAddr::V4(Ipv4Addr::LOCALHOST), is_member: true };
/// The beginning of every salt that stores a time.
const SALT_MARKER: [u8; 3] = *b"Tdm";
/// How long a login waits for room in the queue of hash computations.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(20);

/// A fast keyed digest of a password. It identifies a password in memory without revealing it.
pub(crate) type PasswordDigest = [u8; 32];

/// The verifications in progress, by user name and digest. Simultaneous logins with the same password share one result.
type RunningChecks = HashMap<(String, PasswordDigest), Weak<OnceCell<bool>>>;

/// Whether a new password is the user's first one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewPassword {
    /// A first password revokes no token, because clients may bring tokens from the cluster that they migrate from.
    First,
    /// A replacement revokes the tokens that were issued before it.
    Replacement,
}

/// Hashes and verifies passwords, and keeps logins from taking all processors.
#[derive(Debug)]
pub(crate) struct PasswordChecker {
    /// Limits the hash computations that run or wait, for each caller's address.
    queue: Arc<Budget>,
    /// Limits the hash computations that run.
    cpu_permits: Semaphore,
    /// The last right password of each user. Some clients send the password with every request, and only their first
    /// request computes a hash.
    verified: Mutex<HashMap<String, PasswordDigest>>,
    running_checks: Mutex<RunningChecks>,
    throttle: LoginThrottle,
    digest_key: SigningKey,
}

impl PasswordChecker {
    /// Creates a checker whose queue holds this many hash computations.
    pub(crate) fn new(queue_size: Shares) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        PasswordChecker {
            queue: Budget::new(queue_size),
            cpu_permits: Semaphore::new((processors / 2).max(1)),
            verified: Mutex::default(),
            running_checks: Mutex::default(),
            throttle: LoginThrottle::default(),
            digest_key: SigningKey::random(),
        }
    }

    /// Returns whether a password matches the hash of a user. The hash is `None` for an unknown user.
    ///
    /// # Errors
    /// When too many computations are waiting, or the caller has sent too many wrong passwords.
    pub(crate) async fn verify(
        &self,
        user: &str,
        hash: Option<&str>,
        password: &str,
        caller: Asker,
    ) -> Result<bool, Denied> {
        let key = self.throttle.key(user, caller.address);
        let digest = self.digest(hash.unwrap_or(DEFAULT_HASH), password);
        let may_skip_delay = self.throttle.may_skip_delay(key);
        if may_skip_delay && hash.is_some() && self.was_verified(user, digest) {
            self.throttle.record_success(key);
            return Ok(true);
        }

        // Of several simultaneous logins with the same password, only one runs this check and is counted. The others get its result.
        let mut was_counted = false;
        let check = async || {
            self.count_attempt_and_wait(user, caller).await?;
            was_counted = true;
            self.compare_with_hash(user, hash, password, caller).await
        };
        let shared_result = self.running_check(user, digest);
        let is_right = *shared_result.get_or_try_init(check).await?;
        if !is_right {
            return Ok(false);
        }
        self.throttle.record_success(key);
        if was_counted {
            self.throttle.refund_attempt(key);
        }
        Ok(true)
    }

    /// Computes whether a password matches the hash, and caches a match.
    async fn compare_with_hash(
        &self,
        user: &str,
        hash: Option<&str>,
        password: &str,
        caller: Asker,
    ) -> Result<bool, Denied> {
        let user_exists = hash.is_some();
        // The password of an unknown user is hashed too, so that the response time does not reveal which users exist.
        let hash = hash.unwrap_or(DEFAULT_HASH).to_owned();
        let digest = self.digest(&hash, password);
        // A throttled caller has not used the cache yet, and another login may have filled it during the delay.
        if user_exists && self.was_verified(user, digest) {
            return Ok(true);
        }
        let password = password.to_owned();
        let hash_matches = self.compute(caller, move || bcrypt::verify(password, &hash).unwrap_or(false)).await?;
        if !hash_matches || !user_exists {
            return Ok(false);
        }
        self.verified.lock().insert(user.to_owned(), digest);
        Ok(true)
    }

    fn was_verified(&self, user: &str, digest: PasswordDigest) -> bool {
        self.verified.lock().get(user) == Some(&digest)
    }

    /// Counts an attempt as a wrong password, and waits until the throttle lets it be checked.
    pub(crate) async fn count_attempt_and_wait(&self, user: &str, caller: Asker) -> Result<(), Denied> {
        let key = self.throttle.key(user, caller.address);
        let scheduled = self.throttle.schedule(key).ok_or(Denied::TooManyAttempts)?;
        tokio::time::sleep_until(scheduled).await;
        Ok(())
    }

    /// Whether a password of this user that is already known to be right may pass without a delay.
    pub(crate) fn may_skip_delay(&self, user: &str, caller: Asker) -> bool {
        self.throttle.may_skip_delay(self.throttle.key(user, caller.address))
    }

    /// Records that the LDAP directory has accepted an attempt that was counted as a wrong password.
    pub(crate) fn record_ldap_success(&self, user: &str, caller: Asker) {
        let key = self.throttle.key(user, caller.address);
        self.throttle.record_success(key);
        self.throttle.refund_attempt(key);
    }

    /// Returns the digest of an LDAP login, for which this node has no hash.
    pub(crate) fn ldap_digest(&self, user: &str, password: &str) -> PasswordDigest {
        // The length keeps the end of the name apart from the beginning of the password.
        self.digest(&format!("{}:{user}", user.len()), password)
    }

    /// Returns the shared result of the verification of this password, which may be in progress already.
    fn running_check(&self, user: &str, digest: PasswordDigest) -> Arc<OnceCell<bool>> {
        let mut checks = self.running_checks.lock();
        // The entries of finished checks are removed now and then.
        if checks.len().is_multiple_of(64) {
            checks.retain(|_, check| check.strong_count() > 0);
        }
        let entry = checks.entry((user.to_owned(), digest)).or_default();
        let check = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&check);
        check
    }

    /// Computes the hash of a new password.
    pub(crate) async fn hash(&self, password: &str, kind: NewPassword, caller: Asker) -> Result<String, Denied> {
        let changed_s = match kind {
            NewPassword::First => 0,
            NewPassword::Replacement => now_ms() / 1000,
        };
        let password = password.to_owned();
        self.compute(caller, move || hash_at(&password, changed_s)).await?
    }

    /// Runs a hash computation on a blocking thread, once a processor is free for it.
    async fn compute<T: Send + 'static>(
        &self,
        caller: Asker,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Denied> {
        let failed = |why: &str| Denied::Failed(why.to_owned());
        // The slot starts as an empty share of the queue, and waits until it can grow to one computation.
        let mut queue_slot = self.queue.open(caller);
        let has_slot = queue_slot.grow_within(1, QUEUE_WAIT_MAX).await;
        if !has_slot {
            return Err(failed("too many logins at once"));
        }
        let _permit = self.cpu_permits.acquire().await.map_err(|_| failed("the node stops"))?;
        tokio::task::spawn_blocking(work).await.map_err(|_| failed("a password could not be hashed"))
    }

    /// Returns the digest of a password together with its hash, so that a changed hash invalidates the digest.
    fn digest(&self, hash: &str, password: &str) -> PasswordDigest {
        // A hash has a fixed length, and an LDAP name states its length. So different pairs never give the same input.
        self.digest_key.mac().chain_update(hash).chain_update(password).finalize().into_bytes().into()
    }
}

/// Whether this is the default password, which equals the name of the default user. Anything after a zero byte is ignored.
pub(crate) fn is_default_password(password: &str) -> bool {
    // BCrypt repeats a password with a zero byte after it, so "nacos\0nacos" has the same hash as "nacos".
    password.split('\0').next() == Some(DEFAULT_USER)
}

/// Generates a random password.
pub fn generate() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), 20)
}

/// Computes the hash of a password that replaced another one at `changed_s`, in seconds since the epoch. This blocks.
///
/// # Errors
/// When the BCrypt library rejects the cost, which it does not do for this one.
pub fn hash_at(password: &str, changed_s: i64) -> Result<String, Denied> {
    let mut salt: [u8; 16] = rand::random();
    // The marker overwrites the three highest bytes of the time, which are zero.
    salt[..8].copy_from_slice(&changed_s.to_be_bytes());
    salt[..3].copy_from_slice(&SALT_MARKER);
    let hash = bcrypt::hash_with_salt(password, COST, salt).map_err(|error| Denied::Failed(error.to_string()))?;
    // Nacos accepts no other version.
    Ok(hash.format_for_version(Version::TwoA))
}

/// Returns the time that [`hash_at`] has stored in a hash, which is 0 for a first password. Returns `None` for a hash that
/// another program has made.
pub(crate) fn changed_s(hash: &str) -> Option<i64> {
    let salt = hash.parse::<HashParts>().ok()?.get_salt_raw();
    let time_bytes = salt.strip_prefix(&SALT_MARKER)?.iter().take(5);
    Some(time_bytes.fold(0, |seconds, byte| (seconds << 8) | i64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    const ASKER: Asker = Asker { address: IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), is_member: false };

    #[tokio::test]
    async fn hashes_are_compatible_with_nacos() {
        let passwords = PasswordChecker::new(Shares { all: 4, reserved: 0 });
        assert_eq!(passwords.verify("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        assert_eq!(passwords.verify("nacos", None, "nacos", ASKER).await, Ok(false));
        let hash = passwords.hash("Y!k+#t@3%&Z", NewPassword::Replacement, ASKER).await.unwrap();
        assert!(hash.starts_with("$2a$10$") && hash.len() == 60, "{hash}");
        assert!(changed_s(&hash).is_some_and(|seconds| (0..600).contains(&(now_ms() / 1000 - seconds))));
        assert_eq!(changed_s(DEFAULT_HASH), None);
        // The earlier password of the user is not remembered beyond its hash.
        assert_eq!(passwords.verify("nacos", Some(&hash), "nacos", ASKER).await, Ok(false));
        assert_eq!(passwords.verify("nacos", Some(&hash), "Y!k+#t@3%&Z", ASKER).await, Ok(true));
    }

    #[tokio::test]
    async fn simultaneous_logins_with_one_password_share_one_computation() {
        let passwords = PasswordChecker::new(Shares { all: 4, reserved: 0 });
        let mut logins = Box::pin(futures::future::join_all(
            (0..300).map(|_| passwords.verify("nacos", Some(DEFAULT_HASH), "nacos", ASKER)),
        ));
        let permits = passwords.cpu_permits.acquire_many(passwords.cpu_permits.available_permits() as u32).await;
        for _ in 0..300 {
            assert!(futures::poll!(&mut logins).is_pending());
            tokio::task::yield_now().await;
        }
        assert!(passwords.queue.take(ASKER, 2).is_some());
        drop(permits);
        assert_eq!(logins.await, vec![Ok(true); 300]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_queue_refuses_a_new_password_but_not_a_verified_one() {
        let passwords = PasswordChecker::new(Shares { all: 4, reserved: 0 });
        assert_eq!(passwords.verify("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        let _taken = passwords.queue.take(ASKER, 3).unwrap();
        assert_eq!(passwords.verify("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        let refused = passwords.verify("nacos", Some(DEFAULT_HASH), "guess", ASKER).await;
        assert!(matches!(refused, Err(Denied::Failed(_))), "{refused:?}");
    }
}
