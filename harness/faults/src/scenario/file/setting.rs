//! Changes one key of a scenario without editing its file: `load.rate=50`, `step.1.for=2`.

use std::str::FromStr;

use anyhow::{Context as _, Result, bail};
use toml::{Table, Value};

/// A key of a scenario file with a new value. Steps count from 1.
#[derive(Debug, Clone)]
pub struct Setting {
    key: String,
    value: Value,
}

impl FromStr for Setting {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
            Some((key, value)) if !key.is_empty() => {
                // Input that is no TOML value is a text, so that a shell user needs no quotes.
                Ok(Self { key: key.to_owned(), value: value.parse().unwrap_or_else(|_| value.into()) })
            }
            _ => Err(format!("{text:?} is not of the form KEY=VALUE, such as load.rate=50")),
        }
    }
}

impl Setting {
    /// Sets the key in a parsed file. Unknown keys are rejected later, with the rest of the scenario.
    pub(super) fn apply(&self, file: &mut Value) -> Result<()> {
        let mut place = file;
        for part in self.key.split('.') {
            place = match place {
                Value::Table(table) => table.entry(part).or_insert_with(|| Table::new().into()),
                Value::Array(items) => {
                    let count = items.len();
                    let item = part.parse::<usize>().ok().and_then(|number| items.get_mut(number.checked_sub(1)?));
                    item.with_context(|| format!("in {:?}, {part:?} is not a number from 1 to {count}", self.key))?
                }
                _ => bail!("in {:?}, the key before {part:?} is not a table", self.key),
            };
        }
        place.clone_from(&self.value);
        Ok(())
    }
}
