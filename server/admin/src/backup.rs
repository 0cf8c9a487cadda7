//! `tandem-server backup`. The file gets its name only after it was read back and found whole.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use http::StatusCode;
use tandem_node::command_api::BACKUP;
use tandem_node::home;
use tandem_node::home::memory::Memory;
use tandem_persistent::backup;
use tandem_raft::paced;
use tandem_settings::Settings;
use tokio::runtime::Handle;

use super::progress::{BUFFER_BYTES, Progress, reading};
use super::remote::{self, Call, Login, Remote};
use super::unfinished::{Unfinished, take_turn};
use super::{Environment, Place, generations, inspect, local, stored};

#[derive(Debug, Args)]
pub struct Backup {
    /// The file to write, or with --keep, the directory for the backups
    file: PathBuf,
    /// A running node, such as http://10.0.0.1:8848 [default: the node in --home, running or stopped]
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// An administrator, if authentication is enabled; the password is read from NACOS_PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// PEM file with the CA certificates to trust for an https URL [default: the public CAs]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Replace an existing file; a backup of another cluster, or from before a loss of data, is renamed instead
    #[arg(long)]
    force: bool,
    /// Keep this many numbered backups in the directory, and the last backup of another cluster or before a data loss
    #[arg(long, value_name = "COUNT", conflicts_with = "force")]
    keep: Option<NonZeroU16>,
    #[command(flatten)]
    place: Place,
}

impl Backup {
    pub(crate) fn run(self, mut environment: Environment) -> anyhow::Result<()> {
        let login = Login::of_flag(self.user.clone(), &mut environment);
        let settings = match self.from {
            Some(_) => self.place.settings(environment)?,
            None => self.place.with_storage(environment)?,
        };
        let folder = self.checked_folder()?;
        let unfinished =
            Unfinished::begin(folder).with_context(|| format!("cannot write into {}", folder.display()))?;
        self.write(&unfinished, &settings, login)?;

        let written = unfinished.file;
        written.as_file().sync_all()?;
        let verified = backup::verify(&mut reading(written.path(), "verifying")?);
        let (header, contents) = verified.context("the download is not a complete backup")?;

        let _turn = take_turn(folder);
        let file = if self.keep.is_some() { generations::next_in(folder)? } else { self.file.clone() };
        if self.force {
            generations::spare_former(&file, written.path())?;
        }
        let named = if self.force { written.persist(&file) } else { written.persist_noclobber(&file) };
        named.map_err(|it| it.error).with_context(|| format!("cannot write {}", file.display()))?;
        File::open(folder)?.sync_all()?;
        print!("{}{contents}", inspect::of_header(&file, &header));
        self.keep.map_or(Ok(()), |count| generations::prune(folder, count))
    }

    /// The folder that gets the backup, if the arguments allow that.
    fn checked_folder(&self) -> anyhow::Result<&Path> {
        let shown = self.file.display();
        if self.keep.is_some() {
            ensure!(self.file.is_dir(), "--keep needs a directory, but {shown} is not a directory");
            return Ok(&self.file);
        }
        ensure!(!self.file.is_dir(), "{shown} is a directory: specify a file in it, or add --keep COUNT");
        ensure!(self.force || !self.file.exists(), "{shown} exists: choose another name, or add --force");
        Ok(self.file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new(".")))
    }

    /// Writes the data of the running or stopped node.
    fn write(&self, unfinished: &Unfinished, settings: &Settings, login: Login) -> anyhow::Result<()> {
        let file = paced::Writer::new(unfinished.file.as_file());
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, Progress::new(file, "writing", None));
        let node = if let Some(url) = &self.from {
            Remote::new(url, &settings.context_path, login, self.cacert.as_deref())?
        } else {
            let data = stored::of_home(&settings.home);
            let data = data.map_err(|why| anyhow!("{why:#}, or a running node with --from URL"))?;
            if !data.is_in_use() {
                let version = Memory::of(&settings.home).unwrap_or_default().responds_as;
                let source = data.backup(&settings.storage, unfinished.folder.path())?;
                return source
                    .of_cluster(home::cluster_id(&settings.home), version)
                    .write(&mut out)
                    .context("no backup");
            }
            local::connect(settings, login, "specify the node with --from URL")?
        };
        Handle::current()
            .block_on(download(&node, &mut out))
            .with_context(|| format!("cannot make a backup from {}", node.base))
    }
}

async fn download(node: &Remote, out: &mut dyn Write) -> anyhow::Result<()> {
    let answer = node.begin(&Call { path: BACKUP, ..Call::default() }).await?;
    match answer.status() {
        StatusCode::OK => {}
        StatusCode::FORBIDDEN => return Err(node.forbidden()),
        StatusCode::NOT_FOUND => bail!(
            "the server is not a Tandem node that supports backups, or it has another context path; for an older \
             Tandem node, stop it and back up its home directory"
        ),
        status => bail!("the node responded with {}", node.explain(status, &remote::whole(answer).await?.1).await),
    }
    let mut body = answer.into_body();
    while let Some(piece) = remote::piece(&mut body).await? {
        out.write_all(&piece)?;
    }
    Ok(out.flush()?)
}
