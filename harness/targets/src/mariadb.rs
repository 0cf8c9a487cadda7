//! A MariaDB or MySQL 8 for clusters that keep their configurations in a MySQL server.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use indexmap::IndexMap;
use mysql_async::{Conn, OptsBuilder};
use tandem_mariadb::{MYSQLD_VARIABLE, PrivateServer, Programs, find_program};
use tempfile::TempDir;

use super::access::FIRST_USER;
use super::nacos::Nacos;
use super::process::Running;
use super::setup::{self, DatabaseServer, Setup};
use super::{LaunchOptions, Network, dump, java, launch, obtain};
use crate::guard::Guard;

/// The property that chooses the database of a node.
pub const PLATFORM: &str = "spring.datasource.platform";

/// Time in which the server must accept connections.
const START_LIMIT: Duration = Duration::from_secs(60);

/// The database `nacos`, which only its user `tandem` may use.
const SETUP: &str = "CREATE DATABASE nacos DEFAULT CHARACTER SET utf8 COLLATE utf8_bin;\n\
    CREATE USER 'tandem'@'%' IDENTIFIED BY 'tandem';\nGRANT ALL ON nacos.* TO 'tandem'@'%';\n";

/// A running database server on a free port. It ends when dropped.
#[derive(Debug)]
pub struct MariaDb {
    pub(crate) address: SocketAddr,
    // Dropped in this order: the process before its files.
    pub(crate) process: Running,
    pub(crate) dir: TempDir,
    _guard: Guard,
}

impl MariaDb {
    pub(super) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Whether this machine has the server.
    pub fn is_installed() -> bool {
        find_program("mariadbd").is_ok()
    }

    /// Starts a server with the tables of Nacos, and adds its properties to `options`.
    ///
    /// # Errors
    /// When it is not installed or does not start.
    pub async fn start_for(options: &mut LaunchOptions) -> Result<Self> {
        Self::start_at(None, options).await
    }

    /// As [`Self::start_for`]. `host` is the address of the harness in a network of its own.
    pub(super) async fn start_at(host: Option<Ipv4Addr>, options: &mut LaunchOptions) -> Result<Self> {
        let database = Self::start_with(String::new(), host, options).await?;
        let schema = options.setup.clone().and_then(|setup| setup.schema);
        if options.access.authenticates && schema.is_some_and(|version| version.starts_with("3.")) {
            // These tables come without a user.
            options.properties.entry("tandem.auth.password".to_owned()).or_insert_with(|| FIRST_USER.to_owned());
        }
        // Official nodes need existing tables. Tandem creates them.
        let creator = "tandem".parse()?;
        obtain(&creator, options).await;
        let beside_the_database = LaunchOptions { network: Network::Loopback, with_mariadb: false, ..options.clone() };
        launch(&creator, &beside_the_database).await?.shutdown().await?;
        Ok(database)
    }

    /// As [`Self::start_at`], with the tables that these statements create.
    pub(super) async fn start_with(
        schema: String,
        host: Option<Ipv4Addr>,
        options: &mut LaunchOptions,
    ) -> Result<Self> {
        let setup = options.setup.clone().unwrap_or_default();
        let schema = match &setup.schema {
            Some(version) => setup::migrated(&schema_of(version, options).await?, &schema),
            None => setup::statements(&schema).to_owned(),
        };
        let (at_start, chosen, host) = (options.clone(), setup.clone(), host.unwrap_or(Ipv4Addr::LOCALHOST));
        let database = tokio::task::spawn_blocking(move || Self::start(&schema, &chosen, host, &at_start)).await??;
        Box::pin(dump::load(database.address, setup.database, options)).await?;
        options.properties.extend(database.properties(&setup, &options.url_parameters));
        options.setup = Some(setup);
        Ok(database)
    }

    /// Starts the server and waits until it accepts connections. Blocks.
    fn start(schema: &str, setup: &Setup, host: Ipv4Addr, options: &LaunchOptions) -> Result<Self> {
        let programs = match setup.database {
            DatabaseServer::MariaDb => Programs::of_mariadb()?,
            DatabaseServer::MySql => Programs::of_mysql(mysqld()?),
        };
        let guard = Guard::start(options.guard_program.as_deref())?;
        let dir = tempfile::Builder::new().prefix("tandem-mariadb-").tempdir().context("cannot create a directory")?;
        guard.dir(dir.path());
        let server = PrivateServer::new(programs, dir.path())?;

        let mut installer = server.installer();
        let name = installer.get_program().display().to_string();
        let installed = installer.output().with_context(|| format!("cannot run {name}"))?;
        ensure!(installed.status.success(), "{name}: {}", String::from_utf8_lossy(&installed.stderr));

        let port = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).context("no free port")?.port();
        let mut command = server.server((host, port).into(), &format!("{SETUP}USE nacos;\n{schema}\n"))?;
        command
            .arg(format!("--default-time-zone={}", setup.database_zone))
            .args(options.access.administrator.map(|_| format!("--max-allowed-packet={}", dump::STATEMENT_BYTES_MAX)));
        let mut process = Running::spawn(command, &guard)?;
        let begun = Instant::now();
        while TcpStream::connect((host, port)).is_err() {
            if let Some(status) = process.ended() {
                bail!("the database server ended with {status}");
            }
            ensure!(
                begun.elapsed() < START_LIMIT,
                "the database server did not start within {} s",
                START_LIMIT.as_secs()
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(Self { address: (host, port).into(), process, dir, _guard: guard })
    }

    /// Properties of nodes that use this server.
    fn properties(&self, setup: &Setup, further: &str) -> impl Iterator<Item = (String, String)> + use<> {
        let zone = setup.server_timezone.as_ref().map(|it| format!("serverTimezone={it}")).unwrap_or_default();
        let usual = "characterEncoding=utf8&connectTimeout=1000&socketTimeout=3000&autoReconnect=true&useUnicode=true&\
                     useSSL=false&allowPublicKeyRetrieval=true";
        let pairs =
            [usual, further, &zone].into_iter().flat_map(|it| it.split('&')).filter_map(|it| it.split_once('='));
        let parameters = pairs.collect::<IndexMap<_, _>>().into_iter().map(|(name, value)| format!("{name}={value}"));
        let url = format!("jdbc:mysql://{}/nacos?{}", self.address, Vec::from_iter(parameters).join("&"));
        let all = [
            (PLATFORM, "mysql"),
            ("db.num", "1"),
            ("db.url.0", &url),
            ("db.user", "tandem"),
            ("db.password", "tandem"),
        ];
        all.map(|(key, value)| (key.to_owned(), value.to_owned())).into_iter()
    }
}

/// Connects to the database of the server at this address.
pub(crate) async fn connect(address: SocketAddr) -> Result<Conn> {
    let server = OptsBuilder::default().ip_or_hostname(address.ip().to_string()).tcp_port(address.port());
    let login = server.prefer_socket(false).user(Some("tandem")).pass(Some("tandem")).db_name(Some("nacos"));
    Ok(Conn::new(login).await?)
}

/// The statements that create the tables of a reference. It is fetched first, by this machine's own network.
async fn schema_of(version: &str, options: &LaunchOptions) -> Result<String> {
    let (version, of_reference) = (version.to_owned(), LaunchOptions { nacos_home: None, ..options.clone() });
    let read = move || {
        let guard = Guard::start(of_reference.guard_program.as_deref())?;
        Nacos::find(Some(&version), &of_reference, &guard)?.schema()
    };
    options.network.outside(async { tokio::task::spawn_blocking(read).await? }).await
}

/// The program of MySQL 8. The package of MariaDB has one of the same name.
fn mysqld() -> Result<PathBuf> {
    let named = std::env::var_os(MYSQLD_VARIABLE).map(PathBuf::from);
    let found = named.or_else(|| find_program("mysqld").ok());
    let is_mysql = |it: &PathBuf| java::ask(it, &["--version"]).is_ok_and(|said| !said.contains("MariaDB"));
    found
        .filter(is_mysql)
        .with_context(|| format!("MySQL was not found on this machine; set {MYSQLD_VARIABLE} to the path of mysqld"))
}
