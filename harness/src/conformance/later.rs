//! Adapts the cases of 1.x to later versions of Nacos, by the file `compat/cases/later.toml`.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use super::case::{Case, read_file};
use crate::cluster::spec::is_first_generation;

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
            regex::Regex::new(pattern).with_context(|| format!("{} has the pattern `{pattern}`", path.display()))?;
        }
        Ok(later)
    }

    /// Adds the exceptions of a version to a case.
    pub(super) fn adapt(&self, case: &mut Case, version: &str) {
        if is_first_generation(&case.since) {
            case.volatile.extend(self.volatile.iter().cloned());
            case.patterns.extend(self.patterns.iter().cloned());
            case.unordered_keys.extend(self.unordered_keys.iter().cloned());
            case.unordered.get_or_insert_with(|| self.unordered.clone());
        }
        case.has_unordered_methods = true;
        let applies = |it: &&Unjudged| it.versions.is_empty() || it.versions.iter().any(|it| it == version);
        let found = self.unjudged.iter().filter(applies).find(|it| it.cases.contains(&case.id));
        case.unjudged = found.map(|it| it.reason.clone());
    }
}
