//! Converts rows between the layouts before and from Nacos 2.5 ([`layout`](crate::layout)).
//!
//! The older tables have no columns for the official entries of gray releases in the history, nor for the metadata in an entry.

use std::collections::BTreeMap;

use anyhow::Context as _;

use super::Refill;
use crate::label_rule::LabelRule;
use crate::layout::{GRAY, GrayRule, NEWER_TWIN, PUBLIC};
use crate::statement::{Value, sql};
use crate::tables::Tables;

const BETA: &str = "config_info_beta";
const TAG: &str = "config_info_tag";

type Named = BTreeMap<String, Value>;

/// The releases that wait for a table of the other layout.
pub(super) struct Conversion {
    has_gray_table: bool,
    has_beta_tables: bool,
    is_embedded: bool,
    source_has_gray_table: bool,
    releases: Vec<(&'static str, Named)>,
}

impl Conversion {
    pub(super) fn for_tables(tables: &mut Tables) -> anyhow::Result<Self> {
        let (has_gray_table, has_beta_tables) = (!tables.columns(GRAY)?.is_empty(), !tables.columns(BETA)?.is_empty());
        let is_embedded = !tables.is_shared();
        Ok(Conversion {
            has_gray_table,
            has_beta_tables,
            is_embedded,
            source_has_gray_table: false,
            releases: Vec::new(),
        })
    }

    pub(super) fn table(&mut self, table: &str) {
        if table == GRAY {
            // A database with both kinds of tables has its releases in both.
            self.releases.clear();
            self.source_has_gray_table = true;
        }
    }

    /// Adapts a row, and returns whether it belongs into the table of its name.
    pub(super) fn row<'a>(
        &mut self,
        table: &str,
        names: impl Iterator<Item = &'a str>,
        values: &mut [Value],
    ) -> anyhow::Result<bool> {
        let (mut is_formal, names) = (true, Vec::from_iter(names));
        let is_rule = |(name, value): (&&str, &Value)| {
            *name == "tag_id" && matches!(value, Value::Text(tag) if LabelRule::of_tag(tag).is_some())
        };
        match table {
            "his_config_info" if !self.has_gray_table => {
                for (name, value) in names.into_iter().zip(values) {
                    is_formal &= name != "publish_type" || *value != Value::from("gray");
                    if matches!(name, "publish_type" | "gray_name" | "ext_info") {
                        *value = Value::Null;
                    }
                }
                return Ok(is_formal);
            }
            GRAY if !self.has_gray_table => {}
            BETA | TAG if !self.has_beta_tables => {}
            TAG if !self.is_embedded && names.iter().zip(&*values).any(is_rule) => {}
            _ => return Ok(true),
        }
        let row =
            names.into_iter().map(str::to_owned).zip(values.iter().cloned()).filter(|(name, _)| name != "id").collect();
        let row = if table == GRAY { row } else { to_gray(table, row) };
        self.releases.push(if self.has_gray_table { (GRAY, row) } else { of_gray(row, self.is_embedded)? });
        Ok(false)
    }
}

fn take(row: &mut Named, name: &str) -> String {
    if let Some(Value::Text(text)) = row.remove(name) { text.to_string() } else { String::new() }
}

fn of_gray(mut row: Named, is_embedded: bool) -> anyhow::Result<(&'static str, Named)> {
    let name = take(&mut row, "gray_name");
    let rule = GrayRule::of_row(&name, &take(&mut row, "gray_rule"));
    let rule = rule.filter(|rule| is_embedded || rule.is_beta() || LabelRule::of_tag(&rule.clients).is_none());
    let rule = rule.with_context(|| {
        let data_id = take(&mut row, "data_id");
        format!(
            "this database cannot store the gray release {name:?} of {data_id:?}, because it lacks the table {GRAY}"
        )
    })?;
    let (table, column) = if rule.is_beta() { (BETA, "beta_ips") } else { (TAG, "tag_id") };
    row.insert(column.to_owned(), rule.clients.into());
    if let Some(tenant) = row.get_mut("tenant_id").filter(|tenant| **tenant == Value::from(PUBLIC)) {
        *tenant = "".into();
    }
    Ok((table, row))
}

fn to_gray(table: &str, mut row: Named) -> Named {
    let rule = match table {
        BETA => GrayRule::beta(&take(&mut row, "beta_ips")),
        _ => GrayRule::tag(&take(&mut row, "tag_id")),
    };
    row.extend([("gray_name".to_owned(), rule.name().into()), ("gray_rule".to_owned(), rule.json().into())]);
    row
}

impl Refill {
    /// Writes the converted releases, and gives the default namespace the tenant that this layout has for it.
    pub(super) fn finish_conversion(&mut self) -> anyhow::Result<()> {
        let is_folded = self.conversion.source_has_gray_table && !self.conversion.has_gray_table;
        let mut releases = std::mem::take(&mut self.conversion.releases);
        // Of two twins the newer one is written last.
        releases.sort_by_key(|(_, row)| if let Some(Value::Integer(ms)) = row.get("gmt_modified") { *ms } else { 0 });
        for (table, row) in releases {
            let names = ["data_id", "group_id", "tenant_id", "tag_id", "gray_name"];
            let key: Vec<_> = names.into_iter().filter_map(|name| Some((name, row.get(name)?.clone()))).collect();
            let condition: Vec<_> = key.iter().map(|(name, _)| format!("{name} = ?")).collect();
            let same = sql(format!("DELETE FROM {table} WHERE {}", condition.join(" AND ")));
            self.tables.execute(&same.bind_all(key.into_iter().map(|(_, value)| value)))?;
            self.table(table, &row.keys().cloned().collect::<Vec<_>>())?;
            self.row(row.into_values().collect())?;
            self.send()?;
        }
        if !is_folded {
            return Ok(());
        }
        // MySQL lets a DELETE read its own table only through a copy, which DISTINCT enforces.
        let older = format!(
            "DELETE FROM config_info WHERE id IN (SELECT id FROM (SELECT DISTINCT a.id FROM config_info a \
             WHERE a.tenant_id IN ('', 'public') AND NOT ({NEWER_TWIN})) older)"
        );
        self.tables.execute(&sql(older).bind_all(["", PUBLIC]))?;
        self.tables.execute(&sql("DELETE FROM config_tags_relation WHERE id NOT IN (SELECT id FROM config_info)"))?;
        ["config_info", "config_tags_relation", "his_config_info"].into_iter().try_for_each(|table| {
            self.tables.execute(&sql(format!("UPDATE {table} SET tenant_id = '' WHERE tenant_id = 'public'")))
        })
    }
}
