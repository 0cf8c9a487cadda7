//! MySQL and MariaDB.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{ClientIdentity, Conn, DriverError, Error, IoError, Opts, OptsBuilder, Params, SslOpts};
use tandem_settings::jdbc::{DatabaseTls, SqlServer, TlsMode};

use super::connection::{Failure, advised, certificates_in_pem, identity_in_pem, within};
use super::zone::{DriverZone, SessionZone};
use crate::{DatabaseError, Row, Statement, Value, dialect};

/// Connector/J sets this mode too: a value that does not fit is an error, and is not cut off.
const SESSION: &str = "SET NAMES utf8mb4, autocommit = 1, \
    sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), 'STRICT_TRANS_TABLES')";
/// Prepared statements that a connection keeps.
const STATEMENTS_KEPT: usize = 64;
/// Idle time after which the system tests a connection. The driver drains an abandoned one until then.
const KEEP_ALIVE: Duration = Duration::from_secs(60);
/// The driver excuses a wrong host name only if the text of the error has this word. The text repeats the expected name.
const ANY_HOST: &str = "NotValidForName";

const DUPLICATE: u16 = 1062;
const UNKNOWN_ZONE: u16 = 1298;
/// A deadlock, a lock that was waited for in vain, and MariaDB's word for a deadlock on the counter of ids.
const CONFLICTS: [u16; 3] = [1213, 1205, 1467];
/// Too many connections, a shutdown, and a connection that was killed or idle for too long.
const ENDS: [u16; 4] = [1040, 1053, 1927, 4031];

/// How to connect to one server.
pub(super) struct Target {
    /// The options with TLS, and those without, as far as the mode allows each.
    encrypted: Option<Opts>,
    plain: Option<Opts>,
    /// Whether the last connection had no TLS, so that the next one need not try it.
    was_plain: AtomicBool,
    time_zone: Option<String>,
    zone_warning: Once,
}

impl Target {
    pub(super) fn new(server: &SqlServer) -> anyhow::Result<Self> {
        let plain = OptsBuilder::default()
            .ip_or_hostname(&server.host)
            .tcp_port(server.port)
            .user(Some(&server.user))
            .pass(Some(&server.password))
            .db_name(Some(&server.database))
            .prefer_socket(false)
            .client_found_rows(true)
            .stmt_cache_size(STATEMENTS_KEPT)
            .tcp_keepalive(Some(KEEP_ALIVE));
        let tls = (server.tls.mode != TlsMode::Disabled).then(|| tls(&server.tls)).transpose()?;
        Ok(Target {
            encrypted: tls.map(|tls| plain.clone().ssl_opts(tls).into()),
            plain: (server.tls.mode <= TlsMode::Preferred).then(|| plain.into()),
            was_plain: AtomicBool::new(false),
            time_zone: server.time_zone.clone(),
            zone_warning: Once::new(),
        })
    }

    /// The zone that a session must have now.
    pub(super) fn zone(&self, of_driver: &DriverZone) -> SessionZone {
        of_driver.with(self.time_zone.as_deref())
    }

    pub(super) async fn connect(&self, zone: &SessionZone) -> Result<Conn, Failure> {
        let mut link = self.log_in().await?;
        link.query_drop(SESSION).await?;
        // These have only letters, digits and `/_+-:`.
        for zone in zone.stated.iter().chain(&zone.offset) {
            match link.query_drop(format!("SET time_zone = '{zone}'")).await {
                Err(Error::Server(error)) if error.code == UNKNOWN_ZONE => {}
                set => return Ok(set.map(|()| link)?),
            }
        }
        if let Some(zone) = &zone.stated {
            self.zone_warning.call_once(|| {
                tracing::warn!(
                    zone,
                    "the database does not know the serverTimezone of db.url; its own time zone is used"
                );
            });
        }
        Ok(link)
    }

    async fn log_in(&self) -> Result<Conn, Failure> {
        if let Some(options) = self.encrypted.clone().filter(|_| !self.was_plain.load(Ordering::Relaxed)) {
            match Conn::new(options).await {
                Err(error) if is_of_tls(&error) && self.plain.is_some() => {}
                Err(error) if is_of_tls(&error) => {
                    let why = format!("db.url requires TLS, but the TLS connection failed: {}", advised(&error));
                    return Err(DatabaseError::Failed(why).into());
                }
                opened => return Ok(opened?),
            }
        }
        let opened = Conn::new(self.plain.clone().unwrap_or_default()).await;
        self.was_plain.store(opened.is_ok(), Ordering::Relaxed);
        Ok(opened?)
    }
}

fn tls(settings: &DatabaseTls) -> anyhow::Result<SslOpts> {
    let mut options = SslOpts::default().with_danger_accept_invalid_certs(settings.mode < TlsMode::VerifyIssuer);
    if settings.mode == TlsMode::VerifyIssuer {
        options = options.with_danger_skip_domain_validation(true).with_danger_tls_hostname_override(Some(ANY_HOST));
    }
    if let Some(file) = settings.issuers.as_ref().filter(|_| settings.mode >= TlsMode::VerifyIssuer) {
        let issuers = certificates_in_pem(&file.certificates()?);
        options = options.with_disable_built_in_roots(true).with_root_certs(vec![issuers.into()]);
    }
    let identity = settings.identity.as_ref().map(identity_in_pem).transpose()?;
    Ok(options.with_client_identity(identity.map(|(chain, key)| ClientIdentity::new(chain.into(), key.into()))))
}

fn is_of_tls(error: &Error) -> bool {
    match error {
        Error::Driver(DriverError::NoClientSslFlagFromServer) | Error::Io(IoError::Tls(_)) => true,
        Error::Io(IoError::Io(error)) => error.kind() == std::io::ErrorKind::InvalidData,
        _ => false,
    }
}

pub(super) async fn run(link: &mut Conn, text: &'static str) -> Result<(), Error> {
    link.query_drop(text).await
}

pub(super) async fn each(
    link: &mut Conn,
    statement: &Statement,
    silence: Duration,
    mut take: impl FnMut(Row) -> Result<(), Failure>,
) -> Result<u64, Failure> {
    let values = statement.values().map(|value| match value {
        Value::Null => mysql_async::Value::NULL,
        Value::Integer(value) => mysql_async::Value::Int(*value),
        Value::Text(value) => mysql_async::Value::from(&**value),
    });
    let values = if statement.parameters.is_empty() { Params::Empty } else { Params::Positional(values.collect()) };
    let text = dialect::mysql_text(statement);
    let mut result = within(silence, link.exec_iter(&*text, values)).await?;
    let columns: Arc<[String]> = result.columns_ref().iter().map(|it| it.name_str().into_owned()).collect();
    while let Some(row) = within(silence, result.next()).await? {
        take(Row { columns: Arc::clone(&columns), values: row.unwrap().into_iter().map(decoded).collect() })?;
    }
    Ok(result.affected_rows())
}

fn decoded(value: mysql_async::Value) -> Value {
    match value {
        mysql_async::Value::NULL => Value::Null,
        mysql_async::Value::Int(value) => Value::Integer(value),
        mysql_async::Value::UInt(value) => Value::Integer(value.cast_signed()),
        mysql_async::Value::Bytes(bytes) => Value::from(&*String::from_utf8_lossy(&bytes)),
        other => Value::from(other.as_sql(true).trim_matches('\'')),
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Server(refusal) => match refusal.code {
                DUPLICATE => DatabaseError::Duplicate(refusal.message).into(),
                code if CONFLICTS.contains(&code) => DatabaseError::Conflict(refusal.message).into(),
                code if ENDS.contains(&code) => Failure::Broken(refusal.message),
                _ => DatabaseError::Failed(refusal.message).into(),
            },
            Error::Io(IoError::Io(error)) => Failure::Broken(error.to_string()),
            error => Failure::Broken(error.to_string()),
        }
    }
}
