//! Passwords as official nodes keep them: hashed with BCrypt, cost 10.

use std::collections::HashMap;
use std::sync::Arc;

use bcrypt::Version;
use hmac::Mac as _;
use parking_lot::Mutex;
use tandem_common::budget::{Asker, Budget, Shares};
use tandem_common::settings::auth::SigningKey;
use tokio::sync::Semaphore;

use super::Denied;

/// The cost that official nodes use: about 70 ms of processor time for each hash.
const COST: u32 = 10;
/// Hash of the password `nacos` in the official schema. Passwords of unknown users are compared with it, so that
/// response times do not reveal which users exist.
pub const DEFAULT_HASH: &str = tandem_database::tables::FIRST_PASSWORD;

/// Hashes and compares passwords, without letting logins take all processors.
#[derive(Debug)]
pub struct Passwords {
    /// Running and waiting computations, shared by client addresses.
    waiting: Arc<Budget>,
    /// Running computations.
    turns: Semaphore,
    /// For each user, a keyed digest of the last accepted password and its hash. Clients log in repeatedly, and some
    /// send the password with every request: only the first one computes a hash.
    confirmed: Mutex<HashMap<String, [u8; 32]>>,
    key: SigningKey,
}

impl Passwords {
    /// At most `waiting` hashes at once.
    pub fn new(waiting: Shares) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Passwords {
            waiting: Budget::new(waiting),
            turns: Semaphore::new((processors / 2).max(1)),
            confirmed: Mutex::default(),
            key: SigningKey::random(),
        }
    }

    /// Whether a password matches the hash of a user. The hash of an unknown user is `None`.
    ///
    /// # Errors
    /// Too many computations are waiting.
    pub async fn is_right(&self, user: &str, hash: Option<&str>, password: &str, asker: Asker) -> Result<bool, Denied> {
        let seal = hash.map(|hash| self.seal(hash, password));
        if seal.is_some() && self.confirmed.lock().get(user) == seal.as_ref() {
            return Ok(true);
        }
        let (compared, sent) = (hash.unwrap_or(DEFAULT_HASH).to_owned(), password.to_owned());
        let is_right = self.compute(asker, move || bcrypt::verify(sent, &compared).unwrap_or(false)).await?;
        match seal.filter(|_| is_right) {
            Some(seal) => {
                self.confirmed.lock().insert(user.to_owned(), seal);
                Ok(true)
            }
            None => Ok(false),
        }
    }

    /// The hash of a new password.
    ///
    /// # Errors
    /// Too many computations are waiting.
    pub async fn hash(&self, password: &str, asker: Asker) -> Result<String, Denied> {
        let password = password.to_owned();
        // Official nodes accept no other version.
        let hash = move || bcrypt::hash_with_result(password, COST).map(|it| it.format_for_version(Version::TwoA));
        self.compute(asker, hash).await?.map_err(|error| Denied::Failed(error.to_string()))
    }

    async fn compute<T: Send + 'static>(
        &self,
        asker: Asker,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Denied> {
        let failed = |why: &str| Denied::Failed(why.to_owned());
        let _place = self.waiting.take(asker, 1).ok_or_else(|| failed("too many logins at once"))?;
        let _turn = self.turns.acquire().await.map_err(|_| failed("the node stops"))?;
        tokio::task::spawn_blocking(work).await.map_err(|_| failed("a password could not be hashed"))
    }

    fn seal(&self, hash: &str, password: &str) -> [u8; 32] {
        // Hashes have a fixed length, so different pairs never give the same input.
        self.key.mac().chain_update(hash).chain_update(password).finalize().into_bytes().into()
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    const ASKER: Asker = Asker { address: IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), is_member: false };

    #[tokio::test]
    async fn hashes_are_those_of_official_nodes() {
        let passwords = Passwords::new(Shares { all: 4, reserved: 0 });
        assert_eq!(passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        assert_eq!(passwords.is_right("nacos", None, "nacos", ASKER).await, Ok(false));
        let hash = passwords.hash("Y!k+#t@3%&Z", ASKER).await.unwrap();
        assert!(hash.starts_with("$2a$10$") && hash.len() == 60, "{hash}");
        // The earlier password of the user is not remembered beyond its hash.
        assert_eq!(passwords.is_right("nacos", Some(&hash), "nacos", ASKER).await, Ok(false));
        assert_eq!(passwords.is_right("nacos", Some(&hash), "Y!k+#t@3%&Z", ASKER).await, Ok(true));
    }

    #[tokio::test]
    async fn a_right_password_is_confirmed_once_and_others_wait_for_a_place() {
        let passwords = Passwords::new(Shares { all: 4, reserved: 0 });
        assert_eq!(passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        let _taken = passwords.waiting.take(ASKER, 3).unwrap();
        assert_eq!(passwords.is_right("nacos", Some(DEFAULT_HASH), "nacos", ASKER).await, Ok(true));
        let refused = passwords.is_right("nacos", Some(DEFAULT_HASH), "guess", ASKER).await;
        assert!(matches!(refused, Err(Denied::Failed(_))), "{refused:?}");
    }
}
