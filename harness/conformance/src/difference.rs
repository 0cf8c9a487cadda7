//! The expected differences of Tandem, from `compat/differences.toml`.
//!
//! A row names its cases as `A001`, in a cluster as `A001@cluster`, and beside a later version as `A001@2.3.2`. Where a
//! deliberate difference has no version, the case itself defines the required answer ([`super::kept`]).

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use anyhow::Result;
use regex::Regex;
use serde::Deserialize;
use tandem_results::cases::{KNOWN, REFUSED, UNLISTED, has_tag};
use tandem_results::{CaseResult, Level, Listed, Outcome, Translated};

use super::case::{Case, Topology, read_file};

#[cfg(test)]
mod page;

/// The file in the folder `compat`.
pub(crate) const FILE: &str = "differences.toml";

/// The row for what need not match a later version: wording, the order of fields, and the headers of an error.
const WORDING: &str = "N18";

/// The beginning of a text that refers to another row, whose id follows.
pub const REFERENCE: &str = "As ";

/// A Markdown link, with its words as the first group.
static LINK: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"\[([^\]]+)\]\([^)\s]+\)").ok());

/// The file. The texts that only its page shows are read by the test that writes the page.
#[derive(Debug, Default, Deserialize)]
struct File {
    #[serde(default, rename = "section")]
    sections: Vec<Section>,
}

#[derive(Debug, Deserialize)]
struct Section {
    /// Present where the differences are deliberate.
    kept: Option<toml::Table>,
    #[serde(rename = "row")]
    rows: Vec<Row>,
}

#[derive(Debug, Deserialize)]
struct Row {
    id: String,
    /// What Nacos does, where the difference is deliberate.
    #[serde(default)]
    nacos: String,
    /// What Tandem does.
    tandem: String,
    /// What no longer works, where a request fails by the difference.
    stops: Option<Translated>,
    #[serde(default)]
    cases: Vec<String>,
}

/// Differences by the id of the result.
#[derive(Debug, Clone, Default)]
pub struct Differences {
    by_case: BTreeMap<String, Difference>,
    rows: BTreeMap<String, String>,
    listed: BTreeMap<String, Listed>,
}

/// A difference in one case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Id of the row.
    pub row: String,
    /// Whether the difference is deliberate.
    pub kept: bool,
    /// The id, and the behaviour of Tandem.
    pub reason: String,
}

impl Difference {
    /// Gives this reason to a result that differs.
    pub fn explain(&self, result: &mut CaseResult) {
        if self.kept {
            result.outcome = Outcome::Kept;
        } else {
            result.tags.push(KNOWN.to_owned());
        }
        result.difference = Some(self.row.clone());
        result.reason = format!("{} ({})", self.reason, result.reason);
    }

    /// Fails a result that no longer shows this difference.
    pub fn miss(&self, result: &mut CaseResult) {
        result.outcome = Outcome::Fail;
        result.tags.push(UNLISTED.to_owned());
        result.difference = Some(self.row.clone());
        result.reason = format!("{} lists this case, but the difference no longer occurs", self.row);
    }
}

impl Differences {
    /// Reads the file in the folder `compat`. A folder without it has no differences.
    ///
    /// # Errors
    /// When the file exists but cannot be read.
    pub fn load(compat: &Path) -> Result<Self> {
        let path = compat.join(FILE);
        let file: File = if path.exists() { read_file(&path)? } else { File::default() };
        let mut found = Self::default();
        for row in file.sections.iter().flat_map(|section| &section.rows) {
            let listed = Listed { nacos: row.nacos.clone(), tandem: row.tandem.clone(), stops: row.stops.clone() };
            found.listed.insert(row.id.clone(), listed);
        }
        for section in file.sections {
            for row in section.rows {
                let reason = format!("{}: {}", row.id, found.spelled_out(&row.tandem, |other| &other.tandem));
                let difference =
                    Difference { row: row.id.clone(), kept: section.kept.is_some(), reason: reason.clone() };
                found.by_case.extend(row.cases.into_iter().map(|case| (case, difference.clone())));
                found.rows.insert(row.id, reason);
            }
        }
        Ok(found)
    }

    /// Rewrites a row for a reader who does not have the list: see [`Self::spelled_out`].
    pub fn spell_out(&self, listed: &mut Listed) {
        listed.nacos = self.spelled_out(&listed.nacos, |other| &other.nacos);
        listed.tandem = self.spelled_out(&listed.tandem, |other| &other.tandem);
    }

    /// A text in which a leading reference such as `As B52` is replaced by the `column` of that row, and each Markdown link
    /// by its words.
    fn spelled_out(&self, text: &str, column: impl Fn(&Listed) -> &String) -> String {
        let reference = text.strip_prefix(REFERENCE).and_then(|rest| {
            let id = rest.split(|letter: char| !letter.is_ascii_alphanumeric()).next()?;
            Some(format!("{}{}", column(self.listed.get(id)?), rest.strip_prefix(id)?))
        });
        let text = reference.unwrap_or_else(|| text.to_owned());
        LINK.as_ref().map_or_else(|| text.clone(), |link| link.replace_all(&text, "$1").into_owned())
    }

    /// The known shortcoming of a result.
    pub fn known(&self, result_id: &str) -> Option<&Difference> {
        self.by_case.get(result_id).filter(|it| !it.kept)
    }

    /// Holds a result of Tandem beside a later version to the list. `is_usual` says that the reference responded as
    /// recorded; otherwise a listed difference may be absent by chance.
    pub(super) fn hold(
        &self,
        result: &mut CaseResult,
        (case, topology, version): (&Case, Topology, &str),
        is_usual: bool,
    ) {
        if !matches!(result.outcome, Outcome::Pass | Outcome::Fail) || has_tag(result, KNOWN) {
            return;
        }
        if result.difference.is_some() {
            // The case has defined another response than the one that came.
            result.tags.push(UNLISTED.to_owned());
            return;
        }
        let is_alone = topology == Topology::Standalone;
        let differs_in_headers = result.differs.iter().any(|it| it.what.starts_with("header "));
        let needs_name =
            !result.is_alike(Level::Meaning) || is_alone && differs_in_headers && !has_tag(result, REFUSED);
        match (self.by_case.get(&format!("{}@{version}", case.id)), needs_name) {
            (Some(listed), true) => listed.explain(result),
            (Some(listed), false) if is_alone && is_usual => listed.miss(result),
            (None, true) => result.tags.push(UNLISTED.to_owned()),
            (_, false) if result.outcome == Outcome::Fail => {
                result.tags.push(KNOWN.to_owned());
                result.difference = Some(WORDING.to_owned());
            }
            (_, false) => {}
        }
    }

    /// The rows that these results name.
    pub fn named_by(&self, results: &[CaseResult]) -> BTreeMap<String, Listed> {
        let rows = results.iter().filter_map(|result| self.listed.get_key_value(result.difference.as_ref()?));
        let mut rows: BTreeMap<String, Listed> = rows.map(|(id, listed)| (id.clone(), listed.clone())).collect();
        rows.values_mut().for_each(|listed| self.spell_out(listed));
        rows
    }

    /// Id of a row with the behaviour of Tandem.
    pub fn row<'a>(&'a self, id: &'a str) -> &'a str {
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
    use crate::case::{ALL_SEQUENCES, CaseSet};
    use tandem_results::Differs;
    use tandem_results::cases::is_open;

    /// The outcome, the row, and whether the case is open at the most lenient level.
    fn held(id: &str, differs: &[(Level, &str)], tags: &[&str]) -> (Outcome, Option<String>, bool) {
        let folder = tempfile::tempdir().unwrap();
        let rows = r#"section = [
            { kept = {}, row = [{ id = "L1", tandem = "is safer", cases = ["kept@2.3.2", "other@3.1.0"] }] },
            { row = [{ id = "N1", tandem = "lacks it", cases = ["lacking@2.3.2"] }] },
        ]"#;
        std::fs::write(folder.path().join(FILE), rows).unwrap();
        let mut result = CaseResult {
            outcome: if differs.is_empty() { Outcome::Pass } else { Outcome::Fail },
            differs: differs.iter().map(|&(level, what)| Differs { level, what: what.to_owned() }).collect(),
            tags: tags.iter().map(ToString::to_string).collect(),
            ..CaseResult::default()
        };
        let case = Case { id: id.to_owned(), ..Case::default() };
        Differences::load(folder.path()).unwrap().hold(&mut result, (&case, Topology::Standalone, "2.3.2"), true);
        (result.outcome, result.difference.clone(), is_open(&result, Level::Meaning))
    }

    #[test]
    fn a_difference_needs_a_row_of_its_case_and_version_and_a_row_needs_its_difference() {
        let (meaning, header) = ([(Level::Meaning, "status")], [(Level::Wire, "header vary")]);
        let row = |id: &str| Some(id.to_owned());
        assert_eq!(held("kept", &meaning, &[]), (Outcome::Kept, row("L1"), false));
        assert_eq!(held("lacking", &meaning, &[]), (Outcome::Fail, row("N1"), false));
        for unlisted in ["new", "other"] {
            assert_eq!(held(unlisted, &meaning, &[]), (Outcome::Fail, None, true));
            assert_eq!(held(unlisted, &header, &[]), (Outcome::Fail, None, true));
        }
        assert_eq!(held("kept", &[], &[]), (Outcome::Fail, row("L1"), true));
        assert_eq!(held("lacking", &[(Level::Text, "body")], &[]), (Outcome::Fail, row("N1"), true));
        assert_eq!(held("new", &header, &[REFUSED]), (Outcome::Fail, row(WORDING), false));
        assert_eq!(held("new", &[], &[]), (Outcome::Pass, None, false));
    }

    #[test]
    fn the_reason_of_a_case_can_be_read_without_the_list() {
        let differences = Differences::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat")).unwrap();
        let result =
            |(_, it): (&str, &Difference)| CaseResult { difference: Some(it.row.clone()), ..CaseResult::default() };
        let rows = differences.named_by(&Vec::from_iter(differences.named().map(result)));
        assert!(rows["L31"].tandem.starts_with("An absent parameter keeps its field, and"), "{:?}", rows["L31"]);
        let reference = Regex::new(r"\b([Aa]s|as in|of|see) [A-Z]\d+\b|\]\(").unwrap();
        let texts = rows.values().flat_map(|row| [&row.nacos, &row.tandem]);
        assert_eq!(Vec::from_iter(texts.filter(|text| reference.is_match(text))), Vec::<&String>::new());
    }

    /// Every row must name the cases that refer to it, and the other way round.
    #[test]
    fn rows_name_the_cases_that_name_them() {
        let compat = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat");
        let load = |name: &&str| CaseSet::load(&compat.join("cases").join(name)).expect("the cases").cases;
        let cases: Vec<_> = ALL_SEQUENCES.iter().flat_map(load).collect();
        let between = crate::members::case::load(&compat.join("cases/cluster")).expect("the cases");
        let between: Vec<_> = between.into_iter().flat_map(|file| file.cases).collect();
        let all = || cases.iter().chain(&between);
        let found = Differences::load(&compat).expect("the differences");
        let rows: BTreeSet<(String, String)> =
            found.named().filter(|(_, it)| it.kept).map(|(id, it)| (id.to_owned(), it.row.clone())).collect();
        let said: BTreeSet<(String, String)> =
            all().flat_map(|case| case.kept_results()).map(|(id, row)| (id, row.to_owned())).collect();
        let is_beside_later = |id: &str| id.ends_with("@2.3.2") || id.ends_with("@3.1.0");
        let unsaid: Vec<_> = rows.difference(&said).filter(|(id, _)| !is_beside_later(id)).collect();
        assert_eq!(unsaid, Vec::<&_>::new(), "rows name them, the cases do not");
        assert_eq!(said.difference(&rows).collect::<Vec<_>>(), Vec::<&_>::new(), "cases name rows that do not");
        for (id, _) in found.named() {
            let bare = id.split('@').next().unwrap_or_default();
            assert!(all().any(|case| case.id == bare), "{id} is in {FILE} and is no case");
        }
        assert!(rows.len() > 10, "the tables are read");
    }
}
