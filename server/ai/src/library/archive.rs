//! Zip files, read and written in memory. No path in them reaches the disk of a node, but clients unpack what they download. So a path
//! that could leave its folder is refused.

use std::collections::BTreeMap;
use std::io::{Cursor, Read as _, Write as _};

use tandem_config::archive::decoded_name;
use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

use crate::error::{AiError, INVALID, Result};

/// Maximum bytes of an archive, packed or unpacked. In Base64 they still fit into a configuration.
const BYTES_MAX: usize = 7 << 20;
/// Maximum number of its files, and bytes of a path.
const FILES_MAX: usize = 500;
const PATH_BYTES_MAX: usize = 512;

/// The Unix mode of a file that can be run, and of any other file. Further bits are dropped, because clients apply them.
const EXECUTABLE_MODE: u32 = 0o755;
const PLAIN_MODE: u32 = 0o644;

/// A file in an archive.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Unpacked {
    pub(super) bytes: Vec<u8>,
    pub(super) is_executable: bool,
}

impl From<Vec<u8>> for Unpacked {
    fn from(bytes: Vec<u8>) -> Self {
        Unpacked { bytes, is_executable: false }
    }
}

/// Files by their paths.
pub(super) type Files = BTreeMap<String, Unpacked>;

fn unreadable(error: impl std::fmt::Display) -> AiError {
    INVALID.because(format!("the file is not a readable zip archive: {error}"))
}

fn too_large() -> AiError {
    INVALID.because(format!("an archive has at most {FILES_MAX} files and {} MiB, packed or unpacked", BYTES_MAX >> 20))
}

/// The path with `/` between its parts, which tools for Windows do not always write.
fn checked(path: &str) -> Result<String> {
    let parts: Vec<_> = path.split(['/', '\\']).filter(|part| *part != ".").collect();
    let is_safe = |part: &&str| !matches!(*part, "" | "..") && !part.contains(|it: char| it == ':' || it.is_control());
    if path.len() > PATH_BYTES_MAX {
        return Err(INVALID.because(format!("a path in an archive has at most {PATH_BYTES_MAX} bytes")));
    }
    match !parts.is_empty() && parts.iter().all(is_safe) {
        true => Ok(parts.join("/")),
        false => Err(INVALID.because(format!(
            "the path {path:?} in the archive must be a relative path that stays inside the archive"
        ))),
    }
}

/// What macOS adds to every archive.
fn is_litter(path: &str) -> bool {
    path.split('/').any(|part| matches!(part, "__MACOSX" | ".DS_Store") || part.starts_with("._"))
}

pub(super) fn unpack(zip: &[u8]) -> Result<Files> {
    if zip.len() > BYTES_MAX {
        return Err(too_large());
    }
    let mut archive = ZipArchive::new(Cursor::new(zip)).map_err(unreadable)?;
    let (mut files, mut room) = (Files::new(), BYTES_MAX);
    for index in 0..archive.len() {
        let file = archive.by_index(index).map_err(unreadable)?;
        if file.is_dir() {
            continue;
        }
        let unknown_encoding = || {
            let name = String::from_utf8_lossy(file.name_raw());
            INVALID.because(format!("the path {name:?} in the archive is neither UTF-8 nor GBK: rename that file"))
        };
        let path = checked(&decoded_name(file.name_raw()).ok_or_else(unknown_encoding)?)?;
        if is_litter(&path) {
            continue;
        }
        if file.is_symlink() || files.contains_key(&path) {
            return Err(INVALID.because(format!("{path} is a link, or is in the archive twice")));
        }
        let is_executable = file.unix_mode().is_some_and(|mode| mode & 0o100 != 0);
        // The sizes that an archive states may be false.
        let mut content = Vec::new();
        file.take(room as u64 + 1).read_to_end(&mut content).map_err(unreadable)?;
        room = room.checked_sub(content.len()).filter(|_| files.len() < FILES_MAX).ok_or_else(too_large)?;
        files.insert(path, Unpacked { bytes: content, is_executable });
    }
    Ok(files)
}

pub(super) fn pack(files: &Files) -> ZipResult<Vec<u8>> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, file) in files {
        let mode = if file.is_executable { EXECUTABLE_MODE } else { PLAIN_MODE };
        writer.start_file(path, SimpleFileOptions::default().unix_permissions(mode))?;
        writer.write_all(&file.bytes)?;
    }
    Ok(writer.finish()?.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unpacked(files: impl IntoIterator<Item = (String, Vec<u8>)>) -> Result<Files> {
        unpack(&pack(&files.into_iter().map(|(path, bytes)| (path, bytes.into())).collect()).unwrap())
    }

    #[test]
    fn a_path_stays_below_its_folder() {
        for path in ["../a", "a/../../b", "/etc/a", "a\\..\\b", "C:a", "a\nb", &"a".repeat(600)] {
            assert!(unpacked([(path.to_owned(), vec![1])]).is_err(), "{path}");
        }
        let files = unpacked(["./a", "b\\c", "__MACOSX/a", "b/._c"].map(|path| (path.to_owned(), vec![1]))).unwrap();
        assert_eq!(Vec::from_iter(files.keys()), ["a", "b/c"]);
        assert!(unpacked(["./a", "a"].map(|path| (path.to_owned(), vec![1]))).is_err());
    }

    #[test]
    fn files_and_unpacked_bytes_are_limited() {
        let of = |count: usize, bytes: usize| unpacked((0..count).map(|number| (number.to_string(), vec![0; bytes])));
        assert_eq!(of(FILES_MAX, 1).unwrap().len(), FILES_MAX);
        assert_eq!(of(FILES_MAX + 1, 1), Err(too_large()));
        assert_eq!(of(2, BYTES_MAX / 2 + 1), Err(too_large()));
    }
}
