//! The file of a backup: one JSON value per line (docs/upgrade.md).
//!
//! ```text
//! {"tandemBackup":4,"createdMs":1798250000000,"source":"10.0.0.1:8848","storage":"embedded"}
//! {"table":"users","columns":["username","password","enabled"]}
//! ["nacos","$2a$10$…",1]
//! {"sha256":"… of all lines before …"}
//! ```

use std::fmt;
use std::io::{BufRead, Read as _, Write};

use anyhow::{Context as _, bail, ensure};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};
use tandem_database::Value;
use tandem_raft::format::{self, Format};

/// Maximum bytes of a line. It is twice what the largest configuration can take.
const LINE_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// Maximum bytes of a line that is no row.
const MARK_BYTES_MAX: u64 = 64 * 1024;
/// Maximum number of values in a row. The widest table has 20 columns.
const COLUMNS_MAX: usize = 256;
/// How the first line begins.
const MAGIC: &[u8] = br#"{"tandemBackup":"#;

/// The first line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    /// The data format of the program that wrote it.
    #[serde(rename = "tandemBackup")]
    pub format: Format,
    /// When it was made, ms since the epoch.
    pub created_ms: i64,
    /// The address of the node, or its folder.
    pub source: String,
    /// The storage that had the tables: `embedded` or `mysql`.
    pub storage: String,
    /// Why it may lack the latest changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caveat: Option<String>,
    /// The id of the cluster, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The version of Nacos that the node responded as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub responds_as: Option<String>,
}

impl Header {
    /// Reads the first line of a backup, and verifies nothing.
    ///
    /// # Errors
    /// If that is no header.
    pub fn read(input: &mut dyn BufRead) -> anyhow::Result<Self> {
        let mut line = Vec::new();
        input.take(MARK_BYTES_MAX).read_until(b'\n', &mut line)?;
        Ok(serde_json::from_slice(&line)?)
    }
}

/// A line between the first and the last.
#[derive(Debug, Clone, Copy)]
pub(super) enum Piece<'a> {
    /// The rows of a table with these columns follow.
    Table(&'a str, &'a [String]),
    Row(&'a [Value]),
}

/// The consumer of a backup's pieces.
pub(super) type Take<'a> = &'a mut dyn FnMut(Piece<'_>) -> anyhow::Result<()>;

#[derive(Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum Mark {
    Table { table: String, columns: Vec<String> },
    End { sha256: String },
}

#[derive(Serialize)]
#[serde(untagged)]
enum Cell<'a> {
    Null,
    Integer(i64),
    Text(&'a str),
}

fn hex(sum: Sha256) -> String {
    sum.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Writes a backup of the pieces that `give` passes on. It is complete only if no error is returned.
pub(super) fn write(
    out: &mut dyn Write,
    header: &Header,
    give: impl FnOnce(Take<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut sum = Sha256::new();
    let mut put = |mut line: Vec<u8>| {
        line.push(b'\n');
        sum.update(&line);
        out.write_all(&line)
    };
    put(serde_json::to_vec(header)?)?;
    give(&mut |piece| {
        let line = match piece {
            Piece::Table(name, columns) => {
                serde_json::to_vec(&Mark::Table { table: name.to_owned(), columns: columns.to_vec() })
            }
            Piece::Row(values) => serde_json::to_vec(&values.iter().map(cell).collect::<Vec<_>>()),
        };
        Ok(put(line?)?)
    })?;
    writeln!(out, "{}", serde_json::to_string(&Mark::End { sha256: hex(sum) })?)?;
    Ok(out.flush()?)
}

fn cell(value: &Value) -> Cell<'_> {
    match value {
        Value::Null => Cell::Null,
        Value::Integer(number) => Cell::Integer(*number),
        Value::Text(text) => Cell::Text(text),
    }
}

/// The values of a line. A generic JSON tree would take forty times the bytes of a line full of small values.
#[derive(Default)]
struct Row(Vec<Value>);

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_seq(Row::default())
    }
}

impl<'de> Visitor<'de> for Row {
    type Value = Row;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "at most {COLUMNS_MAX} values")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut cells: A) -> Result<Row, A::Error> {
        while let Some(cell) = cells.next_element::<&RawValue>()? {
            if self.0.len() == COLUMNS_MAX {
                return Err(A::Error::invalid_length(COLUMNS_MAX + 1, &self));
            }
            self.0.push(match cell.get() {
                "null" => Value::Null,
                text if text.starts_with('"') => serde_json::from_str::<String>(text).map_err(A::Error::custom)?.into(),
                other => Value::Integer(
                    other.parse().map_err(|_| A::Error::custom("a value is neither a string nor a whole number"))?,
                ),
            });
        }
        Ok(self)
    }
}

/// Passes on the pieces of a backup. They are right only if no error is returned.
pub(super) fn read(input: &mut dyn BufRead, take: Take<'_>) -> anyhow::Result<Header> {
    ensure!(input.fill_buf()?.starts_with(MAGIC), "it is not a Tandem backup, or it is compressed or damaged");
    let (mut sum, mut line, mut header) = (Sha256::new(), Vec::new(), None);
    for number in 1u64.. {
        line.clear();
        let bytes_max = if input.fill_buf()?.starts_with(b"[") { LINE_BYTES_MAX } else { MARK_BYTES_MAX };
        input.take(bytes_max).read_until(b'\n', &mut line)?;
        ensure!(line.len() as u64 != LINE_BYTES_MAX, "line {number} has more than {} MiB", LINE_BYTES_MAX >> 20);
        ensure!(line.len() as u64 != bytes_max, "it is damaged at line {number}, which is too long");
        ensure!(line.ends_with(b"\n"), "it is truncated at line {number}");
        let damaged = || format!("it is damaged at line {number}");
        match &header {
            None => {
                let first: serde_json::Value = serde_json::from_slice(&line).with_context(damaged)?;
                let found = first["tandemBackup"].as_u64().and_then(|it| it.try_into().ok()).with_context(damaged)?;
                format::check(found, "the backup")?;
                header = Some(Header::deserialize(first).with_context(damaged)?);
            }
            Some(_) if line.starts_with(b"[") => {
                let Row(values) = serde_json::from_slice(&line).with_context(damaged)?;
                take(Piece::Row(&values)).with_context(|| format!("at line {number}"))?;
            }
            Some(_) => match serde_json::from_slice(&line).with_context(damaged)? {
                Mark::Table { table, columns } => take(Piece::Table(&table, &columns))?,
                Mark::End { sha256 } if sha256 == hex(sum.clone()) => break,
                Mark::End { .. } => bail!("it is damaged: its checksum is wrong"),
            },
        }
        sum.update(&line);
    }
    ensure!(input.fill_buf()?.is_empty(), "it has extra data after its end");
    header.context("it is empty")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written() -> (Vec<u8>, Vec<Value>) {
        let row = vec![Value::Null, Value::Integer(i64::MIN), "line\nbreak \" 中😀\u{0}".into()];
        let (source, storage) = ("here".to_owned(), "embedded".to_owned());
        let header = Header {
            format: format::FORMAT,
            created_ms: 1,
            source,
            storage,
            caveat: None,
            cluster: None,
            responds_as: None,
        };
        let mut bytes = Vec::new();
        let columns = ["a", "b", "c"].map(str::to_owned);
        write(&mut bytes, &header, |take| take(Piece::Table("t", &columns)).and_then(|()| take(Piece::Row(&row))))
            .unwrap();
        (bytes, row)
    }

    fn rows(mut bytes: &[u8]) -> anyhow::Result<Vec<Value>> {
        let mut found = Vec::new();
        read(&mut bytes, &mut |piece| {
            if let Piece::Row(values) = piece {
                found.extend_from_slice(values);
            }
            Ok(())
        })?;
        Ok(found)
    }

    #[test]
    fn every_cut_and_every_changed_bit_is_noticed() {
        let (bytes, row) = written();
        assert_eq!(rows(&bytes).unwrap(), row);
        for at in 0..bytes.len() {
            assert!(rows(&bytes[..at]).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[at] ^= 1 << bit;
                assert!(rows(&changed).is_err(), "bit {bit} of byte {at}");
            }
        }
        assert!(rows(&[&bytes[..], b"x"].concat()).is_err());
    }

    #[test]
    fn a_newer_backup_is_refused_as_such() {
        let refusal = rows(b"{\"tandemBackup\":99,\"other\":[]}\n").unwrap_err().to_string();
        assert!(refusal.contains("format 99") && refusal.contains("newer release"), "{refusal}");
    }
}
