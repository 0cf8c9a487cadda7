//! Counts what a backup or a folder holds.

use std::collections::BTreeMap;
use std::fmt;

use tandem_database::Value;
use tandem_database::layout::GRAY;
use tandem_naming::datum::keys::Key;
use tandem_naming::datum::record;

use super::file::Piece;
use super::{NAMING, naming_pair};

const SERVICES: &str = "services";
const INSTANCES: &str = "persistent instances";
const BETA: &str = "beta releases";
const TAGGED: &str = "tag releases";
const SWITCHES: &str = "sets of changed switches";

/// The counted kinds, each with its table.
const SHOWN: [(&str, &str); 11] = [
    ("configurations", "config_info"),
    (BETA, "config_info_beta"),
    (TAGGED, "config_info_tag"),
    ("previous versions", "his_config_info"),
    ("namespaces", "tenant_info"),
    ("users", "users"),
    ("role assignments", "roles"),
    ("permissions", "permissions"),
    (SERVICES, ""),
    (INSTANCES, ""),
    (SWITCHES, ""),
];

/// How many things of each kind there are. Displayed as a line for each kind.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents {
    counts: BTreeMap<&'static str, usize>,
    table: String,
    /// The column that tells the kind of a release, in the one table that has all kinds.
    gray_name: Option<usize>,
}

impl Contents {
    pub(super) fn count(&mut self, piece: Piece<'_>) -> anyhow::Result<()> {
        let (kind, count) = match piece {
            Piece::Table(name, columns) => {
                self.gray_name = columns.iter().position(|it| it == "gray_name").filter(|_| name == GRAY);
                name.clone_into(&mut self.table);
                return Ok(());
            }
            Piece::Row(values) if self.table == NAMING => Contents::of_naming(values)?,
            Piece::Row(values) if let Some(name) = self.gray_name.and_then(|at| values.get(at)) => {
                (if matches!(name, Value::Text(name) if &**name == "beta") { BETA } else { TAGGED }, 1)
            }
            Piece::Row(_) => (SHOWN.into_iter().find(|(_, table)| *table == self.table).map_or("", |it| it.0), 1),
        };
        *self.counts.entry(kind).or_default() += count;
        Ok(())
    }

    /// The lines of the kinds that no database holds.
    pub fn without_tables(&self) -> String {
        self.lines(str::is_empty)
    }

    fn lines(&self, is_shown: impl Fn(&str) -> bool) -> String {
        let line = |(kind, _)| format!("{:>9} {kind}\n", self.counts.get(kind).copied().unwrap_or_default());
        SHOWN.into_iter().filter(|(_, table)| is_shown(table)).map(line).collect()
    }

    fn of_naming(values: &[Value]) -> anyhow::Result<(&'static str, usize)> {
        let (key, value) = naming_pair(values)?;
        Ok(match Key::of(&key) {
            Key::Meta(_) => (SERVICES, 1),
            Key::List(_) => (INSTANCES, record::list(&value).map_or(0, |instances| instances.len())),
            Key::Switches => (SWITCHES, 1),
            Key::Other => ("", 0),
        })
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.lines(|_| true))
    }
}
