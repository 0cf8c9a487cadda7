//! The connections to one server.
//!
//! A connection returns to the pool only after a complete answer. The pools of the drivers take back every connection
//! and wait for it without a limit, so a server that stalls would use up their places for good.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::compat::Version;
use tandem_settings::jdbc::{PoolSettings, SqlServer};
use tandem_settings::storage::StorageSettings;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::connection::{Connection, Failure, Link, within};
use super::zone::{DriverZone, SessionZone};
use super::{mysql, postgres};
use crate::transaction::Outcome;
use crate::{DatabaseError, Row, Statement};

/// A connection that was idle for longer is tested before its use.
const TRUSTED_IDLE: Duration = Duration::from_millis(500);
/// Longest wait for the answer to that test.
const TEST_MAX: Duration = Duration::from_secs(2);
/// A connection that was idle for longer is closed.
const IDLE_MAX: Duration = Duration::from_secs(600);

enum Target {
    MySql(mysql::Target),
    Postgres(Box<postgres::Target>),
}

/// One server.
pub(crate) struct Pool {
    pub(super) address: String,
    pub(super) limits: PoolSettings,
    target: Target,
    pub(crate) driver_zone: Arc<DriverZone>,
    places: Semaphore,
    /// Each with the time of its last answer, the newest last.
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Pool {
    /// A pool without connections for each server of the settings. Sessions get the time zone that this version would use.
    pub(super) fn all(storage: &StorageSettings, version: Option<Version>) -> anyhow::Result<Vec<Self>> {
        let driver_zone = Arc::new(DriverZone::of(version));
        let of = |server: &SqlServer| {
            let target = match storage {
                StorageSettings::PostgreSql(_) => Target::Postgres(Box::new(postgres::Target::new(server)?)),
                _ => Target::MySql(mysql::Target::new(server)?),
            };
            let (address, limits) = (format!("{}:{}", server.host, server.port), server.pool);
            let (driver_zone, places) = (Arc::clone(&driver_zone), Semaphore::new(limits.size));
            Ok(Pool { address, limits, target, driver_zone, places, idle: Mutex::default() })
        };
        storage.servers().iter().map(of).collect()
    }

    fn zone(&self) -> SessionZone {
        match &self.target {
            Target::MySql(target) => target.zone(&self.driver_zone),
            Target::Postgres(_) => SessionZone::default(),
        }
    }

    /// Opens a connection outside the pool.
    pub(crate) async fn connect(&self) -> Result<Connection, Failure> {
        let zone = self.zone();
        let opened = async {
            Ok::<_, Failure>(match &self.target {
                Target::MySql(target) => Link::MySql(target.connect(&zone).await?),
                Target::Postgres(target) => Link::Postgres(Box::new(target.connect().await?)),
            })
        };
        let link = within(self.limits.connect + self.limits.silence, opened).await?;
        Ok(Connection { link, silence: self.limits.silence, is_in_transaction: false, zone })
    }

    /// The rows that a statement finds.
    pub(crate) async fn query(&self, statement: &Statement) -> Result<Vec<Row>, DatabaseError> {
        let _place = self.place().await?;
        let mut connection = self.take().await?;
        let found = connection.rows(statement).await;
        self.give_back(connection, found)
    }

    /// Executes all statements or none.
    pub(crate) async fn commit(&self, statements: &[Statement]) -> Outcome {
        let _place = self.place().await?;
        let mut connection = self.take().await?;
        let matched = connection.commit(statements).await;
        self.give_back(connection, matched)
    }

    /// Closes the connections that are not in use.
    pub(super) fn forget_idle(&self) {
        self.idle.lock().clear();
    }

    async fn place(&self) -> Result<tokio::sync::SemaphorePermit<'_>, DatabaseError> {
        let place = timeout(self.limits.wait, self.places.acquire()).await.ok().and_then(Result::ok);
        place.ok_or_else(|| DatabaseError::failed("all connections to the database are busy"))
    }

    async fn take(&self) -> Result<Connection, Failure> {
        let newest = {
            let (zone, mut idle) = (self.zone(), self.idle.lock());
            idle.retain(|(connection, used)| used.elapsed() < IDLE_MAX && connection.zone == zone);
            idle.pop()
        };
        if let Some((mut connection, used)) = newest {
            if used.elapsed() < TRUSTED_IDLE || within(TEST_MAX, connection.run("SELECT 1")).await.is_ok() {
                return Ok(connection);
            }
            self.forget_idle();
        }
        self.connect().await
    }

    pub(super) fn give_back<T>(&self, connection: Connection, result: Result<T, Failure>) -> Result<T, DatabaseError> {
        match result {
            Err(Failure::Broken(_)) => self.forget_idle(),
            _ => self.idle.lock().push((connection, Instant::now())),
        }
        Ok(result?)
    }
}
