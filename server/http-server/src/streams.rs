//! Bodies that are too large for memory: archives of configurations, and backups.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// Bytes of a piece, and how many pieces wait between a connection and a controller.
const PIECE_BYTES: usize = 256 * 1024;
const PIECES: usize = 4;

/// The pieces of a body. An error breaks it off.
pub type Pieces = mpsc::Receiver<io::Result<Bytes>>;

/// A request body that still arrives. The connection reads it only as its controller does, so after the permission
/// was checked.
#[derive(Debug, Clone)]
pub struct Upload(Arc<Mutex<Option<Pieces>>>);

impl Upload {
    /// An upload, and where its pieces go in.
    pub fn open() -> (mpsc::Sender<io::Result<Bytes>>, Self) {
        let (sender, pieces) = mpsc::channel(PIECES);
        (sender, Upload(Arc::new(Mutex::new(Some(pieces)))))
    }

    /// The pieces, for the first caller.
    pub fn take(&self) -> Option<Pieces> {
        self.0.lock().take()
    }
}

/// An answer body that is written while it is sent.
#[derive(Debug)]
pub struct Download {
    /// Its length, if that is known.
    pub length: Option<u64>,
    pub(crate) pieces: Pieces,
}

impl Download {
    /// Has `write` write the body on a blocking thread, as fast as the client reads it.
    pub fn of(length: Option<u64>, write: impl FnOnce(&mut dyn Write) -> anyhow::Result<()> + Send + 'static) -> Self {
        let (sender, pieces) = mpsc::channel(PIECES);
        tokio::task::spawn_blocking(move || {
            let mut out = BufWriter::with_capacity(PIECE_BYTES, Sending(&sender));
            if let Err(error) = write(&mut out).and_then(|()| Ok(out.flush()?)) {
                tracing::warn!(error = format!("{error:#}"), "a download was aborted");
                let _ = sender.blocking_send(Err(io::Error::other(error)));
            }
        });
        Download { length, pieces }
    }
}

struct Sending<'a>(&'a mpsc::Sender<io::Result<Bytes>>);

impl Write for Sending<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = Bytes::copy_from_slice(bytes.get(..PIECE_BYTES).unwrap_or(bytes));
        let length = piece.len();
        self.0.blocking_send(Ok(piece)).map(|()| length).map_err(|_| io::Error::other("the client has disconnected"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
