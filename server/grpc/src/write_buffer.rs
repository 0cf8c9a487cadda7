//! A write buffer that sends all HTTP/2 frames that are ready with one system call.
//!
//! The library `h2` flushes after every frame with more than 256 bytes of data. A response and its trailers would then be two
//! packets, and a long list of instances would be one packet for each 16 KiB. Each packet wakes the client. So this buffer
//! ignores flushes, and the connection's task sends it when `h2` has nothing more to write.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The maximum size of the buffer. These bytes stay in memory while the client does not read.
const BUFFER_BYTES_MAX: usize = 64 * 1024;

/// A stream whose writes are buffered until [`WriteBuffer::poll_send`] is called. Clones share the stream and the buffer.
pub(crate) struct WriteBuffer<S>(Arc<Mutex<BufferedStream<S>>>);

struct BufferedStream<S> {
    stream: S,
    unsent: BytesMut,
}

impl<S> Clone for WriteBuffer<S> {
    fn clone(&self) -> Self {
        WriteBuffer(Arc::clone(&self.0))
    }
}

impl<S: AsyncWrite + Unpin> WriteBuffer<S> {
    pub(crate) fn new(stream: S) -> Self {
        WriteBuffer(Arc::new(Mutex::new(BufferedStream { stream, unsent: BytesMut::new() })))
    }

    /// Sends what was written. Must be called whenever `h2` waits.
    pub(crate) fn poll_send(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_send(context)
    }
}

impl<S: AsyncWrite + Unpin> BufferedStream<S> {
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.unsent.advance(sent),
            }
        }
        // An idle connection keeps no buffer.
        self.unsent = BytesMut::new();
        Pin::new(&mut self.stream).poll_flush(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteBuffer<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteBuffer<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        let mut buffered = self.0.lock();
        if buffered.unsent.len() + bytes > BUFFER_BYTES_MAX {
            ready!(buffered.poll_send(context))?;
        }
        if bytes > BUFFER_BYTES_MAX {
            return Pin::new(&mut buffered.stream).poll_write_vectored(context, slices);
        }
        let capacity = capacity_for(bytes, buffered.unsent.len());
        buffered.unsent.reserve(capacity);
        for slice in slices {
            buffered.unsent.extend_from_slice(slice);
        }
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut buffered = self.0.lock();
        ready!(buffered.poll_send(context))?;
        Pin::new(&mut buffered.stream).poll_shutdown(context)
    }
}

/// Returns the capacity to reserve for a write and for what probably follows it. A full frame is followed by further frames,
/// and a shorter frame by trailers.
fn capacity_for(bytes: usize, buffered: usize) -> usize {
    const FULL_FRAME: usize = 16 * 1024;
    const TRAILERS: usize = 64;
    match (buffered, bytes) {
        (0, FULL_FRAME..) => BUFFER_BYTES_MAX,
        (0, _) => bytes + TRAILERS,
        _ => bytes,
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn writes_wait_for_the_send_and_keep_their_order_at_a_slow_reader() {
        let (near, mut far) = tokio::io::duplex(1000);
        let mut write_buffer = WriteBuffer::new(near);
        write_buffer.write_all(b"head").await.unwrap();
        write_buffer.flush().await.unwrap();
        assert!(far.read_u8().now_or_never().is_none());
        poll_fn(|context| write_buffer.poll_send(context)).await.unwrap();
        assert_eq!(far.read_u32().await.unwrap().to_be_bytes(), *b"head");

        let parts =
            [300, 20_000, BUFFER_BYTES_MAX - 1, 7, 3 * BUFFER_BYTES_MAX, 9].map(|bytes| vec![bytes as u8; bytes]);
        let writing = async {
            for part in &parts {
                write_buffer.write_all(part).await.unwrap();
                assert!(write_buffer.0.lock().unsent.len() <= BUFFER_BYTES_MAX);
            }
            write_buffer.shutdown().await.unwrap();
        };
        let mut read = Vec::new();
        tokio::join!(writing, far.read_to_end(&mut read)).1.unwrap();
        assert_eq!(read, parts.concat());
    }
}
