//! Keeps the configuration files and logs of a node, without their secrets.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use tandem_results::secrets;
use tempfile::NamedTempFile;

use super::runtime::Runtime;

/// Copies the files of a node into a folder. The part that a failed copy leaves there is masked too.
pub(super) async fn keep(node: &dyn Runtime, folder: &Path) -> Result<()> {
    let copied = node.keep_logs(folder).await;
    mask_folder(folder).with_context(|| format!("cannot mask the secrets in {}", folder.display()))?;
    copied
}

/// Masks all files below a folder. Links are not followed.
fn mask_folder(folder: &Path) -> io::Result<()> {
    if !folder.is_dir() {
        return Ok(());
    }
    // The list is complete before the first temporary file appears in the folder.
    let entries: Vec<fs::DirEntry> = fs::read_dir(folder)?.collect::<io::Result<_>>()?;
    for entry in entries {
        let kind = entry.file_type()?;
        if kind.is_dir() {
            mask_folder(&entry.path())?;
        } else if kind.is_file() {
            mask_file(&entry.path(), folder)?;
        }
    }
    Ok(())
}

/// Works line by line, because a log may be larger than the memory. A line without a secret keeps its bytes.
fn mask_file(path: &Path, folder: &Path) -> io::Result<()> {
    let has_properties = path.extension().is_some_and(|extension| extension == "properties");
    let mut source = BufReader::new(File::open(path)?);
    let mut copy = BufWriter::new(NamedTempFile::new_in(folder)?);
    let mut line = Vec::new();
    while source.read_until(b'\n', &mut line)? > 0 {
        let text = String::from_utf8_lossy(&line);
        let masked = match text.split_once('=').filter(|_| has_properties) {
            Some((key, value)) if secrets::is_secret_property(key.trim()) && !value.trim().is_empty() => {
                format!("{key}={}\n", secrets::MASK)
            }
            _ => secrets::masked(&text),
        };
        copy.write_all(if masked == text { &line } else { masked.as_bytes() })?;
        line.clear();
    }
    let copy = copy.into_inner()?;
    copy.as_file().set_permissions(source.get_ref().metadata()?.permissions())?;
    copy.persist(path)?;
    Ok(())
}
