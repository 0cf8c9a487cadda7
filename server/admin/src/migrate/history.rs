//! What only the history of a configuration tells: that it was deleted, and the names of its gray releases at official Nacos.

use std::collections::BTreeSet;

use serde_json::Value;

use super::item::text;
use super::read::named;
use super::server::Server;

const V3_LIST: &str = "/v3/admin/cs/history/list";
const V3_ENTRY: &str = "/v3/admin/cs/history";

fn v3_names([namespace, group, data_id]: &[String; 3]) -> [(&str, &str); 3] {
    [("namespaceId", named(namespace)), ("groupName", group), ("dataId", data_id)]
}

impl Server {
    /// Whether the latest change of a configuration at a target is its deletion.
    pub(super) async fn has_deleted(&self, [namespace, group, data_id]: &[String; 3]) -> anyhow::Result<bool> {
        let params = [
            ("search", "accurate"),
            ("tenant", namespace),
            ("group", group),
            ("dataId", data_id),
            ("pageNo", "1"),
            ("pageSize", "1"),
        ];
        let page = self.get("/v1/cs/history", &params).await?;
        Ok(text(&page["pageItems"][0], &["opType"]).starts_with('D'))
    }

    /// The names of the gray releases in the history of Nacos 3, apart from the beta release. Some of them may have ended.
    /// Nacos shows a release only by its name, and has no list of them.
    pub(super) async fn gray_names(&self, names: &[String; 3]) -> anyhow::Result<BTreeSet<String>> {
        let params = v3_names(names);
        let pick = |entry: &Value| (text(entry, &["id"]), entry["publishType"] == "gray");
        let mut found = BTreeSet::new();
        for (id, _) in self.list(V3_LIST, &params, pick).await?.iter().filter(|(_, is_gray)| *is_gray) {
            let entry = self.get(V3_ENTRY, &[&params[..], &[("nid", id)]].concat()).await?;
            found.insert(text(&entry, &["grayName"]));
        }
        found.retain(|name| !name.is_empty() && name != "beta");
        Ok(found)
    }
}
