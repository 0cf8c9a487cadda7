//! Whole tables, on a connection of their own: for snapshots, backups and comparisons. Everything here blocks. With a
//! database server it must run on a blocking thread of the runtime.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::executor::block_on;
use tandem_settings::storage::StorageSettings;
use twox_hash::XxHash3_64;

use super::dialect::Dialect;
use super::servers::connection::{self, Failure};
use super::servers::pool::Pool;
use super::servers::{Servers, schema};
use super::statement::{Row, Statement, Value, sql};
use super::transaction::Transaction;
use super::{DatabaseError, drivers, sqlite};

/// The official tables. An embedded database lacks the last two.
pub const NAMES: [&str; 13] = [
    "tenant_info",
    "users",
    "roles",
    "permissions",
    "config_info",
    "config_info_beta",
    "config_info_tag",
    "config_tags_relation",
    "his_config_info",
    "group_capacity",
    "tenant_capacity",
    "config_info_aggr",
    "config_info_gray",
];
/// The hash of the password `nacos`, which the official schemas give the first user.
pub const FIRST_PASSWORD: &str = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";
/// Pages that are kept of a file. A replay changes the same ones again and again.
const FILE_CACHE_KIB: i64 = 8 << 10;
/// How long a server may take for one statement on a whole table.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// Finds a row in a table that the schema did not bring.
pub(crate) fn own_rows(table: &str) -> Statement {
    let any = sql(format!("SELECT 1 FROM {table}"));
    let any = match table {
        "users" => any.and(" WHERE username <> 'nacos' OR password <> ?").bind(FIRST_PASSWORD),
        "roles" => any.and(" WHERE username <> 'nacos' OR role <> 'ROLE_ADMIN'"),
        _ => any,
    };
    any.and(" LIMIT 1")
}

/// Whether a column of this type holds a date and a time.
pub(crate) fn is_time(kind: &str) -> bool {
    matches!(kind, "datetime" | "timestamp" | "timestamptz")
}

/// Fails if the file behind a connection was damaged meanwhile.
type Check = Box<dyn Fn() -> Result<(), DatabaseError> + Send>;

/// The tables of one database.
pub struct Tables {
    connection: Connection,
    check: Option<Check>,
}

enum Connection {
    Sqlite(rusqlite::Connection),
    Server(Box<connection::Connection>),
}

/// A column of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// Its name, which needs no escaping.
    pub name: String,
    /// Whether it is a `datetime`, which is read and written as milliseconds since the epoch.
    pub is_time: bool,
    /// Whether it is a `boolean` of PostgreSQL, which is read and written as a number.
    pub is_boolean: bool,
}

impl Tables {
    /// The tables in a SQLite file, which is created or brought to the present schema.
    ///
    /// # Errors
    /// If it cannot be opened, or is of a newer release.
    pub fn of_file(path: &Path) -> anyhow::Result<Self> {
        let connection = sqlite::open(path, "MEMORY").with_context(|| format!("cannot open {}", path.display()))?;
        connection.pragma_update(None, "cache_size", -FILE_CACHE_KIB)?;
        Ok(Tables { connection: Connection::Sqlite(connection), check: None })
    }

    /// The tables in the first server of the settings that takes writes, as they are now. An empty database gets them.
    ///
    /// # Errors
    /// If none can be used.
    pub fn of_servers(storage: &StorageSettings) -> anyhow::Result<Self> {
        Tables::of_pool(block_on(Servers::connect(storage, None))?.0.current())
    }

    pub(super) fn of_pool(pool: &Pool) -> anyhow::Result<Self> {
        let mut connection = block_on(pool.connect())?;
        connection.silence = SILENCE_MAX;
        // A slow reader is no reason to hang up.
        block_on(connection.begin(match connection.is_postgres() {
            true => "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1",
            false => {
                "SET SESSION net_write_timeout = 600; SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ; \
                      START TRANSACTION WITH CONSISTENT SNAPSHOT"
            }
        }))?;
        Ok(Tables { connection: Connection::Server(Box::new(connection)), check: None })
    }

    pub(super) fn of_working_copy(connection: rusqlite::Connection, check: Check) -> anyhow::Result<Self> {
        // The first read fixes what the transaction sees.
        connection.execute_batch("BEGIN")?;
        connection.query_row("SELECT count(*) FROM users", [], |_| Ok(()))?;
        Ok(Tables { connection: Connection::Sqlite(connection), check: Some(check) })
    }

    /// Whether they are in a database server.
    pub fn is_shared(&self) -> bool {
        matches!(self.connection, Connection::Server(_))
    }

    /// Whether that server is PostgreSQL.
    pub fn is_postgres(&self) -> bool {
        matches!(&self.connection, Connection::Server(connection) if connection.is_postgres())
    }

    /// Returns the kind of SQL that the database understands.
    pub(super) fn dialect(&self) -> Dialect {
        match &self.connection {
            Connection::Sqlite(_) => Dialect::Sqlite,
            Connection::Server(connection) if connection.is_postgres() => Dialect::Postgres,
            Connection::Server(_) => Dialect::MySql,
        }
    }

    /// Executes transactions of the log, with the outcomes that they had on every node.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn apply(&mut self, transactions: &[Transaction]) -> anyhow::Result<()> {
        let Connection::Sqlite(connection) = &mut self.connection else { bail!("a database server has no log") };
        let statements: Vec<_> = transactions.iter().map(|transaction| &transaction.statements[..]).collect();
        Ok(drivers::apply(connection, &statements).map(drop)?)
    }

    pub(super) fn each(
        &mut self,
        statement: &Statement,
        take: &mut dyn FnMut(Row) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match &mut self.connection {
            Connection::Sqlite(connection) => drivers::each(connection, statement, take)?,
            Connection::Server(connection) => {
                block_on(
                    connection.each(statement, |row| take(row).map_err(|why| Failure::Broken(format!("{why:#}")))),
                )?;
            }
        }
        Ok(self.check.as_ref().map_or(Ok(()), |check| check())?)
    }

    pub(super) fn execute(&mut self, statement: &Statement) -> anyhow::Result<()> {
        self.each(statement, &mut |_| Ok(()))
    }

    /// The first value that a statement finds.
    fn value(&mut self, statement: &Statement) -> anyhow::Result<Value> {
        let mut first = None;
        self.each(statement, &mut |row| {
            first = first.take().or(row.values.into_iter().next());
            Ok(())
        })?;
        Ok(first.unwrap_or(Value::Null))
    }

    /// The number that a statement finds; 0 for none.
    pub(super) fn number(&mut self, statement: &Statement) -> anyhow::Result<i64> {
        Ok(if let Value::Integer(number) = self.value(statement)? { number } else { 0 })
    }

    /// The columns of a table. None if there is no such table.
    ///
    /// # Errors
    /// Errors of the database.
    pub fn columns(&mut self, table: &'static str) -> anyhow::Result<Vec<Column>> {
        let of_server = |is_postgres, selected| {
            schema::columns(is_postgres, selected).and(" AND table_name = ? ORDER BY ordinal_position")
        };
        let statement = match self.connection {
            Connection::Sqlite(_) => sql("SELECT name, type AS kind FROM pragma_table_info(?) ORDER BY cid"),
            _ if self.is_postgres() => of_server(true, "column_name::text AS name, udt_name::text AS kind"),
            Connection::Server(_) => of_server(false, "column_name AS name, data_type AS kind"),
        };
        let mut columns = Vec::new();
        self.each(&statement.bind(table), &mut |row| {
            let name = row.text("name")?.to_string();
            ensure!(name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'), "{table} has a column {name:?}");
            let kind = row.text("kind")?;
            columns.push(Column { name, is_time: is_time(&kind), is_boolean: &*kind == "bool" });
            Ok(())
        })?;
        Ok(columns)
    }

    /// Passes on every row of a table, with the values of these of its columns.
    ///
    /// # Errors
    /// Errors of the database and of `take`.
    pub fn read(
        &mut self,
        table: &'static str,
        columns: &[Column],
        take: &mut dyn FnMut(Row) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let dialect = self.dialect();
        let selected = |column: &Column| {
            let name = dialect.quote(&column.name);
            if column.is_time { format!("{} AS {name}", dialect.millis_of(&name)) } else { name }
        };
        let selected: Vec<_> = columns.iter().map(selected).collect();
        let statement = sql(format!("SELECT {} FROM {table}", selected.join(", ")));
        self.each(&statement, take).with_context(|| format!("cannot read the table {table}"))
    }

    /// A hash of all rows of an embedded database, in any order.
    ///
    /// # Errors
    /// If they cannot be read, or their indices do not match them.
    pub fn digest(&mut self) -> anyhow::Result<u64> {
        let integrity = self.value(&sql("PRAGMA integrity_check(1)"))?;
        ensure!(integrity == Value::from("ok"), "SQLite finds the database damaged: {integrity:?}");
        let mut sum = 0u64;
        for table in NAMES {
            let columns = self.columns(table)?;
            if columns.is_empty() {
                continue;
            }
            self.read(table, &columns, &mut |row| {
                let hash = row.values.iter().fold(XxHash3_64::oneshot(table.as_bytes()), |seed, value| match value {
                    Value::Null => XxHash3_64::oneshot_with_seed(seed ^ 1, &[]),
                    Value::Integer(number) => XxHash3_64::oneshot_with_seed(seed ^ 2, &number.to_be_bytes()),
                    Value::Text(text) => XxHash3_64::oneshot_with_seed(seed, text.as_bytes()),
                });
                sum = sum.wrapping_add(hash);
                Ok(())
            })?;
        }
        Ok(sum)
    }

    /// Runs statements without values and without rows.
    pub(super) fn run(&mut self, text: &'static str) -> anyhow::Result<()> {
        match &mut self.connection {
            Connection::Sqlite(connection) => Ok(connection.execute_batch(text)?),
            Connection::Server(connection) => Ok(block_on(connection.run(text))?),
        }
    }

    /// Closes a file of [`Tables::of_file`]. One that is empty by a quarter or more is made smaller.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn close(mut self) -> anyhow::Result<()> {
        if !self.is_shared()
            && self.number(&sql("PRAGMA freelist_count"))? * 4 > self.number(&sql("PRAGMA page_count"))?
        {
            // The journal in memory would hold the whole file. Without space for a copy, the file stays as it is.
            if let Err(error) = self.execute(&sql("PRAGMA journal_mode = DELETE")).and_then(|()| self.run("VACUUM")) {
                tracing::warn!(%error, "a copy of the embedded database cannot be compacted");
            }
        }
        match self.connection {
            Connection::Sqlite(connection) => Ok(connection.close().map_err(|(_, error)| error)?),
            Connection::Server(_) => Ok(()),
        }
    }
}
