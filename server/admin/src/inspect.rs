//! `tandem-server inspect`. It changes nothing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;
use tandem_common::clock::format_utc;
use tandem_persistent::backup;
use tandem_persistent::backup::file::Header;

use super::progress::reading;
use super::{Environment, Place, stored};

/// Exit code for a damaged backup or folder.
const EXIT_DAMAGED: u8 = 1;

#[derive(Debug, Args)]
pub struct Inspect {
    /// A backup file, or the home or data directory of a node [default: --home]
    #[arg(conflicts_with = "home")]
    path: Option<PathBuf>,
    #[command(flatten)]
    place: Place,
}

impl Inspect {
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<ExitCode> {
        let path = match self.path {
            Some(path) if self.place.define.is_empty() => path,
            Some(_) => anyhow::bail!("-D has no effect when you inspect a path: leave it out"),
            None => self.place.settings(environment)?.home,
        };
        let damage = if path.is_dir() { folder(&path)? } else { file(&path)? };
        damage.iter().for_each(|what| println!("Damaged: {what}"));
        if !damage.is_empty() {
            return Ok(ExitCode::from(EXIT_DAMAGED));
        }
        println!("All checksums are correct.");
        Ok(ExitCode::SUCCESS)
    }
}

/// Prints what a backup holds. Returns its damage.
fn file(path: &Path) -> anyhow::Result<Vec<String>> {
    match backup::verify(&mut reading(path, "verifying")?) {
        Ok((header, contents)) => print!("{}{contents}", of_header(path, &header)),
        Err(newer) if newer.is::<tandem_raft::core::store::StoreError>() => return Err(newer),
        Err(damage) => return Ok(vec![format!("{}: {damage:#}", path.display())]),
    }
    Ok(Vec::new())
}

/// Prints what a folder holds. Returns its damage.
fn folder(path: &Path) -> anyhow::Result<Vec<String>> {
    let data = stored::find(path)?;
    ensure!(!data.is_in_use(), "a node is running in {}: stop it, or inspect a backup of it", path.display());
    data.inspect()
}

/// The lines that say where a backup comes from.
pub(crate) fn of_header(path: &Path, header: &Header) -> String {
    let caveat = header.caveat.iter().map(|it| format!("It may lack the latest changes: {}.\n", it.escape_debug()));
    format!(
        "{}: backup of {} ({} storage), made {} UTC, format {}\n{}",
        path.display(),
        header.source.escape_debug(),
        header.storage.escape_debug(),
        format_utc(header.created_ms, "%F %T"),
        header.format,
        caveat.collect::<String>()
    )
}
