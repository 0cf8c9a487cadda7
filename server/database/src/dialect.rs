//! A statement in the words of each kind of database, above all `FROM_MILLIS` and `TO_MILLIS`.
//!
//! Servers convert between the epoch and a local time by the time zone of the connection, which is that of official
//! nodes (compat/spec/config-auth-console.md §4.1). SQLite holds the milliseconds themselves.

use std::borrow::Cow;

use super::statement::{Statement, Value};

const FUNCTIONS: [&str; 2] = ["FROM_MILLIS(", "TO_MILLIS("];

/// The text for SQLite.
pub(super) fn sqlite(text: &str) -> Cow<'_, str> {
    rewritten(text, [("(", ")"), ("(", ")")])
}

/// The text for MySQL. A column without fractions rounds them, or cuts them off in MariaDB, as for official nodes.
pub(super) fn mysql(text: &str) -> Cow<'_, str> {
    rewritten(text, [("FROM_UNIXTIME(", " / 1000)"), ("CAST(UNIX_TIMESTAMP(", ") * 1000 AS SIGNED)")])
}

/// The text for PostgreSQL, which takes the values other than `NULL` as numbered parameters. A bound `NULL` would need
/// the type of its column.
pub(super) fn postgres(statement: &Statement) -> String {
    let around = [("to_timestamp(", " / 1000.0)"), ("CAST(EXTRACT(EPOCH FROM ", "::timestamptz) * 1000 AS bigint)")];
    let text = rewritten(&statement.text, around).replace('`', "\"").replace("INSTR(", "STRPOS(");
    let (mut parts, mut number) = (text.split('?'), 0);
    let mut numbered = parts.next().unwrap_or_default().to_owned();
    for (part, value) in parts.zip(&statement.values) {
        number += usize::from(*value != Value::Null);
        numbered += &if *value == Value::Null { format!("NULL{part}") } else { format!("${number}{part}") };
    }
    numbered
}

/// The values for PostgreSQL. It refuses a pattern that ends with an escape, which the others take literally.
pub(super) fn postgres_values(statement: &Statement) -> impl Iterator<Item = Value> {
    let is_open = |pattern: &str| pattern.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
    statement.text.split('?').zip(&statement.values).map(move |(before, value)| match value {
        Value::Text(pattern) if before.ends_with("LIKE ") && is_open(pattern) => format!("{pattern}\\").into(),
        value => value.clone(),
    })
}

/// Puts a pair of texts around the argument of each function. Arguments have no parentheses.
fn rewritten<'a>(text: &'a str, around: [(&str, &str); 2]) -> Cow<'a, str> {
    if !text.contains("_MILLIS(") {
        return Cow::Borrowed(text);
    }
    let mut text = text.to_owned();
    for (function, (before, after)) in FUNCTIONS.iter().zip(around) {
        while let Some(start) = text.find(function) {
            let argument = start + function.len();
            let Some(length) = text.get(argument..).and_then(|rest| rest.find(')')) else { break };
            let end = argument + length;
            text.replace_range(end..=end, after);
            text.replace_range(start..argument, before);
        }
    }
    Cow::Owned(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_and_read_in_every_dialect() {
        let text = "UPDATE t SET a = FROM_MILLIS(?), b = FROM_MILLIS(?) WHERE TO_MILLIS(a) > ?";
        assert_eq!(sqlite(text), "UPDATE t SET a = (?), b = (?) WHERE (a) > ?");
        assert_eq!(
            mysql(text),
            "UPDATE t SET a = FROM_UNIXTIME(? / 1000), b = FROM_UNIXTIME(? / 1000) \
             WHERE CAST(UNIX_TIMESTAMP(a) * 1000 AS SIGNED) > ?"
        );
        assert!(matches!(mysql("SELECT 1"), Cow::Borrowed(_)));
        let statement = crate::sql(text).bind(None::<i64>).bind(1).bind(2);
        assert_eq!(
            postgres(&statement),
            "UPDATE t SET a = to_timestamp(NULL / 1000.0), b = to_timestamp($1 / 1000.0) \
             WHERE CAST(EXTRACT(EPOCH FROM a::timestamptz) * 1000 AS bigint) > $2"
        );
    }
}
