//! The server of a former commit, for the target `tandem@COMMIT`. It is built from the repository once, and only the
//! program stays in the cache, under the full commit id.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};

use super::progress::Progress;
use super::reference::{cache_dir, lock};
use super::spec::Commit;
use super::tandem::{PROGRAM, build_with, checkout};
use crate::guard::Guard;

/// The cheapest build that behaves like a release: no optimisation and no debug assertions. Logins would take seconds
/// without optimised password hashing.
const PROFILE: [&str; 6] = [
    "profile.former.inherits='release'",
    "profile.former.opt-level=0",
    "profile.former.lto='off'",
    "profile.former.codegen-units=16",
    "profile.former.package.bcrypt.opt-level=3",
    "profile.former.package.blowfish.opt-level=3",
];

/// A commit of this project in a repository.
#[derive(Debug)]
pub(super) struct Source {
    repository: PathBuf,
    /// The full commit id.
    id: String,
}

impl Source {
    /// Looks for the commit in the checkout from which cargo runs the harness, or else in the working directory.
    ///
    /// # Errors
    /// When there is no repository, or it lacks the commit, or the commit is not one of this project.
    pub(super) fn find(commit: &Commit) -> anyhow::Result<Self> {
        Self::find_in(&checkout().unwrap_or_else(|| ".".into()), commit)
    }

    fn find_in(dir: &Path, commit: &Commit) -> anyhow::Result<Self> {
        let repository = git(dir, &["rev-parse", "--show-toplevel"]).with_context(|| {
            format!("tandem@{commit} is built from Tandem's git repository, so run the harness in a clone of it")
        })?;
        let repository = PathBuf::from(repository);
        let place = repository.display();
        // A branch may have a name that looks like the beginning of another commit's id.
        let id = git(&repository, &["rev-parse", "--verify", "--quiet", &format!("{commit}^{{commit}}")]);
        let Some(id) = id.ok().filter(|id| id.starts_with(&commit.to_string())) else {
            if git(&repository, &["rev-parse", "--is-shallow-repository"])? == "true" {
                bail!("{place} is a shallow clone without the commit {commit}; run `git fetch --unshallow`");
            }
            bail!(
                "{place} has no commit {commit}, or several commits begin with it; `git log --oneline` lists the \
                 commits"
            );
        };
        let manifest = git(&repository, &["show", &format!("{id}:server/Cargo.toml")]).unwrap_or_default();
        ensure!(manifest.contains(&format!("name = \"{PROGRAM}\"")), "the commit {commit} of {place} has no {PROGRAM}");
        Ok(Self { repository, id })
    }

    /// The path of the program in the cache. Blocks for minutes if cargo has to build it.
    pub(super) fn program(&self, guard: &Guard, progress: &dyn Progress) -> anyhow::Result<PathBuf> {
        let dir = cache_dir()?.join(PROGRAM).join(&self.id);
        std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let dir = dir.canonicalize().with_context(|| format!("cannot find {}", dir.display()))?;
        let what = format!("{PROGRAM} of {}", self.id);
        let _lock = lock(&dir.join("lock"), &what, progress)?;
        let program = dir.join(PROGRAM);
        if !program.is_file() {
            progress.line(&format!("building {what} (needed only once)"));
            let sources = tempfile::Builder::new()
                .prefix("build-")
                .tempdir_in(&dir)
                .with_context(|| format!("cannot create a directory in {}", dir.display()))?;
            guard.dir(sources.path());
            self.unpack(sources.path())?;
            let built = self.build(sources.path(), guard, progress)?;
            std::fs::rename(built, &program).with_context(|| format!("cannot create {}", program.display()))?;
        }
        Ok(program)
    }

    fn unpack(&self, into: &Path) -> anyhow::Result<()> {
        let archive = into.join("sources.tar");
        let args = ["archive".as_ref(), "--output".as_ref(), archive.as_os_str(), OsStr::new(&self.id)];
        output(Command::new("git").args(args).current_dir(&self.repository))?;
        output(Command::new("tar").args(["-x", "--no-same-owner", "-f"]).arg(&archive).current_dir(into)).map(drop)
    }

    fn build(&self, sources: &Path, guard: &Guard, progress: &dyn Progress) -> anyhow::Result<PathBuf> {
        let select = |cargo: &mut Command| {
            cargo
                .args(["build", "--locked", "--package", PROGRAM, "--bin", PROGRAM, "--profile", "former"])
                .args(PROFILE.iter().flat_map(|setting| ["--config", setting]))
                .args(["--target-dir", "target"])
                .env("TANDEM_COMMIT", &self.id);
        };
        build_with(sources, select, guard, progress)
    }
}

fn git(dir: &Path, args: &[&str]) -> anyhow::Result<String> {
    output(Command::new("git").args(args).current_dir(dir))
}

/// Runs a tool and returns its trimmed output. The error has the first line of its complaint.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let tool = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("cannot run {tool}"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{tool} failed: {}", complaint.lines().next().unwrap_or_default());
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits a manifest with this package name, and returns the commit id.
    fn commit(dir: &Path, package: &str) -> String {
        std::fs::create_dir_all(dir.join("server")).unwrap();
        std::fs::write(dir.join("server/Cargo.toml"), format!("[package]\nname = \"{package}\"\n")).unwrap();
        git(dir, &["init"]).unwrap();
        git(dir, &["add", "."]).unwrap();
        let settings = ["-c", "user.name=t", "-c", "user.email=t@example.org", "-c", "commit.gpgsign=false"];
        git(dir, &[&settings[..], &["commit", "--message", package]].concat()).unwrap();
        git(dir, &["rev-parse", "HEAD"]).unwrap()
    }

    fn find(dir: &Path, commit: &str) -> Result<Source, String> {
        Source::find_in(dir, &commit.parse().unwrap()).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn a_short_id_gives_the_sources_of_its_commit_from_any_folder_of_the_repository() {
        let (dir, into) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let id = commit(dir.path(), PROGRAM);
        commit(dir.path(), "later");
        let source = find(&dir.path().join("server"), &id[..7].to_uppercase()).unwrap();
        assert_eq!(source.id, id);
        source.unpack(into.path()).unwrap();
        assert!(std::fs::read_to_string(into.path().join("server/Cargo.toml")).unwrap().contains(PROGRAM));
    }

    #[test]
    fn an_error_says_why_the_commit_cannot_be_built() {
        let (dir, clone) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (dir, clone) = (dir.path(), clone.path());
        assert!(find(dir, "26ea54e").unwrap_err().contains("run the harness in a clone"));
        let (first, second) = (commit(dir, PROGRAM), commit(dir, "other"));
        git(dir, &["branch", "26ea54e", &first]).unwrap();
        assert!(find(dir, "26ea54e").unwrap_err().contains("has no commit 26ea54e"));
        assert!(find(dir, &second).unwrap_err().ends_with("has no tandem-server"));
        git(clone, &["clone", "--depth=1", &format!("file://{}", dir.display()), "."]).unwrap();
        assert!(find(clone, &first).unwrap_err().contains("git fetch --unshallow"));
    }
}
