//! A real PostgreSQL for tests that need one. They are skipped without it, as those with MariaDB are.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::mariadb::{key_file, missing};
use crate::process::ports;

/// The server refuses to run as root.
const NOBODY: u32 = 65_534;

/// A server on a free port, stopped when dropped. The user `probe` with the password `secret` owns the empty database
/// `postgres`, and needs TLS. The certificate is self-signed, for `localhost`.
pub(crate) struct Postgres {
    process: Child,
    pub(crate) port: u16,
    _dir: tempfile::TempDir,
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // This signal ends the processes of its connections, too.
        let _ = Command::new("kill").args(["-QUIT", &self.process.id().to_string()]).status();
        let _ = self.process.wait();
    }
}

impl Postgres {
    /// Why there is none, if so.
    pub(crate) fn start() -> Result<Self, String> {
        let of_debian =
            fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten().map(|it| it.path().join("bin"));
        let mut places = of_debian.chain(["/usr/bin", "/usr/local/bin"].map(PathBuf::from));
        let programs =
            places.find(|it| it.join("initdb").exists()).ok_or_else(|| missing("initdb (Debian: postgresql)"))?;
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
        write("password", b"secret");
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
        let (server, begun) = (Postgres { process, port, _dir: dir }, Instant::now());
        while !is_ready.status().unwrap().success() {
            assert!(begun.elapsed() < Duration::from_secs(60), "PostgreSQL does not start");
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(server)
    }

    /// The flags of a node that uses it.
    pub(crate) fn flags(&self) -> Vec<String> {
        let url = format!("-Ddb.url.0=jdbc:postgresql://127.0.0.1:{}/postgres", self.port);
        ["-Dspring.datasource.platform=postgresql", &url, "-Ddb.user=probe", "-Ddb.password=secret"]
            .map(str::to_owned)
            .into()
    }
}
