//! Finds the node that runs in a home, and makes sure that no other node responds in its place.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use tandem_node::home;
use tandem_node::home::last_start::LastStart;
use tandem_settings::{Endpoint, Settings};
use tokio::runtime::Handle;

use super::remote::{Login, Remote};
use super::stored;
use crate::probe as cli_probe;

/// Where the last node in a home has listened. `configured` fills in what the home has not noted.
pub(crate) fn noted_endpoint(home: &Path, configured: &Endpoint) -> Option<Endpoint> {
    if let Some(LastStart { listen, port, context_path, .. }) = LastStart::of(home) {
        return Some(Endpoint { listen, port, context_path });
    }
    let port = stored::of_home(home).ok()?.folder().port()?;
    Some(Endpoint { listen: configured.listen, port, context_path: configured.context_path.clone() })
}

/// Connects to the node that runs in the home of these settings. `way_out` ends the message of an error.
pub(crate) fn connect(settings: &Settings, login: Login, way_out: &str) -> anyhow::Result<Remote> {
    let home = settings.home.display();
    let last_start = LastStart::of(&settings.home);
    // A node that waits for its members responds before it holds its data.
    let may_run = last_start.is_some() || home::is_in_use(&settings.home);
    ensure!(may_run, "no node is running in {home}: {way_out}");

    let configured =
        Endpoint { listen: settings.listen, port: settings.port, context_path: settings.context_path.clone() };
    let endpoint = noted_endpoint(&settings.home, &configured).unwrap_or(configured);
    let url = format!("http://{}", SocketAddr::new(cli_probe::host(endpoint.listen), endpoint.port));
    let node = Remote::new(&url, &endpoint.context_path, login, None)?;
    // Releases up to 0.3.0 have no identity, and their backup is the first step of an upgrade.
    let Some(last_start) = last_start else { return Ok(node) };

    let identity = Handle::current().block_on(node.identity());
    match identity.with_context(|| format!("the node of {home} cannot be reached ({way_out})"))? {
        Some(identity) if identity.run_id == last_start.run_id => Ok(node),
        _ => bail!("the server at {} is not the node of {home}: {way_out}", node.base),
    }
}
