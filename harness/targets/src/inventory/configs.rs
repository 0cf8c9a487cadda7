//! Lists the namespaces and configurations of a node.

use anyhow::Result;
use serde_json::Value;

use super::{Dialect, Inventory, Key, Listed, entries, namespace_id, shown_namespace, text};

/// Where Tandem lists the namespaces with data, also those that nobody has created.
const NAMESPACES_IN_USE: &str = "/v1/core/ops/tandem/namespaces";

/// Entries of a page. The lists of 1.x and 2.x have the contents, so large ones need the second size.
const PAGE_SIZE: usize = 200;
const SMALL_PAGE_SIZE: usize = 2;

/// A namespace that a node lists.
#[derive(Debug, Clone)]
pub struct Namespace {
    /// Empty for the default one.
    pub id: String,
    /// The name that it is shown with.
    pub name: String,
    /// The number of its configurations.
    pub config_count: u64,
}

/// Which configurations to list.
#[derive(Debug, Clone, Copy)]
pub enum Search<'a> {
    /// All of one namespace.
    Namespace(&'a str),
    /// Those whose namespace and data id fit patterns with `*`. An empty data id fits all.
    Pattern {
        /// The pattern of the namespace.
        namespace: &'a str,
        /// The pattern of the data id.
        data_id: &'a str,
    },
}

impl Search<'_> {
    /// All configurations of a node, if it takes a pattern for the namespace.
    pub(crate) const EVERYWHERE: Self = Self::Pattern { namespace: "*", data_id: "" };
}

impl Key {
    /// The key of an entry in a list of configurations.
    pub fn of_config(namespace: &str, entry: &Value) -> Self {
        Self {
            namespace: namespace.to_owned(),
            group: text(entry, &["group", "groupName"]),
            name: text(entry, &["dataId"]),
        }
    }
}

impl Inventory {
    /// The namespaces that somebody has created, and the default one.
    pub async fn namespace_list(&self) -> Result<Vec<Namespace>> {
        let listed = self.get(self.path("/v1/console/namespaces", "/v3/admin/core/namespace/list"), &[]).await?;
        let namespace = |entry: &Value| Namespace {
            id: namespace_id(&text(entry, &["namespace"])),
            name: text(entry, &["namespaceShowName"]),
            config_count: entry["configCount"].as_u64().unwrap_or_default(),
        };
        Ok(entries(&listed).map(namespace).collect())
    }

    /// The ids of the listed namespaces, and of those with data that nobody has created, as far as the node tells.
    pub async fn namespace_ids(&self) -> Result<Vec<String>> {
        let listed = self.namespace_list().await?;
        let counted: u64 = listed.iter().map(|namespace| namespace.config_count).sum();
        let mut ids: Vec<String> = listed.into_iter().map(|namespace| namespace.id).collect();
        if self.is_tandem {
            let in_use = self.find(NAMESPACES_IN_USE, &[]).await?;
            ids.extend(entries(&in_use).filter_map(Value::as_str).map(namespace_id));
            return Ok(ids);
        }
        let everywhere = match self.config_count(Search::EVERYWHERE).await {
            Err(error) if error.is::<super::Forbidden>() => return Err(error),
            // A server that takes no pattern for a namespace refuses the search.
            count => self.or_nothing(count)?,
        };
        if everywhere as u64 > counted {
            let key = |entry: &Value| Key::of_config(&text(entry, &["tenant", "namespaceId"]), entry);
            let keys = self.config_list(Search::EVERYWHERE, key).await?.whole()?;
            ids.extend(keys.iter().map(|key| namespace_id(&key.namespace)));
        }
        Ok(ids)
    }

    /// The number of the configurations that a search finds.
    pub(crate) async fn config_count(&self, search: Search<'_>) -> Result<usize> {
        let (_, total) = self.page(self.config_list_path(), &self.query(search), 1, 1).await?;
        Ok(total)
    }

    /// What `pick` makes of each configuration that a search finds.
    pub async fn config_list<T: Ord>(&self, search: Search<'_>, pick: impl Fn(&Value) -> T) -> Result<Listed<T>> {
        let path = self.config_list_path();
        let query = self.query(search);
        match self.list(path, &query, PAGE_SIZE, &pick).await {
            Err(_) => self.list(path, &query, SMALL_PAGE_SIZE, &pick).await,
            listed => listed,
        }
    }

    fn config_list_path(&self) -> &'static str {
        self.path("/v1/cs/configs", "/v3/admin/cs/config/list")
    }

    fn query<'a>(&self, search: Search<'a>) -> [(&'a str, &'a str); 4] {
        let (namespace, data_id, how) = match search {
            // Tandem pages an accurate search by walking all rows before the page, and a blur search in the index of names.
            // Official nodes would take the namespace of a blur search for a pattern.
            Search::Namespace(namespace) => (namespace, "", if self.is_tandem { "blur" } else { "accurate" }),
            Search::Pattern { namespace, data_id } => (namespace, data_id, "blur"),
        };
        let [namespace, group] = match self.dialect {
            Dialect::V3 => [("namespaceId", shown_namespace(namespace)), ("groupName", "")],
            _ => [("tenant", namespace), ("group", "")],
        };
        [namespace, group, ("dataId", data_id), ("search", how)]
    }
}
