//! The row of a configuration under the other spelling of the default namespace. Official nodes serve it to some clients,
//! so every write keeps it equal. It changes in place: concurrent deletions and insertions deadlock in the unique key.

use tandem_database::layout::{DefaultTenant, TWIN_USER};
use tandem_database::{DatabaseError, Statement, sql};

use super::place::Place;
use super::write::{Formal, Source, WRITTEN};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;
use crate::releases;

/// Leaves those entries out of the history that only repeat the entry of the other row.
pub(super) const NO_REPETITION: &str = " AND COALESCE(src_user, '') <> 'nacos_namespace_migrate'";

pub(super) struct Twin {
    /// Its name in the table.
    pub(super) key: ConfigKey,
    pub(super) content: TwinContent,
}

/// What a twin had before a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TwinContent {
    Missing,
    Same,
    /// The history must show it.
    Other,
}

impl Twin {
    /// The source of its entry in the history.
    pub(super) fn source(&self, source: &Source) -> Source {
        if self.content == TwinContent::Other { source.clone() } else { source.of_twin() }
    }
}

impl Source {
    /// The same change, under the name by which Nacos 3 knows a twin.
    pub(super) fn of_twin(&self) -> Source {
        Source { user: Some(TWIN_USER.to_owned()), ..self.clone() }
    }
}

impl Store {
    /// The statements that make the twin equal, if the statements before them have written this version.
    pub(super) fn twin_writes(
        &self,
        place: &Place,
        formal: &Formal,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let Some(twin) = &place.twin else { return Ok(Vec::new()) };
        let md5 = releases::md5(formal.content.as_bytes());
        let of_written = |statement| of_key(statement, &place.stored).bind(&md5);
        if twin.content == TwinContent::Missing {
            return Ok(self.twin_creation(place, &twin.key, formal, source));
        }
        // MySQL lets an update read its own table only through a copy, which the limit enforces.
        let written = format!(
            "(SELECT modified FROM (SELECT gmt_modified AS modified FROM config_info WHERE {WRITTEN} LIMIT 1) written)"
        );
        let condition = format!("WHERE {KEY} AND {written} IS NOT NULL");
        let bind = |statement| of_written(of_key(statement, &twin.key));
        let is_of_3 = self.layout().default_tenant == DefaultTenant::Both;
        let writer = if is_of_3 { source.of_twin() } else { source.clone() };
        let mut statements = vec![
            self.remember("U", &condition, &twin.source(source), None, bind),
            bind(of_written(self.change_of_row(formal, &writer, &self.never_back(&written), &condition))),
        ];
        statements.extend(self.key_and_tags(&twin.key, formal)?);
        Ok(statements)
    }

    fn twin_creation(&self, place: &Place, twin: &ConfigKey, formal: &Formal, source: &Source) -> Vec<Statement> {
        let ([.., tenant], [.., of_original]) = (twin.parts(), place.stored.parts());
        let columns = format!(
            "data_id, group_id, app_name, content, md5, src_ip, gmt_create, gmt_modified, c_desc, c_use, effect, type, \
             c_schema{}",
            self.key_column("config_info").0
        );
        let row = format!(
            "INSERT INTO config_info ({columns}, tenant_id, src_user) SELECT {columns}, ?, ? FROM config_info WHERE {WRITTEN}"
        );
        let row =
            of_key(sql(row).bind(tenant).bind(TWIN_USER), &place.stored).bind(releases::md5(formal.content.as_bytes()));
        let mut statements = vec![row, self.remember_creation(twin, &source.of_twin(), None)];
        statements.extend(formal.tag_relations(twin));
        if place.exists && formal.config_tags.is_none() {
            let kept_tags = "INSERT INTO config_tags_relation (id, tag_name, tag_type, data_id, group_id, tenant_id) \
                SELECT c.id, t.tag_name, t.tag_type, c.data_id, c.group_id, c.tenant_id FROM config_info c \
                JOIN config_info original ON original.data_id = c.data_id AND original.group_id = c.group_id \
                JOIN config_tags_relation t ON t.id = original.id \
                WHERE c.data_id = ? AND c.group_id = ? AND c.tenant_id = ? AND original.tenant_id = ? ORDER BY t.nid";
            statements.push(of_key(sql(kept_tags), twin).bind(of_original));
        }
        statements
    }
}
