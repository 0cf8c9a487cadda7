//! The flags of `tandem-server`. Each is another name for a property.

use clap::Parser;
use tandem_common::SettingsError;

use super::layers::{Found, Layers, Origin};
use super::{environment, keys};

const ABOUT_SETTINGS: &str = "A node accepts the settings of Nacos, including the settings for MySQL, \
    authentication, LDAP and TLS. Flags override environment variables, which override the files in HOME/conf. Run \
    `tandem-server --help-settings` to list every setting.";

// A second paragraph here would make clap give each flag three lines.
/// A Nacos node for HTTP and gRPC clients. It runs standalone, in a cluster of Tandem nodes, or in a mixed cluster with
/// Nacos 1.4, 2.x or 3.x.
#[derive(Debug, Clone, Default, Parser)]
#[command(name = "tandem-server", version, disable_help_subcommand = true, after_help = ABOUT_SETTINGS)]
pub struct Flags {
    /// Home directory [default: ~/nacos]
    #[arg(long, value_name = "DIR")]
    pub home: Option<String>,
    /// HTTP port
    #[arg(long, value_name = "PORT")]
    pub port: Option<String>,
    /// Address of this node in member lists
    #[arg(long, value_name = "IP")]
    pub ip: Option<String>,
    /// Address to listen on
    #[arg(long, value_name = "IP")]
    pub address: Option<String>,
    /// Mode: standalone or cluster [default: detected]
    #[arg(long, short, value_name = "MODE")]
    pub mode: Option<String>,
    /// Member addresses, comma-separated; used if conf/cluster.conf does not exist
    #[arg(long, value_name = "LIST")]
    pub members: Option<String>,
    /// Context path
    #[arg(long, value_name = "PATH")]
    pub context_path: Option<String>,
    /// Log format: text or json
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<String>,
    /// Log level: error, warn, info, debug, trace, or a level per module such as info,tandem_distro=debug
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
    /// Exit with 0 if the node is ready
    #[arg(long)]
    pub health: bool,
    /// Set a property, as with the -D option of java
    #[arg(short = 'D', value_name = "KEY=VALUE")]
    pub define: Vec<String>,
    /// The values of keys that no source has.
    #[arg(skip)]
    pub inferred: Vec<(&'static str, Found)>,
}

impl Flags {
    /// Gives a key a value unless a source has one. `evidence` says where it comes from, such as "the members".
    pub fn infer(&mut self, key: &'static str, value: impl ToString, evidence: &'static str) {
        self.inferred.push((key, Found { value: value.to_string(), origin: Origin::Inferred(evidence) }));
    }

    /// Applies the flags over all other sources.
    ///
    /// # Errors
    /// If `--mode` has an unknown value.
    pub fn apply(&self, layers: &mut Layers) -> Result<(), SettingsError> {
        for word in &self.define {
            let Some((key, value)) = definition(word) else {
                return Err(SettingsError(format!("the flag -D is \"{word}\", but it must be KEY=VALUE")));
            };
            layers.set(key, value, Origin::Flag(format!("-D{key}")));
        }
        for (flag, key, value) in [
            ("--home", "nacos.home", &self.home),
            ("--port", "server.port", &self.port),
            ("--ip", "nacos.server.ip", &self.ip),
            ("--address", "server.address", &self.address),
            ("--members", "nacos.member.list", &self.members),
            ("--context-path", "server.servlet.context-path", &self.context_path),
            ("--log-format", "tandem.log.format", &self.log_format),
            ("--log-level", "tandem.log.level", &self.log_level),
        ] {
            if let Some(value) = value {
                layers.set(key, value, Origin::Flag(flag.to_owned()));
            }
        }
        match self.mode.as_deref() {
            None => {}
            Some(mode @ ("standalone" | "cluster")) => {
                let value = if mode == "standalone" { "true" } else { "false" };
                layers.set("nacos.standalone", value, Origin::Flag("--mode".to_owned()));
            }
            Some(other) => {
                return Err(SettingsError(format!(
                    "the flag --mode is \"{other}\", but it must be standalone or cluster"
                )));
            }
        }
        for (key, Found { value, origin }) in &self.inferred {
            if layers.get(key) == Ok(None) {
                layers.set(key, value, origin.clone());
            }
        }
        Ok(())
    }
}

/// Parses `key=value`. As in java, a `key` alone is a property with an empty value.
pub(crate) fn definition(word: &str) -> Option<(&str, &str)> {
    let (key, value) = word.split_once('=').unwrap_or((word, ""));
    (!key.is_empty()).then_some((key, value))
}

/// The text of `--help-settings`: every variable and property that has an effect.
pub fn settings_help() -> String {
    let line = |(key, usage): &(&str, keys::Use)| match usage {
        keys::Use::Honoured(help) if !key.ends_with(['.', '[']) => Some(format!("  {key}: {help}\n")),
        _ => None,
    };
    let honoured: String = keys::KEYS.iter().filter_map(line).collect();
    format!(
        "Environment variables (the same as in the official Nacos image):\n{}\nProperties (set them in \
         application.properties, with -D, or as a variable such as SERVER_PORT):\n{honoured}\nThe log reports every \
         other key. An unknown key about storage, authentication or TLS prevents the start.",
        environment::help()
    )
}
