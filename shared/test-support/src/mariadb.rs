//! A real MariaDB for tests that need one; they are skipped where it is not installed, or fail with
//! `TANDEM_REQUIRE_DATABASE=1`. If `TANDEM_MYSQLD` names the program of MySQL 8, that takes its place.

use std::path::PathBuf;
use std::process::{Child, Command};

use mysql_async::prelude::Queryable as _;
use tandem_mariadb::{MYSQLD_VARIABLE, PrivateServer, Programs};

use crate::installed::install_or_copy;
use crate::process::{Signal, ports, send_signal};
use crate::wait::{PATIENCE, eventually_ok};
use crate::{Need, skip};

/// The usual redo log has 96 MiB, which every test would copy.
const SMALL_LOG: &str = "--loose-innodb-log-file-size=16M";

const SETUP: &str =
    "CREATE USER 'probe'@'%' IDENTIFIED BY 'secret';\nCREATE DATABASE nacos;\nGRANT ALL ON nacos.* TO 'probe'@'%';\n";

/// A MariaDB of our own on a free port, killed when dropped. The user `probe` with the password `secret` may change the
/// database `nacos`, which is empty.
pub struct MariaDb {
    process: Child,
    command: Command,
    /// Its port at 127.0.0.1.
    pub port: u16,
    socket: PathBuf,
    _dir: tempfile::TempDir,
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl MariaDb {
    /// Starts a server, or skips the test if none is installed.
    pub fn start() -> Option<Self> {
        Self::start_with(&[])
    }

    /// One that takes the user `probe` only with TLS, under a self-signed certificate for `localhost`.
    pub fn start_with_tls() -> Option<Self> {
        let files = [("cert", "certificate.pem"), ("key", "key.pem")]
            .map(|(what, name)| format!("--ssl-{what}={}", key_file(name)));
        Self::start_with(&[&files[0], &files[1], "--require-secure-transport=ON"])
    }

    fn start_with(flags: &[&str]) -> Option<Self> {
        let programs = match std::env::var_os(MYSQLD_VARIABLE) {
            Some(mysqld) => Programs::of_mysql(mysqld.into()),
            None => Programs::of_mariadb().inspect_err(|error| skip(Need::Database, error.to_string())).ok()?,
        };
        let dir = tempfile::tempdir().unwrap();
        let server = PrivateServer::new(programs, dir.path()).unwrap();
        install_or_copy(server.installer().arg(SMALL_LOG), &server.data_directory());
        let [port] = ports();
        let mut command = server.server(([127, 0, 0, 1], port).into(), SETUP).unwrap();
        command
            .arg("--innodb-buffer-pool-size=16M")
            // Dozens of nodes may share one server.
            .arg("--max-connections=1000")
            // A commit outlasts the kill of the server without a wait for the disk.
            .args([SMALL_LOG, "--innodb-flush-log-at-trx-commit=2"])
            .args(flags);
        Some(MariaDb { process: command.spawn().unwrap(), command, port, socket: server.socket(), _dir: dir })
    }

    /// Kills the server and starts it again.
    pub fn restart(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.process = self.command.spawn().unwrap();
    }

    /// As [`MariaDb::command`], outside a runtime. Returns the rows of the first statement, one line each.
    pub fn sql(&self, sql: &str) -> String {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(self.rows(sql))
    }

    /// Stops the server in the middle of its work, or has it go on.
    pub fn pause(&self, is_paused: bool) {
        send_signal(self.process.id(), if is_paused { Signal::STOP } else { Signal::CONT });
    }

    /// Runs a statement as root, once the server is up.
    pub async fn command(&self, sql: &str) {
        self.rows(sql).await;
    }

    /// As [`MariaDb::sql`], in a runtime.
    pub async fn rows(&self, sql: &str) -> String {
        let socket = self.socket.display().to_string();
        let options = mysql_async::OptsBuilder::default().socket(Some(socket)).user(Some("root"));
        let mut connection = eventually_ok(PATIENCE, async || mysql_async::Conn::new(options.clone()).await).await;
        let mut result = connection.query_iter(sql).await.unwrap();
        let rows: Vec<mysql_async::Row> = result.collect().await.unwrap();
        result.drop_result().await.unwrap();
        connection.disconnect().await.unwrap();
        let line = |row: mysql_async::Row| {
            row.unwrap().iter().map(|it| it.as_sql(true).replace('\'', "")).collect::<Vec<_>>().join("|")
        };
        rows.into_iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

/// Skips the test for lack of a database program.
pub(crate) fn missing(program: &str) -> Option<PathBuf> {
    skip(Need::Database, format!("no {program} on this machine"));
    None
}

/// A certificate or key for tests.
pub fn key_file(name: &str) -> String {
    let folder = if name.ends_with(".p12") { "server/tests/data/keys" } else { "compat/cases/grpc/tls" };
    format!("{}/../../{folder}/{name}", env!("CARGO_MANIFEST_DIR"))
}
