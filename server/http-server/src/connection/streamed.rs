//! Reads and writes the bodies of [`streams`](crate::streams), at the pace of all others.

use std::io;

use bytes::{Buf, Bytes};
use http::Version;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::body::{Piece, Transfer};
use super::{AnswerForm, Connection, answer};
use crate::response::Response;
use crate::streams::Pieces;

/// Bytes of an upload that are read at a time.
const READ_BYTES: usize = 64 * 1024;

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    /// Passes a body on, for as long as somebody takes it.
    pub async fn upload(&mut self, transfer: Transfer, to: mpsc::Sender<io::Result<Bytes>>) {
        tokio::select! {
            passed = self.pass_on(transfer, &to) => {
                if let Err(error) = passed {
                    let _ = to.send(Err(error)).await;
                }
            }
            () = to.closed() => {}
        }
    }

    async fn pass_on(&mut self, mut transfer: Transfer, to: &mpsc::Sender<io::Result<Bytes>>) -> io::Result<()> {
        let (began, mut bytes) = (Instant::now(), 0);
        loop {
            match transfer.next(&mut self.input).map_err(|_| io::ErrorKind::InvalidData)? {
                Piece::End => return Ok(()),
                Piece::Missing => {
                    self.input.reserve(READ_BYTES);
                    let due = (began + self.limits.pace.time_for(bytes)).min(Instant::now() + self.limits.idle);
                    if self.timer.within(due, self.stream.read_buf(&mut self.input)).await? == 0 {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                Piece::Data(here) => {
                    bytes += here;
                    to.send(Ok(self.input.split_to(here).freeze())).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
                }
            }
        }
    }

    /// Sends an answer with these pieces as its body, and ends the connection. After an error the client sees that the
    /// body is incomplete.
    pub async fn download(&mut self, mut response: Response, form: AnswerForm) -> io::Result<()> {
        let (mut head, form) = (Vec::new(), AnswerForm { keep_alive: false, ..form });
        response.chunked = response.download.as_ref().is_some_and(|it| it.length.is_none());
        let (end, _) = answer::frame(&mut head, &response, form, self.limits.idle);
        self.send(&head[..]).await?;
        let is_chunked = response.chunked && form.version == Version::HTTP_11;
        if let Some(download) = response.download.filter(|_| !form.is_head) {
            self.send_pieces(download.pieces, is_chunked).await?;
        }
        self.send(end).await
    }

    async fn send_pieces(&mut self, mut pieces: Pieces, is_chunked: bool) -> io::Result<()> {
        while let Some(piece) = pieces.recv().await.transpose()? {
            let (before, after) =
                if is_chunked { (format!("{:x}\r\n", piece.len()), "\r\n") } else { Default::default() };
            self.send(Buf::chain(Buf::chain(before.as_bytes(), piece), after.as_bytes())).await?;
        }
        Ok(())
    }
}
