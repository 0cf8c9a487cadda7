//! Describes the set-up of a node for reports: its storage, and every setting that the harness has given it.
//!
//! The settings are read from the command and the files with which the node really starts. Only what is known to be a
//! default, an address, a port or a folder is left out, so a new setting is listed without a change here.

use indexmap::IndexMap;
use tandem_results::secrets::{MASK, is_secret_property};

use super::mariadb::PLATFORM;
use super::process::CommandLine;
use super::seat::Seat;
use super::setup::DatabaseServer;
use super::{LaunchOptions, NodeKind, nacos};

/// The names of the settings that say where a node is, and which cluster it belongs to.
const PLACEMENT: [&str; 22] = [
    "-Dnacos.console.port",
    "-Dnacos.member.list",
    "-Dnacos.server.ip",
    "-Dnacos.standalone",
    "-Dserver.port",
    "--nacos.server.main.port",
    "--server.address",
    "--server.port",
    "MODE",
    "NACOS_APPLICATION_PORT",
    "NACOS_CONSOLE_PORT",
    "NACOS_SERVERS",
    "NACOS_SERVER_IP",
    "PREFER_HOST_MODE",
    "RNACOS_GRPC_PORT",
    "RNACOS_HTTP_PORT",
    "RNACOS_RAFT_AUTO_INIT",
    "RNACOS_RAFT_JOIN_ADDR",
    "RNACOS_RAFT_NODE_ADDR",
    "RNACOS_RAFT_NODE_ID",
    "RNACOS_SDK_HOST",
    "server.address",
];

/// The property that chooses the database from Nacos 2.2 on.
const LATER_PLATFORM: &str = "spring.sql.init.platform";

/// Where a node keeps its configurations; empty if that is not known.
pub(super) fn storage(kind: NodeKind, version: &str, seat: &Seat, options: &LaunchOptions) -> String {
    let is_platform = |key: &str| [PLATFORM, LATER_PLATFORM].contains(&key);
    let platform = options.properties_of(seat.index).filter(|(key, _)| is_platform(key)).last();
    let platform = platform.map(|(_, value)| value.trim()).filter(|value| !["", "derby"].contains(value));
    let started = options.setup.as_ref().map(|setup| setup.database);
    let name = match (kind, platform, started) {
        (NodeKind::Rnacos, ..) => "embedded files",
        (_, Some(_), Some(DatabaseServer::MariaDb)) => "MariaDB",
        (_, Some(_), Some(DatabaseServer::MySql)) => "MySQL 8",
        (_, Some(platform), None) => platform,
        (NodeKind::Tandem, None, _) => "embedded SQLite",
        (NodeKind::Nacos, None, _) if !nacos::is_naming_only(version) => "embedded Derby",
        _ => "",
    };
    name.to_owned()
}

/// The settings of a node that is a process, without those in `defaults`.
pub(super) fn of_process(kind: NodeKind, command: &CommandLine, seat: &Seat, defaults: &[String]) -> Vec<String> {
    let file = match kind {
        // r-nacos reads no file of properties.
        NodeKind::Rnacos => String::new(),
        _ => std::fs::read_to_string(seat.home.join("conf/application.properties")).unwrap_or_default(),
    };
    let properties = file.lines().map(str::to_owned);
    let arguments = command.args.iter().map(|argument| argument.to_string_lossy().into_owned());
    let flags = arguments.filter(|word| word.starts_with("-X") || word.starts_with('-') && word.contains('='));
    let variables = command.variables.iter().map(|(name, value)| format!("{}={}", name.display(), value.display()));
    listed(properties.chain(flags).chain(variables), seat, defaults)
}

/// The settings of a container or pod, from its variables.
pub(super) fn of_container(variables: &[(&str, String)], seat: &Seat) -> Vec<String> {
    let mut settings = Vec::new();
    for (name, value) in variables {
        match *name {
            "JAVA_OPT_EXT" => settings.extend(value.split(' ').map(|word| word.trim_start_matches('-').to_owned())),
            // These repeat secret properties.
            _ if name.starts_with("NACOS_AUTH_") => {}
            _ => settings.push(format!("{name}={value}")),
        }
    }
    listed(settings.into_iter(), seat, &[])
}

/// The last value of each setting, with secrets masked.
fn listed(settings: impl Iterator<Item = String>, seat: &Seat, defaults: &[String]) -> Vec<String> {
    let mut by_name = IndexMap::new();
    for setting in settings {
        let name = setting.split('=').next().unwrap_or_default().to_owned();
        by_name.insert(name, setting);
    }
    let home = seat.home.display().to_string();
    by_name.retain(|name, setting| {
        !PLACEMENT.contains(&name.as_str()) && !setting.contains(&home) && !defaults.contains(setting)
    });
    let masked =
        |(name, setting): (String, String)| if is_secret_property(&name) { format!("{name}={MASK}") } else { setting };
    by_name.into_iter().map(masked).collect()
}
