//! A real PostgreSQL for tests that need one. They are skipped without it, as those with MariaDB are.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::installed::install_or_copy;
use crate::mariadb::{key_file, missing};
use crate::process::{Process, Signal, ports, send_signal};
use crate::wait::until;

/// The server refuses to run as root.
const NOBODY: u32 = 65_534;
/// The password `secret`, hashed in 16 rounds. With the usual 4,096, an unoptimised node needs seconds to fill its pool.
const PASSWORD: &str = "SCRAM-SHA-256$16:dGFuZGVt$pzCKfmnQFaBAFHLbmpFon4LFhYlhs4nptVCcs5ba5Rk=:cPAtp6KCLoMQrRWf4qfCJNWqNsaSc8AQsYEwjfOzPKo=";

/// A server on a free port, stopped when dropped. The user `probe` with the password `secret` owns the empty database
/// `postgres`, and needs TLS. The certificate is self-signed, for `localhost`.
pub struct Postgres {
    process: Child,
    /// Its port at 127.0.0.1.
    pub port: u16,
    dir: tempfile::TempDir,
    programs: PathBuf,
}

/// A PgBouncer before a server, with its default settings. It is stopped when dropped.
pub struct Pooler {
    _process: Process,
    /// Its port at 127.0.0.1.
    pub port: u16,
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // This signal ends the processes of its connections, too.
        send_signal(self.process.id(), Signal::QUIT);
        let _ = self.process.wait();
    }
}

impl Postgres {
    /// Starts a server, or skips the test if none is installed.
    pub fn start() -> Option<Self> {
        let of_debian =
            fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten().map(|it| it.path().join("bin"));
        let mut places = of_debian.chain(["/usr/bin", "/usr/local/bin"].map(PathBuf::from));
        let programs =
            places.find(|it| it.join("initdb").exists()).or_else(|| missing("initdb (Debian: postgresql)"))?;
        // Not below TMPDIR, which the server's user may be unable to enter.
        let (dir, [port]) = (tempfile::tempdir_in("/tmp").unwrap(), ports());
        let owner = rustix::process::geteuid().is_root().then_some(NOBODY);
        chown(dir.path(), owner, owner).unwrap();
        let write = |name: &str, bytes: &[u8]| {
            let path = dir.path().join(name);
            fs::write(&path, bytes).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
            chown(path, owner, owner).unwrap();
        };
        let command = |name: &str| {
            let mut command = Command::new(programs.join(name));
            command.current_dir(dir.path()).stdout(Stdio::null());
            if let Some(owner) = owner {
                command.uid(owner).gid(owner);
            }
            command
        };
        write("password", PASSWORD.as_bytes());
        let mut installer = command("initdb");
        installer.args(["-D", "data", "-U", "probe", "--pwfile=password", "-E", "UTF8", "--no-sync", "--no-locale"]);
        install_or_copy(&mut installer, &dir.path().join("data"));
        write("data/pg_hba.conf", b"hostssl all all 127.0.0.1/32 scram-sha-256\n");
        write("data/server.crt", &fs::read(key_file("certificate.pem")).unwrap());
        write("data/server.key", &fs::read(key_file("key.pem")).unwrap());
        let flags = ["-D", "data", "-h", "127.0.0.1", "-p", &port.to_string(), "-k", "", "-l", "-F"];
        let process = command("postgres").args(flags).stderr(Stdio::null()).spawn().unwrap();
        let mut is_ready = command("pg_isready");
        is_ready.args(["-h", "127.0.0.1", "-U", "probe", "-p", &port.to_string()]);
        let server = Postgres { process, port, dir, programs };
        until("PostgreSQL starts", || is_ready.status().unwrap().success());
        Some(server)
    }

    /// Runs statements with `psql`, and returns their rows, one line each.
    pub fn sql(&self, sql: &str) -> String {
        let url = format!("postgresql://probe:secret@127.0.0.1:{}/postgres", self.port);
        let ran = Command::new(self.programs.join("psql")).args(["-XAtq", "-d", &url, "-c", sql]).output().unwrap();
        assert!(ran.status.success(), "{sql}: {}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8_lossy(&ran.stdout).trim_end().to_owned()
    }

    /// Has the server show another certificate for its key. New connections get it a moment later.
    pub fn show_certificate(&self, pem: &[u8]) {
        fs::write(self.dir.path().join("data/server.crt"), pem).unwrap();
        self.sql("SELECT pg_reload_conf()");
    }

    /// Starts a pooler with the mode `session` or `transaction`, or skips the test if none is installed.
    pub fn pooler(&self, mode: &str) -> Option<Pooler> {
        let places = ["/usr/sbin", "/usr/bin", "/usr/local/bin"].map(|it| PathBuf::from(it).join("pgbouncer"));
        let program = places.into_iter().find(|it| it.exists()).or_else(|| missing("pgbouncer"))?;
        let ([port], users, settings) = (ports(), self.dir.path().join("users"), self.dir.path().join(mode));
        fs::write(&users, r#""probe" "secret""#).unwrap();
        // Sessions are given out in turn, so that a client meets several.
        let text = format!(
            "[databases]\npostgres = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
             unix_socket_dir =\nauth_type = plain\nauth_file = {}\npool_mode = {mode}\nserver_round_robin = 1\n\
             server_tls_sslmode = require\n",
            self.port,
            users.display()
        );
        fs::write(&settings, text).unwrap();
        let mut command = Command::new(program);
        if rustix::process::geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        let process = Process(command.arg(settings).stderr(Stdio::null()).spawn().unwrap());
        until("PgBouncer starts", || TcpStream::connect(("127.0.0.1", port)).is_ok());
        Some(Pooler { _process: process, port })
    }

    /// The flags of a node that uses it.
    pub fn flags(&self) -> Vec<String> {
        let url = format!("-Ddb.url.0=jdbc:postgresql://127.0.0.1:{}/postgres", self.port);
        ["-Dspring.datasource.platform=postgresql", &url, "-Ddb.user=probe", "-Ddb.password=secret"]
            .map(str::to_owned)
            .into()
    }
}
