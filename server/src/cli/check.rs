//! `tandem-server check`. It changes nothing, and may run beside the node.

use anyhow::{Context as _, ensure};
use clap::Args;
use tandem_cluster::conf_syntax;
use tandem_common::settings::flags::Flags;
use tandem_common::settings::sources::Sources;
use tandem_common::settings::{LookupKind, Note, Settings, text};
use tandem_database::servers::examine_with_layouts;
use tokio::runtime::Handle;

use super::{Environment, start_log};
use crate::grpc::tls::Tls;
use crate::home;
use crate::http::https::Https;
use crate::node::compat::suggested_by_tables;

#[derive(Debug, Args)]
#[command(about = None, long_about = None, mut_arg("health", |it| it.hide(true)))]
pub struct Check {
    #[command(flatten)]
    flags: Flags,
}

impl Check {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let sources = Sources::read(&self.flags, environment)?;
        println!("Settings (all others have their defaults):");
        for (key, found) in sources.effective() {
            println!("  {key} = {}    (from {})", found.value, found.origin);
        }
        let mut settings = sources.settings()?;
        start_log(&settings);
        home::settle(&mut settings)?;
        println!();
        for note in &settings.notes {
            println!("{}: {note}", if matches!(note, Note::Ignored(..)) { "note" } else { "warning" });
        }
        let on_or_off = |is_on: bool| if is_on { "on" } else { "off" };
        let https = settings.https.as_ref().map(Https::load).transpose()?;
        let grpc = settings.tls.as_ref().map(Tls::load).transpose()?;
        println!("Address:         {}{}", settings.address(), settings.context_path);
        println!("Mode:            {}", mode(&settings)?);
        let compat = sources.compat()?;
        println!("Responds as:     Nacos {}", compat.version());
        println!("Authentication:  {}", settings.auth.scope());
        println!("TLS:             {} for HTTP, {} for gRPC", on_or_off(https.is_some()), on_or_off(grpc.is_some()));
        let of_peers =
            sources.safeguards()?.peer_tls.map(|tls| if tls.is_required() { "required" } else { "optional" });
        println!("TLS of members:  {}", of_peers.unwrap_or("off"));
        println!("Storage:         {}", settings.storage.kind());
        let examined = Handle::current().block_on(examine_with_layouts(&settings.storage))?;
        let (servers, layouts): (Vec<_>, Vec<_>) = examined.into_iter().unzip();
        for server in &servers {
            let finding = server.finding.clone().unwrap_or_else(|why| format!("cannot be used: {why}"));
            println!("  {}: {}", server.address, finding.replace(char::is_control, " "));
        }
        if let Some(version) = layouts.iter().flatten().find_map(|layout| suggested_by_tables(&compat, layout)) {
            println!("warning: {}", version.advice("tables"));
        }
        ensure!(servers.is_empty() || servers.iter().any(|it| it.finding.is_ok()), "no database of db.url can be used");
        Ok(())
    }
}

fn mode(settings: &Settings) -> anyhow::Result<String> {
    let (members, path) = (&settings.members, settings.cluster_conf());
    let entries = match (members.lookup, &members.list) {
        (LookupKind::Standalone, _) => return Ok("standalone".to_owned()),
        (LookupKind::AddressServer, _) => {
            return Ok(format!("cluster, with the members at {}", members.address_server.url));
        }
        (LookupKind::Dns, _) => {
            let names: Vec<_> = members.discovery.iter().flat_map(|it| &it.names).map(|(name, _)| &**name).collect();
            return Ok(format!("cluster, with the members behind {}", names.join(", ")));
        }
        _ if !members.servers.is_empty() => conf_syntax::parse(&members.servers.join("\n")).context("NACOS_SERVERS")?,
        (_, Some(list)) if !path.exists() => conf_syntax::parse_list(list).context("nacos.member.list")?,
        _ => {
            let read = || anyhow::Ok(conf_syntax::parse(&text::decode(&text::read(&path)?)?)?);
            read().with_context(|| format!("{} cannot be read", path.display()))?
        }
    };
    ensure!(!entries.is_empty(), "{} names no member", path.display());
    let members: Vec<_> = entries.iter().map(|it| format!("{}:{}", it.host.escape_debug(), it.port)).collect();
    Ok(format!("cluster of {}", members.join(", ")))
}
