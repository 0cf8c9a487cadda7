//! Statements with their values, and the rows they find.

use std::borrow::Cow;
use std::sync::Arc;

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};

use super::{DatabaseError, Parameter};

/// Maximum size of the texts in the result of one query, bytes.
const FOUND_BYTES_MAX: usize = 64 << 20;
/// Longer statements are prepared anew each time: those with long lists differ each time.
const KEPT_BYTES_MAX: usize = 2 << 10;

/// A value of a column or of a placeholder.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Value {
    /// No value.
    Null,
    /// A number or a boolean.
    Integer(i64),
    /// A text.
    Text(Arc<str>),
}

impl Value {
    pub(super) fn text_bytes(&self) -> usize {
        if let Value::Text(text) = self { text.len() } else { 0 }
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Value::Integer(value)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Value::Integer(value.into())
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Self {
        Value::Text(value.into())
    }
}

impl From<&String> for Value {
    fn from(value: &String) -> Self {
        Value::from(value.as_str())
    }
}

impl From<String> for Value {
    fn from(value: String) -> Self {
        Value::Text(value.into())
    }
}

impl From<Arc<str>> for Value {
    fn from(value: Arc<str>) -> Self {
        Value::Text(value)
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}

/// An SQL statement with the values of its placeholders.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Statement {
    pub(super) text: Cow<'static, str>,
    #[serde(rename = "values")]
    pub(super) parameters: Vec<Parameter>,
    #[serde(skip)]
    finds_any_size: bool,
}

/// A statement without the values of its placeholders `?`. The text consists of constants only: all foreign input is
/// bound to placeholders.
pub fn sql(text: impl Into<Cow<'static, str>>) -> Statement {
    Statement { text: text.into(), parameters: Vec::new(), finds_any_size: false }
}

impl Statement {
    /// Appends to the text.
    #[must_use]
    pub fn and(mut self, text: &'static str) -> Self {
        self.text.to_mut().push_str(text);
        self
    }

    /// Gives the next placeholder its value.
    #[must_use]
    pub fn bind(mut self, value: impl Into<Parameter>) -> Self {
        self.parameters.push(value.into());
        self
    }

    /// Gives the next placeholders their values.
    #[must_use]
    pub fn bind_all(mut self, values: impl IntoIterator<Item = impl Into<Parameter>>) -> Self {
        self.parameters.extend(values.into_iter().map(Into::into));
        self
    }

    /// Lifts the limit on the size of the result. For rows that a node keeps in memory anyway: a limit there would
    /// lock it out of data that it has accepted.
    #[must_use]
    pub fn of_any_size(self) -> Self {
        Statement { finds_any_size: true, ..self }
    }

    /// Returns the values of the placeholders.
    pub(super) fn values(&self) -> impl Iterator<Item = &Value> {
        self.parameters.iter().map(|parameter| &parameter.value)
    }

    /// Whether it names a table of users, roles or permissions.
    pub(super) fn names_rights(&self) -> bool {
        [" users", " roles", " permissions"].iter().any(|table| self.text.contains(table))
    }

    /// Whether it may add or remove a configuration, or change a namespace. No update renames a configuration.
    pub(super) fn changes_names(&self) -> bool {
        let text = &self.text;
        text.starts_with("INSERT INTO config_info ")
            || text.starts_with("DELETE FROM config_info ")
            || text.contains(" tenant_info")
    }

    pub(super) fn is_kept(&self) -> bool {
        self.text.len() <= KEPT_BYTES_MAX
    }

    /// Whether it is one statement that adds, changes or removes rows.
    pub(super) fn changes_rows(&self) -> bool {
        let begins = |word: &&str| self.text.starts_with(*word);
        ["INSERT ", "UPDATE ", "DELETE "].iter().any(begins) && !self.text.contains(';')
    }
}

/// One row. Columns go by the names that the statement gives them.
#[derive(Debug, Clone)]
pub struct Row {
    pub(super) columns: Arc<[String]>,
    pub(super) values: Vec<Value>,
}

/// The rows of one query.
pub(super) struct Found {
    pub(super) rows: Vec<Row>,
    bytes: usize,
    takes_any_size: bool,
}

impl Found {
    pub(super) fn by(statement: &Statement) -> Self {
        Found { rows: Vec::new(), bytes: 0, takes_any_size: statement.finds_any_size }
    }

    /// Adds a row, unless the rows get too large.
    pub(super) fn add(&mut self, row: Row) -> Result<(), String> {
        self.bytes += row.values.iter().map(Value::text_bytes).sum::<usize>();
        self.rows.push(row);
        match self.takes_any_size || self.bytes <= FOUND_BYTES_MAX {
            true => Ok(()),
            false => Err(format!("the result is larger than {} MiB; request less data", FOUND_BYTES_MAX >> 20)),
        }
    }
}

/// The sum of a content, as the column `md5` has it: 32 digits in lower case.
pub fn md5(content: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(Md5::digest(content).into()))
}

impl Row {
    /// All values, in the order of the statement.
    pub fn values(&self) -> &[Value] {
        &self.values
    }

    /// Checks the column `content` against the column `md5`, if the row has both.
    ///
    /// # Errors
    /// If they do not match.
    pub fn check_content(&self) -> Result<(), DatabaseError> {
        let text = |name: &str| {
            let at = self.columns.iter().position(|it| it == name)?;
            if let Some(Value::Text(text)) = self.values.get(at) { Some(&**text) } else { None }
        };
        match (text("content"), text("md5")) {
            (Some(content), Some(sum)) if md5(content.as_bytes()) != sum => {
                let name = text("data_id").unwrap_or_default();
                Err(DatabaseError::Failed(format!("a stored content of {name:?} is damaged: its MD5 is not {sum:?}")))
            }
            _ => Ok(()),
        }
    }

    fn value(&self, column: &str) -> Result<&Value, DatabaseError> {
        let at = self.columns.iter().position(|name| name == column);
        let value = at.and_then(|at| self.values.get(at));
        value.ok_or_else(|| DatabaseError::Failed(format!("the statement selects no column {column}")))
    }

    /// A number; 0 for none.
    ///
    /// # Errors
    /// The statement does not select the column, or it holds a text.
    pub fn integer(&self, column: &str) -> Result<i64, DatabaseError> {
        match self.value(column)? {
            Value::Null => Ok(0),
            Value::Integer(value) => Ok(*value),
            Value::Text(_) => Err(DatabaseError::Failed(format!("the column {column} holds a text"))),
        }
    }

    /// A text, or `None`.
    ///
    /// # Errors
    /// The statement does not select the column, or it holds a number.
    pub fn optional(&self, column: &str) -> Result<Option<Arc<str>>, DatabaseError> {
        match self.value(column)? {
            Value::Null => Ok(None),
            Value::Text(value) => Ok(Some(Arc::clone(value))),
            Value::Integer(_) => Err(DatabaseError::Failed(format!("the column {column} holds a number"))),
        }
    }

    /// A text; the empty one for none.
    ///
    /// # Errors
    /// As [`Row::optional`].
    pub fn text(&self, column: &str) -> Result<Arc<str>, DatabaseError> {
        Ok(self.optional(column)?.unwrap_or_default())
    }
}
