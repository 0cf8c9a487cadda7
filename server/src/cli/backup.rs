//! `tandem-server backup`. The file gets its name only after it was read back and found whole.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use http::StatusCode;
use tandem_persistent::backup;
use tandem_raft::paced;
use tokio::runtime::Handle;

use super::progress::{BUFFER_BYTES, Progress, reading};
use super::remote::{self, Call, Login, Remote};
use super::{Environment, Place, generations, inspect, local_url, stored};
use crate::home::{self, memory::Memory};
use crate::http::operators::backup::PATH;

#[derive(Debug, Args)]
pub struct Backup {
    /// The file to write; with --keep, its folder
    file: PathBuf,
    /// A running node, such as http://10.0.0.1:8848 [default: the node in --home, running or stopped]
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// An administrator, where callers must log in; the password is read from NACOS_PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// PEM file with the issuers to trust at an https URL [default: the public authorities]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Replace the file if it exists; one of another cluster is renamed
    #[arg(long)]
    force: bool,
    /// Name the file by the time, and keep so many of them in the folder, and the last one of every other cluster
    #[arg(long, value_name = "COUNT", conflicts_with = "force")]
    keep: Option<NonZeroU16>,
    #[command(flatten)]
    place: Place,
}

impl Backup {
    pub(super) fn run(self, mut environment: Environment) -> anyhow::Result<()> {
        let Backup { file, from, user, cacert, force, keep, place } = self;
        let file = if keep.is_some() { generations::next_in(&file)? } else { file };
        let login = Login::of_flag(user, &mut environment);
        let settings = if from.is_some() { place.settings(environment) } else { place.with_storage(environment) }?;
        let shown = file.display();
        ensure!(!file.is_dir(), "{shown} is a folder: name a file in it, or add --keep COUNT");
        ensure!(force || !file.exists(), "{shown} exists: choose another name, or add --force");
        let beside = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let unfinished = tempfile::Builder::new().prefix(".tandem-").tempfile_in(beside);
        let unfinished = unfinished.with_context(|| format!("cannot write into {}", beside.display()))?;
        let mut out = BufWriter::with_capacity(
            BUFFER_BYTES,
            Progress::new(paced::Writer::new(unfinished.as_file()), "writing", None),
        );

        let fetch = |url: &str, out| {
            let node = Remote::new(url, &settings.context_path, login, cacert.as_deref())?;
            Handle::current().block_on(download(&node, out)).with_context(|| format!("no backup from {}", node.base))
        };
        match from {
            Some(url) => fetch(&url, &mut out)?,
            None => match stored::of_home(&settings.home)
                .map_err(|why| anyhow!("{why:#}, or a running node with --from URL"))?
            {
                data if data.is_in_use() => fetch(&local_url(&settings), &mut out)?,
                data => {
                    let version = Memory::of(&settings.home).unwrap_or_default().responds_as;
                    let source = data.backup(&settings.storage, beside)?;
                    source
                        .of_cluster(home::cluster_id(&settings.home), version)
                        .write(&mut out)
                        .context("no backup")?;
                }
            },
        }
        drop(out);

        unfinished.as_file().sync_all()?;
        let verified = backup::verify(&mut reading(unfinished.path(), "verifying")?);
        let (header, contents) = verified.context("what was received is no whole backup")?;
        if force {
            generations::spare_other_cluster(&file, &header)?;
        }
        let named = if force { unfinished.persist(&file) } else { unfinished.persist_noclobber(&file) };
        named.map_err(|it| it.error).with_context(|| format!("cannot write {shown}"))?;
        File::open(beside)?.sync_all()?;
        print!("{}{contents}", inspect::of_header(&file, &header));
        keep.map_or(Ok(()), |count| generations::prune(beside, count))
    }
}

async fn download(node: &Remote, out: &mut dyn Write) -> anyhow::Result<()> {
    let answer = node.begin(&Call { path: PATH, ..Call::default() }).await?;
    match answer.status() {
        StatusCode::OK => {}
        StatusCode::FORBIDDEN => return Err(node.forbidden()),
        StatusCode::NOT_FOUND => bail!(
            "it is no Tandem node with backups, or has another context path; stop an older one, and back up its folder"
        ),
        status => bail!("the node answers {}", remote::shown(status, &remote::whole(answer).await?.1)),
    }
    let mut body = answer.into_body();
    while let Some(piece) = remote::piece(&mut body).await? {
        out.write_all(&piece)?;
    }
    Ok(out.flush()?)
}
