//! One connection to a server of either kind. Every wait for the server has a limit.

use std::time::Duration;

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tandem_common::key_files::Identity;
use tokio::time::timeout;

use super::zone::SessionZone;
use super::{mysql, postgres};
use crate::statement::Found;
use crate::{DatabaseError, Row, Statement, Value, sql};

/// Extra time of a statement for each MiB of its values.
const TIME_PER_MIB: Duration = Duration::from_secs(1);

/// What the TLS library says about a certificate before X.509 v3.
pub(super) const OLD_CERTIFICATE: &str = "UnsupportedCertVersion";

/// Why a statement was not executed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The server said no, and the connection can be used again.
    #[error(transparent)]
    Refused(#[from] DatabaseError),
    /// The state of the connection is unknown.
    #[error("{0}")]
    Broken(String),
}

impl From<Failure> for DatabaseError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(error) => error,
            Failure::Broken(why) => DatabaseError::Failed(why),
        }
    }
}

/// The connection of a driver.
pub(crate) enum Link {
    MySql(mysql_async::Conn),
    Postgres(Box<postgres::Link>),
}

/// A connection with its timeout.
pub(crate) struct Connection {
    pub(crate) link: Link,
    /// The longest wait for an answer, and for each further row.
    pub(crate) silence: Duration,
    pub(super) is_in_transaction: bool,
    pub(super) zone: SessionZone,
}

impl Connection {
    pub(crate) fn is_postgres(&self) -> bool {
        matches!(self.link, Link::Postgres(_))
    }

    /// Executes a statement and passes on its rows. Returns how many rows a change has matched.
    pub(crate) async fn each(
        &mut self,
        statement: &Statement,
        take: impl FnMut(Row) -> Result<(), Failure>,
    ) -> Result<u64, Failure> {
        let needs_transaction = self.is_postgres() && !self.is_in_transaction;
        if needs_transaction {
            self.begin("BEGIN").await?;
        }
        let mebibytes = statement.values().map(Value::text_bytes).sum::<usize>() >> 20;
        let silence = self.silence + TIME_PER_MIB * u32::try_from(mebibytes).unwrap_or_default();
        let matched = match &mut self.link {
            Link::MySql(link) => mysql::each(link, statement, silence, take).await,
            Link::Postgres(link) => postgres::each(link, statement, silence, take).await,
        };
        if needs_transaction { self.end(matched).await } else { matched }
    }

    /// The rows that a statement finds, as long as they are not too many.
    pub(crate) async fn rows(&mut self, statement: &Statement) -> Result<Vec<Row>, Failure> {
        let mut found = Found::by(statement);
        self.each(statement, |row| found.add(row).map_err(Failure::Broken)).await?;
        Ok(found.rows)
    }

    /// Runs statements without values and without rows.
    pub(crate) async fn run(&mut self, text: &'static str) -> Result<(), Failure> {
        match &mut self.link {
            Link::MySql(link) => within(self.silence, mysql::run(link, text)).await,
            Link::Postgres(link) => within(self.silence, postgres::run(link, text)).await,
        }
    }

    /// Begins a transaction with these statements.
    pub(crate) async fn begin(&mut self, text: &'static str) -> Result<(), Failure> {
        self.is_in_transaction = true;
        let begun = match &mut self.link {
            Link::MySql(link) => within(self.silence, mysql::run(link, text)).await,
            Link::Postgres(link) => within(self.silence, postgres::begin(link, text)).await,
        };
        // The transaction may be open after a refusal.
        begun.map_err(|failure| Failure::Broken(failure.to_string()))
    }

    /// Ends the transaction that has this result: commits it, or rolls it back after a refusal.
    pub(super) async fn end<T>(&mut self, result: Result<T, Failure>) -> Result<T, Failure> {
        self.is_in_transaction = false;
        match result {
            Ok(value) => self.run("COMMIT").await.map(|()| value),
            Err(refusal @ Failure::Refused(_)) => {
                self.run("ROLLBACK").await.map_err(|failure| Failure::Broken(failure.to_string()))?;
                Err(refusal)
            }
            Err(broken) => Err(broken),
        }
    }

    /// Executes all statements or none.
    pub(super) async fn commit(&mut self, statements: &[Statement]) -> Result<Vec<u64>, Failure> {
        self.begin("BEGIN").await?;
        let mut matched = Vec::with_capacity(statements.len());
        for statement in statements {
            match self.each(statement, |_| Ok(())).await {
                Ok(count) => matched.push(count),
                Err(failure) => return self.end(Err(failure)).await,
            }
        }
        self.end(Ok(matched)).await
    }

    pub(super) async fn is_encrypted(&mut self) -> Result<bool, Failure> {
        let text = match self.link {
            Link::MySql(_) => "SHOW SESSION STATUS WHERE Variable_name = 'Ssl_cipher' AND Value <> ''",
            Link::Postgres(_) => "SELECT 1 FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl",
        };
        match self.rows(&sql(text)).await {
            // Proxies of databases may not know the question.
            Err(Failure::Refused(_)) => Ok(false),
            rows => Ok(!rows?.is_empty()),
        }
    }
}

/// Waits for the server for at most `limit`.
pub(super) async fn within<T, E: Into<Failure>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Failure> {
    let late = |_| Failure::Broken(format!("the database did not respond within {} s", limit.as_secs_f32()));
    timeout(limit, work).await.map_err(late)?.map_err(Into::into)
}

/// An error of TLS, with the way out if it is about a certificate that the command-line clients would take.
pub(super) fn advised(error: &dyn std::fmt::Display) -> String {
    const FAULTS: [&str; 4] = [OLD_CERTIFICATE, "CaUsedAsEndEntity", "NotValidForName", "not valid for name"];
    const ADVICE: &str = ". The server needs an X.509 v3 certificate that contains its host name and is not a CA \
        certificate; `openssl req` creates one with `-addext subjectAltName=DNS:HOST -addext \
        basicConstraints=CA:FALSE`";
    let said = error.to_string();
    if FAULTS.iter().any(|fault| said.contains(fault)) { said + ADVICE } else { said }
}

/// Certificates in PEM, as the drivers take them.
pub(super) fn certificates_in_pem(certificates: &[CertificateDer<'_>]) -> Vec<u8> {
    certificates.iter().flat_map(|certificate| pem("CERTIFICATE", certificate)).collect()
}

/// The certificates and the key of an identity in PEM.
pub(super) fn identity_in_pem(identity: &Identity) -> anyhow::Result<(Vec<u8>, Vec<u8>)> {
    let (certificates, key) = identity.read().context("the client certificate for the database cannot be used")?;
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    Ok((certificates_in_pem(&certificates), pem(label, key.secret_der())))
}

fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der)).into_bytes()
}
