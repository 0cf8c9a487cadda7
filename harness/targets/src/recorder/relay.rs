//! Forwards a connection: every byte is sent on at once and unchanged in both directions, and a copy is parsed.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tandem_client::wire::{Message, Side};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use super::log::{Log, Sender};
use super::reader::{Reader, Requests};

/// Maximum number of bytes per read.
const PIECE: usize = 64 * 1024;

/// The state of the requests and answers of one connection.
#[derive(Debug)]
struct Tap {
    log: Arc<Log>,
    sender: Arc<OnceLock<Sender>>,
    receiver: usize,
    requests: Requests,
    answers: Reader,
    /// Requests without an answer: number in the log and method.
    open: VecDeque<(u64, String)>,
    /// Answers that were complete before their requests.
    early: VecDeque<Message>,
}

impl Tap {
    fn request_bytes(&mut self, bytes: &[u8]) {
        for request in self.requests.push(bytes) {
            let method = request.method().to_owned();
            let number = self.log.asked(self.sender.clone(), self.receiver, request);
            match self.early.pop_front() {
                Some(answer) => self.log.answered(number, answer),
                None => self.open.push_back((number, method)),
            }
        }
    }

    fn answer_bytes(&mut self, mut bytes: &[u8]) {
        while let Some(answer) = self.answers.next(&mut bytes, self.open.front().map_or("", |it| &it.1)) {
            // Interim answers are not recorded.
            if !(100..200).contains(&answer.status()) {
                self.answered(answer);
            }
        }
    }

    fn answers_end(&mut self) {
        if let Some(answer) = self.answers.close() {
            self.answered(answer);
        }
    }

    fn answered(&mut self, answer: Message) {
        match self.open.pop_front() {
            Some((number, _)) => self.log.answered(number, answer),
            None => self.early.push_back(answer),
        }
    }
}

/// Forwards until both directions have ended or one has failed. A failure of one side also resets the connection to the
/// other side.
pub(super) async fn relay(
    client: TcpStream,
    server: TcpStream,
    log: Arc<Log>,
    sender: Arc<OnceLock<Sender>>,
    receiver: usize,
) {
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    let (requests, answers) = (Requests::default(), Reader::new(Side::Answers));
    let tap = Tap { log, sender, receiver, requests, answers, open: VecDeque::new(), early: VecDeque::new() };
    let tap = Mutex::new(tap);
    let (mut client_in, mut client_out) = client.into_split();
    let (mut server_in, mut server_out) = server.into_split();
    let there = pass(&mut client_in, &mut server_out, |bytes| tap.lock().request_bytes(bytes));
    let back = pass(&mut server_in, &mut client_out, |bytes| tap.lock().answer_bytes(bytes));
    let ended = tokio::try_join!(there, back);
    tap.lock().answers_end();
    if ended.is_err() {
        let _ = client_in.as_ref().set_zero_linger();
        let _ = server_in.as_ref().set_zero_linger();
    }
}

/// The copy is parsed before the bytes are forwarded, so the exchange is in the log when the caller gets its answer.
async fn pass(from: &mut OwnedReadHalf, to: &mut OwnedWriteHalf, mut tap: impl FnMut(&[u8])) -> io::Result<()> {
    let mut piece = vec![0; PIECE];
    loop {
        let count = from.read(&mut piece).await?;
        let bytes = piece.get(..count).unwrap_or_default();
        if bytes.is_empty() {
            return to.shutdown().await;
        }
        tap(bytes);
        to.write_all(bytes).await?;
    }
}
