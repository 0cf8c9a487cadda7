//! Removes configurations, each with all its releases.

use tandem_database::{DatabaseError, Statement, sql};

use super::place::Place;
use super::read::Audience;
use super::write::{Source, Special, lock, placeholders};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;

/// Maximum number of configurations that one transaction removes.
pub(crate) const IDS_MAX: usize = 500;

/// A configuration that was removed, with the releases that it had besides the formal one.
pub(crate) type Removed = (ConfigKey, Vec<Special>);

impl Store {
    /// Removes configurations in one transaction, as far as there are any.
    pub(crate) async fn remove(&self, keys: &[ConfigKey], source: &Source) -> Result<Vec<Removed>, DatabaseError> {
        let (mut transaction, mut removed) = (Vec::new(), Vec::new());
        for key in keys {
            let Ok(place) = self.place(key).await?.own() else { continue };
            let (statements, specials) = self.removal(&place, source).await?;
            transaction.extend(statements);
            removed.push((place.key, specials));
        }
        if !removed.is_empty() {
            let keys: Vec<_> = removed.iter().map(|(key, _)| key.clone()).collect();
            self.write(&keys, transaction).await?;
        }
        Ok(removed)
    }

    /// The names of the configurations with these ids, of which there may be [`IDS_MAX`].
    pub(crate) async fn names_of(&self, ids: &[i64]) -> Result<Vec<ConfigKey>, DatabaseError> {
        let text = format!(
            "SELECT data_id, group_id, tenant_id FROM config_info WHERE id IN ({}) ORDER BY id",
            placeholders(ids.len())
        );
        let found = self.database.query(sql(text).bind_all(ids.iter().copied())).await?;
        let keys: indexmap::IndexSet<_> = found.iter().map(|row| self.key(row)).collect::<Result<_, _>>()?;
        Ok(keys.into_iter().collect())
    }

    /// The statements that remove a configuration, and its releases besides the formal one.
    pub(super) async fn removal(
        &self,
        place: &Place,
        source: &Source,
    ) -> Result<(Vec<Statement>, Vec<Special>), DatabaseError> {
        let condition = format!("WHERE {KEY}");
        let locked = |key: &ConfigKey| lock(&condition, &self.dating(source), |it| of_key(it, key));
        let deleted = |key: &ConfigKey| {
            let tags = format!("DELETE FROM config_tags_relation WHERE id IN (SELECT id FROM config_info {condition})");
            [tags, format!("DELETE FROM config_info {condition}")].map(|text| of_key(sql(text), key))
        };
        let (stored, mut statements) = (&place.stored, vec![locked(&place.stored)]);
        statements.extend(self.remember_version(stored, None, &condition, source, |it| of_key(it, stored)).await?);
        statements.extend(deleted(stored));
        if let Some(twin) = &place.twin {
            statements.push(locked(&twin.key));
            statements.push(self.remember("D", &condition, &twin.source(source), None, |it| of_key(it, &twin.key)));
            statements.extend(deleted(&twin.key));
        }
        if !self.database.is_shared() {
            // This replica may not know all releases yet. Its members need no notices.
            statements.extend(self.recorder(&place.key, false).await?.record_removal_of_all(&place.key, source));
            let tables = ["config_info_beta", "config_info_tag"];
            statements.extend(tables.map(|table| of_key(sql(format!("DELETE FROM {table} {condition}")), &place.key)));
            return Ok((statements, Vec::new()));
        }
        let specials = self.specials(&place.key).await?;
        for special in &specials {
            statements.extend(self.special_removal(&place.key, special, source).await?);
        }
        Ok((statements, specials))
    }

    async fn specials(&self, key: &ConfigKey) -> Result<Vec<Special>, DatabaseError> {
        let mut specials = Vec::new();
        for listed in self.list_releases(key, false).await? {
            let special = match listed.audience {
                Audience::Formal => continue,
                Audience::Beta(addresses) => Special::Beta(addresses),
                Audience::Tag(tag) => Special::Tag(tag),
                Audience::Labels(rule) => Special::Labels(rule),
            };
            // The database may ignore the case of names.
            if self.key(&listed.row)? == *key {
                specials.push(special);
            }
        }
        Ok(specials)
    }
}
