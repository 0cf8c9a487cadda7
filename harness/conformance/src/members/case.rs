//! Reads the case files of `compat/cases/cluster`. `compat/cases/README.md` describes their format.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use indexmap::IndexMap;
use serde::Deserialize;

use super::roles::{Role, SubjectRoles};
use crate::case::{Case, read_file};

/// A case file: one area of the traffic between members.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WireFile {
    /// Name of the area in reports.
    pub area: String,
    /// Position among the areas.
    pub order: u32,
    /// Description of the behaviour, unless the case names another one.
    pub spec: String,
    /// First version to which the cases apply.
    pub since: String,
    /// Roles of the members.
    pub roles: SubjectRoles,
    /// Rules for the names of services, by placeholder.
    #[serde(default)]
    pub services: IndexMap<String, ServiceRule>,
    /// The cases in the order of their requests.
    #[serde(rename = "case")]
    pub cases: Vec<Case>,
}

/// Rules for choosing a service's name.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceRule {
    /// Group of the service. The group is part of the hash that selects the owner.
    #[serde(default = "default_group")]
    pub group: String,
    /// The member that must own the service.
    #[serde(default)]
    pub owner: Role,
}

fn default_group() -> String {
    "DEFAULT_GROUP".to_owned()
}

/// The request between members that a case must cause.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WireRule {
    /// Sender.
    #[serde(default = "asked")]
    pub from: Role,
    /// Receiver.
    #[serde(default)]
    pub to: Role,
    /// Method; any by default.
    pub method: Option<String>,
    /// Path; defaults to the path of the case.
    pub path: Option<String>,
    /// Text that the request target or the body must contain. It separates the request from regular traffic.
    pub contains: Option<String>,
    /// Time limit after the answer, in seconds. With a `count` of 0, the length of the observation.
    #[serde(default)]
    pub within: f64,
    /// Expected number of requests.
    #[serde(default = "one")]
    pub count: usize,
    /// Headers that are not compared; needs the case's `reason`.
    #[serde(default)]
    pub except_headers: Vec<String>,
}

fn asked() -> Role {
    Role::Asked
}

fn one() -> usize {
    1
}

/// A prepared answer of the harness in the role of a foreign member.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scripted {
    /// Path of the request, without the query.
    pub path: String,
    /// Status code of the answer.
    #[serde(default = "ok")]
    pub status: u16,
    /// Content type of the answer.
    #[serde(default = "json")]
    pub content_type: String,
    /// Body of the answer.
    pub body: String,
}

fn ok() -> u16 {
    200
}

fn json() -> String {
    "application/json;charset=UTF-8".to_owned()
}

/// Loads all areas, sorted by `order`.
///
/// # Errors
/// When a file cannot be read, or when a case is invalid.
pub fn load(dir: &Path) -> Result<Vec<WireFile>> {
    let mut files = Vec::new();
    for path in tandem_text::toml_files(dir)? {
        let mut file: WireFile = read_file(&path)?;
        for case in &mut file.cases {
            case.inherit(&file.area, &file.since);
            check(case)
                .and_then(|()| check_kept(case, file.roles))
                .with_context(|| format!("{}: case {}", path.display(), case.id))?;
        }
        files.push(file);
    }
    files.sort_by_key(|file| file.order);
    let mut seen = BTreeSet::new();
    for case in files.iter().flat_map(|file| &file.cases) {
        ensure!(seen.insert(&case.id), "{}: case {} is defined twice", dir.display(), case.id);
    }
    Ok(files)
}

fn check(case: &Case) -> Result<()> {
    case.check_alone()?;
    ensure!(case.raw.is_empty(), "is `raw`, but members forward only whole requests");
    ensure!(case.cluster.is_none(), "has a `cluster` table, and is asked nowhere else");
    ensure!(case.every.is_none_or(|every| (0.5..=60.0).contains(&every)), "has an invalid `every`");
    if let Some(wire) = &case.wire {
        ensure!(wire.within.is_finite() && (0.0..=60.0).contains(&wire.within), "watches for {} s", wire.within);
        ensure!(wire.count > 0 || wire.within > 0.0, "expects nothing and does not watch for it (`within`)");
        ensure!(wire.except_headers.is_empty() || case.reason.is_some(), "leaves headers out without a `reason`");
    }
    Ok(())
}

/// Checks that a deliberate difference belongs to a role of the subject. Counted traffic cannot have deliberate
/// differences.
fn check_kept(case: &Case, roles: SubjectRoles) -> Result<()> {
    for kept in &case.kept {
        let known =
            roles != SubjectRoles::Traffic && roles.assignments([0, 1], 2).iter().any(|(name, _)| *name == kept.at);
        ensure!(known, "declares an intentional difference for `{}`, where the case is not compared", kept.at);
        ensure!(kept.contains.is_empty(), "keeps a difference that only `contains` something");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_project_s_cases_are_read() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/cases/cluster");
        let files = load(&dir).expect("the cases");
        assert!(files.iter().map(|file| file.cases.len()).sum::<usize>() > 50);
    }

    #[test]
    fn errors_name_file_and_case() {
        let dir = tempfile::tempdir().expect("directory");
        let head = "area = \"x\"\norder = 1\nspec = \"s\"\nsince = \"1.4.1\"\ncast = \"forward\"\n";
        let case = "[[case]]\nid = \"W1\"\nmethod = \"GET\"\npath = \"/p\"\n";
        for tail in ["wire = { count = 0 }\n", "wire = { except_headers = [\"a\"] }\n", "nonsense = 1\n", case] {
            std::fs::write(dir.path().join("an-area.toml"), format!("{head}{case}{tail}")).expect("write");
            let text = format!("{:#}", load(dir.path()).expect_err("must fail"));
            assert!(text.contains("an-area.toml") || text.contains("W1 is defined twice"), "{text}");
        }
    }
}
