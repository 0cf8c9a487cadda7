//! The locks of clients, as both kinds of cluster have them (compat/spec/grpc.md §9). A lock is a key and the time at which it
//! expires. It has no owner: anybody can release it, and its holder cannot acquire it again.
//!
//! An operation with an unknown outcome is never repeated. A second release could free the lock of the next holder.

use tandem_naming::error::NamingError;

/// The only type of lock that official nodes have.
pub const LOCK_TYPE: &str = "NACOS_LOCK";
/// Maximum number of locks that are held at a time. Expired ones are kept until their room is needed.
pub const LOCKS_MAX: usize = 50_000;
/// Maximum length of a key.
pub const KEY_BYTES_MAX: usize = 512;

/// What a client does with a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockOperation {
    /// Takes a lock that is free or has expired, until this time in milliseconds since the epoch.
    Acquire(i64),
    /// Frees a lock.
    Release,
}

impl LockOperation {
    /// Whether it succeeds at the time `now_ms`, for a lock that is free or expires at `expiry_ms`.
    pub fn succeeds(self, expiry_ms: Option<i64>, now_ms: i64) -> bool {
        match self {
            LockOperation::Acquire(_) => expiry_ms.is_none_or(|expiry_ms| expiry_ms <= now_ms),
            LockOperation::Release => expiry_ms.is_some(),
        }
    }

    /// When the lock expires after a success. `None` if it is free.
    pub fn expiry_ms(self) -> Option<i64> {
        if let LockOperation::Acquire(expiry_ms) = self { Some(expiry_ms) } else { None }
    }
}

/// The error for a lock beyond [`LOCKS_MAX`].
pub fn too_many() -> NamingError {
    NamingError::illegal(format!("{LOCKS_MAX} locks are held already"))
}
