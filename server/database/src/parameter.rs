//! The values that are bound to the placeholders of a statement.

use serde::{Deserialize, Serialize};

use super::statement::Value;

/// The value of one placeholder, and what the value means to the database.
///
/// The Raft log stores only the value, because SQLite treats all kinds alike.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Parameter {
    pub(super) value: Value,
    #[serde(skip)]
    pub(super) kind: ParameterKind,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum ParameterKind {
    #[default]
    Plain,
    Time,
    Pattern,
}

impl Parameter {
    /// Returns the parameter for a `datetime` column, from milliseconds since the epoch.
    pub fn time(millis: impl Into<Value>) -> Self {
        Parameter { value: millis.into(), kind: ParameterKind::Time }
    }

    /// Returns the parameter for the right side of `LIKE`.
    pub fn pattern(pattern: impl Into<Value>) -> Self {
        Parameter { value: pattern.into(), kind: ParameterKind::Pattern }
    }
}

impl<T: Into<Value>> From<T> for Parameter {
    fn from(value: T) -> Self {
        Parameter { value: value.into(), kind: ParameterKind::Plain }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql;

    #[test]
    fn the_log_stores_a_parameter_as_its_value() {
        let statement = sql("UPDATE t SET a = ?, b = ?").bind(Parameter::time(5)).bind("x");
        assert_eq!(
            serde_json::to_string(&statement).unwrap(),
            r#"{"text":"UPDATE t SET a = ?, b = ?","values":[{"Integer":5},{"Text":"x"}]}"#
        );
    }
}
