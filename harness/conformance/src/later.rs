//! Adapts the cases to later versions of Nacos, by the file `compat/cases/later.toml`.

use std::path::Path;

use anyhow::{Context as _, Result};
use indexmap::IndexMap;
use serde::Deserialize;
use tandem_targets::spec::is_first_generation;

use super::case::{Case, Topology, read_file};
use super::kept::Kept;

/// The exceptions of later versions.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Later {
    /// Added to [`Case::volatile`] of every case of 1.x.
    volatile: Vec<String>,
    /// Added to [`Case::patterns`] of every case of 1.x.
    patterns: Vec<String>,
    /// Added to [`Case::unordered_keys`] of every case of 1.x.
    unordered_keys: Vec<String>,
    /// [`Case::unordered`] of every case of 1.x that has none.
    unordered: String,
    #[serde(default)]
    pub(super) unjudged: Vec<Unjudged>,
    #[serde(default)]
    added: Vec<Added>,
}

/// Parameters without which a version does not do what the cases of an endpoint are about.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Added {
    version: String,
    method: String,
    paths: Vec<String>,
    params: IndexMap<String, String>,
}

/// Cases with responses that vary between runs of a real server.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Unjudged {
    reason: String,
    /// The versions concerned; all later ones if empty.
    #[serde(default)]
    versions: Vec<String>,
    pub(super) cases: Vec<String>,
}

impl Later {
    /// Reads the file in the folder `compat/cases`.
    pub(super) fn load(folder: &Path) -> Result<Self> {
        let path = folder.join("later.toml");
        let later: Self = read_file(&path)?;
        for pattern in &later.patterns {
            regex::Regex::new(pattern)
                .with_context(|| format!("{} has the invalid pattern `{pattern}`", path.display()))?;
        }
        Ok(later)
    }

    /// Leaves out of a case's comparison what varies between any two servers of a later version.
    pub(super) fn add_volatile(&self, case: &mut Case) {
        case.volatile.extend(self.volatile.iter().cloned());
        case.patterns.extend(self.patterns.iter().cloned());
        case.unordered_keys.extend(self.unordered_keys.iter().cloned());
        case.unordered.get_or_insert_with(|| self.unordered.clone());
    }

    /// Adds the exceptions of a version to a case. A case that was written for later versions is judged in a cluster as at
    /// one server.
    pub(super) fn adapt(&self, case: &mut Case, version: &str) {
        if is_first_generation(&case.since) {
            self.add_volatile(case);
            let is_for_case =
                |it: &&Added| it.version == version && it.method == case.method && it.paths.contains(&case.path);
            for (name, value) in self.added.iter().find(is_for_case).into_iter().flat_map(|it| &it.params) {
                case.params.entry(name.clone()).or_insert_with(|| value.clone());
            }
        } else {
            case.cluster.get_or_insert_default();
            case.is_retired = case.area.starts_with("v2") && !version.starts_with("2.");
            let kept = case.kept.iter().find(|it| it.at.is_empty() || it.at == version).cloned();
            let at =
                |topology: Topology| Some(Kept { at: topology.suffix().into(), in_meaning: true, ..kept.clone()? });
            case.kept = [Topology::Standalone, Topology::Cluster3].into_iter().filter_map(at).collect();
        }
        case.has_unordered_methods = true;
        let applies = |it: &&Unjudged| it.versions.is_empty() || it.versions.iter().any(|it| it == version);
        let found = self.unjudged.iter().filter(applies).find(|it| it.cases.contains(&case.id));
        case.unjudged = found.map(|it| it.reason.clone());
    }
}
