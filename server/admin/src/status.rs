//! `tandem-server status`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use clap::Args;
use http::StatusCode;
use serde::de::DeserializeOwned;
use tandem_node::command_api::{ListedMember, Report, STATUS};
use tandem_settings::Settings;
use tandem_settings::auth::MEMBER;
use tokio::runtime::Handle;

use super::remote::{Call, Login, Remote};
use super::{Environment, Place, local};

#[derive(Debug, Args)]
pub struct Status {
    /// A running node, such as http://10.0.0.1:8848 [default: the node in --home]
    #[arg(long, value_name = "URL")]
    at: Option<String>,
    /// An administrator, if authentication is enabled; the password is read from NACOS_PASSWORD
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// PEM file with the CA certificates to trust for an https URL [default: the public CAs]
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    #[command(flatten)]
    place: Place,
}

impl Status {
    pub(crate) fn run(self, mut environment: Environment) -> anyhow::Result<ExitCode> {
        let login = Login::of_flag(self.user, &mut environment);
        let settings = self.place.load(environment)?;
        let node = match &self.at {
            Some(url) => Remote::new(url, &settings.context_path, login, self.cacert.as_deref())?,
            None => local::connect(&settings, login, "start it, or specify a node with --home DIR or --at URL")?,
        };
        let report: Report = fetch(&node, STATUS, self.at.is_none().then_some(&settings))?;
        lines(&report).for_each(|line| println!("{}", line.replace(char::is_control, " ")));
        Ok(if report.is_ready && report.alarms.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Asks a node. The key in its own settings stands in for a login.
pub(crate) fn fetch<T: DeserializeOwned>(node: &Remote, path: &str, own: Option<&Settings>) -> anyhow::Result<T> {
    let proof = own.map(|settings| settings.auth.member_header().1);
    let call = Call { path, header: proof.as_deref().map(|proof| (MEMBER, proof)), ..Call::default() };
    let (status, body) = Handle::current().block_on(async {
        // A node that has not read its users yet cannot check a login, and its state is of most interest then.
        if own.is_some()
            && let accepted @ (StatusCode::OK, _) = node.ask_without_login(&call).await?
        {
            return Ok(accepted);
        }
        node.ask(&call).await
    })?;
    match status {
        // The parser's error would quote the body.
        StatusCode::OK => serde_json::from_str(&body).map_err(|_| anyhow!("{} is not a Tandem node", node.base)),
        StatusCode::FORBIDDEN => Err(node.forbidden()),
        StatusCode::NOT_FOUND => {
            bail!("{} is not a Tandem node of version 0.3.0 or later, or it has another context path", node.base)
        }
        _ => bail!("{} responded with {}", node.base, Handle::current().block_on(node.explain(status, &body))),
    }
}

fn lines(report: &Report) -> impl Iterator<Item = String> {
    let member = |ListedMember { address, state, is_tandem, responds_as }: &ListedMember| {
        let kind = if *is_tandem { "Tandem, emulating Nacos" } else { "Nacos" };
        let version = responds_as.as_ref().map(|version| format!(", {kind} {version}")).unwrap_or_default();
        format!("  {address}: {}{version}", format!("{state:?}").to_lowercase())
    };
    let alarms = if report.alarms.is_empty() { "none".to_owned() } else { report.alarms.len().to_string() };
    [
        format!("Node:            {}, {}", report.address, if report.is_ready { "ready" } else { "not ready" }),
        format!("Version:         Tandem {}, emulates the API of Nacos {}", report.release, report.responds_as),
        format!("Authentication:  {}", report.authentication),
        format!("Storage:         {}", report.storage),
        format!("Raft leader:     {}", report.leader.as_deref().unwrap_or("none")),
        format!("Members:         {}", report.members.len()),
    ]
    .into_iter()
    .chain(report.members.iter().map(member))
    .chain([format!("Alarms:          {alarms}")])
    .chain(report.alarms.iter().map(|(name, why)| format!("  {name}: {why}")))
}
