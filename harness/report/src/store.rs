//! Reads and writes `results.json`. Writes are atomic, and read errors name the file and the problem.
//!
//! Both directions mask secrets, because a file of an earlier release may hold some.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde::Deserialize;
use tandem_results::{Fault, Results, SCHEMA};
use tandem_text::Text;

/// Name of the file inside a run's folder.
pub(crate) const RESULTS_FILE: &str = "results.json";

/// Maximum size of a readable file after decompression, in bytes. A full run has a few megabytes.
const RESULTS_BYTES_MAX: u64 = 512 << 20;

/// Writes `results.json` into `out` atomically: readers see either the old or the new file.
///
/// # Errors
/// When the file cannot be written, or when a figure is not a finite number, which JSON cannot represent.
pub fn write_results(results: &Results, out: &Path) -> anyhow::Result<PathBuf> {
    std::fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let path = out.join(RESULTS_FILE);
    let mut results = results.clone();
    results.mask_secrets()?;
    let mut text = serde_json::to_string_pretty(&results).context("cannot encode the results")?;
    text.push('\n');
    parse(&text).with_context(|| {
        format!("the results for {} could not be read back, so they were not written", path.display())
    })?;
    write_atomically(&path, text.as_bytes())?;
    Ok(path)
}

/// Reads the results of a run. `dir` is the run's folder or the file itself, which has gzip if its name ends in `.gz`.
///
/// # Errors
/// When the file is missing, is not JSON, or does not match the schema. The message names the file and the problem.
pub fn load(dir: &Path) -> anyhow::Result<Results> {
    let path = if dir.is_file() { dir.to_path_buf() } else { dir.join(RESULTS_FILE) };
    let file =
        tandem_text::open_unpacked(&path).with_context(|| format!("cannot open the results {}", path.display()))?;
    let text = read_text(file).with_context(|| format!("cannot read {}", path.display()))?;
    let mut results = parse(&text).with_context(|| format!("{} is not a valid results file", path.display()))?;
    results.faults.iter_mut().for_each(Fault::withdraw_early_failure);
    results.mark_inconclusive();
    results.update_released_cases();
    results.update_released_texts();
    results.mask_secrets()?;
    Ok(results)
}

fn read_text(source: impl Read) -> anyhow::Result<String> {
    Ok(Text::decode(&tandem_text::read_at_most(source, RESULTS_BYTES_MAX)?)?.into_string()?)
}

/// The field that identifies the format of the file.
#[derive(Deserialize)]
struct Head {
    schema: Option<String>,
}

fn parse(text: &str) -> anyhow::Result<Results> {
    let head: Head = serde_json::from_str(text).context("it is not a JSON object")?;
    match head.schema.as_deref() {
        Some(SCHEMA) => {}
        Some(other) => bail!("its schema is `{other}`; this version reads `{SCHEMA}`"),
        None => bail!("it has no `schema` field; this version reads `{SCHEMA}`"),
    }
    serde_json::from_str(text).with_context(|| format!("it does not match the schema `{SCHEMA}`"))
}

/// Writes a temporary file in the same folder, then renames it.
pub(super) fn write_atomically(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    let write = || -> std::io::Result<()> {
        let mut file = tempfile::Builder::new().prefix(".report").tempfile_in(dir)?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        // Temporary files are private, but reports must be readable for others.
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt;
            file.as_file().set_permissions(std::fs::Permissions::from_mode(0o644))?;
        }
        file.persist(path)?;
        Ok(())
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
