//! Reads known differences from the tables of `compat/DIFFERENCES.md`.
//!
//! The column `cases` of a table names the affected cases, separated by commas (`A001`, in a cluster `A001@cluster`).
//! The first cell of a row is the id of the difference. The heading above a table decides the kind of its differences.
//! Rows under "Kept on purpose" are deliberate: the case itself defines the required answer ([`super::kept`]). All
//! other rows are known shortcomings: the case fails and gets a tag.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};

use crate::results::{CaseResult, Outcome};

/// Tag of a failed case with a known shortcoming.
pub(crate) const KNOWN: &str = "known-difference";

/// Tag of a case whose request the reference refuses. A server that refuses everything is right there, too.
pub(crate) const REFUSED: &str = "refused";

/// Whether a failed case has a known shortcoming. Other failures are unexplained.
pub(crate) fn is_known(case: &CaseResult) -> bool {
    case.outcome == Outcome::Fail && case.tags.iter().any(|tag| tag == KNOWN)
}

/// Name of the column with cases.
const CASES: &str = "cases";

/// Differences by the id of the result.
#[derive(Debug, Clone, Default)]
pub(crate) struct Differences {
    by_case: BTreeMap<String, Difference>,
    rows: BTreeMap<String, String>,
}

/// A difference in one case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Difference {
    /// Id of the row.
    pub row: String,
    /// Whether the difference is deliberate.
    pub kept: bool,
    /// The id, and the behaviour of Tandem.
    pub reason: String,
}

impl Differences {
    /// Reads the file. A missing file has no differences.
    ///
    /// # Errors
    /// When the file exists but cannot be read.
    pub(crate) fn load(path: &Path) -> Result<Self> {
        if !path.exists() {
            return Ok(Self::default());
        }
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Self::parse(&text))
    }

    fn parse(text: &str) -> Self {
        let mut found = Self::default();
        let (mut kept, mut column) = (false, None);
        for line in text.lines().map(str::trim) {
            if let Some(heading) = line.strip_prefix("## ") {
                kept = heading.starts_with("Kept on purpose");
            }
            if !line.starts_with('|') {
                column = None;
                continue;
            }
            let cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
            if cells.iter().all(|cell| cell.chars().all(|c| c == '-' || c == ':')) {
                continue;
            }
            let Some(at) = column else {
                column = cells.iter().position(|cell| *cell == CASES);
                continue;
            };
            let (Some(ids), Some(id)) = (cells.get(at), cells.first()) else { continue };
            // The cell before the cases describes the behaviour of Tandem.
            let what = at.checked_sub(1).and_then(|before| cells.get(before)).copied().unwrap_or_default();
            let reason = format!("{id}: {what}");
            found.rows.insert((*id).to_owned(), reason.clone());
            for case in ids.split(',').filter_map(|case| case.split_whitespace().next()) {
                let difference = Difference { row: (*id).to_owned(), kept, reason: reason.clone() };
                if !matches!(case, "–" | "none") {
                    found.by_case.insert(case.trim_matches('`').to_owned(), difference);
                }
            }
        }
        found
    }

    /// The known shortcoming of a result.
    pub(crate) fn known(&self, result_id: &str) -> Option<&Difference> {
        self.by_case.get(result_id).filter(|it| !it.kept)
    }

    /// The deliberate difference from a later version in a case of 1.x, which the table names as `A001@2.3.2`.
    pub(super) fn beside(&self, version: &str, case: &str) -> Option<&Difference> {
        self.by_case.get(&format!("{case}@{version}")).filter(|it| it.kept)
    }

    /// Id of a row with the behaviour of Tandem.
    pub(crate) fn row<'a>(&'a self, id: &'a str) -> &'a str {
        self.rows.get(id).map_or(id, String::as_str)
    }

    /// All named cases with their differences.
    #[cfg(test)]
    pub(crate) fn named(&self) -> impl Iterator<Item = (&str, &Difference)> {
        self.by_case.iter().map(|(id, difference)| (id.as_str(), difference))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::conformance::case::{ALL_SEQUENCES, CaseSet};

    #[test]
    fn rows_name_cases_and_headings_say_whether_they_stay() {
        let text = "# x\n## Kept on purpose: safety\n| id | real | Tandem | cases | test |\n|---|---|---|---|---|\n\
                    | D1 | breaks | does not | `P24`, P25@cluster (shown by P23) | t |\n\
                    ## Not there yet\n| id | what | cases |\n|---|---|---|\n| N1 | no checks | Z47 |\n| N2 | x | – |\n";
        let found = Differences::parse(text);
        let named: Vec<_> = found.named().map(|(id, it)| (id, it.row.as_str(), it.kept)).collect();
        assert_eq!(named, [("P24", "D1", true), ("P25@cluster", "D1", true), ("Z47", "N1", false)]);
        assert_eq!(found.known("Z47").map(|it| it.reason.as_str()), Some("N1: no checks"));
        assert_eq!((found.known("P24"), found.row("D1"), found.row("D9")), (None, "D1: does not", "D9"));
    }

    /// Every row must name the cases that refer to it, and the other way round.
    #[test]
    fn rows_name_the_cases_that_name_them() {
        let compat = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat");
        let load = |name: &&str| CaseSet::load(&compat.join("cases").join(name)).expect("the cases").cases;
        let cases: Vec<_> = ALL_SEQUENCES.iter().flat_map(load).collect();
        let between = crate::conformance::members::case::load(&compat.join("cases/cluster")).expect("the cases");
        let between: Vec<_> = between.into_iter().flat_map(|file| file.cases).collect();
        let all = || cases.iter().chain(&between);
        let found = Differences::load(&compat.join("DIFFERENCES.md")).expect("the differences");
        let rows: BTreeSet<(String, String)> =
            found.named().filter(|(_, it)| it.kept).map(|(id, it)| (id.to_owned(), it.row.clone())).collect();
        let said: BTreeSet<(String, String)> =
            all().flat_map(|case| case.kept_results()).map(|(id, row)| (id, row.to_owned())).collect();
        // A case of 1.x says nothing about later versions.
        let is_of_1 =
            |id: &str| all().any(|case| case.id == id && crate::cluster::spec::is_first_generation(&case.since));
        let is_beside_later = |id: &str| ["@2.3.2", "@3.1.0"].iter().any(|it| id.strip_suffix(it).is_some_and(is_of_1));
        let unsaid: Vec<_> = rows.difference(&said).filter(|(id, _)| !is_beside_later(id)).collect();
        assert_eq!(unsaid, Vec::<&_>::new(), "rows name them, the cases do not");
        assert_eq!(said.difference(&rows).collect::<Vec<_>>(), Vec::<&_>::new(), "cases name rows that do not");
        for (id, _) in found.named() {
            let bare = id.split('@').next().unwrap_or_default();
            assert!(all().any(|case| case.id == bare), "{id} is in DIFFERENCES.md and is no case");
        }
        assert!(rows.len() > 10, "the tables are read");
    }
}
