//! `tandem-server enable-auth`. It adds lines to a file of the settings, which a running node applies by itself. It reports
//! success only when that node says that callers must log in.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use tandem_auth::{DEFAULT_USER, passwords};
use tandem_common::telemetry::logs::printable;
use tandem_node::command_api::{CLIENTS, Client, Report, STATUS};
use tandem_node::home;
use tandem_node::home::last_start::{LastStart, fixed_keys};
use tandem_settings::Settings;
use tandem_settings::auth::{ENABLED, KEY, PASSWORD};
use tandem_settings::sources::Sources;
use tokio::runtime::Handle;

use super::remote::{Login, Remote};
use super::status::fetch;
use super::{Environment, Place, local, settings_file};

/// It wins over `application.properties`.
const FILE: &str = "conf/custom.properties";
/// Most clients that are named.
const SHOWN_MAX: usize = 50;
/// How long a running node may take to apply the lines, and the time between two questions to it.
const EFFECT_MAX: Duration = Duration::from_secs(30);
const POLL_PERIOD: Duration = Duration::from_millis(250);
/// The value of [`Report::authentication`] where all callers must log in.
const ON: &str = "on";
const WAY_OUT: &str = "run this command on the host of the node";

#[derive(Debug, Args)]
pub struct EnableAuth {
    /// Enable authentication even if connected clients would be locked out
    #[arg(long)]
    force: bool,
    /// An administrator, if the admin API already requires authentication; the password is read from NACOS_PASSWORD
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
    /// The addresses of the other members.
    peers: Vec<String>,
}

impl EnableAuth {
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<ExitCode> {
        let settings = self.place.load(environment.clone())?;
        let node = match home::is_in_use(&settings.home) {
            true => Some(local::connect(&settings, self.login(&environment), WAY_OUT)?),
            false => None,
        };
        let report: Option<Report> = node.as_ref().map(|node| fetch(node, STATUS, Some(&settings))).transpose()?;
        if report.as_ref().is_some_and(|report| report.authentication == ON) {
            println!("Authentication is already enabled.");
            return Ok(ExitCode::SUCCESS);
        }
        let sources = Sources::read(&self.place.flags(), environment.clone())?;
        let keeps_key = sources.has_secret_key();
        if !settings.auth.is_enabled {
            refuse_fixed_keys(&fixed_keys(&sources), keeps_key, "remove that setting first")?;
        }
        if let (Some(_), Some(last_start)) = (&node, LastStart::of(&settings.home)) {
            refuse_fixed_keys(&last_start.fixed_keys, keeps_key, "start the node without that setting first")
                .context("authentication stays disabled on the running node")?;
        }
        if settings.auth.is_enabled {
            match &node {
                Some(node) => {
                    wait_until_closed(node, &settings)
                        .context("authentication is enabled in the settings of this command")?;
                    println!("Authentication is already enabled.");
                }
                None => say_next_start(&settings),
            }
            return Ok(ExitCode::SUCCESS);
        }

        let survey = match node.as_ref().zip(report) {
            Some((node, report)) => self.survey(node, report, &settings, &environment)?,
            None => Survey::default(),
        };
        if name_lockouts(&survey, keeps_key) && !self.force {
            println!("Nothing was changed. Give these clients a user name and a password, or add --force.");
            return Ok(ExitCode::FAILURE);
        }
        let password = (!survey.has_password && settings.auth.first_password.is_none()).then(passwords::generate);
        self.add_lines(&sources, password.as_deref(), &environment)?;

        let settings = self.place.load(environment)?;
        let file = settings.home.join(FILE);
        match &node {
            Some(node) => confirm(node, &settings, password.as_deref()).with_context(|| {
                format!("the authentication settings were written to {}, and remain there", file.display())
            })?,
            None => say_next_start(&settings),
        }
        println!("The settings are in {}.", file.display());
        say_password(password.as_deref(), node.is_some());
        say_next_steps(&settings, &survey.peers);
        Ok(ExitCode::SUCCESS)
    }

    fn login(&self, environment: &Environment) -> Login {
        Login::of_flag(self.user.clone(), &mut environment.clone())
    }

    fn survey(
        &self,
        own: &Remote,
        report: Report,
        settings: &Settings,
        environment: &Environment,
    ) -> anyhow::Result<Survey> {
        let Report { address, has_password, members, .. } = report;
        let peers = members.into_iter().map(|member| member.address).filter(|peer| *peer != address).collect();
        let clients = fetch(own, CLIENTS, Some(settings))?;
        let mut survey = Survey { has_password, clients, gaps: Vec::new(), peers };
        for peer in &survey.peers {
            let node = Remote::new(&format!("http://{peer}"), own.context_path(), self.login(environment), None)?;
            match fetch::<Vec<Client>>(&node, CLIENTS, Some(settings)) {
                Ok(clients) => survey.clients.extend(clients),
                Err(error) => survey.gaps.push(format!("The clients of {peer} could not be listed: {error}.")),
            }
        }
        Ok(survey)
    }

    /// Adds the switch, a key unless there is a secret one, and the first password.
    fn add_lines(&self, sources: &Sources, password: Option<&str>, environment: &Environment) -> anyhow::Result<()> {
        let mut lines = format!("\n{ENABLED}=true\n");
        if !sources.has_secret_key() {
            let key = STANDARD.encode(rand::random::<[u8; 32]>());
            lines += &format!("{}={key}\n", sources.name_in_use(KEY));
        }
        if let Some(password) = password {
            lines += &format!("{PASSWORD}={password}\n");
        }
        let is_effective = || {
            let auth = self.place.load(environment.clone())?.auth;
            ensure!(auth.is_enabled && !auth.key.is_public(), "another file overrides it: see `tandem-server check`");
            Ok(())
        };
        let file = sources.home.join(FILE);
        settings_file::append(&file, &lines, is_effective).with_context(|| format!("{} is not changed", file.display()))
    }
}

/// Refuses to go on if a key that the command would write is among the `fixed` ones.
fn refuse_fixed_keys(fixed: &BTreeMap<String, String>, keeps_key: bool, way_out: &str) -> anyhow::Result<()> {
    let written: &[&str] = if keeps_key { &[ENABLED] } else { &[ENABLED, KEY] };
    for key in written {
        if let Some(origin) = fixed.get(*key) {
            bail!("{key} comes from {origin}, which overrides every file: {way_out}");
        }
    }
    Ok(())
}

/// Says what the files mean for a node that does not run.
fn say_next_start(settings: &Settings) {
    println!("No node is running in {}. Authentication will be enabled at its next start.", settings.home.display());
    for (key, origin) in LastStart::of(&settings.home).into_iter().flat_map(|start| start.fixed_keys) {
        println!("At the last start, {key} came from {origin}. That source overrides every file, so check it.");
    }
}

/// `password` is the one that the command has generated, if any.
fn say_password(password: Option<&str>, is_running: bool) {
    match password {
        Some(password) if is_running => println!("Log in as {DEFAULT_USER} with the password {password}"),
        Some(password) => {
            println!("Unless the user {DEFAULT_USER} already has a password, it gets the password {password}")
        }
        None => println!("The user {DEFAULT_USER} keeps its password."),
    }
}

/// `peers` are the other members of a running node.
fn say_next_steps(settings: &Settings, peers: &[String]) {
    const ONLY_HERE: &str = "Only this node was changed. The other members need authentication too";
    if !peers.is_empty() {
        println!("{ONLY_HERE}: add the same lines to {FILE} of {}.", printable(&peers.join(", ")));
    } else if settings.cluster_conf().exists() {
        println!("{ONLY_HERE}: add the same lines to their {FILE}.");
    } else if settings.listen.is_none() {
        println!("From its next start, the node listens on all addresses. Set server.address to restrict that.");
    }
}

/// Waits until the node requires a login, and accepts the new password.
fn confirm(node: &Remote, settings: &Settings, password: Option<&str>) -> anyhow::Result<()> {
    wait_until_closed(node, settings)?;
    if let Some(password) = password {
        let log_in = || {
            let report: Report = fetch(node, STATUS, Some(settings))?;
            ensure!(report.has_password, "the node has not stored the password, which needs a quorum and its database");
            let login = Login::of_password(DEFAULT_USER, password);
            Handle::current().block_on(Remote::new(&node.base, "", login, None)?.log_in())
        };
        wait_for(log_in).with_context(|| format!("the node requires a login, but {PASSWORD} does not work yet"))?;
    }
    println!("Authentication is on at {}.", node.base);
    Ok(())
}

fn wait_until_closed(node: &Remote, settings: &Settings) -> anyhow::Result<()> {
    wait_for(|| {
        let report: Report = fetch(node, STATUS, Some(settings))?;
        ensure!(
            report.authentication == ON,
            "the node at {} still serves callers without a login: read its log, check its flags and variables, and restart it",
            node.base
        );
        Ok(())
    })
}

/// Repeats a check until it passes. Returns its last error after [`EFFECT_MAX`].
fn wait_for(check: impl Fn() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let deadline = Instant::now() + EFFECT_MAX;
    loop {
        match check() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(POLL_PERIOD),
            result => return result,
        }
    }
}

/// Prints the clients that would be locked out. Returns whether there may be any.
fn name_lockouts(survey: &Survey, keeps_key: bool) -> bool {
    let locked_out: Vec<_> = survey.clients.iter().filter(|client| client.user.is_none() || !keeps_key).collect();
    if !locked_out.is_empty() {
        println!("These clients would be locked out:");
    }
    for Client { address, about, user } in locked_out.iter().take(SHOWN_MAX) {
        let why = user.as_ref().map_or("has not logged in".to_owned(), |user| format!("{user} must log in again"));
        println!("{}", format!("  {address}: {about}; {why}").replace(char::is_control, " "));
    }
    if locked_out.len() > SHOWN_MAX {
        println!("  and {} more", locked_out.len() - SHOWN_MAX);
    }
    survey.gaps.iter().for_each(|gap| println!("{gap}"));
    !locked_out.is_empty() || !survey.gaps.is_empty()
}
