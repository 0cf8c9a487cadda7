//! Tells on standard error how far a long read or write is.

use std::fs::File;
use std::io::{self, BufReader, IsTerminal as _, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;

const PERIOD: Duration = Duration::from_secs(1);
pub(crate) const BUFFER_BYTES: usize = 256 * 1024;

/// Counts the bytes that pass.
pub(crate) struct Progress<T> {
    inner: T,
    doing: &'static str,
    bytes: u64,
    total: Option<u64>,
    said: Instant,
}

/// Opens a file to read all of it.
pub(crate) fn reading(path: &Path, doing: &'static str) -> anyhow::Result<BufReader<Progress<File>>> {
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let total = Some(file.metadata()?.len());
    Ok(BufReader::with_capacity(BUFFER_BYTES, Progress::new(file, doing, total)))
}

impl<T> Progress<T> {
    pub(crate) fn new(inner: T, doing: &'static str, total: Option<u64>) -> Self {
        Progress { inner, doing, bytes: 0, total, said: Instant::now() }
    }

    fn count(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        if self.said.elapsed() >= PERIOD {
            self.said = Instant::now();
            let total = self.total.map(|total| format!(" of {}", total >> 20)).unwrap_or_default();
            let end = if io::stderr().is_terminal() { "\r" } else { "\n" };
            eprint!("{}: {}{total} MiB{end}", self.doing, self.bytes >> 20);
        }
    }
}

impl<T> Drop for Progress<T> {
    fn drop(&mut self) {
        if io::stderr().is_terminal() {
            eprint!("{:50}\r", "");
        }
    }
}

impl<T: Read> Read for Progress<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read(buffer).inspect(|bytes| self.count(*bytes))
    }
}

impl<T: Write> Write for Progress<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write(bytes).inspect(|bytes| self.count(*bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
