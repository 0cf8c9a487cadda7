//! Finds the member list: in a file, at an address server, by DNS, or nowhere in standalone mode
//! (compat/spec/membership.md §2).
//!
//! # Layout
//! - `file`: `conf/cluster.conf`, watched
//! - `address_server`: polled
//! - `dns`: members that join and leave by themselves

mod address_server;
mod dns;
mod file;

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use futures::FutureExt as _;
use parking_lot::Mutex;
use tandem_common::peers::transport::PeerHttp;
use tandem_common::tasks::Tasks;
use tandem_settings::{AddressServer, LookupKind, MemberSettings, Note, Settings};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::conf_syntax::{self, Entry};
use super::members::Members;

/// The addresses of the members as the settings or `cluster.conf` list them now. None for other kinds of lookup. It changes
/// nothing.
///
/// # Errors
/// If the list cannot be read.
pub fn listed(settings: &Settings) -> anyhow::Result<Vec<String>> {
    let (members, path) = (&settings.members, settings.cluster_conf());
    let entries = match &members.list {
        _ if members.lookup != LookupKind::File => Vec::new(),
        _ if !members.servers.is_empty() => conf_syntax::parse(&members.servers.join("\n")).context("NACOS_SERVERS")?,
        Some(list) if !path.exists() => conf_syntax::parse_list(list).context("nacos.member.list")?,
        _ => {
            let read = || anyhow::Ok(conf_syntax::parse(&conf_syntax::decode(&tandem_text::read_bytes(&path)?)?)?);
            read().with_context(|| format!("{} cannot be read", path.display()))?
        }
    };
    Ok(entries.iter().map(|entry| format!("{}:{}", entry.host, entry.port)).collect())
}

/// The listed addresses that are other names of this node. Blocks while names resolve.
pub fn own_aliases(settings: &Settings) -> Vec<String> {
    let is_name = |host: &str| host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_err();
    let is_alias = |address: &String| {
        let host = address.strip_suffix(&format!(":{}", settings.port)).filter(|host| *host != settings.ip);
        host.is_some_and(|host| (is_name(host) || is_name(&settings.ip)) && settings.is_own_host(host))
    };
    listed(settings).unwrap_or_default().into_iter().filter(is_alias).collect()
}

/// Has a node go by the name that the member list has for it, if the list lacks its address. Members know each other by
/// these texts, so the node would otherwise count twice. Blocks while names resolve.
pub fn take_listed_name(settings: &mut Settings) {
    if listed(settings).unwrap_or_default().contains(&settings.address()) {
        return;
    }
    if let Some((name, _)) = own_aliases(settings).first().and_then(|alias| alias.rsplit_once(':')) {
        let former = std::mem::replace(&mut settings.ip, name.to_owned());
        settings.notes.push(Note::Warning(format!(
            "this node uses the address {name} from the member list, instead of {former}"
        )));
    }
}

/// The lookup of a node. Its kind can be changed while the node runs.
#[derive(Debug)]
pub struct Lookup {
    target: Target,
    settings: MemberSettings,
    context_path: String,
    port: u16,
    http: PeerHttp,
    tasks: Tasks,
    running: Mutex<(LookupKind, CancellationToken)>,
}

impl Lookup {
    /// Creates a lookup that has not read a list yet.
    pub fn new(settings: &Settings, members: Arc<Members>, http: PeerHttp, tasks: Tasks) -> Self {
        Lookup {
            target: Target { members, path: settings.cluster_conf(), writing: Arc::default() },
            settings: settings.members.clone(),
            context_path: settings.context_path.clone(),
            port: settings.port,
            http,
            tasks,
            running: Mutex::new((settings.members.lookup, CancellationToken::new())),
        }
    }

    /// Reads the list for the first time and keeps watching it.
    ///
    /// # Errors
    /// One sentence when there is no usable list. Official nodes go on alone then.
    pub async fn start(&self) -> anyhow::Result<()> {
        let (kind, stop) = self.running.lock().clone();
        self.begin(kind, stop, true).await
    }

    /// Changes the kind by its official name.
    ///
    /// # Errors
    /// The official sentence for an unknown name, or why the new kind cannot start.
    pub async fn switch(&self, name: &str) -> Result<(), String> {
        let kind = match name {
            "file" => LookupKind::File,
            "address-server" => LookupKind::AddressServer,
            other => {
                return Err(format!("The addressing mode exists : {other}, just support : [[file, address-server]]"));
            }
        };
        let stop = {
            let mut running = self.running.lock();
            match running.0 {
                LookupKind::Standalone => return Err("a standalone node has no members to look up".to_owned()),
                LookupKind::Dns => return Err("the members of this node come from tandem.cluster.dns".to_owned()),
                current if current == kind => return Ok(()),
                _ => {}
            }
            running.1.cancel();
            *running = (kind, CancellationToken::new());
            running.1.clone()
        };
        self.begin(kind, stop, false).await.map_err(|error| format!("{error:#}"))
    }

    /// With `is_first` there is no earlier list that could stay.
    async fn begin(&self, kind: LookupKind, stop: CancellationToken, is_first: bool) -> anyhow::Result<()> {
        match kind {
            LookupKind::Standalone => info!("standalone mode: there are no members"),
            LookupKind::File => {
                let mut file = file::FileLookup::new(self.target.clone(), self.settings.list.clone());
                file.write_servers(&self.settings.servers);
                let watch = file.watch();
                match is_first {
                    true => file.begin().await?,
                    false => file.read().await,
                }
                self.watch("file lookup", stop, file.run(watch));
            }
            LookupKind::AddressServer => {
                let server: AddressServer = self.settings.address_server.clone();
                let mut poll = address_server::Poll::new(self.target.clone(), server, self.http.clone());
                poll.start().await?;
                self.watch("address server lookup", stop, poll.run());
            }
            LookupKind::Dns => {
                let discovery = self.settings.discovery.clone().context("tandem.cluster.dns is not set")?;
                let (members, own) = (Arc::clone(&self.target.members), (self.context_path.as_str(), self.port));
                let search = dns::Search::new(members, discovery, self.http.clone(), own);
                search.start().await;
                self.watch("DNS lookup", stop, search.run());
            }
        }
        Ok(())
    }

    fn watch(&self, name: &'static str, stop: CancellationToken, work: impl Future<Output = ()> + Send + 'static) {
        // The task is stopped when another kind of lookup replaces it.
        let work = AssertUnwindSafe(work).catch_unwind();
        let tasks = self.tasks.clone();
        self.tasks.spawn(name, async move {
            tokio::select! {
                () = stop.cancelled() => {}
                _ = work => tasks.fail(format!("the background task \"{name}\" ended")),
            }
        });
    }

    /// Writes the present list to `conf/cluster.conf`, after members left.
    pub async fn write_back(&self) {
        if matches!(self.running.lock().0, LookupKind::File | LookupKind::AddressServer) {
            self.target.write_back().await;
        }
    }
}

/// Applies a list that was found: to the members, and to the file if it changed them.
#[derive(Debug, Clone)]
struct Target {
    members: Arc<Members>,
    path: PathBuf,
    /// Held while the file is written, so that the newest list is written last.
    writing: Arc<Mutex<()>>,
}

impl Target {
    /// Applies a list.
    ///
    /// # Errors
    /// A host name that does not resolve. The present list stays then.
    async fn take(&self, entries: &[Entry]) -> Result<(), conf_syntax::ConfError> {
        if let Some(error) = conf_syntax::unresolved(entries).await {
            return Err(error);
        }
        self.replace(entries).await;
        Ok(())
    }

    async fn replace(&self, entries: &[Entry]) {
        if self.members.replace(entries) {
            self.write_back().await;
        }
    }

    /// The file is written in the background, because the disk may be slow or on a network.
    async fn write_back(&self) {
        let Target { members, path, writing } = self.clone();
        let written = tokio::task::spawn_blocking(move || {
            let _writing = writing.lock();
            let addresses: Vec<_> = members.all().into_iter().map(|member| member.address).collect();
            let now = jiff::Zoned::now().datetime();
            if let Err(error) = write(&path, &conf_syntax::render(&addresses, now)) {
                warn!(path = %path.display(), %error, "cannot write the member list back");
            }
        });
        if let Err(error) = written.await {
            warn!(%error, "the member list was not written back");
        }
    }
}

/// Replaces the file atomically, or writes it in place where that is impossible (a file mounted into a container). The
/// temporary name must not contain `cluster.conf`, which official nodes watch for.
fn write(path: &Path, text: &str) -> std::io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory)?;
    let temporary = directory.join(format!(".members-{}.tmp", std::process::id()));
    let replaced = std::fs::write(&temporary, text).and_then(|()| std::fs::rename(&temporary, path));
    replaced.or_else(|_| {
        let _ = std::fs::remove_file(&temporary);
        std::fs::write(path, text)
    })
}
