//! A position in a node's log, for reading the lines that follow it.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;

/// Maximum number of bytes that are read from a log.
const LOG_BYTES_MAX: u64 = 64 << 20;

/// A position in a log.
#[derive(Debug)]
pub struct LogMark {
    file: PathBuf,
    end: u64,
}

impl LogMark {
    /// The current end of a log, or the start if the file does not exist yet.
    pub fn at_end_of(file: PathBuf) -> Self {
        let end = file.metadata().map_or(0, |it| it.len());
        Self { file, end }
    }

    /// The text written since the mark; `None` when it cannot be read.
    pub fn written_since(&self) -> Option<String> {
        Some(String::from_utf8_lossy(&self.bytes_since()?).into_owned())
    }

    /// The whole lines written since the mark, which moves behind them.
    pub fn take_lines(&mut self) -> String {
        let mut bytes = self.bytes_since().unwrap_or_default();
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
        self.end += bytes.len() as u64;
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn bytes_since(&self) -> Option<Vec<u8>> {
        let mut file = File::open(&self.file).ok()?;
        file.seek(SeekFrom::Start(self.end)).ok()?;
        let mut bytes = Vec::new();
        file.take(LOG_BYTES_MAX).read_to_end(&mut bytes).ok()?;
        Some(bytes)
    }
}
