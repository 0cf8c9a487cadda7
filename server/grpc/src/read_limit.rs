//! Makes the library `h2` read a connection in small portions.
//!
//! `h2` parses everything that the socket holds before it hands out the first call. It keeps the memory for those calls until
//! the connection ends. With a limit on each read, a burst of calls waits in the socket while its first calls are handled.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes after which reading stops. The last read may exceed this, because the buffer of `h2` is larger.
const PORTION_BYTES: usize = 4 * 1024;

/// Counts the bytes of the current portion. The connection's task holds this, and its [`LimitedReader`] shares the count.
#[derive(Default)]
pub(crate) struct ReadLimit(Arc<AtomicUsize>);

impl ReadLimit {
    /// Wraps a stream so that its reads count against this limit.
    pub(crate) fn limit<S>(&self, stream: S) -> LimitedReader<S> {
        LimitedReader { stream, read: Arc::clone(&self.0) }
    }

    /// Begins the next portion. Must be called whenever no call is left to accept: only this wakes a reader that was stopped.
    pub(crate) fn allow_more(&self, context: &Context<'_>) {
        let was_stopped = self.0.swap(0, Relaxed) >= PORTION_BYTES;
        if was_stopped {
            context.waker().wake_by_ref();
        }
    }
}

/// A stream whose reads return `Pending` at the end of a portion. Writes pass through.
pub(crate) struct LimitedReader<S> {
    stream: S,
    read: Arc<AtomicUsize>,
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedReader<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.read.load(Relaxed) >= PORTION_BYTES {
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.read.fetch_add(buffer.filled().len() - before, Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LimitedReader<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Wake, Waker};

    use futures::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    #[test]
    fn a_burst_is_read_in_portions_and_only_a_stopped_reader_is_woken() {
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(Arc::clone(&wakes));
        let burst: Vec<u8> = (0..=255).cycle().take(10 * PORTION_BYTES).collect();
        let read_limit = ReadLimit::default();
        let mut stream = read_limit.limit(burst.as_slice());
        let mut read = Vec::new();
        let mut buffer = [0; PORTION_BYTES / 2];
        for portion in 1..=10 {
            while let Some(count) = stream.read(&mut buffer).now_or_never() {
                read.extend_from_slice(&buffer[..count.unwrap()]);
            }
            assert_eq!(read, burst[..portion * PORTION_BYTES]);
            read_limit.allow_more(&Context::from_waker(&waker));
            read_limit.allow_more(&Context::from_waker(&waker));
            assert_eq!(wakes.0.load(Relaxed), portion);
        }
    }
}
