//! The collations of the text columns in MySQL.
//!
//! MySQL refuses to compare or unite two columns whose collations differ. Official schemas have such columns: from Nacos 3.3
//! on, `permissions` names its character set, while `users` and `roles` take the collation of the database. Official nodes
//! never notice, because they compare a column only with a parameter.

use std::sync::Arc;

/// A text column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TextColumn {
    pub(crate) table: Arc<str>,
    pub(crate) name: Arc<str>,
    pub(crate) charset: Arc<str>,
    pub(crate) collation: Arc<str>,
}

/// The text columns of a database. It is empty for PostgreSQL and SQLite, which compare any two texts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Collations(pub(crate) Vec<TextColumn>);

impl Collations {
    /// Converts an SQL expression to the collation of a column. The column then compares with the result as it does with
    /// a parameter, and can use its index.
    pub fn convert(&self, expression: &str, table: &str, column: &str) -> String {
        match self.0.iter().find(|it| *it.table == *table && *it.name == *column) {
            Some(TextColumn { charset, collation, .. }) => {
                format!("CONVERT({expression} USING {charset}) COLLATE {collation}")
            }
            None => expression.to_owned(),
        }
    }

    /// Whether all text columns of these tables have one collation, so that a `UNION` can combine them.
    pub fn are_uniform(&self, tables: &[&str]) -> bool {
        let mut columns = self.0.iter().filter(|column| tables.contains(&&*column.table));
        let Some(first) = columns.next() else { return true };
        columns.all(|column| column.collation == first.collation)
    }
}
