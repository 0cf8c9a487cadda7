//! Replaces all rows of a database by those of another one, of either kind, in one transaction. Blocks, like
//! [`tables`](crate::tables).

use anyhow::{Context as _, bail, ensure};

use super::statement::{Value, md5, sql};
use super::tables::{Column, NAMES, Tables};

/// Rows, and bytes of their texts, from which on a statement is sent.
const BATCH_ROWS: usize = 200;
const BATCH_BYTES: usize = 1024 * 1024;
/// The hash of the password `nacos` that the official schema inserts.
const FIRST_PASSWORD: &str = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";

/// Tables that are being filled. Nothing changes unless [`Refill::commit`] succeeds.
pub struct Refill {
    tables: Tables,
    table: &'static str,
    /// The names of the values in a row, each with the column that takes it here.
    columns: Vec<(String, Option<Column>)>,
    rows: Vec<Vec<Value>>,
    bytes: usize,
}

impl Tables {
    /// The first table with a row that the schema did not bring.
    ///
    /// # Errors
    /// Those of the database.
    pub fn first_with_data(&mut self) -> anyhow::Result<Option<&'static str>> {
        for table in NAMES {
            let any = sql(format!("SELECT 1 FROM {table}"));
            let any = match table {
                "users" => any.and(" WHERE username <> 'nacos' OR password <> ?").bind(FIRST_PASSWORD),
                "roles" => any.and(" WHERE username <> 'nacos' OR role <> 'ROLE_ADMIN'"),
                _ => any,
            };
            if !self.columns(table)?.is_empty() && self.number(&any.and(" LIMIT 1"))? > 0 {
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
    /// Those of the database.
    pub fn begin(mut tables: Tables) -> anyhow::Result<Self> {
        tables.run("BEGIN")?;
        for table in NAMES {
            if !tables.columns(table)?.is_empty() {
                tables.execute(&sql(format!("DELETE FROM {table}")))?;
            }
        }
        Ok(Refill { tables, table: "", columns: Vec::new(), rows: Vec::new(), bytes: 0 })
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
            values[sum] = md5(content).into();
        }
        let mut row = Vec::new();
        for ((name, column), value) in self.columns.iter().zip(values) {
            let bytes = value.text_bytes();
            match column {
                Some(_) => row.push(value),
                None if matches!(value, Value::Null) || value == Value::from("") => {}
                None => bail!("this database has no place for {name:?} of {table}: restore to a MySQL schema that has"),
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
        let names: Vec<_> = columns().map(|it| format!("`{}`", it.name)).collect();
        let places: Vec<_> = columns().map(|it| if it.is_time { "FROM_MILLIS(?)" } else { "?" }).collect();
        let rows = vec![format!("({})", places.join(", ")); self.rows.len()];
        let text = format!("INSERT INTO {} ({}) VALUES {}", self.table, names.join(", "), rows.join(", "));
        self.bytes = 0;
        let statement = sql(text).bind_all(self.rows.drain(..).flatten());
        self.tables.execute(&statement).with_context(|| format!("the table {} refuses a row", self.table))
    }

    /// Makes the new rows count.
    ///
    /// # Errors
    /// Those of the database.
    pub fn commit(mut self) -> anyhow::Result<()> {
        self.send()?;
        // The history knows deleted configurations by their ids, so none of these may be given again.
        let given = self.tables.number(&sql("SELECT max(id) FROM his_config_info"))?;
        if given > self.tables.number(&sql("SELECT max(id) FROM config_info"))? {
            let text = "INSERT INTO config_info (id, data_id, group_id, content, gmt_create, gmt_modified) \
                VALUES (?, '', '', '', FROM_MILLIS(86400000), FROM_MILLIS(86400000))";
            self.tables.execute(&sql(text).bind(given))?;
            self.tables.execute(&sql("DELETE FROM config_info WHERE id = ?").bind(given))?;
        }
        self.tables.run("COMMIT")?;
        self.tables.close()
    }
}
