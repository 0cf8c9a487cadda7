//! The parts of SQL that differ between SQLite, MySQL and PostgreSQL.
//!
//! Database servers convert between the epoch and a local time by the time zone of the connection, which is that of
//! Nacos nodes (compat/spec/config-auth-console.md §4.1). SQLite stores the milliseconds themselves.

use std::borrow::Cow;

use super::parameter::{Parameter, ParameterKind};
use super::statement::{Statement, Value};

/// The kind of SQL that a database understands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// The embedded database.
    Sqlite,
    /// MySQL and MariaDB.
    MySql,
    /// PostgreSQL.
    Postgres,
}

impl Dialect {
    /// Returns the expression that reads a `datetime` column as milliseconds since the epoch.
    pub fn millis_of(self, column: &str) -> String {
        match self {
            Dialect::Sqlite => column.to_owned(),
            Dialect::MySql => format!("CAST(UNIX_TIMESTAMP({column}) * 1000 AS SIGNED)"),
            Dialect::Postgres => format!("CAST(EXTRACT(EPOCH FROM {column}::timestamptz) * 1000 AS bigint)"),
        }
    }

    /// Returns the expression for the position of `part` in `text`. It counts from 1, and is 0 if the part is missing.
    pub fn position(self, text: &str, part: &str) -> String {
        match self {
            Dialect::Sqlite | Dialect::MySql => format!("INSTR({text}, {part})"),
            Dialect::Postgres => format!("STRPOS({text}, {part})"),
        }
    }

    /// Quotes the name of a column, which may be a reserved word. The name must not contain quotes.
    pub fn quote(self, name: &str) -> String {
        match self {
            Dialect::Sqlite | Dialect::MySql => format!("`{name}`"),
            Dialect::Postgres => format!("\"{name}\""),
        }
    }
}

/// Returns the text of a statement for MySQL. A column without fractions of a second rounds a time, or cuts it off in
/// MariaDB, as it does for Nacos nodes.
pub(super) fn mysql_text(statement: &Statement) -> Cow<'_, str> {
    if !statement.parameters.iter().any(|parameter| parameter.kind == ParameterKind::Time) {
        return Cow::Borrowed(&statement.text);
    }
    Cow::Owned(with_placeholders(statement, |parameter| match parameter.kind {
        ParameterKind::Time => "FROM_UNIXTIME(? / 1000)".to_owned(),
        ParameterKind::Plain | ParameterKind::Pattern => "?".to_owned(),
    }))
}

/// Returns the text of a statement for PostgreSQL, which numbers its placeholders. `NULL` stands in the text, because a
/// bound `NULL` would need the type of its column.
pub(super) fn postgres_text(statement: &Statement) -> String {
    let mut number = 0;
    with_placeholders(statement, |parameter| {
        let placeholder = if parameter.value == Value::Null {
            "NULL".to_owned()
        } else {
            number += 1;
            format!("${number}")
        };
        match parameter.kind {
            ParameterKind::Time => format!("to_timestamp({placeholder} / 1000.0)"),
            ParameterKind::Plain | ParameterKind::Pattern => placeholder,
        }
    })
}

/// Returns the value to bind in PostgreSQL. That database refuses a pattern that ends with the escape character, which
/// the others take literally.
pub(super) fn postgres_value(parameter: &Parameter) -> Value {
    match (&parameter.value, parameter.kind) {
        (Value::Text(pattern), ParameterKind::Pattern) if ends_with_escape(pattern) => format!("{pattern}\\").into(),
        (value, _) => value.clone(),
    }
}

fn ends_with_escape(pattern: &str) -> bool {
    let backslashes = pattern.bytes().rev().take_while(|byte| *byte == b'\\').count();
    backslashes % 2 == 1
}

/// Returns the text of a statement, with the placeholder that `placeholder` gives for each parameter. A `?` inside a
/// string literal is text. A `?` without a parameter stays, so that the database reports it.
fn with_placeholders(statement: &Statement, mut placeholder: impl FnMut(&Parameter) -> String) -> String {
    let mut parameters = statement.parameters.iter();
    let mut is_in_literal = false;
    let mut text = String::with_capacity(statement.text.len());
    for character in statement.text.chars() {
        if character == '\'' {
            is_in_literal = !is_in_literal;
        }
        let is_placeholder = character == '?' && !is_in_literal;
        let parameter = if is_placeholder { parameters.next() } else { None };
        match parameter {
            Some(parameter) => text.push_str(&placeholder(parameter)),
            None => text.push(character),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql;

    #[test]
    fn a_time_is_converted_by_the_database_server() {
        let statement = sql("UPDATE t SET a = ?, b = ?, c = ? WHERE id = ?")
            .bind(Parameter::time(None::<i64>))
            .bind(Parameter::time(1))
            .bind(None::<i64>)
            .bind(2);
        assert_eq!(
            mysql_text(&statement),
            "UPDATE t SET a = FROM_UNIXTIME(? / 1000), b = FROM_UNIXTIME(? / 1000), c = ? WHERE id = ?"
        );
        assert_eq!(
            postgres_text(&statement),
            "UPDATE t SET a = to_timestamp(NULL / 1000.0), b = to_timestamp($1 / 1000.0), c = NULL WHERE id = $2"
        );
    }

    #[test]
    fn a_question_mark_in_a_literal_is_no_placeholder() {
        let statement = sql("UPDATE t SET a = 'who''s there?', b = ?").bind(Parameter::time(1));
        assert_eq!(mysql_text(&statement), "UPDATE t SET a = 'who''s there?', b = FROM_UNIXTIME(? / 1000)");
        assert_eq!(postgres_text(&statement), "UPDATE t SET a = 'who''s there?', b = to_timestamp($1 / 1000.0)");
    }

    #[test]
    fn only_a_pattern_gets_its_last_backslash_escaped() {
        assert_eq!(postgres_value(&Parameter::pattern(r"a\")), Value::from(r"a\\"));
        assert_eq!(postgres_value(&Parameter::pattern(r"a\\")), Value::from(r"a\\"));
        assert_eq!(postgres_value(&Parameter::from(r"a\")), Value::from(r"a\"));
    }
}
