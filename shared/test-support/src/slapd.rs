//! A real LDAP server with the entries of `compat/cases/ldap`. Tests are skipped where it is not installed, or fail with
//! `TANDEM_REQUIRE_DATABASE=1`.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::mariadb::{key_file, missing};
use crate::process::{Process, ports};
use crate::wait::until;

const PROGRAM: &str = "/usr/sbin/slapd";
const USERS: &str = include_str!("../../../compat/cases/ldap/users.ldif");

/// A slapd on free ports, killed when dropped. Its certificate is [`key_file`]'s, for `localhost`.
pub struct Slapd {
    process: Option<Process>,
    /// Its ports at 127.0.0.1: for plain text and StartTLS, and for TLS.
    pub ports: [u16; 2],
    folder: tempfile::TempDir,
}

impl Slapd {
    /// Starts a server, or skips the test if none is installed.
    pub fn start() -> Option<Self> {
        if !Path::new(PROGRAM).exists() {
            missing("slapd (Debian: slapd)")?;
        }
        let mut slapd = Slapd { process: None, ports: ports(), folder: tempfile::tempdir().unwrap() };
        let folder = slapd.folder.path();
        fs::write(folder.join("slapd.conf"), include_str!("../../../compat/cases/ldap/slapd.conf")).unwrap();
        for name in ["certificate.pem", "key.pem"] {
            fs::copy(key_file(name), folder.join(name)).unwrap();
        }
        slapd.restart_with(str::to_owned);
        Some(slapd)
    }

    /// Starts it again with a changed text of its entries.
    pub fn restart_with(&mut self, change: impl Fn(&str) -> String) {
        self.stop();
        let (folder, [plain, tls]) = (self.folder.path(), self.ports);
        let _ = fs::remove_dir_all(folder.join("data"));
        fs::create_dir(folder.join("data")).unwrap();
        fs::write(folder.join("users.ldif"), change(USERS)).unwrap();
        let add = ["-T", "add", "-f", "slapd.conf", "-l", "users.ldif"];
        let added = Command::new(PROGRAM).args(add).current_dir(folder).output().unwrap();
        assert!(added.status.success(), "{}", String::from_utf8_lossy(&added.stderr));
        let urls = format!("ldap://127.0.0.1:{plain} ldaps://127.0.0.1:{tls}");
        let mut command = Command::new(PROGRAM);
        command.args(["-d", "0", "-f", "slapd.conf", "-h", &urls]).current_dir(folder).stdin(Stdio::null());
        self.process = Some(Process(command.spawn().unwrap()));
        until("slapd listens", || self.ports.iter().all(|port| TcpStream::connect(("127.0.0.1", *port)).is_ok()));
    }

    /// Kills it.
    pub fn stop(&mut self) {
        self.process = None;
    }
}
