//! Histories on disk: one event per line, as JSON.

use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Event, Header, prose, restarts};
use crate::secrets;

/// Maximum number of events that are kept. A run of ten minutes has half a million.
pub(super) const EVENTS_MAX: usize = 5_000_000;

/// Writes a history as JSON lines, without secrets.
///
/// # Errors
/// When the file cannot be written.
pub fn write<E: Serialize>(path: &Path, events: &[E]) -> Result<()> {
    let failed = || format!("cannot write {}", path.display());
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).with_context(failed)?;
    }
    let mut file = BufWriter::new(std::fs::File::create(path).with_context(failed)?);
    for event in events {
        let line = masked_line(event).with_context(failed)?;
        writeln!(file, "{line}").with_context(failed)?;
    }
    file.flush().with_context(failed)
}

fn masked_line(event: &impl Serialize) -> serde_json::Result<String> {
    let line = serde_json::to_string(event)?;
    if !secrets::may_hold_secret(&line) {
        return Ok(line);
    }
    let mut json = serde_json::to_value(event)?;
    secrets::mask_json(&mut json);
    Ok(json.to_string())
}

/// Reads a history from JSON lines.
///
/// # Errors
/// When the file cannot be read, or a line is not a valid event.
pub fn read<E: DeserializeOwned>(path: &Path) -> Result<Vec<E>> {
    let file = std::fs::File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut events = Vec::new();
    for (number, line) in BufReader::new(file).lines().enumerate().take(EVENTS_MAX) {
        let line = line.with_context(|| format!("cannot read {}", path.display()))?;
        let event = serde_json::from_str(&line)
            .with_context(|| format!("line {} of {} is not a valid event", number + 1, path.display()))?;
        events.push(event);
    }
    Ok(events)
}

/// Reads the history of a scenario, in the format of this or any earlier release.
///
/// # Errors
/// As [`read`].
pub fn load(path: &Path) -> Result<Vec<Event>> {
    read(path).map(prose::converted).or_else(|error| read(path).map(restarts::events).map_err(|_| error))
}

/// The header of a scenario's history. Today's files begin with it.
///
/// # Errors
/// As [`load`], and for a history without one.
pub fn header(path: &Path) -> Result<Header> {
    let of = |event| if let Event::Run(header) = event { Some(header) } else { None };
    let first = std::fs::File::open(path).ok().and_then(|file| BufReader::new(file).lines().next()?.ok());
    match first.and_then(|line| of(serde_json::from_str(&line).ok()?)) {
        Some(header) => Ok(header),
        None => load(path)?
            .into_iter()
            .find_map(of)
            .with_context(|| format!("{} lacks the header event that begins a history", path.display())),
    }
}
