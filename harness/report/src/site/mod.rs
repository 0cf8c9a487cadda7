//! Publishes reports as a folder of pages. The pages open from disk, without network or server.
//!
//! # Layout of the folder
//! - `index.html`, `compatibility.html`, `faults.html`, `method.html`
//! - `nacos-VERSION.html`: the cases of all servers beside a version; `product-NAME-VERSION.html`: all about one server
//! - `runs/ID/index.html` with `results.json` beside it
//! - `PAGE.1.html`, `PAGE.2.html`, …: the panels of a page that would be too large with them
//! - `badges/NAME.svg`, `badges/NAME.json`
//!
//! The site is a function of `runs/*/results.json`. Publishing a run stores its results there and writes every page
//! again. A new run is therefore added, an existing one is replaced, and the same runs always give the same bytes.

pub(crate) mod badge;
pub(crate) mod boards;
pub(crate) mod matrix;
pub(crate) mod pages;
mod split;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use tandem_results::quoted;
use tandem_results::{Level, Results};

use self::split::Site;
use super::sections::language::Language;
use super::{conditions, sections, store};

/// Folder of the published runs.
const RUNS: &str = "runs";
/// Folder of the badges.
const BADGES: &str = "badges";
/// Maximum number of runs in a site. All runs are in memory at once.
const RUNS_MAX: usize = 500;

/// A written site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    /// Path of the first page.
    pub index: PathBuf,
    /// Number of runs in the site.
    pub runs: usize,
}

/// Adds `runs` to the site in `dir` and writes all pages again. Local paths and secrets are removed from the published results.
///
/// # Errors
/// When `dir` contains other files than a site, when a run's id cannot be a folder name, when a published run cannot be
/// read, or when a file cannot be written.
pub fn publish(runs: &[Results], dir: &Path) -> anyhow::Result<Published> {
    // Check everything before the first write.
    for results in runs {
        check_id(&results.run.id)?;
    }
    check_dir(dir)?;
    for results in runs {
        let mut published = portable(results);
        published.run.id = free_id(results, dir);
        store::write_results(&published, &dir.join(RUNS).join(&published.run.id))?;
    }
    let mut all = read(dir)?;
    // Reading has masked the secrets in the results of earlier releases, and has brought them into the present form.
    for results in &mut all {
        *results = portable(results);
        store::write_results(results, &dir.join(RUNS).join(&results.run.id))?;
    }
    let boards = boards::of(&all);
    let badges = badge::badges(&all, &boards);
    let mut site = Site::new()?;
    for results in &all {
        site.add(&format!("{RUNS}/{}/", results.run.id), vec![("index".to_owned(), sections::report(results, None)?)])?;
    }
    site.add("", pages::all(&all, &boards, &badges))?;
    for badge in &badges {
        site.files.insert(format!("{BADGES}/{}.svg", badge.name), badge.svg() + "\n");
        site.files.insert(format!("{BADGES}/{}.json", badge.name), badge.json()?);
    }
    for (name, text) in &site.files {
        write(dir, name, text)?;
    }
    remove_others(dir, &all, &site.files.keys().map(|name| dir.join(name)).collect())?;
    Ok(Published { index: dir.join("index.html"), runs: all.len() })
}

/// The id of a run in the site. A run that began in the same second as a published one has the same id, and gets a number.
fn free_id(results: &Results, dir: &Path) -> String {
    let run = &results.run;
    let is_of_another =
        |id: &String| store::load(&dir.join(RUNS).join(id)).is_ok_and(|it| it.run.started_at != run.started_at);
    let numbered = (2..=RUNS_MAX).map(|number| format!("{}-{number}", run.id));
    [run.id.clone()].into_iter().chain(numbered).find(|id| !is_of_another(id)).unwrap_or_else(|| run.id.clone())
}

/// The reasons why the figures of a run are weak or cannot be repeated.
pub fn reservations(results: &Results) -> Vec<String> {
    conditions::warnings(results, Language::English).into_iter().chain(unidentified(results)).collect()
}

/// Those of the [`reservations`] that make a run unfit to be published. A busy machine does not matter to a run that
/// measures no time.
pub fn objections(results: &Results) -> Vec<String> {
    let is_timed = !results.measurements.is_empty() || !results.faults.is_empty();
    conditions::disturbances(results, Language::English)
        .into_iter()
        .filter(|_| is_timed)
        .chain(unidentified(results))
        .collect()
}

fn unidentified(results: &Results) -> Option<String> {
    let commit = &results.run.git_commit;
    let is_clean = !commit.is_empty() && commit != "unknown" && !commit.ends_with("-dirty");
    (!is_clean).then(|| {
        "The run was not made from a known commit without local changes, so it cannot be reproduced.".to_owned()
    })
}

/// The published runs, newest first.
fn read(dir: &Path) -> anyhow::Result<Vec<Results>> {
    let mut all = Vec::new();
    for folder in entries(&dir.join(RUNS))? {
        if !folder.join(store::RESULTS_FILE).is_file() {
            continue;
        }
        if all.len() == RUNS_MAX {
            bail!("{} has more than {RUNS_MAX} runs; publish to a new directory", dir.display());
        }
        let results = store::load(&folder)?;
        check_id(&results.run.id)?;
        if folder.file_name().is_none_or(|it| it.to_string_lossy() != results.run.id) {
            bail!(
                "{} contains the run {}; rename the directory to the ID of that run",
                folder.display(),
                results.run.id
            );
        }
        all.push(results);
    }
    all.sort_by(|a, b| (&b.run.started_at, &b.run.id).cmp(&(&a.run.started_at, &a.run.id)));
    Ok(all)
}

/// Checks that an id can be a folder name and part of a link.
fn check_id(id: &str) -> anyhow::Result<()> {
    let usable = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if id.is_empty() || id.len() > 100 || id.starts_with('.') || !id.bytes().all(usable) {
        bail!(
            "the run ID {id:?} cannot be used as a directory name; it may contain only letters, digits, `-`, `_` and \
             `.`"
        );
    }
    Ok(())
}

/// Publishing overwrites files and removes badges, so `dir` must be a site or empty.
fn check_dir(dir: &Path) -> anyhow::Result<()> {
    let is_site = dir.join(RUNS).is_dir();
    if dir.exists() && !is_site && !entries(dir)?.is_empty() {
        bail!(
            "{} is not empty and is not a published site; specify an empty directory or an existing site",
            dir.display()
        );
    }
    Ok(())
}

/// Sorted paths in a folder; empty when the folder does not exist.
fn entries(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !dir.exists() {
        return Ok(Vec::new());
    }
    let list = || -> std::io::Result<Vec<PathBuf>> {
        let mut paths = std::fs::read_dir(dir)?.map(|it| Ok(it?.path())).collect::<std::io::Result<Vec<_>>>()?;
        paths.sort();
        Ok(paths)
    };
    list().with_context(|| format!("cannot read the directory {}", dir.display()))
}

fn write(dir: &Path, name: &str, text: &str) -> anyhow::Result<()> {
    let path = dir.join(name);
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).with_context(|| format!("cannot create {}", parent.display()))?;
    }
    store::write_atomically(&path, text.as_bytes())
}

/// Removes the pages and badges of an earlier publication that have no run any more. Other files stay.
fn remove_others(dir: &Path, runs: &[Results], written: &BTreeSet<PathBuf>) -> anyhow::Result<()> {
    let named = |folder: &Path, is_ours: fn(&str) -> bool| {
        let mut paths = entries(folder)?;
        paths.retain(|path| path.file_name().is_some_and(|name| is_ours(&name.to_string_lossy())));
        anyhow::Ok(paths)
    };
    let mut ours = named(&dir.join(BADGES), |name| name.ends_with(".svg") || name.ends_with(".json"))?;
    ours.extend(named(dir, |name| {
        name.ends_with(".html") && (name.starts_with("nacos-") || name.starts_with("product-"))
    })?);
    for results in runs {
        ours.extend(named(&dir.join(RUNS).join(&results.run.id), |name| {
            name.starts_with("index.") && name.ends_with(".html")
        })?);
    }
    for path in ours.iter().filter(|path| !written.contains(*path)) {
        std::fs::remove_file(path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

/// Prepares results for publication: absolute paths in the command and the artifacts lose their folders. All pages of a
/// site count by meaning. A site has no histories, so its pages must not refer to them.
fn portable(results: &Results) -> Results {
    let mut results = results.clone();
    if let Some(conformance) = &mut results.conformance {
        conformance.level = Level::Meaning;
        conformance.settle();
        results.coverage = crate::coverage(&results);
    }
    results.faults.iter_mut().for_each(|fault| fault.history.clear());
    let command = &results.run.command;
    let words = shlex::split(command).unwrap_or_else(|| command.split(' ').map(str::to_owned).collect());
    let words: Vec<String> = words.iter().map(|it| quoted(&last_part(it))).collect();
    results.run.command = words.join(" ");
    for node in results.targets.iter_mut().flat_map(|it| &mut it.nodes) {
        node.artifact = last_part(&node.artifact);
    }
    results
}

/// Shortens an absolute path to its last part: `/somewhere/tandem-server` becomes `tandem-server`,
/// `--out=/somewhere/run` becomes `--out=run`. Other text stays unchanged.
fn last_part(word: &str) -> String {
    let (flag, path) = match word.split_once('=') {
        Some((flag, path)) if path.starts_with('/') => (format!("{flag}="), path),
        _ => (String::new(), word),
    };
    if !path.starts_with('/') {
        return word.to_owned();
    }
    let last = path.trim_end_matches('/').rsplit('/').next().unwrap_or(path);
    format!("{flag}{last}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lose_their_folders_and_nothing_else() {
        assert_eq!(last_part("/a/b/tandem"), "tandem");
        assert_eq!(last_part("--out=/a/b/"), "--out=b");
        for word in ["url:http://h:1/nacos", "compat/expectations.toml", "3xtandem", "--flag=x/y"] {
            assert_eq!(last_part(word), word);
        }
    }

    #[test]
    fn an_id_that_leads_elsewhere_is_refused() {
        for id in ["", "../x", "a/b", ".hidden", "a b", "<x>"] {
            assert!(check_id(id).is_err(), "{id}");
        }
        check_id("2026-01-02T03-04-05Z-quick").unwrap();
    }
}
