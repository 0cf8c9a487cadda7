//! The command line of `tandem-server`: flags start a node, commands work on its settings and data
//! (docs/move-from-nacos.md, docs/backup.md).
//!
//! # Layout
//! - `check`, `status`, `enable_auth`, `migrate`, `backup`, `restore`, `inspect`, `recover`, `reset_password`, `finish`,
//!   `copy_settings`: a command each
//! - `generations`: the backups in a folder; `unfinished`: a backup that is being written
//! - `settings_file`: adds lines to a file of the settings
//! - `stored`: the data of a stopped node
//! - `remote`: requests to a running node; `local`: finds the node of a home; `failure`: describes a response in an error
//! - `progress`: tells how far a long read or write is

mod backup;
mod check;
mod copy_settings;
mod enable_auth;
mod failure;
mod finish;
mod generations;
mod inspect;
mod local;
mod migrate;
pub mod probe;
mod progress;
mod recover;
mod remote;
mod reset_password;
mod restore;
mod settings_file;
mod status;
mod stored;
mod unfinished;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use tandem_common::compat::{Behaviour, KEY, Version};
use tandem_common::telemetry::logs::{self, LogSettings};
use tandem_database::servers::{offset_of_host, offset_text};
use tandem_nacos2::finish::Progress;
use tandem_nacos2::{survey, watch};
use tandem_settings::Settings;
use tandem_settings::flags::Flags;
use tandem_settings::sources::Sources;
use tandem_settings::storage::StorageSettings;

pub(crate) use self::local::noted_endpoint;
use tandem_node::home;
use tandem_node::home::memory::Memory;

// The help text is that of the flags.
#[allow(missing_docs, reason = "clap would show it")]
#[derive(Debug, Parser)]
#[command(name = "tandem-server", args_conflicts_with_subcommands = true)]
pub struct CommandLine {
    /// The flags of a node.
    #[command(flatten)]
    pub flags: Flags,
    /// Print every property and environment variable
    #[arg(long)]
    pub help_settings: bool,
    /// What to do instead of running a node.
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[allow(missing_docs, reason = "clap would show it")]
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Print the settings and compare them with the database and the members; exit with 1 if clients would be locked out
    Check(check::Check),
    /// Show the version, members, leader, storage and alarms of a node; exit with 1 if it is not ready or has an alarm
    Status(status::Status),
    /// Enable authentication with a new key and password; exit with 1 if connected clients would be locked out
    EnableAuth(enable_auth::EnableAuth),
    /// Copy namespaces, configurations and persistent instances from a running Nacos; exit with 1 if something differs
    Migrate(migrate::Migrate),
    /// Back up the persistent data of a running or stopped node
    Backup(backup::Backup),
    /// Restore a backup to a stopped node
    Restore(restore::Restore),
    /// Verify a backup or the data of a stopped node, and summarise its contents; exit with 1 if it is damaged
    Inspect(inspect::Inspect),
    /// Turn a stopped node into a single-member cluster, to recover from a lost quorum, new addresses or damaged files
    Recover(recover::Recover),
    /// Reset a user's password, on the host of a node
    ResetPassword(reset_password::ResetPassword),
    /// Complete the migration from Nacos 2.x or 3.x; Nacos nodes cannot rejoin afterwards
    Finish(finish::Finish),
    #[command(hide = true)]
    CopySettings(copy_settings::CopySettings),
}

/// Where the settings of a node are, as at its start.
#[derive(Debug, Args)]
struct Place {
    /// Home directory, which contains conf/ and data/ [default: ~/nacos]
    #[arg(long, value_name = "DIR")]
    home: Option<String>,
    /// Set a property, as with the -D option of java; can be repeated
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    define: Vec<String>,
}

/// The environment variables.
type Environment = BTreeMap<String, String>;

impl Place {
    fn settings(&self, environment: Environment) -> anyhow::Result<Settings> {
        let settings = self.load(environment)?;
        tandem_settings::log_notes(&settings.notes);
        Ok(settings)
    }

    /// The settings with the storage and the time zone that a node in this home uses.
    fn with_storage(&self, environment: Environment) -> anyhow::Result<Settings> {
        let mut settings = self.load(environment)?;
        home::settle(&mut settings)?;
        let version = remembered_version(&settings.home).unwrap_or(settings.compat.version());
        if let StorageSettings::MySql(servers) = &mut settings.storage
            && version.has(Behaviour::ZoneOfJvm)
        {
            // A restored row must not be dated ahead of the members.
            let zone = offset_text(watch::remembered_zone(&settings.home).unwrap_or_else(offset_of_host));
            servers.iter_mut().for_each(|server| _ = server.time_zone.get_or_insert_with(|| zone.clone()));
        }
        tandem_settings::log_notes(&settings.notes);
        Ok(settings)
    }

    fn flags(&self) -> Flags {
        // Neither the address of the node nor its members matter here. Its mode does, for the storage.
        let this_host = Some("127.0.0.1".to_owned());
        // The commands call no member and no directory, so they work without the certificates of those.
        let without_certificates = ["tandem.peer.tls.mode=off", "tandem.auth.ldap.ca="].map(str::to_owned);
        let define = [&self.define[..], &without_certificates].concat();
        Flags { home: self.home.clone(), define, ip: this_host.clone(), members: this_host, ..Flags::default() }
    }

    fn load(&self, environment: Environment) -> anyhow::Result<Settings> {
        let mut flags = self.flags();
        let home = Sources::read(&flags, environment.clone())?.home;
        // A command may be what mends the home, so a damaged file does not stop it.
        let of_home = remembered_version(&home).or_else(|| Memory::of(&home).ok()?.version());
        of_home.inspect(|version| flags.infer(KEY, version, "the home directory"));
        let settings = Settings::load(&flags, environment)?;
        start_log(&settings);
        Ok(settings)
    }
}

/// The version of the Nacos 2.x or 3.x cluster that a home belongs to, or did until it finished.
fn remembered_version(home: &Path) -> Option<Version> {
    survey::remembered(home).ok().flatten().or_else(|| Progress::former_version(home))
}

fn start_log(settings: &Settings) {
    logs::start(&LogSettings { level: "warn".to_owned(), ..settings.log });
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// One sentence with the way out.
    pub fn run(self, environment: BTreeMap<String, String>) -> anyhow::Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        // The commands block this thread, while the runtime serves their connections.
        let runtime = runtime.context("no runtime")?;
        let _entered = runtime.enter();
        match self {
            Command::Check(check) => return check.run(environment),
            Command::CopySettings(copy) => return copy.run(environment),
            Command::Status(status) => return status.run(environment),
            Command::EnableAuth(enable) => return enable.run(environment),
            Command::Migrate(migrate) => return migrate.run(environment),
            Command::Backup(backup) => backup.run(environment),
            Command::Restore(restore) => restore.run(environment),
            Command::Recover(recover) => recover.run(environment),
            Command::ResetPassword(reset) => reset.run(environment),
            Command::Finish(finish) => finish.run(environment),
            Command::Inspect(inspect) => return inspect.run(environment),
        }
        .map(|()| ExitCode::SUCCESS)
    }
}
