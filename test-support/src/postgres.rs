//! A real PostgreSQL for tests that need one. They are skipped without it, as those with MariaDB are.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::mariadb::{key_file, missing};
use crate::process::{Signal, ports, send_signal};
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
    _dir: tempfile::TempDir,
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
        let made = command("initdb")
            .args(["-D", "data", "-U", "probe", "--pwfile=password", "-E", "UTF8", "--no-sync", "--no-locale"])
            .output()
            .unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        write("data/pg_hba.conf", b"hostssl all all 127.0.0.1/32 scram-sha-256\n");
        write("data/server.crt", &fs::read(key_file("certificate.pem")).unwrap());
        write("data/server.key", &fs::read(key_file("key.pem")).unwrap());
        let flags = ["-D", "data", "-h", "127.0.0.1", "-p", &port.to_string(), "-k", "", "-l", "-F"];
        let process = command("postgres").args(flags).stderr(Stdio::null()).spawn().unwrap();
        let mut is_ready = command("pg_isready");
        is_ready.args(["-h", "127.0.0.1", "-U", "probe", "-p", &port.to_string()]);
        let server = Postgres { process, port, _dir: dir };
        until("PostgreSQL starts", || is_ready.status().unwrap().success());
        Some(server)
    }

    /// The flags of a node that uses it.
    pub fn flags(&self) -> Vec<String> {
        let url = format!("-Ddb.url.0=jdbc:postgresql://127.0.0.1:{}/postgres", self.port);
        ["-Dspring.datasource.platform=postgresql", &url, "-Ddb.user=probe", "-Ddb.password=secret"]
            .map(str::to_owned)
            .into()
    }
}
