//! Publishes reports as a folder of pages. The pages open from disk, without network or server.
//!
//! # Layout of the folder
//! - `index.html`, `compatibility.html`, `method.html`
//! - `runs/ID/index.html` with `results.json` beside it
//! - `badges/NAME.svg`, `badges/NAME.json`
//!
//! The site is a function of `runs/*/results.json`. Publishing a run stores its results there and writes every page
//! again. A new run is therefore added, an existing one is replaced, and the same runs always give the same bytes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use tandem_results::quoted;
use tandem_results::{Level, Results};

use super::html::site as pages;
use super::{badge, store, verdict};

/// Folder of the published runs.
const RUNS: &str = "runs";
/// Folder of the badges.
const BADGES: &str = "badges";
/// Maximum number of runs in a site. All runs are in memory at once.
const RUNS_MAX: usize = 500;
/// Maximum number of cases with both answers, for each target of a published run. All of them would take megabytes.
const ANSWERS_MAX: usize = 150;

/// A written site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    /// Path of the first page.
    pub index: PathBuf,
    /// Number of runs in the site.
    pub runs: usize,
}

/// Adds `runs` to the site in `dir` and writes all pages again. Local paths are removed from the published results.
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
    let all = read(dir)?;
    for results in &all {
        write(dir, &format!("{RUNS}/{}/index.html", results.run.id), &pages::run_page(results)?)?;
    }
    let badges = badge::badges(&all);
    let mut kept = BTreeSet::new();
    for badge in &badges {
        for (ending, text) in [("svg", badge.svg() + "\n"), ("json", badge.json()?)] {
            let name = format!("{}.{ending}", badge.name);
            write(dir, &format!("{BADGES}/{name}"), &text)?;
            kept.insert(name);
        }
    }
    remove_others(&dir.join(BADGES), &kept)?;
    write(dir, pages::VERSIONS, &pages::versions(&all)?)?;
    write(dir, pages::METHOD, &pages::method(&all)?)?;
    // Written last, because this page links to all others.
    write(dir, pages::OVERVIEW, &pages::overview(&all, &badges)?)?;
    Ok(Published { index: dir.join(pages::OVERVIEW), runs: all.len() })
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
    verdict::warnings(results, None).into_iter().chain(unidentified(results)).collect()
}

/// Those of the [`reservations`] that make a run unfit to be published. A busy machine does not matter to a run that
/// measures no time.
pub fn objections(results: &Results) -> Vec<String> {
    let is_timed = !results.measurements.is_empty() || !results.faults.is_empty();
    verdict::disturbances(results).into_iter().filter(|_| is_timed).chain(unidentified(results)).collect()
}

fn unidentified(results: &Results) -> Option<String> {
    let commit = &results.run.git_commit;
    let is_clean = !commit.is_empty() && commit != "unknown" && !commit.ends_with("-dirty");
    (!is_clean).then(|| "The run names no clean commit, so it cannot be repeated.".to_owned())
}

/// The published runs, newest first.
fn read(dir: &Path) -> anyhow::Result<Vec<Results>> {
    let mut all = Vec::new();
    for folder in entries(&dir.join(RUNS))? {
        if !folder.join(store::RESULTS_FILE).is_file() {
            continue;
        }
        if all.len() == RUNS_MAX {
            bail!("{} holds more than {RUNS_MAX} runs; start another site", dir.display());
        }
        let results = store::load(&folder)?;
        check_id(&results.run.id)?;
        if folder.file_name().is_none_or(|it| it.to_string_lossy() != results.run.id) {
            bail!("{} holds the run {}; a run lies in the folder of its name", folder.display(), results.run.id);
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
        bail!("the run id {id:?} cannot name a folder; letters, digits, `-`, `_` and `.` can");
    }
    Ok(())
}

/// Publishing overwrites files and removes badges, so `dir` must be a site or empty.
fn check_dir(dir: &Path) -> anyhow::Result<()> {
    let is_site = dir.join(RUNS).is_dir();
    if dir.exists() && !is_site && !entries(dir)?.is_empty() {
        bail!("{} holds other things; name an empty folder or a published site", dir.display());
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
    list().with_context(|| format!("cannot read the folder {}", dir.display()))
}

fn write(dir: &Path, name: &str, text: &str) -> anyhow::Result<()> {
    let path = dir.join(name);
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).with_context(|| format!("cannot create {}", parent.display()))?;
    }
    store::write_atomically(&path, text.as_bytes())
}

/// Removes badges without a run, because other pages may still link to them.
fn remove_others(dir: &Path, kept: &BTreeSet<String>) -> anyhow::Result<()> {
    for path in entries(dir)? {
        let ours = path.extension().is_some_and(|it| it == "svg" || it == "json");
        if ours && path.file_name().is_none_or(|it| !kept.contains(it.to_string_lossy().as_ref())) {
            std::fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
        }
    }
    Ok(())
}

/// Prepares results for publication: absolute paths in the command and the artifacts lose their folders, and only the
/// first [`ANSWERS_MAX`] differences of a target keep their answers, those in meaning before the others.
fn portable(results: &Results) -> Results {
    let mut results = results.clone();
    let mut cases: Vec<_> = results.conformance.iter_mut().flat_map(|it| &mut it.cases).collect();
    cases.retain(|it| it.expected.is_some());
    cases.sort_by_key(|it| (it.target.clone(), it.is_alike(Level::Meaning)));
    for case in cases.chunk_by_mut(|a, b| a.target == b.target).flat_map(|it| it.iter_mut().skip(ANSWERS_MAX)) {
        (case.expected, case.observed) = (None, None);
    }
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
    fn a_target_that_differs_everywhere_keeps_its_verdicts_and_some_answers() {
        let mut results = crate::tests::fixture::sample();
        let cases = &mut results.conformance.as_mut().unwrap().cases;
        *cases = vec![cases.iter().find(|it| it.expected.is_some()).unwrap().clone(); ANSWERS_MAX + 5];
        let cases = portable(&results).conformance.unwrap().cases;
        assert_eq!((cases.len(), cases.iter().flat_map(|it| &it.expected).count()), (ANSWERS_MAX + 5, ANSWERS_MAX));
    }

    #[test]
    fn an_id_that_leads_elsewhere_is_refused() {
        for id in ["", "../x", "a/b", ".hidden", "a b", "<x>"] {
            assert!(check_id(id).is_err(), "{id}");
        }
        check_id("2026-01-02T03-04-05Z-quick").unwrap();
    }
}
