//! Configurations in the database, in the official tables (compat/spec/config-auth-console.md §4.1).
//!
//! # Layout
//! - [`mod@write`]: publishing, with history; `remove`: removing; [`together`]: both for several configurations at once
//! - `growing`: changes of a content that grows with each of them
//! - `special`: the same for beta and tag releases
//! - `room`: the limits on those releases
//! - `place`: the rows of a configuration in the layout of this database; `twin`: the second one in the default namespace
//! - `dating`: the time of a row
//! - [`search`]: lists, details, export; `names`: searches in memory
//! - [`history`]: former versions; `attributes`: their types, descriptions and tags; `release_history`: those of beta and
//!   gray releases
//! - [`capacity`]: limits and use of groups and namespaces
//! - `read`: the versions of one configuration, or of all, for the cache

mod attributes;
pub mod capacity;
mod dating;
mod growing;
pub mod history;
pub(crate) mod names;
mod place;
mod read;
mod release_history;
pub(crate) mod remove;
mod room;
pub mod search;
mod special;
pub mod together;
mod twin;
pub mod write;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tandem_database::layout::Layout;
use tandem_database::transaction::{Changed, Outcome};
use tandem_database::{Database, DatabaseError, Row, Statement};

pub(crate) use self::read::{Contents, Stamps};
use super::key::ConfigKey;

/// The condition for one configuration; [`of_key`] binds its values.
const KEY: &str = "data_id = ? AND group_id = ? AND tenant_id = ?";

/// The configurations of a database.
#[derive(Debug, Clone)]
pub struct Store {
    database: Arc<Database>,
    /// Whether a write has met a row under the tenant `public`.
    has_met_public: Arc<AtomicBool>,
    /// The turns of [`Store::turn_for_releases`], by the hash of a configuration.
    release_turns: Arc<[tokio::sync::Mutex<()>; 32]>,
    indexes: Arc<names::Indexes>,
}

impl Store {
    /// The configurations of this database.
    pub fn new(database: Arc<Database>) -> Self {
        let indexes = Arc::new(names::Indexes::new(names::INDEXES_KEPT));
        Store { database, has_met_public: Arc::default(), release_turns: Arc::default(), indexes }
    }

    /// Waits for changes by the consensus log, and returns all since the last call.
    pub async fn changed(&self) -> Changed {
        self.database.changed().await
    }

    /// Changes configurations. With a consensus log, all nodes learn of the change.
    async fn write(&self, keys: &[ConfigKey], transaction: Vec<Statement>) -> Outcome {
        self.database.write_about(keys.iter().map(ToString::to_string).collect(), transaction).await
    }

    /// As [`Database::revision`].
    pub(crate) fn revision(&self) -> Option<u64> {
        self.database.revision()
    }

    pub(crate) fn is_untouched(&self) -> bool {
        self.database.is_untouched()
    }

    fn layout(&self) -> &Layout {
        self.database.layout()
    }

    /// The configuration of a row.
    fn key(&self, row: &Row) -> Result<ConfigKey, DatabaseError> {
        let tenant = row.text("tenant_id")?;
        Ok(ConfigKey::new(&row.text("data_id")?, &row.text("group_id")?, self.layout().namespace(&tenant)))
    }
}

pub(crate) fn damaged(key: &ConfigKey) -> DatabaseError {
    DatabaseError::Failed(format!(
        "the stored content of {:?} is damaged: if this error persists, publish the configuration again",
        key.as_str()
    ))
}

fn of_key(statement: Statement, key: &ConfigKey) -> Statement {
    statement.bind_all(key.parts())
}

/// A number in the only row of an answer.
fn number(rows: &[Row], column: &str) -> Result<i64, DatabaseError> {
    rows.first().map_or(Ok(0), |row| row.integer(column))
}
