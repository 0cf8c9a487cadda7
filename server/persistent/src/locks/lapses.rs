//! The clients that have let a lock expire. Such a client may still believe that it holds the lock, and release it late.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use indexmap::IndexMap;
use tokio::time::Instant;

use super::Holder;

/// How long a lapse is remembered, and how many are. When there are more, the older half is forgotten.
const REMEMBERED_FOR: Duration = Duration::from_secs(24 * 3600);
const LAPSES_MAX: usize = 20_000;

#[derive(Debug)]
struct Lapse {
    noticed: Instant,
    /// The connection that held the lock. `None` if several have.
    connection: Option<String>,
}

/// The lapses by a hash of key, user and address, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Lapses {
    by_place: IndexMap<u64, Lapse>,
    hasher: RandomState,
}

impl Lapses {
    fn place(&self, key: &str, holder: &Holder) -> u64 {
        self.hasher.hash_one((key, &holder.user, &holder.address))
    }

    /// Notes that a holder has not released a lock in time.
    pub(super) fn note(&mut self, key: &str, holder: &Holder) {
        let connection = if self.has_other(key, holder) { None } else { Some(holder.connection.clone()) };
        self.by_place.insert(self.place(key, holder), Lapse { noticed: Instant::now(), connection });
        if self.by_place.len() > LAPSES_MAX {
            self.by_place.drain(..LAPSES_MAX / 2);
        }
    }

    /// Whether another connection of the same user and address has let this lock expire.
    pub(super) fn has_other(&self, key: &str, client: &Holder) -> bool {
        self.by_place.get(&self.place(key, client)).is_some_and(|lapse| {
            lapse.noticed.elapsed() < REMEMBERED_FOR && lapse.connection.as_ref() != Some(&client.connection)
        })
    }
}
