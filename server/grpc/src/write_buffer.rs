//! Sends all frames that `h2` has ready with one system call.
//!
//! `h2` flushes after every frame with more than 256 bytes of data. A response and its trailers would be two packets, and a
//! list one for each 16 KiB, each of which wakes the client.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that are gathered. They stay in memory while the client does not read.
const BUFFER_BYTES_MAX: usize = 64 * 1024;

/// A stream whose writes wait for [`WriteBuffer::poll_send`]. Clones share it.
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
        let (mut gathered, bytes) = (self.0.lock(), slices.iter().map(|slice| slice.len()).sum::<usize>());
        if gathered.unsent.len() + bytes > BUFFER_BYTES_MAX {
            ready!(gathered.poll_send(context))?;
        }
        if bytes > BUFFER_BYTES_MAX {
            return Pin::new(&mut gathered.stream).poll_write_vectored(context, slices);
        }
        let room = room_for(bytes, gathered.unsent.len());
        gathered.unsent.reserve(room);
        slices.iter().for_each(|slice| gathered.unsent.extend_from_slice(slice));
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut gathered = self.0.lock();
        ready!(gathered.poll_send(context))?;
        Pin::new(&mut gathered.stream).poll_shutdown(context)
    }
}

/// The room for a write and for what probably follows it: further frames after a full one, and otherwise trailers.
fn room_for(bytes: usize, gathered: usize) -> usize {
    const FULL_FRAME: usize = 16 * 1024;
    const TRAILERS: usize = 64;
    match (gathered, bytes) {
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
