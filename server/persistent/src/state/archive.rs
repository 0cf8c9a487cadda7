//! `naming_persistent.zip`: one file per key, as in official members (compat/spec/jraft.md §7).

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use tandem_naming::datum::keys::namespace;
use tandem_raft::private;
use tandem_raft::snapshot::is_file_name;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use super::KeyValues;

/// The file of a snapshot with the naming data.
pub(crate) const FILE: &str = "naming_persistent.zip";
/// The file inside the archive with the keys that are no file names, which only a standalone node accepts: pairs of key
/// and value in base64, as JSON.
const ODD_KEYS: &str = "tandem_keys";
/// The folder inside the archive.
const FOLDER: &str = "naming_persistent";
/// Maximum unpacked size, bytes. It is far more than any cluster contains, and protects against damaged archives.
const BYTES_MAX: u64 = 2 * 1024 * 1024 * 1024;

/// Writes an archive and syncs it to the disk.
///
/// # Errors
/// If it cannot be written.
pub(crate) fn write(path: &Path, held: &KeyValues) -> io::Result<()> {
    let mut zip = ZipWriter::new(BufWriter::new(private::create(path)?));
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
    let mut odd = Vec::new();
    for (key, value) in held {
        let Some(key) = std::str::from_utf8(key).ok().filter(|key| is_file_name(key) && *key != ODD_KEYS) else {
            odd.push([key, value].map(|bytes| STANDARD.encode(bytes)));
            continue;
        };
        let name = match namespace(key) {
            "" => format!("{FOLDER}/{key}"),
            namespace => format!("{FOLDER}/{namespace}/{key}"),
        };
        zip.start_file(name, options)?;
        zip.write_all(value)?;
    }
    if !odd.is_empty() {
        zip.start_file(ODD_KEYS, options)?;
        serde_json::to_writer(&mut zip, &odd)?;
    }
    zip.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()
}

/// Reads an archive. The last part of a file name is the key.
///
/// # Errors
/// If the file is no archive, or a file in it is damaged.
pub(crate) fn read(path: &Path) -> io::Result<KeyValues> {
    unpack(BufReader::new(File::open(path)?))
}

/// Reads the content of an archive.
pub fn unpack(archive: impl Read + Seek) -> io::Result<KeyValues> {
    let mut zip = ZipArchive::new(archive)?;
    let mut held = KeyValues::new();
    let mut left = BYTES_MAX;
    let too_large = || io::Error::new(io::ErrorKind::InvalidData, "it unpacks to more data than a cluster can hold");
    if zip.decompressed_size().is_some_and(|bytes| bytes >= BYTES_MAX.into()) {
        return Err(too_large());
    }
    for at in 0..zip.len() {
        let mut file = zip.by_index(at)?;
        let key = file.name_raw().rsplit(|byte| matches!(byte, b'/' | b'\\')).next().map(Bytes::copy_from_slice);
        let Some(key) = key.filter(|key| !key.is_empty()) else { continue };
        let mut value = Vec::new();
        let size = file.size();
        left = left.checked_sub(size).ok_or_else(too_large)?;
        if file.by_ref().take(size + 1).read_to_end(&mut value)? as u64 > size {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "a file is larger than the archive's directory states",
            ));
        }
        held.insert(key, value.into());
    }
    if let Some(odd) = held.remove(ODD_KEYS.as_bytes()) {
        let decoded = |text: String| STANDARD.decode(text).map(Bytes::from).map_err(io::Error::other);
        for [key, value] in serde_json::from_slice::<Vec<[String; 2]>>(&odd)? {
            held.insert(decoded(key)?, decoded(value)?);
        }
    }
    Ok(held)
}
