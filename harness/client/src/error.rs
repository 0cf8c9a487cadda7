//! Errors of a call, classified by what the caller may conclude.

use std::time::Duration;

use thiserror::Error;

/// A call without the expected answer.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The connection failed, so the server did not receive the request.
    #[error("cannot connect to {address}: {reason}")]
    Connect {
        /// `host:port`.
        address: String,
        /// Error message of the system.
        reason: String,
    },
    /// The TLS handshake failed at an unknown issuer, so the server did not receive the request.
    #[error("the issuer of the certificate of {address} is not trusted; pass the CA certificate with --cacert")]
    Untrusted {
        /// `host:port`.
        address: String,
    },
    /// The answer did not arrive in time. The server may have processed the request.
    #[error("{address} did not respond to {target} within {} ms", waited.as_millis())]
    Timeout {
        /// `host:port`.
        address: String,
        /// Path and query of the request.
        target: String,
        /// Length of the wait.
        waited: Duration,
    },
    /// The connection broke after the request was sent. The server may have processed the request.
    #[error("the connection to {address} broke during the request {target}: {reason}")]
    Broken {
        /// `host:port`.
        address: String,
        /// Path and query of the request.
        target: String,
        /// Description of the failure.
        reason: String,
    },
    /// The answer was not the expected one.
    #[error("{address} responded with {status} to {target}: {body}")]
    Refused {
        /// `host:port`.
        address: String,
        /// Path and query of the request.
        target: String,
        /// Status code.
        status: u16,
        /// The start of the body.
        body: String,
    },
    /// The login failed, so the request was not sent.
    #[error("{address} {reason}")]
    Denied {
        /// `host:port`.
        address: String,
        /// What the server did, and what the user can check.
        reason: String,
    },
    /// The call is not valid HTTP, or the protocol has no such request.
    #[error("{what} cannot be sent: {reason}")]
    Unsendable {
        /// The invalid part.
        what: String,
        /// Reason of the refusal.
        reason: String,
    },
}

impl ClientError {
    /// Whether the server may have processed the request although the call failed. Timeouts and 5xx answers belong
    /// here: a node answers 500 when it has forwarded a write and received no reply in time
    /// (`compat/spec/naming-api.md` §13).
    pub fn is_indefinite(&self) -> bool {
        match self {
            Self::Timeout { .. } | Self::Broken { .. } => true,
            Self::Refused { status, .. } => *status >= 500,
            Self::Connect { .. } | Self::Untrusted { .. } | Self::Denied { .. } | Self::Unsendable { .. } => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16) -> ClientError {
        ClientError::Refused { address: "a:1".into(), target: "/x".into(), status, body: String::new() }
    }

    #[test]
    fn only_what_surely_did_not_happen_is_definite() {
        assert!(refused(500).is_indefinite());
        assert!(!refused(400).is_indefinite());
        assert!(!ClientError::Connect { address: "a:1".into(), reason: "refused".into() }.is_indefinite());
        let waited = Duration::from_secs(1);
        assert!(ClientError::Timeout { address: "a:1".into(), target: "/x".into(), waited }.is_indefinite());
    }
}
