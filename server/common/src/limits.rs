//! Limits on everything from outside. Every cost that a client or another member can cause is bounded here. Tests use
//! smaller limits.
//!
//! | beyond the limit | answer |
//! |---|---|
//! | request line and headers | 400 |
//! | a parameter, or a body | 413 |
//! | memory for bodies or answers | 503, if none is given back within `patience` |
//! | number of parameters | the rest is ignored |
//! | connections | closed ([`crate::budget`] says how many each address may have) |

use std::sync::Arc;
use std::time::Duration;

use crate::budget::{Budget, Shares};

const MIB: usize = 1024 * 1024;
/// Maximum number of header lines of a request. Tomcat's `maxHeaderCount`.
pub const HEADER_LINES_MAX: usize = 100;

/// Maximum bytes of the content of a configuration in UTF-8, on every protocol and storage. That of Nacos 2.x.
pub const CONTENT_BYTES_MAX: usize = 10 * MIB;
/// Maximum bytes of an archive of configurations, packed or unpacked.
pub const ARCHIVE_BYTES_MAX: u64 = 2 * 1024 * MIB as u64;
/// Maximum number of configurations in an archive.
pub const ARCHIVE_ENTRIES_MAX: usize = 500_000;
/// A request with the largest content, of which URL encoding or JSON make three bytes for each.
const PUBLICATION_BYTES: usize = 3 * CONTENT_BYTES_MAX + MIB;

/// Maximum of the limit on connections.
pub const CONNECTIONS_MAX: u64 = 1_000_000;
/// The setting for [`Limits::connections`].
pub const CONNECTIONS_KEY: &str = "tandem.max-connections";
/// The setting for [`Limits::subscriber_bytes`], and for [`Limits::poll_bytes`] as well.
pub const SUBSCRIPTIONS_KEY: &str = "tandem.max-subscription-memory";
/// The setting for [`Limits::instance_bytes`].
pub const INSTANCES_KEY: &str = "tandem.max-instance-memory";

/// Limits of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// `server.max-http-header-size`: bytes of request line and headers. The default is that of the official start
    /// scripts, because clients send metadata in the query.
    pub head_bytes: usize,
    /// Parameters of one request. Further parameters are ignored. Tomcat's `maxParameterCount`.
    pub parameters: usize,
    /// Bytes of one parameter. Metadata is the largest, and official clients send it in the query.
    pub parameter_bytes: usize,
    /// Bytes of a POST form that becomes parameters; a larger one is ignored. Tomcat's `maxPostSize`.
    pub post_form_bytes: usize,
    /// Bytes of the body or form that publishes a configuration.
    pub publication_bytes: usize,
    /// Bytes of any other body of a client.
    pub client_body_bytes: usize,
    /// Bytes of a message of a client that speaks gRPC.
    pub message_bytes: usize,
    /// Bytes of a body of another member. Whole Distro lists are the largest.
    pub member_body_bytes: usize,
    /// Bytes of a head, body or answer that need no share of `bodies` and `answers`.
    pub small_bytes: usize,
    /// Bytes of request heads and bodies in memory, over all connections.
    pub bodies: Shares,
    /// Bytes of answers that were not read yet, over all connections.
    pub answers: Shares,
    /// How long a body waits for its share of the memory.
    pub patience: Duration,
    /// Connections. Clients of the configuration service hold one each, and one address may have three quarters of
    /// them.
    pub connections: Shares,
    /// Passwords that are compared or wait for it. Each takes a processor for about 70 ms.
    pub password_hashes: Shares,
    /// Requests that one connection serves, which spreads clients behind a balancer. Tomcat's `maxKeepAliveRequests`.
    pub answers_per_connection: usize,
    /// How long a connection may idle between requests, and how long the head of a request may take. Tomcat's default.
    pub idle: Duration,
    /// How long a client that speaks gRPC may say nothing until it is asked for a sign of life. The official time.
    pub silence: Duration,
    /// How long it may take to answer that question. The official time.
    pub sign_of_life: Duration,
    /// Has no effect, because health checks are always answered at once. Kept for programs that set it.
    pub clients_checked_at_once: usize,
    /// Slowest rate at which a body may arrive and an answer may be read.
    pub pace: Pace,
    /// Bytes of pushed lists that wait for acknowledgements. Further lists are sent without a retry.
    pub push_bytes: usize,
    /// Number of subscribers with an awaited acknowledgement. Further subscribers get lists without a retry.
    pub unacknowledged_pushes: usize,
    /// Lists pushed within 20 s to a host that acknowledges none, unless it asked for them itself. A client names the
    /// address to push to, so it could name the address of a victim.
    pub unanswered_pushes: usize,
    /// Different lists of one service that are pushed at a time. Subscribers choose clusters, and each choice needs a
    /// list of its own.
    pub lists_per_push: usize,
    /// Bytes that subscribers take in memory, over all hosts that ask for pushes.
    pub subscriber_bytes: Shares,
    /// Bytes that the instances of the whole cluster take in the memory of this node. Only clients are refused beyond it.
    pub instance_bytes: usize,
    /// Bytes of contents of configurations in memory, a quarter of it beside an embedded database. Further ones are
    /// read from the database when they are asked for.
    pub config_bytes: usize,
    /// Bytes that waiting listeners of configurations take in memory.
    pub poll_bytes: Shares,
    /// Bytes kept of texts that are only shown to operators, such as a subscriber's `User-Agent`.
    pub label_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            head_bytes: 512 * 1024,
            parameters: 10_000,
            parameter_bytes: MIB,
            post_form_bytes: 2 * MIB,
            publication_bytes: PUBLICATION_BYTES,
            client_body_bytes: 4 * MIB,
            message_bytes: PUBLICATION_BYTES,
            member_body_bytes: 64 * MIB,
            small_bytes: 8 * 1024,
            bodies: Shares { all: 208 * MIB, reserved: 160 * MIB },
            answers: Shares { all: 640 * MIB, reserved: 512 * MIB },
            patience: Duration::from_secs(1),
            connections: Shares { all: 16 * 1024, reserved: 256 },
            password_hashes: Shares { all: 64, reserved: 0 },
            answers_per_connection: 100,
            idle: Duration::from_secs(60),
            silence: Duration::from_secs(20),
            sign_of_life: Duration::from_secs(5),
            clients_checked_at_once: 500,
            pace: Pace { grace: Duration::from_secs(20), bytes_per_second: 64 * 1024 },
            push_bytes: 32 * MIB,
            unacknowledged_pushes: 100_000,
            unanswered_pushes: 200,
            lists_per_push: 256,
            subscriber_bytes: Shares { all: 128 * MIB, reserved: 0 },
            instance_bytes: 128 * MIB,
            config_bytes: 256 * MIB,
            poll_bytes: Shares { all: 128 * MIB, reserved: 0 },
            label_bytes: 256,
        }
    }
}

impl Limits {
    /// The limits for a process with this much memory. Instances may take half of it, connections a quarter, and
    /// subscribers and listeners an eighth each. None is below its default.
    pub fn fitting(memory_bytes: u64) -> Self {
        /// An idle gRPC connection takes about 26 KiB.
        const CONNECTION_BYTES: u64 = 32 * 1024;
        let mut limits = Limits::default();
        let connections = memory_bytes / 4 / CONNECTION_BYTES;
        for (shares, fitting) in [
            (&mut limits.connections, connections.min(CONNECTIONS_MAX)),
            (&mut limits.subscriber_bytes, memory_bytes / 8),
            (&mut limits.poll_bytes, memory_bytes / 8),
        ] {
            shares.all = shares.all.max(usize::try_from(fitting).unwrap_or(usize::MAX));
        }
        limits.instance_bytes = limits.instance_bytes.max(usize::try_from(memory_bytes / 2).unwrap_or(usize::MAX));
        limits
    }

    /// Lowers the connections to what a process with this many open files can have. A third of the files, and at most 8,192, stay
    /// for storage, members, databases and health checks.
    pub fn keep_within(&mut self, files: u64) {
        let room = usize::try_from(files - (files / 3).min(8 * 1024)).unwrap_or(usize::MAX);
        let all = self.connections.all.min(room);
        self.connections = Shares { all, reserved: self.connections.reserved.min(all / 4) };
    }
}

/// The beginning of a text: whole characters of at most this many bytes.
pub fn truncated(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or_default()
}

/// What the ports for clients share.
#[derive(Debug)]
pub struct Budgets {
    /// Connections.
    pub connections: Arc<Budget>,
    /// Bytes of request heads and bodies in memory.
    pub bodies: Arc<Budget>,
    /// Bytes of answers that clients have not read yet.
    pub answers: Arc<Budget>,
}

impl Budgets {
    /// Nothing of it is used yet.
    pub fn new(limits: &Limits) -> Self {
        Budgets {
            connections: Budget::warning(limits.connections, "connections", CONNECTIONS_KEY),
            bodies: Budget::new(limits.bodies),
            answers: Budget::new(limits.answers),
        }
    }
}

/// The slowest transfer that is accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// How long a transfer may bring nothing at all.
    pub grace: Duration,
    /// Average rate at which bytes must arrive after that.
    pub bytes_per_second: u64,
}

impl Pace {
    /// Longest duration of a transfer of which this many bytes have arrived.
    pub fn time_for(&self, bytes: usize) -> Duration {
        self.grace + Duration::from_millis((bytes as u64).saturating_mul(1000) / self.bytes_per_second.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_grow_with_the_memory_as_far_as_there_are_descriptors() {
        const GIB: u64 = 1 << 30;
        let of = |memory, files| {
            let mut limits = Limits::fitting(memory);
            limits.keep_within(files);
            (limits.connections.all, limits.subscriber_bytes.all / MIB, limits.poll_bytes.all / MIB)
        };
        assert_eq!(Limits::fitting(0), Limits::default());
        assert_eq!(Limits::fitting(GIB).instance_bytes, 512 * MIB);
        assert_eq!(of(GIB, 1024).0, 683);
        assert_eq!(of(GIB, u64::MAX), (16_384, 128, 128));
        assert_eq!(of(8 * GIB, u64::MAX), (65_536, 1024, 1024));
        assert_eq!(of(8 * GIB, 40_000).0, 31_808);
        assert_eq!(of(1024 * GIB, u64::MAX).0, 1_000_000);
    }
}
