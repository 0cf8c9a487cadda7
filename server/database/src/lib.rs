//! The SQL database behind configuration, namespaces, users and permissions: an embedded SQLite that the consensus log
//! fills, or a MySQL, MariaDB or PostgreSQL server with an official schema, which official nodes may share.
//!
//! # How to use it
//! ```ignore
//! let rows = database.query(sql("SELECT password FROM users WHERE username = ?").bind(name)).await?;
//! let hash = rows.first().map(|row| row.text("password")).transpose()?;
//!
//! // All statements in one transaction, or none. The result counts the rows that each statement matched.
//! let matched = database.write(vec![
//!     sql("DELETE FROM roles WHERE username = ?").bind(name),
//!     sql("DELETE FROM users WHERE username = ?").bind(name),
//! ]).await?;
//! ```
//! A row that exists already is [`DatabaseError::Duplicate`], as long as the table has a unique key.
//!
//! A statement must run on every kind of database. [`Dialect`] gives the expressions that differ between them. Bind a
//! time as [`Parameter::time`], and the right side of `LIKE` as [`Parameter::pattern`]. Most `datetime` columns of
//! MySQL keep whole seconds.
//!
//! A write must not depend on what this node read before: without a database server all nodes execute it in the order of
//! the consensus log ([`Journal`]), so that all have the same. Random values and times are bound, never made by SQL.
//!
//! # Layout
//! - [`statement`]: statements, values and rows; `parameter`: the values of placeholders
//! - [`transaction`]: what stands in the log
//! - [`page`]: lists by pages
//! - [`layout`]: what differs between the schemas of Nacos 1.4 to 3.x; [`label_rule`]: gray releases by labels in them
//! - [`collations`]: comparisons between the text columns of different tables in MySQL
//! - `dialect`: the SQL that differs between the kinds of database
//! - [`tables`], [`refill`]: read and replace whole tables
//! - `embedded`: the embedded database; `working_copy`: its file, with its `seal`
//! - `sqlite`, `drivers`: open a SQLite file; run statements on it
//! - [`servers`]: chooses a database server, and connects to it

pub mod collations;
mod dialect;
mod drivers;
mod embedded;
pub mod label_rule;
pub mod layout;
pub mod page;
mod parameter;
pub mod refill;
mod seal;
pub mod servers;
mod sqlite;
pub mod statement;
pub mod tables;
pub mod transaction;
mod working_copy;

use std::fmt;
use std::future::Future;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use anyhow::Context as _;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tandem_common::compat::Version;
use tandem_common::tasks::Tasks;
use tandem_settings::Settings;
use tandem_settings::storage::StorageSettings;
use tokio::time::timeout;

use self::embedded::Embedded;
use self::layout::Layout;
use self::servers::Servers;

pub use self::dialect::Dialect;
pub use self::parameter::Parameter;
pub use self::sqlite::check_schema;
pub use self::statement::{Row, Statement, Value, sql};
use self::tables::Tables;
use self::transaction::{Changed, Changes, Outcome, Transaction};

/// How long a query of the embedded database may take.
const TIME_MAX: Duration = Duration::from_secs(10);
/// Attempts at a transaction that loses against others at the server.
const ATTEMPTS: u32 = 20;

const UNFIT: &str = "the database cannot hold a value: ";

/// A statement that failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DatabaseError {
    /// A row with this key exists already.
    #[error("{0}")]
    Duplicate(String),
    /// The transaction lost against another one and may be repeated.
    #[error("{0}")]
    Conflict(String),
    /// The database cannot be reached, or it refuses the statement.
    #[error("{0}")]
    Failed(String),
}

impl DatabaseError {
    /// The database did not do it, for this reason.
    pub fn failed(why: impl fmt::Display) -> Self {
        DatabaseError::Failed(why.to_string())
    }

    /// The database cannot hold a value, such as a text with NUL.
    pub fn unfit(why: impl fmt::Display) -> Self {
        DatabaseError::Failed(format!("{UNFIT}{why}"))
    }

    /// Whether the caller's value is the cause, so that repeating the request cannot help.
    pub fn is_unfit(&self) -> bool {
        matches!(self, DatabaseError::Failed(why) if why.starts_with(UNFIT))
    }
}

/// Brings transactions to all nodes of a cluster, each of which executes them on a database of its own.
pub trait Journal: Send + Sync {
    /// Returns when a majority has the transaction and this node executed it.
    fn write(&self, transaction: Transaction) -> BoxFuture<'_, Outcome>;
}

/// An open database.
pub struct Database {
    pool: Pool,
    layout: Layout,
    /// Weak, because the journal's state machine holds this database.
    journal: OnceLock<Weak<dyn Journal>>,
    changes: Changes,
    /// The changes of users, roles and permissions, which `changes` does not have.
    rights_changes: Changes,
}

enum Pool {
    Embedded(Embedded),
    Shared(Arc<Servers>),
}

impl fmt::Debug for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_shared() { "shared" } else { "embedded" };
        formatter.debug_struct("Database").field("kind", &kind).finish_non_exhaustive()
    }
}

impl Database {
    fn new(pool: Pool, layout: Layout) -> Arc<Self> {
        let journal = OnceLock::new();
        Arc::new(Database { pool, layout, journal, changes: Changes::default(), rights_changes: Changes::default() })
    }

    /// Opens the database that the settings name, and creates the tables if it is empty. An embedded one is empty until
    /// [`Database::load`]. The version of Nacos that the node is a member of, or stands in for, decides how rows are
    /// dated, and under which tenant the default namespace is.
    ///
    /// # Errors
    /// One sentence, when it cannot be used.
    pub fn open<'a>(settings: &'a Settings, tasks: &'a Tasks) -> BoxFuture<'a, anyhow::Result<Arc<Self>>> {
        let version = settings.compat.member_of().or(settings.compat.stated());
        Box::pin(async move {
            let (pool, layout) = match &settings.storage {
                StorageSettings::Embedded => {
                    (Pool::Embedded(Embedded::open(settings.database_folder())?), Layout::EMBEDDED)
                }
                storage => {
                    let (servers, layout) = Servers::connect(storage, version).await?;
                    let servers = Arc::new(servers);
                    tasks.keep("choice of the database", Arc::clone(&servers).keep_choosing());
                    (Pool::Shared(servers), layout.of_version(version, settings))
                }
            };
            Ok(Database::new(pool, layout))
        })
    }

    /// Opens a database server in order to read it, and creates nothing. `None` if it has no tables.
    ///
    /// # Errors
    /// If no server responds, or the settings name none.
    pub async fn look_at(settings: &Settings, version: Option<Version>) -> anyhow::Result<Option<Arc<Self>>> {
        let opened = Servers::look_at(&settings.storage, version).await?;
        Ok(opened.map(|(servers, layout)| {
            let (pool, layout) = (Pool::Shared(Arc::new(servers)), layout.of_version(version, settings));
            Database::new(pool, layout)
        }))
    }

    /// Makes a read without which the node cannot start. At a server it is repeated for as long as a start waits for one.
    ///
    /// # Errors
    /// That of the last attempt.
    pub async fn read_at_start<T, F>(&self, read: impl Fn() -> F) -> Result<T, DatabaseError>
    where
        F: Future<Output = Result<T, DatabaseError>>,
    {
        match &self.pool {
            Pool::Embedded(_) => read().await,
            Pool::Shared(servers) => servers.read_at_start(read).await,
        }
    }

    /// Writes and reads times at this offset from UTC, in seconds, unless `db.url` names a zone.
    pub fn follow_zone_of_members(&self, offset_s: i32) {
        if let Pool::Shared(servers) = &self.pool {
            servers.current().driver_zone.follow_members(offset_s);
        }
    }

    /// A time in ms since the epoch as the responses of official nodes have it: in the zone of the members, or else of this host.
    pub fn local_time(&self, ms: i64) -> String {
        let of_members = match &self.pool {
            Pool::Shared(servers) => servers.current().driver_zone.of_members(),
            _ => None,
        };
        servers::jackson_time(ms, of_members)
    }

    /// The shape of its tables.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Returns the kind of SQL that this database understands.
    pub fn dialect(&self) -> Dialect {
        match self.pool {
            Pool::Shared(_) if self.layout.is_postgres => Dialect::Postgres,
            Pool::Shared(_) => Dialect::MySql,
            _ => Dialect::Sqlite,
        }
    }

    /// Whether it is a server that other nodes use as well.
    pub fn is_shared(&self) -> bool {
        matches!(self.pool, Pool::Shared(_))
    }

    /// Whether it is an embedded database to which nothing was ever written.
    pub fn is_untouched(&self) -> bool {
        matches!(&self.pool, Pool::Embedded(embedded) if embedded.is_untouched())
    }

    /// From now on [`Database::write`] goes through this journal.
    pub fn write_through(&self, journal: Weak<dyn Journal>) {
        // A second journal is a second start of the node, which fails elsewhere.
        let _ = self.journal.set(journal);
    }

    /// The rows that a statement finds.
    ///
    /// # Errors
    /// When the database does not answer.
    pub fn query(&self, statement: Statement) -> BoxFuture<'_, Result<Vec<Row>, DatabaseError>> {
        Box::pin(async move {
            match &self.pool {
                Pool::Embedded(embedded) => within(embedded.query(statement)).await,
                Pool::Shared(servers) => servers.current().query(&statement).await,
            }
        })
    }

    /// As [`Database::query`], for a few rows by a key. The embedded database finds them in less time than it takes to
    /// wake another thread.
    ///
    /// # Errors
    /// As there.
    pub async fn look_up(&self, statement: Statement) -> Result<Vec<Row>, DatabaseError> {
        match &self.pool {
            Pool::Embedded(embedded) => {
                tokio::task::coop::consume_budget().await;
                embedded.look_up(&statement)
            }
            Pool::Shared(_) => self.query(statement).await,
        }
    }

    /// As [`Database::query`], for a result that depends only on the namespaces and on which configurations exist. The embedded
    /// database keeps it until they change.
    ///
    /// # Errors
    /// As there.
    pub async fn query_names(&self, statement: Statement) -> Result<Arc<[Row]>, DatabaseError> {
        match &self.pool {
            Pool::Embedded(embedded) => within(embedded.query_names(statement)).await,
            Pool::Shared(_) => Ok(self.query(statement).await?.into()),
        }
    }

    /// As [`Database::revision`], for those changes alone.
    pub fn names_revision(&self) -> Option<u64> {
        self.embedded().ok().map(Embedded::names_revision)
    }

    /// A number that grows after every change of an embedded database. `None` for a server, where others write as well.
    pub fn revision(&self) -> Option<u64> {
        match &self.pool {
            Pool::Embedded(embedded) => Some(embedded.revision()),
            Pool::Shared(_) => None,
        }
    }

    /// What has changed in the users, roles and permissions of an embedded database since the last call. A write without
    /// subjects counts as a change of everything. There can be one caller.
    pub fn take_changed_rights(&self) -> Changed {
        self.rights_changes.take()
    }

    /// Executes all statements or none. Returns how many rows each one matched.
    ///
    /// # Errors
    /// When nothing was written. After a timeout that is unknown.
    pub async fn write(&self, statements: Vec<Statement>) -> Outcome {
        self.write_about(Vec::new(), statements).await
    }

    /// As [`Database::write`]. [`Database::changed`] names the subjects on every node that executes it from the log.
    ///
    /// # Errors
    /// As there.
    pub async fn write_about(&self, subjects: Vec<String>, statements: Vec<Statement>) -> Outcome {
        match self.journal.get() {
            Some(journal) => {
                let journal = journal.upgrade().ok_or_else(|| DatabaseError::failed("this node stops"))?;
                journal.write(Transaction { statements, subjects }).await
            }
            None => self.execute(&Transaction { statements, subjects }).await,
        }
    }

    fn execute<'a>(&'a self, transaction: &'a Transaction) -> BoxFuture<'a, Outcome> {
        Box::pin(async {
            let servers = match &self.pool {
                Pool::Embedded(embedded) => {
                    return embedded.write(&transaction.statements).inspect(|_| self.note_rights(transaction));
                }
                Pool::Shared(servers) => servers,
            };
            let mut attempt = 0;
            loop {
                let done = servers.current().commit(&transaction.statements).await;
                attempt += 1;
                match done {
                    Err(DatabaseError::Conflict(_)) if attempt < ATTEMPTS => {
                        tokio::time::sleep(Duration::from_millis(rand::random_range(0..=1 << attempt.min(8)))).await;
                    }
                    done => return done,
                }
            }
        })
    }

    /// Executes transactions that follow each other in the log. Blocks; for the thread that applies the log. Each outcome is
    /// the same on every node, even if it is a refusal.
    ///
    /// # Errors
    /// When this node cannot execute what others can, for example because its disk is full. None is executed then.
    pub fn apply(&self, transactions: &[&Transaction]) -> anyhow::Result<Vec<Outcome>> {
        let statements: Vec<_> = transactions.iter().map(|transaction| &transaction.statements[..]).collect();
        let outcomes = self.embedded()?.apply(&statements)?;
        for (transaction, _) in transactions.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_ok()) {
            self.note_rights(transaction);
            if !transaction.names_rights() {
                self.changes.add(&transaction.subjects);
            }
        }
        Ok(outcomes)
    }

    fn note_rights(&self, executed: &Transaction) {
        match &executed.subjects[..] {
            _ if !executed.names_rights() => {}
            [] => self.rights_changes.add_everything(),
            subjects => self.rights_changes.add(subjects),
        }
    }

    fn note_replacement(&self) {
        self.changes.add_everything();
        self.rights_changes.add_everything();
    }

    /// Copies everything into a file, durable. Blocks.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn save(&self, path: &Path) -> anyhow::Result<()> {
        self.embedded()?.save(path)
    }

    /// Replaces everything by the content of such a file, or by nothing. Blocks.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn load(&self, path: Option<&Path>) -> anyhow::Result<()> {
        let Some(from) = path else {
            self.embedded()?.clear();
            self.note_replacement();
            return Ok(());
        };
        self.replace(|to| std::fs::copy(from, to).map(drop).with_context(|| format!("cannot copy {}", from.display())))
    }

    /// Replaces everything by the SQLite file that `fill` writes at the path that it gets. Blocks.
    ///
    /// # Errors
    /// Those of `fill`, and when the file cannot be read. Everything stays as it was.
    pub fn replace(&self, fill: impl FnOnce(&Path) -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.embedded()?.replace(fill)?;
        self.note_replacement();
        Ok(())
    }

    /// The tables as they are now, whatever is written later. Blocks.
    ///
    /// # Errors
    /// When the database does not answer.
    pub fn view(&self) -> anyhow::Result<Tables> {
        match &self.pool {
            Pool::Embedded(embedded) => embedded.view(),
            Pool::Shared(servers) => Tables::of_pool(servers.current()),
        }
    }

    /// Why the files of an embedded database must be [replaced](Database::replace). It answers nothing until then.
    pub fn damage(&self) -> Option<String> {
        match &self.pool {
            Pool::Embedded(embedded) => embedded.damage(),
            Pool::Shared(_) => None,
        }
    }

    /// Reports that an embedded database answered something that was never written.
    pub fn suspect(&self, why: String) {
        if let Pool::Embedded(embedded) = &self.pool {
            embedded.suspect(why);
        }
    }

    fn embedded(&self) -> anyhow::Result<&Embedded> {
        match &self.pool {
            Pool::Embedded(embedded) => Ok(embedded),
            Pool::Shared(_) => anyhow::bail!("a database server has no log"),
        }
    }

    /// Waits for changes by the log, and returns all since the last call. There can be one caller.
    pub async fn changed(&self) -> Changed {
        self.changes.next().await
    }

    /// Why the database cannot be written at the moment; `None` when it can.
    pub fn trouble(&self) -> Option<String> {
        match &self.pool {
            Pool::Embedded(_) => None,
            Pool::Shared(servers) => servers.trouble().map(|trouble| trouble.why),
        }
    }

    /// Whether it is a server that cannot even be read at the moment.
    pub fn is_unreachable(&self) -> bool {
        matches!(&self.pool, Pool::Shared(servers) if servers.trouble().is_some_and(|it| it.is_unreachable))
    }
}

async fn within<T>(work: impl Future<Output = Result<T, DatabaseError>>) -> Result<T, DatabaseError> {
    let late = || DatabaseError::Failed(format!("the database did not respond within {} s", TIME_MAX.as_secs()));
    timeout(TIME_MAX, work).await.map_err(|_| late())?
}

#[cfg(test)]
mod tests;
