//! Faults of the database server that was started for a cluster.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, anyhow, ensure};
use mysql_async::prelude::Queryable as _;
use rustix::process::Signal;

use super::Proof;
use crate::Cluster;
use crate::mariadb::{self, MariaDb};

/// The content of each configuration, by its data id.
pub type Rows = BTreeMap<String, String>;

impl Cluster {
    /// The configurations in the database that was started for the nodes.
    ///
    /// # Errors
    /// When there is no such database, or it does not respond.
    pub async fn rows(&self) -> Result<Rows> {
        let mut connection = mariadb::connect(of(self).map_err(|why| anyhow!(why))?.address).await?;
        let rows: Vec<(String, String)> = connection.query("SELECT data_id, content FROM config_info").await?;
        connection.disconnect().await?;
        Ok(rows.into_iter().collect())
    }
}

pub(super) fn of(cluster: &Cluster) -> Result<&MariaDb, String> {
    cluster.database.as_ref().ok_or_else(|| format!("the harness has started no database for {}", cluster.target))
}

pub(super) fn signal(cluster: &mut Cluster, signal: Signal) {
    if let Some(database) = &mut cluster.database {
        database.process.signal(signal);
    }
}

/// Writes a dump as an operator does, and returns the configurations right after it.
pub(super) async fn dump(cluster: &Cluster) -> Result<Rows> {
    let database = of(cluster).map_err(|why| anyhow!(why))?;
    let mut command = client("mariadb-dump", database)?;
    command.args(["--single-transaction", "--no-tablespaces"]);
    command.stdout(File::create(dump_file(database))?);
    run(command).await?;
    cluster.rows().await
}

/// Replaces all tables by those of the last [`dump`].
pub(super) async fn restore(cluster: &Cluster) -> Result<()> {
    let database = of(cluster).map_err(|why| anyhow!(why))?;
    let mut command = client("mariadb", database)?;
    command.stdin(File::open(dump_file(database)).context("there is no dump")?);
    run(command).await
}

pub(super) fn is_frozen(cluster: &Cluster, expected: bool) -> Proof {
    let is_frozen = of(cluster).is_ok_and(|database| database.process.is_frozen());
    let state = if is_frozen { "stopped" } else { "running" };
    Proof::new(is_frozen == expected, format!("the kernel reports the database server as {state}"))
}

/// Proves that a restore would take something back.
pub(super) async fn has_changed(cluster: &Cluster, dumped: &Rows) -> Proof {
    match cluster.rows().await {
        Ok(rows) => {
            let changed = rows.iter().filter(|(id, content)| dumped.get(*id) != Some(content)).count();
            Proof::new(changed > 0, format!("{changed} configurations were written after the dump"))
        }
        Err(error) => Proof::new(false, format!("{error:#}")),
    }
}

fn dump_file(database: &MariaDb) -> PathBuf {
    database.dir.path().join("dump.sql")
}

fn client(name: &str, database: &MariaDb) -> Result<Command> {
    let mut command = Command::new(tandem_mariadb::find_program(name)?);
    command.args(["--no-defaults", "--user=tandem", "--password=tandem"]);
    command.args([format!("--host={}", database.address.ip()), format!("--port={}", database.address.port())]);
    command.arg("nacos").stdin(Stdio::null());
    Ok(command)
}

async fn run(mut command: Command) -> Result<()> {
    let output = tokio::task::spawn_blocking(move || command.output()).await??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
