//! Database servers. If several are configured (`db.num`), the first one that takes writes is used, as by official nodes
//! (compat/spec/config-auth-console.md §4).
//!
//! # Layout
//! - `pool`: the connections to one server
//! - `connection`: one of them, to `mysql` or `postgres`; `unverified`: TLS with certificates that the driver refuses
//! - `schema`: recognises the tables, or creates them; `zone`: the time zone of a session
//! - here: the choice of a server

pub(crate) mod connection;
mod mysql;
pub(crate) mod pool;
mod postgres;
pub(crate) mod schema;
mod unverified;
mod zone;

use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use futures::future::join_all;
use parking_lot::Mutex;
use tandem_common::compat::Version;
use tandem_common::telemetry::logs::Seldom;
use tandem_settings::storage::StorageSettings;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use self::connection::{Connection, Failure};
use self::pool::Pool;

pub(crate) use self::zone::jackson_time;
pub use self::zone::{offset_of_host, offset_text};
use super::DatabaseError;
use super::layout::Layout;
use super::statement::sql;

/// Time between two looks for a server that takes writes.
const CHOICE_PERIOD: Duration = Duration::from_secs(3);
/// Longest wait for the answer to [`PROBE`].
const PROBE_MAX: Duration = Duration::from_secs(4);
/// Time between two attempts to reach a server at the start.
const RETRY: Duration = Duration::from_millis(250);
/// Deletes nothing, and fails at a server that takes no writes. Official nodes ask the same way.
const PROBE: &str = "DELETE FROM config_info WHERE data_id = 'com.alibaba.nacos.testMasterDB'";

/// The servers of the settings.
pub(crate) struct Servers {
    all: Vec<Pool>,
    /// The place of the server in use, and why no server takes writes.
    state: Mutex<(usize, Option<Trouble>)>,
}

/// Why no server takes writes.
#[derive(Debug, Clone)]
pub(crate) struct Trouble {
    pub(crate) why: String,
    /// Whether the server in use cannot even be read.
    pub(crate) is_unreachable: bool,
}

/// The state of a server, as a starting node would find it.
#[derive(Debug)]
pub struct Examined {
    /// Its host and port.
    pub address: String,
    /// Its state in words, or why it cannot be used.
    pub finding: Result<String, String>,
}

/// Tries every server of the settings, and changes nothing.
///
/// # Errors
/// If a file for TLS cannot be used.
pub async fn examine(storage: &StorageSettings) -> anyhow::Result<Vec<Examined>> {
    let finding = async |pool: &Pool| {
        let mut connection = pool.connect().await?;
        let tls = if connection.is_encrypted().await? { "with TLS" } else { "without TLS" };
        let tables = schema::recognise(&mut connection).await?;
        let Some(layout) = tables else { return Ok(format!("empty, so the node creates the tables; {tls}")) };
        connection.rows(&sql(PROBE)).await.map(|_| format!("writable, with the tables of {layout}; {tls}"))
    };
    let examined = async |pool: &Pool| {
        let finding = finding(pool).await.map_err(|failure: Failure| failure.to_string());
        Examined { address: pool.address.clone(), finding }
    };
    Ok(join_all(Pool::all(storage, None)?.iter().map(examined)).await)
}

/// The tables of the first server that responds. `None` if it has none. Waits for servers that are still starting, and changes
/// nothing.
///
/// # Errors
/// If no server can be used.
pub async fn tables(storage: &StorageSettings) -> anyhow::Result<Option<Layout>> {
    let recognise = async |pool: &Pool| schema::recognise(&mut pool.connect().await?).await;
    let (all, begun) = (Pool::all(storage, None)?, Instant::now());
    loop {
        let mut failures = Failures::since(begun);
        for pool in &all {
            match recognise(pool).await {
                Ok(layout) => return Ok(layout),
                Err(failure) => failures.add(pool, &failure),
            }
        }
        if !failures.may_end {
            return Err(failures.into_error());
        }
        sleep(RETRY).await;
    }
}

/// Why the servers could not be used in one round of attempts.
struct Failures {
    /// The wait before this round. The round's own time does not count: the node may have been paused in it.
    waited: Duration,
    reasons: Vec<String>,
    /// Whether a server may still be starting.
    may_end: bool,
}

impl Failures {
    fn since(begun: Instant) -> Self {
        Failures { waited: begun.elapsed(), reasons: Vec::new(), may_end: false }
    }

    fn add(&mut self, pool: &Pool, failure: &Failure) {
        self.may_end |= matches!(failure, Failure::Broken(_)) && self.waited < pool.limits.wait;
        self.reasons.push(format!("{}: {failure}", pool.address));
    }

    fn into_error(self) -> anyhow::Error {
        anyhow::anyhow!("no database of db.url can be used ({})", self.reasons.join("; "))
    }
}

impl Servers {
    /// Chooses a server, and creates the tables if it has none. Waits for servers that are still starting. If all
    /// that respond are read-only, the first of them serves until one takes writes.
    pub(crate) async fn connect(storage: &StorageSettings, version: Option<Version>) -> anyhow::Result<(Self, Layout)> {
        let (all, begun) = (Pool::all(storage, version)?, Instant::now());
        loop {
            let (mut failures, mut standby) = (Failures::since(begun), None);
            for (place, pool) in all.iter().enumerate() {
                match prepare(pool).await {
                    Ok(Prepared { layout, tls, refusal: None }) => {
                        info!(server = pool.address, tls, tables = %layout, "configurations are stored in this \
                            database");
                        return Ok((Servers { all, state: Mutex::new((place, None)) }, layout));
                    }
                    Ok(Prepared { layout, refusal: Some(failure), .. }) => {
                        standby = standby.or(Some((place, layout)));
                        failures.reasons.push(format!("{}: {failure}", pool.address));
                    }
                    Err(failure) => failures.add(pool, &failure),
                }
            }
            if !failures.may_end {
                let Some((place, layout)) = standby else { return Err(failures.into_error()) };
                let why = failures.reasons.join("; ");
                warn!(why, "no database accepts writes; this node starts with the data of a read-only database");
                let trouble = Trouble { why, is_unreachable: false };
                return Ok((Servers { all, state: Mutex::new((place, Some(trouble))) }, layout));
            }
            sleep(RETRY).await;
        }
    }

    /// The first server that responds, with its tables. `None` if it has none. Changes nothing.
    pub(crate) async fn look_at(
        storage: &StorageSettings,
        version: Option<Version>,
    ) -> anyhow::Result<Option<(Self, Layout)>> {
        let all = Pool::all(storage, version)?;
        for (place, pool) in all.iter().enumerate() {
            let Ok(mut connection) = pool.connect().await else { continue };
            let layout = schema::recognise(&mut connection).await;
            let layout = pool.give_back(connection, layout)?;
            return Ok(layout.map(|layout| (Servers { all, state: Mutex::new((place, None)) }, layout)));
        }
        bail!("no database of db.url responds")
    }

    /// See [`Database::read_at_start`](crate::Database::read_at_start).
    pub(crate) async fn read_at_start<T, F>(&self, read: impl Fn() -> F) -> Result<T, DatabaseError>
    where
        F: Future<Output = Result<T, DatabaseError>>,
    {
        let (begun, warning) = (Instant::now(), Seldom::every(Duration::MAX));
        loop {
            // The attempt's own time does not count: the node may have been paused in it.
            let is_last = begun.elapsed() >= self.current().limits.wait;
            let error = match read().await {
                Err(error) if !is_last => error,
                outcome => return outcome,
            };
            if warning.is_due() {
                warn!(%error, "this node retries reading the database");
            }
            sleep(RETRY).await;
        }
    }

    /// The connections to the server in use.
    pub(crate) fn current(&self) -> &Pool {
        &self.all[self.state.lock().0]
    }

    /// Why no server takes writes; `None` when one does.
    pub(crate) fn trouble(&self) -> Option<Trouble> {
        self.state.lock().1.clone()
    }

    /// Looks for another server whenever the one in use takes no writes.
    pub(crate) async fn keep_choosing(self: Arc<Self>) {
        // Apart from the pools, so that a probe never waits behind requests.
        let mut probes: Vec<Option<Connection>> = self.all.iter().map(|_| None).collect();
        loop {
            sleep(CHOICE_PERIOD).await;
            let trouble = self.choose(&mut probes).await;
            let before = std::mem::replace(&mut self.state.lock().1, trouble.clone());
            match (before, trouble) {
                (None, Some(Trouble { why, .. })) => {
                    warn!(why, "no database accepts writes; this node still serves the data that it has read")
                }
                (Some(_), None) => info!("a database accepts writes again"),
                _ => {}
            }
        }
    }

    /// Keeps the server in use, or takes the first other one that takes writes.
    async fn choose(&self, probes: &mut [Option<Connection>]) -> Option<Trouble> {
        let current = self.state.lock().0;
        let failure = probe(&self.all[current], &mut probes[current]).await.err()?;
        let mut why = format!("{}: {failure}", self.all[current].address);
        let others = self.all.iter().zip(probes).enumerate().filter(|(place, _)| *place != current);
        let probed = others.map(async |(place, (pool, kept))| (place, probe(pool, kept).await));
        for (place, result) in join_all(probed).await {
            let server = &self.all[place].address;
            let Err(failure) = result else {
                warn!(server, why, "this node has switched to another database");
                self.state.lock().0 = place;
                return None;
            };
            why += &format!("; {server}: {failure}");
        }
        // A dump locks the tables against the probe, and lets them be read.
        let read = async { self.all[current].connect().await?.rows(&sql("SELECT 1 FROM config_info LIMIT 1")).await };
        Some(Trouble { why, is_unreachable: connection::within(PROBE_MAX, read).await.is_err() })
    }
}

/// A server with tables.
struct Prepared {
    layout: Layout,
    tls: bool,
    /// What it says to a write, if it is read-only.
    refusal: Option<DatabaseError>,
}

/// Makes sure that there are tables, and that the user may write them.
async fn prepare(pool: &Pool) -> Result<Prepared, Failure> {
    let mut connection = pool.connect().await?;
    let layout = schema::recognise_or_create(&mut connection).await?;
    let refusal = match connection.rows(&sql(PROBE)).await {
        Ok(_) => None,
        Err(Failure::Refused(why)) if why.to_string().contains("read-only") => Some(why),
        Err(failure) => return Err(failure),
    };
    Ok(Prepared { layout, tls: connection.is_encrypted().await?, refusal })
}

/// After a failure all connections are opened anew, because the server's name may have moved to another host.
async fn probe(pool: &Pool, kept: &mut Option<Connection>) -> Result<(), Failure> {
    let asked = async {
        // The server may have closed a kept connection for being idle.
        if let Some(mut connection) = kept.take()
            && connection.rows(&sql(PROBE)).await.is_ok()
        {
            return Ok(connection);
        }
        pool.forget_idle();
        let mut connection = pool.connect().await?;
        connection.rows(&sql(PROBE)).await.map(|_| connection)
    };
    let connection = connection::within(PROBE_MAX, asked).await.inspect_err(|_| pool.forget_idle())?;
    *kept = Some(connection);
    Ok(())
}
