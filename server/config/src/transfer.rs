//! Many configurations at once: import and clone (compat/spec/config-auth-console.md §2.7, §2.8).

use std::sync::Arc;

use serde::Serialize;
use tandem_common::tasks;
use tandem_common::telemetry::audit;
use tandem_database::DatabaseError;

use super::error::ConfigError;
use super::key::ConfigKey;
use super::store::write::{Formal, Source};
use super::{Configs, file_type, validate};

/// How to treat a configuration that already exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Policy {
    /// Stop there.
    #[default]
    Abort,
    /// Leave it as it is.
    Skip,
    /// Publish the new content. An attribute that the new version does not name stays.
    Overwrite,
    /// Publish the new content, and clear the attributes that the new version does not name.
    Replace,
}

impl Policy {
    /// By its official name.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "" | "ABORT" => Some(Policy::Abort),
            "SKIP" => Some(Policy::Skip),
            "OVERWRITE" => Some(Policy::Overwrite),
            _ => None,
        }
    }
}

/// Name of a configuration that was not written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Left {
    data_id: String,
    group: String,
}

/// The result for several configurations.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Outcome {
    /// How many were written.
    pub written: usize,
    /// How many were left as they are.
    pub skipped: usize,
    /// The configuration that already existed and stopped the transfer.
    pub failed: Vec<Left>,
    /// Configurations that were not written.
    pub left: Vec<Left>,
}

/// The same version, with an empty text for each attribute that it lacks, and with a type.
fn naming_every_attribute(mut formal: Formal) -> Formal {
    let Formal { app_name, config_tags, desc, usage, effect, schema, file_type, .. } = &mut formal;
    for attribute in [app_name, config_tags, desc, usage, effect, schema] {
        attribute.get_or_insert_default();
    }
    file_type.get_or_insert_with(|| file_type::DEFAULT.to_owned());
    formal
}

impl Configs {
    /// Writes configurations one after the other.
    ///
    /// # Errors
    /// If a configuration cannot be read or is not valid, or the database fails. Earlier configurations stay written.
    pub async fn transfer(
        self: &Arc<Self>,
        configs: &mut (dyn Iterator<Item = Result<(ConfigKey, Formal), ConfigError>> + Send),
        policy: Policy,
        source: &Source,
    ) -> Result<Outcome, ConfigError> {
        let left = |key: &ConfigKey| {
            let [data_id, group, _] = key.parts();
            Left { data_id, group }
        };
        let mut outcome = Outcome::default();
        while let Some((key, formal)) = configs.next().transpose()? {
            let [data_id, group, _] = key.parts();
            validate::names(&data_id, &group)?;
            validate::content(&formal.content)?;
            let file_type = formal.file_type.clone().or_else(|| file_type::of_data_id(&data_id).map(str::to_owned));
            let typed = Formal { file_type, ..formal.clone() };
            match self.store.create(&key, &typed, source).await {
                Ok(()) => outcome.written += 1,
                Err(DatabaseError::Duplicate(_)) => match policy {
                    Policy::Abort => {
                        outcome.failed.push(left(&key));
                        tasks::wait(|| outcome.left.extend(configs.flatten().map(|(key, _)| left(&key))));
                        break;
                    }
                    Policy::Skip => {
                        outcome.skipped += 1;
                        outcome.left.push(left(&key));
                        continue;
                    }
                    Policy::Overwrite => {
                        self.store.publish(&key, &formal, source).await?;
                        outcome.written += 1;
                    }
                    Policy::Replace => {
                        self.store.publish(&key, &naming_every_attribute(typed), source).await?;
                        outcome.written += 1;
                    }
                },
                Err(error) => return Err(error.into()),
            }
            audit::done("config.publish", key.resource());
            self.changed(&key, &super::notices::Kind::Formal).await;
        }
        Ok(outcome)
    }
}

impl Serialize for Outcome {
    /// In the order of the official hash map.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let number = |count: usize| serde_json::Value::from(count);
        let list = |list: &[Left]| serde_json::to_value(list).unwrap_or_default();
        let mut entries = vec![("succCount", number(self.written)), ("skipCount", number(self.skipped))];
        entries.extend((!self.failed.is_empty()).then(|| ("failData", list(&self.failed))));
        entries.extend((!self.left.is_empty()).then(|| ("skipData", list(&self.left))));
        tandem_java::sized_hash_order(&mut entries, 4, |(name, _)| (*name).to_owned());
        serializer.collect_map(entries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_are_written_as_there() {
        let left = |data_id: &str| vec![Left { data_id: data_id.to_owned(), group: "G1".to_owned() }];
        let json = |outcome: &Outcome| serde_json::to_string(outcome).unwrap();
        let mut outcome = Outcome { written: 1, ..Outcome::default() };
        assert_eq!(json(&outcome), r#"{"succCount":1,"skipCount":0}"#);
        outcome.failed = left("imp1.properties");
        // clone-abort-dup, import-abort
        let failed = r#""failData":[{"dataId":"imp1.properties","group":"G1"}]"#;
        assert_eq!(json(&outcome), format!(r#"{{"succCount":1,"skipCount":0,{failed}}}"#));
        outcome.left = left("imp3.txt");
        let skipped = r#""skipData":[{"dataId":"imp3.txt","group":"G1"}]"#;
        assert_eq!(json(&outcome), format!(r#"{{{skipped},"succCount":1,{failed},"skipCount":0}}"#));
    }
}
