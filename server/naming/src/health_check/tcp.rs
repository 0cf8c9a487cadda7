//! The TCP check, which is the default: it connects and sends nothing (compat/spec/health-and-push.md §4.2).

use std::io::{Error, ErrorKind};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::lookup;
use super::probe::{Feedback, Outcome};
use super::status::Verdict;

/// Timeout of a connect, for every kind of check.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Up to this many bytes of an unsolicited greeting are read before the connection is closed. Closing with unread data
/// would reach the listener as a reset.
const GREETING_MAX_BYTES: usize = 16 * 1024;

/// Why a connect failed.
#[derive(Debug)]
pub(super) enum NotConnected {
    /// Nothing listens on the port.
    Refused,
    /// No answer within [`CONNECT_TIMEOUT`].
    TimedOut,
    /// Any other error, for example an invalid address.
    Other,
}

/// Connects with the same options as the official node.
pub(super) async fn connect(address: &str, port: i32) -> Result<TcpStream, NotConnected> {
    let port = u16::try_from(port).map_err(|_| NotConnected::Other)?;
    let host = address.trim_start_matches('[').trim_end_matches(']');
    let connecting = async { TcpStream::connect(lookup::addresses(host, port).await?.as_slice()).await };
    let stream = timeout(CONNECT_TIMEOUT, connecting)
        .await
        .map_err(|_| NotConnected::TimedOut)?
        .map_err(|error| not_connected(&error))?;
    // These options are not essential for a check.
    let _ = stream.set_nodelay(true);
    let _ = rustix::net::sockopt::set_socket_keepalive(&stream, true);
    Ok(stream)
}

fn not_connected(error: &Error) -> NotConnected {
    match error.kind() {
        // Java reports both with the same exception, and only this exception counts as a refusal.
        ErrorKind::ConnectionRefused | ErrorKind::TimedOut => NotConnected::Refused,
        _ => NotConnected::Other,
    }
}

/// Runs one check. The connection stays open until the next check, as in the official node.
pub(super) async fn check(address: &str, port: i32) -> (Outcome, Option<Open>) {
    match connect(address, port).await {
        Ok(stream) => (Outcome::new(Verdict::Ok, Feedback::SinceScheduled), Some(Open(stream))),
        Err(NotConnected::Refused) => (Outcome::new(Verdict::FailNow, Feedback::Longest), None),
        Err(NotConnected::TimedOut) => (Outcome::new(Verdict::Fail, Feedback::Twice), None),
        Err(NotConnected::Other) => (Outcome::new(Verdict::Fail, Feedback::Longest), None),
    }
}

/// A connection kept until the next check.
#[derive(Debug)]
pub(super) struct Open(TcpStream);

impl Drop for Open {
    /// Reads what the server has sent before closing, see [`GREETING_MAX_BYTES`].
    fn drop(&mut self) {
        let mut greeting = [0; 1024];
        let mut left = GREETING_MAX_BYTES;
        while let Ok(read @ 1..) = self.0.try_read(&mut greeting) {
            left = left.saturating_sub(read);
            if left == 0 {
                return;
            }
        }
    }
}
