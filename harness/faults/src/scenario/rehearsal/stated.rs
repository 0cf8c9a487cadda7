//! Has `tandem-server` read an operator's files and variables, so that the rehearsal sees what a node would.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// What the copy has of its own. `check` judges the real values at each step, and names the lines to change.
const OF_THE_COPY: [&str; 7] = [
    "-Dnacos.member.list=127.0.0.1:8848",
    "-Ddb.url.0=jdbc:mysql://127.0.0.1/nacos",
    "-Ddb.user.0=copy",
    "-Ddb.password.0=copy",
    "-Dnacos.core.auth.server.identity.key=identity-of-a-copy",
    "-Dnacos.core.auth.server.identity.value=5c1f0e7a93b24d68a0c7e1f4b8d2963e",
    "-Dnacos.core.auth.plugin.nacos.token.secret.key=5c1f0e7a93b24d68a0c7e1f4b8d2963e7b4a1d09c6e3f8520e9d7c4b1a6f3e82",
];

/// All that the files and variables of a node state. Its secrets are replaced by random ones.
#[derive(Debug, Deserialize)]
pub struct Stated {
    pub(super) values: BTreeMap<String, String>,
    /// The keys whose placeholders have no value, each with a sentence that says so.
    pub(super) unresolved: BTreeMap<String, String>,
}

impl Stated {
    /// Reads a folder `conf`, or its main file, with the variables of this process. Also returns why no Tandem node would
    /// start with them, if so.
    ///
    /// # Errors
    /// When the files cannot be read.
    pub fn read(server: &Path, conf: &Path) -> Result<(Self, Option<String>)> {
        let conf = conf.canonicalize()?;
        let (folder, file) = match conf.parent().filter(|_| conf.is_file()) {
            Some(folder) => (folder, conf.clone()),
            None => (conf.as_path(), conf.join("application.properties")),
        };
        ensure!(file.is_file(), "the directory has no application.properties");
        // A node reads below its home, and the folder may have any name.
        let home = tempfile::tempdir()?;
        let (own_conf, main) = (home.path().join("conf"), "application.properties");
        std::fs::create_dir(&own_conf)?;
        symlink(&file, own_conf.join(main))?;
        for entry in folder.read_dir()?.flatten().filter(|it| it.file_name() != main) {
            symlink(entry.path(), own_conf.join(entry.file_name()))?;
        }
        symlink(folder.join("../init.d"), home.path().join("init.d"))?;

        let ask = |flags: &[&str]| {
            Command::new(server).arg("copy-settings").arg("--home").arg(home.path()).args(flags).output()
        };
        let with_real_paths = |said: &[u8]| {
            String::from_utf8_lossy(said).trim().replace(&*own_conf.to_string_lossy(), &folder.to_string_lossy())
        };
        let read = ask(&[])?;
        let mut stated: Self =
            serde_json::from_slice(&read.stdout).ok().with_context(|| with_real_paths(&read.stderr))?;
        stated.unresolved.values_mut().for_each(|it| *it = with_real_paths(it.as_bytes()));
        let judged = ask(&OF_THE_COPY)?;
        Ok((stated, (!judged.status.success()).then(|| with_real_paths(&judged.stderr))))
    }
}
