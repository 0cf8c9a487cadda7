//! `tandem-server backup`. The file gets its name only after it was read back and found whole.

use std::fs::File;
use std::io::BufWriter;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use http::Uri;
use tandem_common::settings::Settings;
use tandem_persistent::backup::{self, Source};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_raft::paced;
use tokio::runtime::Handle;

use super::download::download;
use super::progress::{BUFFER_BYTES, Progress, reading};
use super::{Environment, Place, inspect};
use crate::cli_probe;

/// The variable with the password of `--user`. Other users of a host can see a command line.
const PASSWORD: &str = "NACOS_PASSWORD";

#[derive(Debug, Args)]
pub struct Backup {
    /// The file to write
    file: PathBuf,
    /// A running node, such as http://10.0.0.1:8848 [default: the node in --home, running or stopped]
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// An administrator, where callers must log in; the password is read from NACOS_PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    place: Place,
}

impl Backup {
    pub(super) fn run(self, mut environment: Environment) -> anyhow::Result<()> {
        let Backup { file, from, user, force, place } = self;
        let password = environment.remove(PASSWORD);
        ensure!(user.is_none() || password.is_some(), "--user needs the password in the variable {PASSWORD}");
        let (settings, shown) = (place.settings(environment)?, file.display());
        ensure!(!file.is_dir(), "{shown} is a folder: name a file in it");
        ensure!(force || !file.exists(), "{shown} exists: choose another name, or add --force");
        let beside = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let unfinished = tempfile::Builder::new().prefix(".tandem-").tempfile_in(beside);
        let unfinished = unfinished.with_context(|| format!("cannot write into {}", beside.display()))?;
        let mut out = BufWriter::with_capacity(
            BUFFER_BYTES,
            Progress::new(paced::Writer::new(unfinished.as_file()), "writing", None),
        );

        let folder = Folder::of_home(&settings.home);
        let running = match from {
            Some(url) => Some(with_context_path(&url, &settings)?),
            None if !folder.exists() => bail!(
                "{} has no data of Tandem: name a node's folder with --home DIR, or a running node with --from URL",
                settings.home.display()
            ),
            None => folder.is_in_use().then(|| local(&folder, &settings)),
        };
        match running {
            Some(base) => {
                let fetched =
                    Handle::current().block_on(download(&base, user.as_deref().zip(password.as_deref()), &mut out));
                fetched.with_context(|| format!("no backup from {base}"))?;
            }
            None => of_folder(&folder, &settings, beside)?.write(&mut out).context("no backup")?,
        }
        drop(out);

        unfinished.as_file().sync_all()?;
        let verified = backup::verify(&mut reading(unfinished.path(), "verifying")?);
        let (header, contents) = verified.context("what was received is no whole backup")?;
        let named = if force { unfinished.persist(&file) } else { unfinished.persist_noclobber(&file) };
        named.map_err(|it| it.error).with_context(|| format!("cannot write {shown}"))?;
        File::open(beside)?.sync_all()?;
        print!("{}{contents}", inspect::of_header(&file, &header));
        Ok(())
    }
}

fn of_folder(folder: &Folder, settings: &Settings, scratch: &Path) -> anyhow::Result<Source> {
    let salvage = Salvage::of(folder)?;
    if let Some(loss) = salvage.loss() {
        let damage = salvage.damage.join("; ");
        bail!("{damage}; {loss}: back up another member, or accept that with `tandem-server recover --force` first");
    }
    salvage.damage.iter().for_each(|what| eprintln!("damaged, without a loss: {what}"));
    Source::of_folder(&salvage, &settings.storage, scratch)
}

fn local(folder: &Folder, settings: &Settings) -> String {
    let address = SocketAddr::new(cli_probe::host(settings.listen), folder.port().unwrap_or(settings.port));
    format!("http://{address}{}", settings.context_path)
}

/// A URL without a path gets the context path of the settings.
fn with_context_path(url: &str, settings: &Settings) -> anyhow::Result<String> {
    let uri = url.parse::<Uri>().ok().filter(|it| it.scheme_str() == Some("http") && it.query().is_none());
    let uri =
        uri.filter(|_| !url.contains('@')).context("--from must be like http://HOST:PORT or http://HOST:PORT/nacos")?;
    let path = if uri.path() == "/" { &settings.context_path } else { "" };
    Ok(format!("{}{path}", url.trim_end_matches('/')))
}
