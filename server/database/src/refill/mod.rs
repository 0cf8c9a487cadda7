//! Replaces all rows of a database by those of another one, of any kind and layout, in one transaction. Blocks, like
//! [`tables`](crate::tables).

mod gray;

use std::collections::HashSet;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};

use self::gray::Conversion;
use super::layout::{DATA_KEY, fitted};
use super::parameter::Parameter;
use super::servers::schema;
use super::statement::{Value, md5, sql};
use super::tables::{Column, NAMES, Tables, own_rows};

/// Rows, and bytes of their texts, from which on a statement is sent. The MySQL driver keeps up to 128 buffers of the size
/// of a statement for reuse.
const BATCH_ROWS: usize = 200;
const BATCH_BYTES: usize = 128 * 1024;
/// A time that is after the epoch in every time zone.
const DAY_MS: i64 = 86_400_000;

/// Tables that are being filled. Nothing changes unless [`Refill::commit`] succeeds.
pub struct Refill {
    tables: Tables,
    table: &'static str,
    /// The names of the values in a row, each with the column that takes it here.
    columns: Vec<(String, Option<Column>)>,
    rows: Vec<Vec<Parameter>>,
    bytes: usize,
    /// Whether the table has a column for keys, and the rows have no values for it.
    lacks_key: bool,
    conversion: Conversion,
    /// The width of the columns `src_ip`; 0 for no limit.
    address_chars: usize,
    /// The users so far. The official schema for PostgreSQL lets a name repeat.
    users: HashSet<Arc<str>>,
}

impl Tables {
    /// The first table with a row that the schema did not bring.
    ///
    /// # Errors
    /// Errors of the database.
    pub fn first_with_data(&mut self) -> anyhow::Result<Option<&'static str>> {
        for table in NAMES {
            if !self.columns(table)?.is_empty() && self.number(&own_rows(table))? > 0 {
                return Ok(Some(table));
            }
        }
        Ok(None)
    }
}

impl Refill {
    /// Begins with empty tables.
    ///
    /// # Errors
    /// Errors of the database.
    pub fn begin(mut tables: Tables) -> anyhow::Result<Self> {
        tables.run("BEGIN")?;
        for table in NAMES {
            if !tables.columns(table)?.is_empty() {
                tables.execute(&sql(format!("DELETE FROM {table}")))?;
            }
        }
        let conversion = Conversion::for_tables(&mut tables)?;
        let width = if tables.is_shared() { tables.number(&schema::address_width(tables.is_postgres()))? } else { 0 };
        Ok(Refill {
            tables,
            table: "",
            columns: Vec::new(),
            rows: Vec::new(),
            bytes: 0,
            lacks_key: false,
            conversion,
            address_chars: usize::try_from(width).unwrap_or(0),
            users: HashSet::new(),
        })
    }

    /// The next rows are for this table, and have values for these columns.
    ///
    /// # Errors
    /// If it is no official table.
    pub fn table(&mut self, name: &str, columns: &[String]) -> anyhow::Result<()> {
        self.send()?;
        self.table = NAMES.into_iter().find(|it| *it == name).with_context(|| format!("unknown table {name:?}"))?;
        let here = self.tables.columns(self.table)?;
        let taking = |name: &String| (name.clone(), here.iter().find(|it| it.name == *name).cloned());
        self.columns = columns.iter().map(taking).collect();
        self.lacks_key = here.iter().any(|it| it.name == DATA_KEY) && !columns.iter().any(|it| it == DATA_KEY);
        self.conversion.table(self.table);
        Ok(())
    }

    /// Adds a row.
    ///
    /// # Errors
    /// If it does not fit, or has a value for which this database has no column.
    pub fn row(&mut self, mut values: Vec<Value>) -> anyhow::Result<()> {
        let table = self.table;
        ensure!(values.len() == self.columns.len(), "a row of {table} has {} values", values.len());
        let at = |name: &str| self.columns.iter().position(|(it, _)| it == name);
        // People edit contents in MySQL and leave the sum. An embedded database would take that for damage.
        if let (Some(content), Some(sum), false) = (at("content"), at("md5"), self.tables.is_shared())
            && let Value::Text(content) = &values[content]
        {
            values[sum] = md5(content.as_bytes()).into();
        }
        if let Some(at) = at("src_ip")
            && let Value::Text(address) = &values[at]
        {
            values[at] = fitted(address, self.address_chars).into();
        }
        if let Some(Value::Text(name)) = at("username").filter(|_| table == "users").map(|at| &values[at])
            && !self.users.insert(Arc::clone(name))
        {
            tracing::warn!(?name, "the backup contains this user more than once; the first password is restored");
            return Ok(());
        }
        if !self.conversion.row(table, self.columns.iter().map(|(name, _)| name.as_str()), &mut values)? {
            return Ok(());
        }
        let mut row = Vec::new();
        for ((name, column), value) in self.columns.iter().zip(values) {
            let bytes = value.text_bytes();
            match column {
                Some(column) if column.is_time => row.push(Parameter::time(value)),
                Some(_) => row.push(Parameter::from(value)),
                None if matches!(value, Value::Null) || value == Value::from("") => {}
                None => {
                    bail!("this database cannot store {name:?} of {table}: restore to a database with a newer schema")
                }
            }
            self.bytes += bytes;
        }
        self.rows.push(row);
        if self.rows.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES {
            self.send()?;
        }
        Ok(())
    }

    fn send(&mut self) -> anyhow::Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let columns = || self.columns.iter().filter_map(|(_, column)| column.as_ref());
        let dialect = self.tables.dialect();
        let all = columns().map(|column| (dialect.quote(&column.name), if column.is_boolean { "? <> 0" } else { "?" }));
        // In the schemas of 2.1 to 2.3 the key has no default.
        let (names, places): (Vec<_>, Vec<_>) = all.chain(self.lacks_key.then(|| (DATA_KEY.to_owned(), "''"))).unzip();
        let rows = vec![format!("({})", places.join(", ")); self.rows.len()];
        let text = format!("INSERT INTO {} ({}) VALUES {}", self.table, names.join(", "), rows.join(", "));
        self.bytes = 0;
        let statement = sql(text).bind_all(self.rows.drain(..).flatten());
        self.tables.execute(&statement).with_context(|| format!("the table {} refuses a row", self.table))
    }

    /// Makes the new rows count.
    ///
    /// # Errors
    /// Errors of the database.
    pub fn commit(mut self) -> anyhow::Result<()> {
        self.send()?;
        // The history knows deleted configurations by their ids, so none of these may be given again.
        let given = self.tables.number(&sql("SELECT max(id) FROM his_config_info"))?;
        let is_ahead = given > self.tables.number(&sql("SELECT max(id) FROM config_info"))?;
        if is_ahead {
            let names = ["id", "data_id", "group_id", "content", "gmt_create", "gmt_modified"];
            self.table("config_info", &names.map(str::to_owned))?;
            self.row(vec![given.into(), "".into(), "".into(), "".into(), DAY_MS.into(), DAY_MS.into()])?;
            self.send()?;
        }
        self.advance_sequences()?;
        if is_ahead {
            self.tables.execute(&sql("DELETE FROM config_info WHERE id = ?").bind(given))?;
        }
        self.finish_conversion()?;
        self.tables.run("COMMIT")?;
        self.tables.close()
    }

    /// The sequences of PostgreSQL do not notice rows that bring their ids.
    fn advance_sequences(&mut self) -> anyhow::Result<()> {
        let is_postgres = self.tables.is_postgres();
        for table in NAMES.into_iter().filter(|_| is_postgres) {
            let columns = self.tables.columns(table)?;
            if let Some(id) = ["nid", "id"].into_iter().find(|id| columns.iter().any(|it| it.name == *id)) {
                let sequence = format!("pg_get_serial_sequence('{table}', '{id}')");
                let text = format!("SELECT setval({sequence}, GREATEST(max({id}), nextval({sequence}))) FROM {table}");
                self.tables.execute(&sql(text))?;
            }
        }
        Ok(())
    }
}
