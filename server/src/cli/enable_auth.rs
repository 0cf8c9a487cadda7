//! `tandem-server enable-auth`. It adds lines to a file of the settings, which a running node applies by itself.

use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use tandem_auth::{DEFAULT_USER, passwords};
use tandem_common::settings::Settings;
use tandem_common::settings::auth::{ENABLED, KEY, PASSWORD};
use tandem_common::settings::layers::Origin;
use tandem_common::settings::sources::Sources;

use super::remote::{Login, Remote};
use super::status::fetch;
use super::{Environment, Place, local_url, stored};
use crate::http::operators::report::{CLIENTS, Client, Report, STATUS};

/// It wins over `application.properties`.
const FILE: &str = "conf/custom.properties";
/// Most clients that are named.
const SHOWN_MAX: usize = 50;

#[derive(Debug, Args)]
pub struct EnableAuth {
    /// Also if connected clients would be locked out
    #[arg(long)]
    force: bool,
    /// An administrator, where operators must log in already; the password is read from NACOS_PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    #[command(flatten)]
    place: Place,
}

/// What the running cluster says.
#[derive(Default)]
struct Survey {
    has_password: bool,
    clients: BTreeSet<Client>,
    /// Why the clients of some members are not known.
    gaps: Vec<String>,
    members: usize,
}

impl EnableAuth {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<ExitCode> {
        let settings = self.place.load(environment.clone())?;
        if settings.auth.is_enabled {
            println!("Authentication is on already.");
            return Ok(ExitCode::SUCCESS);
        }
        let sources = Sources::read(&self.place.flags(), environment.clone())?;
        let keeps_key = sources.has_secret_key();
        for key in [Some(ENABLED), (!keeps_key).then_some(KEY)].into_iter().flatten() {
            if let Some(origin @ (Origin::Environment(_) | Origin::Flag(_))) = sources.origin(key) {
                bail!("{key} comes from {origin}, which wins over every file: remove that first");
            }
        }
        let is_running = stored::of_home(&settings.home).is_ok_and(|data| data.is_in_use());
        let survey = if is_running { self.survey(&settings, &environment)? } else { Survey::default() };
        if name_lockouts(&survey, keeps_key) && !self.force {
            println!("Nothing is changed. Give these clients a user and a password, or add --force.");
            return Ok(ExitCode::FAILURE);
        }

        let password = (!survey.has_password && settings.auth.first_password.is_none()).then(passwords::generate);
        let mut lines = format!("\n{ENABLED}=true\n");
        if !keeps_key {
            let key = STANDARD.encode(rand::random::<[u8; 32]>());
            lines += &format!("{}={key}\n", sources.name_in_use(KEY));
        }
        lines.extend(password.iter().map(|password| format!("{PASSWORD}={password}\n")));
        let file = settings.home.join(FILE);
        let is_effective = || {
            let auth = self.place.load(environment.clone())?.auth;
            ensure!(auth.is_enabled && !auth.key.is_public(), "another file wins over it: see `tandem-server check`");
            Ok(())
        };
        append(&file, &lines, is_effective).with_context(|| format!("{} is not changed", file.display()))?;

        let when = if is_running { "within seconds" } else { "from the next start on" };
        println!("Authentication is on {when}. The settings are in {}.", file.display());
        match password {
            Some(password) if is_running => println!("Log in as {DEFAULT_USER} with the password {password}"),
            Some(password) => {
                println!("Unless it has one already, the user {DEFAULT_USER} gets the password {password}")
            }
            None => println!("The user {DEFAULT_USER} keeps its password."),
        }
        if survey.members > 1 {
            println!("Now add the same lines to {FILE} of the other members.");
        } else if settings.listen.is_none() {
            println!("From its next start on, the node listens on all addresses. server.address restricts that.");
        }
        Ok(ExitCode::SUCCESS)
    }

    fn survey(&self, settings: &Settings, environment: &Environment) -> anyhow::Result<Survey> {
        let node_at = |url: &str| {
            let login = Login::of_flag(self.user.clone(), &mut environment.clone());
            Remote::new(url, &settings.context_path, login, None)
        };
        let own = node_at(&local_url(settings))?;
        let Report { address, has_password, members, .. } = fetch(&own, STATUS, Some(settings))?;
        let clients = fetch(&own, CLIENTS, Some(settings))?;
        let mut survey = Survey { has_password, clients, gaps: Vec::new(), members: members.len() };
        for member in members.iter().filter(|member| member.address != address) {
            match fetch::<Vec<Client>>(&node_at(&format!("http://{}", member.address))?, CLIENTS, Some(settings)) {
                Ok(clients) => survey.clients.extend(clients),
                Err(error) => survey.gaps.push(format!("The clients of {} are not known: {error}.", member.address)),
            }
        }
        Ok(survey)
    }
}

/// Prints the clients that would be locked out. Returns whether there may be any.
fn name_lockouts(survey: &Survey, keeps_key: bool) -> bool {
    let locked_out: Vec<_> = survey.clients.iter().filter(|client| client.user.is_none() || !keeps_key).collect();
    if !locked_out.is_empty() {
        println!("These clients would be locked out:");
    }
    for Client { address, about, user } in locked_out.iter().take(SHOWN_MAX) {
        let why = user.as_ref().map_or("no login is known".to_owned(), |user| format!("{user} must log in again"));
        println!("{}", format!("  {address}: {about}; {why}").replace(char::is_control, " "));
    }
    if locked_out.len() > SHOWN_MAX {
        println!("  and {} more", locked_out.len() - SHOWN_MAX);
    }
    survey.gaps.iter().for_each(|gap| println!("{gap}"));
    !locked_out.is_empty() || !survey.gaps.is_empty()
}

/// Adds lines to a file, and takes them back unless `verify` passes. A running node reads only files that rest for a second.
fn append(file: &Path, lines: &str, verify: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let former = match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    write_privately(file, &[&former, lines.as_bytes()].concat())?;
    verify().or_else(|error| write_privately(file, &former).and(Err(error)))
}

/// Root may run this for a node of another user, who owns the data.
fn write_privately(file: &Path, content: &[u8]) -> anyhow::Result<()> {
    let conf = file.parent().context("it is in no folder")?;
    fs::create_dir_all(conf)?;
    let mut written = tempfile::NamedTempFile::new_in(conf)?;
    written.write_all(content)?;
    written.as_file().sync_all()?;
    let owner = conf.with_file_name("data").metadata().or_else(|_| conf.metadata())?.uid();
    chown(written.path(), Some(owner), None)?;
    written.persist(file)?;
    Ok(())
}
