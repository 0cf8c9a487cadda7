//! Names the entries of the AI registries that a migration leaves. From 3.2 on Nacos keeps some in tables of their own, so the copy
//! of the configurations lacks them.

use std::collections::BTreeSet;

use tandem_common::compat::Behaviour;

use super::item::text;
use super::read::{Unit, named};
use super::server::Server;

/// The lists of those entries: what they are called, their path below `/v3/admin/ai`, and since when they may be no configurations.
const LISTS: [(&str, &str, Behaviour); 5] = [
    ("prompt", "prompt", Behaviour::Library),
    ("skill", "skills", Behaviour::Library),
    ("agent specification", "agentspecs", Behaviour::Library),
    ("agent", "a2a", Behaviour::AgentsInTables),
    ("MCP server", "mcp", Behaviour::Library),
];
const WHY: &str =
    "the source does not store it as a configuration: publish it again with its client, or with nacos-cli";

impl Server {
    /// A sentence for each entry of these namespaces that is not among the units, and for each list that cannot be read.
    pub(super) async fn entries_left(&self, namespaces: &BTreeSet<String>, units: &BTreeSet<Unit>) -> Vec<String> {
        let (Some(version), false) = (self.version, self.is_tandem) else { return Vec::new() };
        let lists = LISTS.into_iter().filter(|(.., since)| version.has(*since));
        let mut left = Vec::new();
        for (what, path, _) in lists {
            for namespace in namespaces {
                let is_copied = |id: &str| {
                    let summary = [namespace.clone(), "mcp-server-versions".to_owned(), tandem_ai::mcp::summary_id(id)];
                    path == "mcp" && units.contains(&Unit::Config(summary))
                };
                let (namespace, path) = (named(namespace), format!("/v3/admin/ai/{path}/list"));
                let params = [("namespaceId", namespace), ("search", "blur")];
                match self
                    .list(&path, &params, |entry| (text(entry, &["name", "promptKey"]), text(entry, &["id"])))
                    .await
                {
                    Ok(entries) => {
                        let missing = entries.iter().filter(|(_, id)| !is_copied(id));
                        left.extend(missing.map(|(name, _)| format!("{what} \"{namespace}/{name}\": {WHY}")));
                    }
                    Err(error) => left.push(format!("any {what} of the namespace {namespace:?}: {error}")),
                }
            }
        }
        left
    }
}
