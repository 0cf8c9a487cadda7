//! MySQL and MariaDB servers. If several are configured (`db.num`), the first one that takes writes is used, as by
//! official nodes (compat/spec/config-auth-console.md §4).

use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use parking_lot::Mutex;
use sqlx::mysql::{MySqlConnectOptions, MySqlPoolOptions, MySqlSslMode};
use sqlx::{ConnectOptions as _, MySqlPool};
use tandem_common::settings::storage::MySqlServer;
use tracing::{info, warn};

use super::statement::sql;
use super::{DatabaseError, drivers, within};

/// The official tables. A database that an official node uses has them already.
const SCHEMA: &str = include_str!("schema/mysql.sql");
/// Connections to one server; official nodes take as many.
const CONNECTIONS_MAX: u32 = 20;
/// How long a request waits for a connection.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// Time between two looks for a server that takes writes.
const CHOICE_PERIOD: Duration = Duration::from_secs(10);
/// Deletes nothing, and fails at a server that takes no writes. Official nodes ask the same way.
const PROBE: &str = "DELETE FROM config_info WHERE data_id = 'com.alibaba.nacos.testMasterDB'";

/// The servers of the settings.
pub(super) struct Servers {
    all: Vec<Server>,
    state: Mutex<State>,
}

#[derive(Clone)]
struct Server {
    address: String,
    pool: MySqlPool,
}

struct State {
    current: Server,
    /// Why no server takes writes.
    trouble: Option<String>,
}

impl Servers {
    /// Chooses a server, and creates the tables that it lacks.
    pub(super) async fn connect(servers: &[MySqlServer]) -> anyhow::Result<Self> {
        let all: Vec<_> = servers.iter().map(Server::new).collect();
        let mut why = "there is none".to_owned();
        for (server, settings) in all.iter().zip(servers) {
            match server.prepare(settings).await {
                Ok(()) => {
                    info!(server = server.address, "configurations are kept in this database");
                    let state = Mutex::new(State { current: server.clone(), trouble: None });
                    return Ok(Servers { all, state });
                }
                Err(error) => why = format!("{}: {error}", server.address),
            }
        }
        bail!("no database of db.url can be used ({why})")
    }

    /// The connections to the server in use.
    pub(super) fn current(&self) -> MySqlPool {
        self.state.lock().current.pool.clone()
    }

    /// Why no server takes writes; `None` when one does.
    pub(super) fn trouble(&self) -> Option<String> {
        self.state.lock().trouble.clone()
    }

    /// Looks for another server whenever the one in use takes no writes.
    pub(super) async fn keep_choosing(self: Arc<Self>) {
        loop {
            tokio::time::sleep(CHOICE_PERIOD).await;
            let trouble = self.choose().await;
            let before = std::mem::replace(&mut self.state.lock().trouble, trouble.clone());
            match (before, trouble) {
                (None, Some(why)) => warn!(why, "no database takes writes; what is known is still served"),
                (Some(_), None) => info!("a database takes writes again"),
                _ => {}
            }
        }
    }

    /// Keeps the server in use, or takes the first other one that takes writes. Returns why there is none.
    async fn choose(&self) -> Option<String> {
        let current = self.state.lock().current.clone();
        let why = match current.probe().await {
            Ok(()) => return None,
            Err(error) => format!("{}: {error}", current.address),
        };
        for server in self.all.iter().filter(|server| server.address != current.address) {
            if server.probe().await.is_ok() {
                warn!(server = server.address, why, "another database is used now");
                self.state.lock().current = server.clone();
                return None;
            }
        }
        Some(why)
    }
}

impl Server {
    fn new(settings: &MySqlServer) -> Self {
        let pool = MySqlPoolOptions::new().max_connections(CONNECTIONS_MAX).acquire_timeout(CONNECT_MAX);
        let pool = pool.connect_lazy_with(options(settings, settings.time_zone.clone()));
        Server { address: format!("{}:{}", settings.host, settings.port), pool }
    }

    async fn probe(&self) -> Result<(), DatabaseError> {
        within(async { Ok(drivers::mysql::query(&self.pool, &sql(PROBE)).await.map(drop)?) }).await
    }

    /// Makes sure that there are tables, and that they can be written.
    async fn prepare(&self, settings: &MySqlServer) -> Result<(), DatabaseError> {
        const UNKNOWN_ZONE: &str = "time zone";
        let probed = match self.probe().await {
            Err(error) if settings.time_zone.is_some() && error.to_string().contains(UNKNOWN_ZONE) => {
                warn!(%error, "the database does not know the serverTimezone of db.url; its own time zone is used");
                self.pool.set_connect_options(options(settings, None));
                self.probe().await
            }
            probed => probed,
        };
        if probed.is_ok() {
            return Ok(());
        }
        within(async { Ok(sqlx::raw_sql(SCHEMA).execute(&self.pool).await.map(drop)?) }).await?;
        self.probe().await
    }
}

fn options(server: &MySqlServer, time_zone: Option<String>) -> MySqlConnectOptions {
    MySqlConnectOptions::new()
        .host(&server.host)
        .port(server.port)
        .username(&server.user)
        .password(&server.password)
        .database(&server.database)
        .ssl_mode(MySqlSslMode::Disabled)
        .timezone(time_zone)
        .disable_statement_logging()
}
