//! The commands that install and start a private MariaDB or MySQL 8 server in a directory of its own.
//!
//! The harness and the tests of the server both start such servers. Each of them runs the commands itself, because they
//! clean up in different ways.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

/// The environment variable with the path of the server program of MySQL 8.
pub const MYSQLD_VARIABLE: &str = "TANDEM_MYSQLD";

/// The directories that contain the programs of Debian's package `mariadb-server`.
const PROGRAM_DIRECTORIES: [&str; 3] = ["/usr/sbin", "/usr/bin", "/usr/local/bin"];

/// The programs of one database product on this machine.
#[derive(Debug)]
pub struct Programs {
    installer: PathBuf,
    installer_flags: &'static [&'static str],
    server: PathBuf,
}

impl Programs {
    /// Finds the programs of MariaDB.
    ///
    /// # Errors
    /// When MariaDB is not installed.
    pub fn of_mariadb() -> Result<Self> {
        Ok(Programs {
            installer: find_program("mariadb-install-db")?,
            installer_flags: &["--auth-root-authentication-method=normal", "--skip-test-db"],
            server: find_program("mariadbd")?,
        })
    }

    /// Uses the server program of MySQL 8 at this path.
    pub fn of_mysql(mysqld: PathBuf) -> Self {
        Programs { installer: mysqld.clone(), installer_flags: &["--initialize-insecure"], server: mysqld }
    }
}

/// Finds a program of MariaDB by its name.
///
/// # Errors
/// When it is not installed.
pub fn find_program(name: &str) -> Result<PathBuf> {
    let mut candidates = PROGRAM_DIRECTORIES.iter().map(|directory| Path::new(directory).join(name));
    candidates.find(|path| path.exists()).with_context(|| {
        format!("{name} was not found on this machine; install MariaDB (on Debian, the package mariadb-server)")
    })
}

/// A server that keeps all its files in one directory, and ignores the configuration files of the machine.
#[derive(Debug)]
pub struct PrivateServer {
    programs: Programs,
    directory: PathBuf,
    user: String,
}

impl PrivateServer {
    /// Prepares an empty directory for a server that runs as the present user.
    ///
    /// # Errors
    /// When the directory cannot be written, or the name of the user is unknown.
    pub fn new(programs: Programs, directory: &Path) -> Result<Self> {
        let user = Command::new("id").arg("-un").output().context("cannot run `id`")?;
        let user = String::from_utf8_lossy(&user.stdout).trim().to_owned();
        std::fs::create_dir(directory.join("tmp")).context("cannot create a directory")?;
        Ok(PrivateServer { programs, directory: directory.to_owned(), user })
    }

    /// Returns the directory that the installer fills.
    pub fn data_directory(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Returns the Unix socket, at which `root` needs no password.
    pub fn socket(&self) -> PathBuf {
        self.directory.join("socket")
    }

    /// Returns the command that creates the system tables.
    pub fn installer(&self) -> Command {
        let mut command = self.command(&self.programs.installer);
        command.args(self.programs.installer_flags);
        command
    }

    /// Returns the command that serves at this address. The server executes `setup_sql` before it accepts connections.
    ///
    /// # Errors
    /// When the statements cannot be written to the directory.
    pub fn server(&self, address: SocketAddr, setup_sql: &str) -> Result<Command> {
        let setup_file = self.directory.join("setup.sql");
        std::fs::write(&setup_file, setup_sql).context("cannot write the database's set-up script")?;
        let mut command = self.command(&self.programs.server);
        command
            .args(["--skip-name-resolve", "--loose-mysqlx=OFF"])
            .arg(format!("--bind-address={}", address.ip()))
            .arg(format!("--port={}", address.port()))
            .arg(format!("--socket={}", self.socket().display()))
            .arg(format!("--init-file={}", setup_file.display()))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Ok(command)
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        // A starting MariaDB removes the temporary files of all other servers in its temporary directory.
        command.env("TMPDIR", self.directory.join("tmp"));
        // This flag must come first.
        command.arg("--no-defaults");
        command.arg(format!("--user={}", self.user));
        command.arg(format!("--datadir={}", self.data_directory().display()));
        command
    }
}
