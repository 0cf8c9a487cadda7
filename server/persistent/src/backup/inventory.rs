//! Tells from two backups whether their database has lost its data in between, or was replaced.
//!
//! A configuration keeps its row from its creation to its deletion, and the history records that deletion. So rows that are
//! gone without such an entry are lost. The history expires, and a few rows may thus be gone without a loss.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io::BufRead;

use tandem_database::Value;
use tandem_database::layout::PUBLIC;

use super::file::{self, Piece};

/// The user that every new database has.
const FIRST_USER: &str = "nacos";

/// Hashes of the rows in a backup.
#[derive(Debug, Default)]
pub struct Inventory {
    /// The name of each configuration, and its row. A configuration that is created again has another row.
    configs: HashSet<(u64, u64)>,
    /// The names of the configurations whose deletion is in the history.
    deleted: HashSet<u64>,
    /// Namespaces and users, which have no history.
    others: HashSet<u64>,
}

/// A row with the names of its columns.
struct Row<'a> {
    columns: &'a [String],
    values: &'a [Value],
}

impl Row<'_> {
    fn get(&self, column: &str) -> Option<&Value> {
        self.values.get(self.columns.iter().position(|name| name == column)?)
    }

    fn text(&self, column: &str) -> &str {
        if let Some(Value::Text(text)) = self.get(column) { text } else { "" }
    }

    fn number(&self, column: &str) -> i64 {
        if let Some(Value::Integer(number)) = self.get(column) { *number } else { 0 }
    }

    fn config_name(&self) -> u64 {
        let tenant = if self.text("tenant_id") == PUBLIC { "" } else { self.text("tenant_id") };
        hash((tenant, self.text("group_id"), self.text("data_id")))
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Inventory {
    /// Reads a backup.
    ///
    /// # Errors
    /// As [`verify`](super::verify).
    pub fn of(input: &mut dyn BufRead) -> anyhow::Result<Self> {
        let mut inventory = Inventory::default();
        let mut table = String::new();
        let mut columns = Vec::new();
        file::read(input, &mut |piece| {
            match piece {
                Piece::Table(name, names) => {
                    table = name.to_owned();
                    columns = names.to_vec();
                }
                Piece::Row(values) => inventory.add(&table, &Row { columns: &columns, values }),
            }
            Ok(())
        })?;
        Ok(inventory)
    }

    fn add(&mut self, table: &str, row: &Row<'_>) {
        match table {
            "config_info" => {
                self.configs.insert((row.config_name(), hash((row.number("id"), row.number("gmt_create")))))
            }
            "his_config_info" if row.text("op_type").starts_with('D') => self.deleted.insert(row.config_name()),
            "tenant_info" => self.others.insert(hash((table, row.text("tenant_id")))),
            "users" if row.text("username") != FIRST_USER => self.others.insert(hash((table, row.text("username")))),
            _ => false,
        };
    }

    /// Whether at least half of the configurations are gone in a later backup, without an entry in its history. Without
    /// configurations: whether all namespaces and users are gone.
    pub fn is_lost_in(&self, later: &Inventory) -> bool {
        if self.configs.is_empty() {
            return !self.others.is_empty() && self.others.is_disjoint(&later.others);
        }
        let gone = self.configs.difference(&later.configs);
        let lost = gone.filter(|(name, _)| !later.deleted.contains(name)).count();
        lost * 2 >= self.configs.len()
    }
}
