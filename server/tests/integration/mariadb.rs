//! A real MariaDB for tests that need one; they are skipped where it is not installed, or fail with
//! `TANDEM_REQUIRE_DATABASE=1`.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::process::ports;

/// A MariaDB of our own on a free port, killed when dropped. The user `probe` with the password `secret` may change the
/// database `nacos`, which is empty.
pub(crate) struct MariaDb {
    process: Child,
    pub(crate) port: u16,
    _dir: tempfile::TempDir,
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl MariaDb {
    /// Why there is none, if so.
    pub(crate) fn start() -> Result<Self, String> {
        let is_required = std::env::var_os("TANDEM_REQUIRE_DATABASE").is_some_and(|it| it == "1");
        let found = |name: &str| {
            ["/usr/sbin", "/usr/bin", "/usr/local/bin"]
                .iter()
                .map(|dir| std::path::Path::new(dir).join(name))
                .find(|path| path.exists())
                .ok_or_else(|| format!("no {name} on this machine (Debian: mariadb-server)"))
                .inspect_err(|why| assert!(!is_required, "TANDEM_REQUIRE_DATABASE=1, but there is {why}"))
        };
        let (install, daemon) = (found("mariadb-install-db")?, found("mariadbd")?);
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let user = String::from_utf8(Command::new("id").arg("-un").output().unwrap().stdout).unwrap();
        // A starting MariaDB removes the temporary files of all others in this folder.
        let temporary = dir.path().join("tmp");
        std::fs::create_dir(&temporary).unwrap();
        let installed = Command::new(install)
            .env("TMPDIR", &temporary)
            .args(["--no-defaults", "--auth-root-authentication-method=normal", "--skip-test-db"])
            .arg(format!("--datadir={}", data.display()))
            .arg(format!("--user={}", user.trim()))
            .output()
            .unwrap();
        assert!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
        let init = dir.path().join("init.sql");
        let made = "CREATE USER 'probe'@'%' IDENTIFIED BY 'secret';\nCREATE DATABASE nacos;\nGRANT ALL ON nacos.* TO 'probe'@'%';\n";
        std::fs::write(&init, made).unwrap();
        let [port] = ports();
        let process = Command::new(daemon)
            .env("TMPDIR", &temporary)
            .args(["--no-defaults", "--bind-address=127.0.0.1", "--skip-name-resolve", "--innodb-buffer-pool-size=16M"])
            .arg(format!("--datadir={}", data.display()))
            .arg(format!("--user={}", user.trim()))
            .arg(format!("--port={port}"))
            .arg(format!("--socket={}", dir.path().join("s").display()))
            .arg(format!("--init-file={}", init.display()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Ok(MariaDb { process, port, _dir: dir })
    }

    /// Stops the server in the middle of its work, or has it go on.
    pub(crate) fn pause(&self, is_paused: bool) {
        let signal = if is_paused { "-STOP" } else { "-CONT" };
        Command::new("kill").args([signal, &self.process.id().to_string()]).status().unwrap();
    }

    /// Runs a statement as root, once the server is up.
    pub(crate) async fn command(&self, sql: &str) {
        let options = mysql_async::OptsBuilder::default()
            .ip_or_hostname("127.0.0.1")
            .tcp_port(self.port)
            .user(Some("root"))
            .prefer_socket(false);
        let started = Instant::now();
        let mut connection = loop {
            match mysql_async::Conn::new(options.clone()).await {
                Ok(connection) => break connection,
                Err(error) => assert!(started.elapsed() < Duration::from_secs(60), "MariaDB does not start: {error}"),
            }
            sleep(Duration::from_millis(200)).await;
        };
        mysql_async::prelude::Queryable::query_drop(&mut connection, sql).await.unwrap();
        connection.disconnect().await.unwrap();
    }
}
