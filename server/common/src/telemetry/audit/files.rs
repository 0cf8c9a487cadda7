//! Writes audit records on a thread of its own, so that a slow or full disk delays no request.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use crate::telemetry::logs::Seldom;
use crate::telemetry::metrics;

/// Records that may wait for the disk. Further ones are lost, and counted.
const QUEUED_MAX: usize = 16_384;
/// Files of each trail, the present one included.
const GENERATIONS: u64 = 5;
const FLUSH_MAX: Duration = Duration::from_secs(2);

static LOSS: Seldom = Seldom::every(Duration::from_secs(300));

/// Each trail has its own files and half of the space. Anybody can cause denials, which must not displace changes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Trail {
    Access,
    Changes,
}

#[derive(Debug)]
enum Message {
    Line(Trail, String),
    Flush(SyncSender<()>),
}

#[derive(Debug)]
pub(super) struct Files {
    folder: PathBuf,
    bytes_max: u64,
    writer: OnceLock<SyncSender<Message>>,
}

impl Files {
    pub(super) fn new(folder: PathBuf, bytes_max: u64) -> Self {
        Files { folder, bytes_max, writer: OnceLock::new() }
    }

    pub(super) fn append(&self, trail: Trail, line: String) {
        let writer = self.writer.get_or_init(|| {
            let ((writer, messages), folder) = (sync_channel(QUEUED_MAX), self.folder.clone());
            let file_bytes_max = self.bytes_max / 2 / GENERATIONS;
            std::thread::spawn(move || write(&folder, file_bytes_max, &messages));
            writer
        });
        if writer.try_send(Message::Line(trail, line)).is_err() {
            lost(&self.folder, &io::Error::other("the disk is too slow"));
        }
    }

    pub(super) fn flush(&self) {
        let (done, flushed) = sync_channel(1);
        if self.writer.get().is_some_and(|writer| writer.try_send(Message::Flush(done)).is_ok()) {
            let _ = flushed.recv_timeout(FLUSH_MAX);
        }
    }
}

fn write(folder: &Path, bytes_max: u64, messages: &Receiver<Message>) {
    for message in messages {
        match message {
            Message::Flush(done) => _ = done.send(()),
            Message::Line(trail, line) => {
                append(folder, trail, bytes_max, &line).unwrap_or_else(|error| lost(folder, &error));
            }
        }
    }
}

/// Appends a line to the present file, or to the next one. The file is opened for each line, because another program may
/// have moved, cut or removed it.
fn append(folder: &Path, trail: Trail, bytes_max: u64, line: &str) -> io::Result<()> {
    let name = if matches!(trail, Trail::Access) { "audit-access" } else { "audit-changes" };
    let path = |age: u64| folder.join(if age == 0 { format!("{name}.jsonl") } else { format!("{name}.{age}.jsonl") });
    let present = || {
        fs::create_dir_all(folder)?;
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path(0))?;
        file.metadata().map(|it| (file, it.len()))
    };
    let (mut file, mut length) = present()?;
    if length + line.len() as u64 > bytes_max {
        for age in (1..GENERATIONS).rev().filter(|age| path(age - 1).exists()) {
            fs::rename(path(age - 1), path(age))?;
        }
        (file, length) = present()?;
    }
    // A part of a line would spoil the next one.
    file.write_all(line.as_bytes()).inspect_err(|_| _ = file.set_len(length))
}

fn lost(folder: &Path, error: &io::Error) {
    metrics::audit_record_lost();
    if LOSS.is_due() {
        tracing::warn!(folder = %folder.display(), %error, "audit records are being lost; check the directory in \
            tandem.audit.dir");
    }
}
