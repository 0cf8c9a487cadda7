//! `tandem-server inspect`. It changes nothing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use clap::Args;
use tandem_common::settings::storage::StorageSettings;
use tandem_database::tables::Tables;
use tandem_nacos2::{Stored, survey};
use tandem_persistent::backup::file::Header;
use tandem_persistent::backup::{self, Source};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_raft::format::UNNUMBERED;
use tandem_raft::{Configuration, PeerId};
use time::OffsetDateTime;
use time::macros::format_description;

use super::progress::reading;
use super::{Environment, Place};

/// Exit code for a damaged backup or folder.
const EXIT_DAMAGED: u8 = 1;

#[derive(Debug, Args)]
pub struct Inspect {
    /// A backup, or a node's home or data folder [default: --home]
    #[arg(conflicts_with = "home")]
    path: Option<PathBuf>,
    #[command(flatten)]
    place: Place,
}

impl Inspect {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<ExitCode> {
        let path = match self.path {
            Some(path) if self.place.define.is_empty() => path,
            Some(_) => anyhow::bail!("-D has no effect on a path: leave it out"),
            None => self.place.settings(environment)?.home,
        };
        let damage = if path.is_dir() { folder(&path)? } else { file(&path)? };
        damage.iter().for_each(|what| println!("Damaged: {what}"));
        if !damage.is_empty() {
            return Ok(ExitCode::from(EXIT_DAMAGED));
        }
        println!("All checksums are right.");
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
    for place in [survey::folder(path), path.join(survey::BELOW_DATA), path.to_owned()] {
        if let Some(stored) = Stored::read(&place)? {
            return groups(&place, &stored);
        }
    }
    let folder = Folder::find(path).with_context(|| format!("{} has no data of Tandem", path.display()))?;
    ensure!(!folder.is_in_use(), "a node runs in {}: stop it, or inspect a backup of it", path.display());
    let salvage = Salvage::of(&folder)?;
    let format = if salvage.format() > UNNUMBERED { salvage.format().to_string() } else { "1 or 2".to_owned() };
    println!("{}: data of format {format}", folder.path().display());
    let mut damage = group(&salvage, &salvage.outline()?.voters);
    salvage.cluster()?.into_iter().for_each(|id| println!("Cluster: {id}"));
    let source = Source::of_folder(&salvage, &StorageSettings::Embedded, &std::env::temp_dir());
    match source.context("the database cannot be put together; set TMPDIR to a folder with room for it")?.contents() {
        Ok(contents) => print!("{contents}"),
        Err(error) => damage.push(format!("{error:#}")),
    }
    Ok(damage)
}

/// As [`folder`], for a member of a cluster of Nacos 2.x or 3.x.
fn groups(path: &Path, stored: &Stored) -> anyhow::Result<Vec<String>> {
    println!("{}: data of a cluster of Nacos {}", path.display(), stored.version());
    let mut damage = Vec::new();
    for (name, salvage, voters) in stored.groups() {
        println!("Group {name}, of format {}", salvage.format());
        damage.extend(group(salvage, voters).iter().map(|what| format!("{name}: {what}")));
    }
    let (registry, switches) = stored.shown();
    let tables = Tables::of_file(Path::new(":memory:"))?;
    print!("{}", Source::of_registry(registry, &switches, tables, String::new())?.contents()?.without_tables());
    println!("Configurations and users are in the database server. A backup counts them.");
    Ok(damage)
}

/// Prints the state of a Raft group. Returns its damage.
fn group(salvage: &Salvage, voters: &Configuration) -> Vec<String> {
    let voters: Vec<_> = voters.voters().map(PeerId::to_string).collect();
    println!("Last change: number {}, with a snapshot at number {}", salvage.last, salvage.snapshot());
    println!("Members, by Raft port: {}", voters.join(", ").escape_debug());
    salvage.damage.iter().cloned().chain(salvage.loss()).collect()
}

/// The lines that say where a backup comes from.
pub(super) fn of_header(path: &Path, header: &Header) -> String {
    let time = OffsetDateTime::from_unix_timestamp(header.created_ms / 1000).ok();
    let time = time.and_then(|it| it.format(format_description!("[year]-[month]-[day] [hour]:[minute]:[second]")).ok());
    let caveat = header.caveat.iter().map(|it| format!("It may lack the latest changes: {}.\n", it.escape_debug()));
    format!(
        "{}: backup of {} ({} storage), made {} UTC, format {}\n{}",
        path.display(),
        header.source.escape_debug(),
        header.storage.escape_debug(),
        time.unwrap_or_default(),
        header.format,
        caveat.collect::<String>()
    )
}
