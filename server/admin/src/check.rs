//! `tandem-server check`. It changes nothing, and may run beside the node.

use std::path::Path;
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;
use tandem_auth::{DEFAULT_USER, directory, lockouts};
use tandem_cluster::lookup;
use tandem_database::Database;
use tandem_database::servers::examine;
use tandem_nacos2::comparison::{self, Effect};
use tandem_nacos2::survey::Cluster;
use tandem_node::istio::Istio;
use tandem_node::start::Start;
use tandem_node::tls::grpc::Tls;
use tandem_node::tls::https::Https;
use tandem_settings::exceptions::Allowance;
use tandem_settings::flags::Flags;
use tandem_settings::ldap::LdapSettings;
use tandem_settings::sources::Sources;
use tandem_settings::{LookupKind, Note, Settings};
use tokio::runtime::Handle;

use super::{Environment, start_log};

#[derive(Debug, Args)]
#[command(about = None, long_about = None, mut_arg("health", |it| it.hide(true)))]
pub struct Check {
    #[command(flatten)]
    flags: Flags,
}

impl Check {
    pub(crate) fn run(self, environment: Environment) -> anyhow::Result<ExitCode> {
        // A node creates a missing home directory. Here, a misspelt name would pass the check with all defaults.
        if let Some(home) = &self.flags.home {
            let advice = "correct the name, or create the directory to check a new node";
            ensure!(Path::new(home).is_dir(), "the home directory {home} does not exist: {advice}");
        }
        // A refusal is reported below, after the values.
        let start = Handle::current().block_on(Start::survey(&self.flags, environment.clone()));
        let sources = start.as_ref().map_or_else(|_| Sources::read(&self.flags, environment), Start::sources)?;
        println!("Settings (all others have their defaults):");
        for (key, found) in sources.effective() {
            println!("  {key} = {}    (from {})", found.value, found.origin);
        }
        let mut start = start?;
        let settings = start.admit()?.settings;
        start_log(&settings);
        println!();
        start.advice.iter().for_each(|advice| println!("warning: {advice}"));
        for note in &settings.notes {
            println!("{}: {note}", if matches!(note, Note::Ignored(..)) { "note" } else { "warning" });
        }
        let on_or_off = |is_on: bool| if is_on { "on" } else { "off" };
        let https = settings.https.as_ref().map(Https::load).transpose()?;
        let grpc = settings.tls.as_ref().map(Tls::load).transpose()?;
        println!("Address:         {}{}", settings.address(), settings.context_path);
        println!("Mode:            {}", mode(&settings)?);
        println!("API version:     Nacos {}", settings.compat.version());
        println!("Authentication:  {}", settings.auth.scope());
        println!("TLS:             {} for HTTP, {} for gRPC", on_or_off(https.is_some()), on_or_off(grpc.is_some()));
        let of_peers = settings.members.tls.as_ref().map(|tls| if tls.is_required() { "required" } else { "optional" });
        println!("TLS of members:  {}", of_peers.unwrap_or("off"));
        if let Some(port) = settings.istio.clone().map(Istio::load).transpose()? {
            println!("Istio:           {}", port.describe(&settings, settings.auth.is_enabled));
        }
        match &settings.console_port {
            Ok(None) => {}
            Ok(Some(console)) => println!("Console:         port {}", console.port),
            Err(error) => println!("Console:         no separate port: {error}"),
        }
        let has_directory = settings.ldap.as_ref().is_none_or(try_directory);
        println!("Storage:         {}", settings.storage.kind());
        let servers = Handle::current().block_on(examine(&settings.storage))?;
        for server in &servers {
            let finding = server.finding.clone().unwrap_or_else(|why| format!("cannot be used: {why}"));
            println!("  {}: {}", server.address, finding.replace(char::is_control, " "));
        }
        tandem_common::certificates::warnings().iter().for_each(|sentence| println!("warning: {sentence}"));
        ensure!(
            servers.is_empty() || servers.iter().any(|it| it.finding.is_ok()),
            "none of the databases in db.url can be used"
        );
        ensure!(has_directory, "none of the directories in nacos.core.auth.ldap.url can be used");
        Handle::current().block_on(conclude(&start, &settings))
    }
}

/// Compares the node with its members and its users, and says whether it can start.
async fn conclude(start: &Start, settings: &Settings) -> anyhow::Result<ExitCode> {
    let cluster = start.cluster();
    cluster.inspect(|cluster| print_members(cluster));
    let differences = start.differences(settings).await?;
    cluster.into_iter().flat_map(Cluster::caveats).for_each(|caveat| println!("warning: {caveat}"));
    let mut locked_out = locked_out_users(settings).await?;
    for difference in &differences {
        match difference.effect {
            Effect::Warning => println!("warning: {}", difference.text),
            Effect::Lockout => locked_out.push(difference.text.clone()),
            _ => println!("error: {}", difference.text),
        }
    }
    locked_out.iter().for_each(|sentence| println!("error: {sentence}"));
    comparison::admit(&differences)?;
    if !locked_out.is_empty() {
        println!("This node would start, but it would lock applications out.");
        return Ok(ExitCode::FAILURE);
    }
    match cluster.map(|cluster| cluster.members.is_empty()) {
        Some(true) => println!("  no other member responds"),
        Some(false) => println!("  this node can join"),
        None => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// A sentence for each login and permission in a database server that works only at official nodes.
async fn locked_out_users(settings: &Settings) -> anyhow::Result<Vec<String>> {
    let (auth, allowed) = (&settings.auth, &settings.allowances);
    if !auth.closes_operator_api() || settings.storage.servers().is_empty() {
        return Ok(Vec::new());
    }
    let Some(database) = Database::look_at(settings, None).await? else { return Ok(Vec::new()) };
    let mut sentences = lockouts::narrowed_permissions(&database, allowed).await?;
    if lockouts::has_default_password(&database).await? {
        if auth.first_password.as_deref().is_some_and(|password| password != DEFAULT_USER) {
            println!(
                "warning: tandem.auth.password replaces the default password on all members, so applications that \
                 use the default password will fail"
            );
        } else if database.layout().is_own && auth.password_file.is_some() {
            println!(
                "warning: a generated password replaces the default password, so applications that use the default \
                 password will fail"
            );
        } else if !allowed.contains(&Allowance::DefaultPassword) {
            sentences.push(format!(
                "the user nacos has the default password, which this node accepts only from members and trusted addresses: change it, or add {}",
                Allowance::DefaultPassword.line(allowed)
            ));
        }
    }
    Ok(sentences)
}

/// Says of each LDAP server whether it can be used. Returns whether any can.
fn try_directory(ldap: &LdapSettings) -> bool {
    println!("Directory:       users below {}", ldap.base.escape_debug());
    let usable = ldap.urls.iter().filter(|url| {
        let examined = Handle::current().block_on(directory::examine(ldap, url));
        let finding = match &examined {
            Ok(()) if url.scheme() == "ldap" && !ldap.starts_tls => {
                "can be used, but receives passwords without TLS".to_owned()
            }
            Ok(()) if !ldap.verifies => "can be used, but its certificate is not verified".to_owned(),
            Ok(()) => "can be used".to_owned(),
            Err(why) => format!("cannot be used: {why}"),
        };
        println!("  {url}: {}", finding.replace(char::is_control, " "));
        examined.is_ok()
    });
    usable.count() > 0
}

fn mode(settings: &Settings) -> anyhow::Result<String> {
    let members = &settings.members;
    Ok(match members.lookup {
        LookupKind::Standalone => "standalone".to_owned(),
        LookupKind::AddressServer => format!("cluster, with the members at {}", members.address_server.url),
        LookupKind::Dns => {
            let names: Vec<_> = members.discovery.iter().flat_map(|it| &it.names).map(|(name, _)| &**name).collect();
            format!("cluster, with the members behind {}", names.join(", "))
        }
        LookupKind::File => {
            let listed = lookup::listed(settings)?;
            ensure!(!listed.is_empty(), "{} lists no member", settings.cluster_conf().display());
            format!("cluster of {}", listed.join(", ").escape_debug())
        }
    })
}

fn print_members(cluster: &Cluster) {
    println!("Member of:       a cluster of Nacos {}", cluster.version);
    for member in &cluster.members {
        let kind = if member.is_tandem { "Tandem, emulating Nacos" } else { "Nacos" };
        println!(
            "  {}: {kind} {}",
            member.address,
            member.version.map_or("before 1.4".to_owned(), |it| it.to_string())
        );
    }
}
