//! `nacos.console.*` and `nacos.deployment.type`: the port that Nacos 3 has for its console (docs/console.md).

use tandem_common::SettingsError;
use tandem_common::compat::Behaviour;

use super::layers::Layers;
use super::{compat, read};

const PORT: &str = "nacos.console.port";

/// Where the console and its API are served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsolePort {
    /// `nacos.console.port`.
    pub port: u16,
    /// `nacos.console.contextPath`: empty, or with a leading slash.
    pub context_path: String,
}

/// Reads the settings. `None` if the node has no such port.
pub(crate) fn read(layers: &Layers) -> Result<Option<ConsolePort>, SettingsError> {
    let is_merged = layers.parsed("nacos.deployment.type", true, "merged or server", |text| match text {
        "merged" => Some(true),
        "server" | "serverWithMcp" => Some(false),
        _ => None,
    })?;
    if !is_merged {
        return Ok(None);
    }
    if !compat::read(layers)?.has(Behaviour::ConsolePort) {
        return match layers.text(PORT)? {
            Some(_) => Err(SettingsError(format!("{PORT} needs tandem.compat=3.0 or later"))),
            None => Ok(None),
        };
    }
    let port =
        layers.parsed(PORT, 8080, "a port from 1 to 65535", |text| text.parse().ok().filter(|port| *port > 0))?;
    Ok(Some(ConsolePort { port, context_path: read::context_path(layers, "nacos.console.contextPath", "")? }))
}
